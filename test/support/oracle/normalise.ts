// Replaces what the engines choose freely, so that the rest can be compared literally: ids become the names of their objects, times and
// random MAC addresses become placeholders, and labels, whose order varies in 20.10, are sorted. Names that both sides gave are kept, so an
// id of the wrong object is a difference.

/** Ids in Docker's swarm have 25 letters and digits. */
const FULL_ID = /^(?:[0-9a-f]{64}|[0-9a-z]{25})$/;

export class Names {
  readonly ids = new Map<string, string>();

  learn(text: string, name: string): void {
    if (FULL_ID.test(text)) this.ids.set(text, name);
  }

  replace(text: string): string {
    let replaced = text;
    for (const [id, name] of this.ids) {
      replaced = replaced.replaceAll(id, `<id of ${name}>`).replaceAll(id.slice(0, 12), `<short id of ${name}>`);
    }
    return replaced
      .replace(/\b(?:[0-9a-f]{64}|(?=[a-z]*\d)[0-9a-z]{25})\b/g, "<id>")
      .replace(/\b[0-9a-f]{12}\b/g, "<short id>")
      .replace(/\b[0-9a-f]{2}(?::[0-9a-f]{2}){5}\b/g, "<mac>")
      .replace(/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)/g, "<time>")
      .replace(/\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(?:\.\d+)? [+-]\d{4} \w+/g, "<time>")
      .replace(/\b\w+=\w*(?:,\w+=\w*)+/g, (labels) => labels.split(",").sort().join(","));
  }

  /** Replaces keys as well as values. */
  tree(value: unknown): unknown {
    if (typeof value === "string") return this.replace(value);
    if (Array.isArray(value)) return value.map((one) => this.tree(one));
    if (typeof value !== "object" || value === null) return value;
    return Object.fromEntries(Object.entries(value).map(([key, one]) => [this.replace(key), this.tree(one)]));
  }
}

/** Docker's messages start with what it was doing, Weft's with what is wrong. */
const WRAPPERS =
  /^(?:rpc error: code = \w+ desc = |error while removing network: |failed to set up container networking: |driver failed programming external connectivity on endpoint \S+ \(\w+\): |invalid pool request: |invalid config for network \S+: |joining network namespace of container: )+/;

/** Removes what a client adds to a message, and replaces "sandbox" with "container". */
export function refusal(text: string): string {
  return text
    .split("\n")
    .map((line) =>
      line
        .trimEnd()
        .replace(/^(?:weft: |docker: |warning: |WARNING: |"docker [a-z ]+" |Error response from daemon: |Error: )+/, "")
        .replace(WRAPPERS, ""),
    )
    .filter(
      (line) =>
        line !== "" &&
        !/^(?:See|Run) '|^exit status \d+$|^invalid (?:network config|endpoint settings):$|^Usage:|^\(see --help\)|^\(Did you mean/.test(
          line,
        ),
    )
    .join("\n")
    .replace(/\bSandbox\b/g, "Container")
    .replace(/\bsandbox(es)?\b/g, (_, plural) => (plural ? "containers" : "container"))
    .replace(/\.$/, "");
}
