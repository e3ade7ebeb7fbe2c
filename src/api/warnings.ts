// Collects for `weft status` what `inspect` warns of. It reads the same views, so a new warning of an object needs no line here, and goes
// when its cause does.
import { someOf } from "../base/text.ts";
import type { ClusterAdmin } from "../cluster/admin.ts";
import type { Controller } from "../controller/controller.ts";

const INSPECT = { host: "weft node inspect", network: "weft network inspect", service: "weft service inspect", sandbox: "weft inspect" };

export interface Inspected {
  readonly kind: keyof typeof INSPECT;
  readonly name: string;
  readonly warnings: readonly string[];
}

/** Thousands of sandboxes may have the same fault. */
const ALIKE_MAX = 5;

/** Everything that `inspect` can show on this host. */
export function inspectAll(
  { networks, sandboxes, services }: Pick<Controller, "networks" | "sandboxes" | "services">,
  cluster: Pick<ClusterAdmin, "nodes"> | null,
): Inspected[] {
  return [
    ...(cluster?.nodes() ?? []).map(({ node, warnings }) => inspected("host", node.name, () => warnings)),
    ...networks.list().map(({ id, name }) => inspected("network", name, () => networks.inspect(id).warnings)),
    ...services.summarize().map(({ service }) => inspected("service", service.name, () => services.withoutTraffic(service).warnings)),
    ...sandboxes.list().map(({ sandbox }) => inspected("sandbox", sandbox.name, () => sandboxes.warnings(sandbox))),
  ];
}

/** The status is needed most when something is broken, so one object can't make it fail. */
function inspected(kind: Inspected["kind"], name: string, read: () => readonly string[]): Inspected {
  try {
    return { kind, name, warnings: read() };
  } catch (error) {
    return { kind, name, warnings: [`cannot inspect ${kind} ${name}: ${(error as Error).message}`] };
  }
}

const wordsOf = (text: string): string[] => text.split(/[\s`,:;()]+/);

/** Returns the host's warnings and those of its objects, each once. A warning that doesn't name its object gets the name in front. */
export function allWarnings(ofHost: readonly string[], objects: readonly Inspected[]): string[] {
  const names = new Set(objects.map(({ name }) => name));
  // A service repeats warnings of its members, and a sandbox those of its networks.
  const [said, ofServices] = [new Set(ofHost), new Set<string>()];
  const alike = new Map<string, { readonly kind: Inspected["kind"]; readonly lines: string[]; readonly others: string[] }>();
  for (const { kind, name, warnings } of objects) {
    for (const text of warnings) {
      const words = wordsOf(text);
      const line = words.includes(name) ? text : `${kind} ${name}: ${text}`;
      if (said.has(text) || said.has(line) || (kind === "sandbox" && ofServices.has(text))) continue;
      said.add(line);
      if (kind === "service") ofServices.add(text);
      const key = [kind, ...words.filter((word) => !names.has(word))].join(" ");
      const group = alike.get(key) ?? { kind, lines: [], others: [] };
      alike.set(key, group);
      if (group.lines.length < ALIKE_MAX) group.lines.push(line);
      else group.others.push(name);
    }
  }
  const ofObjects = [...alike.values()].flatMap(({ kind, lines, others }) => {
    if (others.length === 0) return lines;
    const more = `${others.length} more like this, for ${someOf([...new Set(others)])}`;
    return [...lines, `${more}: run \`${INSPECT[kind]} ${others[0]}\``];
  });
  return [...new Set(ofHost), ...ofObjects];
}
