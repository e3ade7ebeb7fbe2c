// Edits generated Compose files, and takes the edits back. The `yaml` library reads the results, and a plain model says what they must
// mean. WEFT_FUZZ_RUNS sets the number of files.
import { expect, it } from "vitest";
import { parse } from "yaml";
import { withoutSettings } from "../../src/cli/compose/editing/remove.ts";
import { type Setting, withSettings } from "../../src/cli/compose/editing/set.ts";
import { reverted } from "../../src/cli/compose/editing/splices.ts";
import { type Random, random } from "../support/random.ts";

const FIRST_SEED = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const RUNS = Number(process.env.WEFT_FUZZ_RUNS ?? 300);
const TEXTS = ["weft", "none", "true", "1.10", "", "a.example:443, *.b.example", "a\nb", "a\nb\n", "it's #1", `\${A:-b}`, " é\u2028"];
const COMMENTS = ["Added: a, b.", 'Added {c} "d".'];
const ANCHORS = [
  "x-map: &map { a: b, weft.egress: shared }",
  "x-list: &list [a=b, 'weft.egress=shared']",
  "x-names: &names [front]",
  "x-tagged: &tagged !override { a: 022 }",
  "x-base: &base { labels: [c=d], networks: { front: { driver_opts: *map } } }",
  "x-net: &net { driver: bridge, driver_opts: { o: 'p' } }",
];

/** A scalar's source text, or a collection. */
type Shape = string | { readonly entries: readonly (readonly [string, Shape])[] } | { readonly items: readonly string[] };
type Fields = Record<string, unknown>;

/** Writes one file. A plain one has only block maps and lists of labels, and no aliases or empty maps. */
class Writer {
  readonly dice: Random;
  readonly isPlain: boolean;
  private comments = 0;

  constructor(dice: Random, isPlain: boolean) {
    this.dice = dice;
    this.isPlain = isPlain;
  }

  oneIn(count: number): boolean {
    return this.dice.below(count) === 0;
  }

  /** Each key of the map is there by chance. */
  map(...entries: [string, Shape][]): Shape {
    const chosen = entries.filter(([key]) => !this.oneIn(3) && !(this.isPlain && key === "<<"));
    return { entries: this.isPlain && chosen.length === 0 ? entries.slice(-1) : chosen };
  }

  either(plain: Shape[], ...others: Shape[]): Shape {
    return this.dice.pick(this.isPlain ? plain : [...plain, ...plain, ...others]);
  }

  scalar(): Shape {
    return this.either(["old", '"old # text"', "'old'", `"\${OLD:-x}"`, "|", "|+", ">-", ""], "~");
  }

  options(): Shape {
    return this.either([this.map(["<<", "*map"], ["weft.egress", this.scalar()], ["o", this.scalar()])], "*map", "*tagged", "", "null");
  }

  service(): Shape {
    const items = this.dice.pick([["a=b"], ['"weft.egress=old"', "c"], ["a=b", "weft.egress=old"]]);
    const endpoint = (): Shape => this.either(["", this.map(["driver_opts", this.options()], ["priority", "1"])], "~");
    const endpoints = this.map(["front", endpoint()], ["default", endpoint()]);
    return this.map(
      ["<<", "*base"],
      ["labels", this.either([this.options(), { items }], "*list", { items: [] })],
      ["networks", this.either([endpoints], { items: ["front", '"default"'] }, { items: ["back"] }, "*names")],
      ["command", this.either([this.scalar(), { items: ["a", "'b'"] }])],
    );
  }

  root(): Shape {
    const labels = (): Shape => this.either([this.options(), { items: ["a=b"] }], "*list", { items: [] });
    const network = (): Shape =>
      this.either(
        ["", this.map(["<<", "*net"], ["driver_opts", this.options()], ["labels", labels()], ["driver", this.scalar()])],
        "*net",
        "null",
      );
    return this.map(
      ["networks", this.map(["default", network()], ["front", network()])],
      ["services", this.map(["app", this.either([this.service()], "*base")], ["db", this.service()])],
      ["x-last", this.scalar()],
    );
  }

  comment(): string {
    return this.oneIn(4) ? `${this.dice.pick([" ", "   "])}# note ${this.comments++};` : "";
  }

  flow(shape: Shape, indent: string): string {
    if (typeof shape === "string") return /^[|>]/.test(shape) ? "text" : shape;
    const items = "items" in shape ? shape.items : shape.entries.map(([key, value]) => `${key}: ${this.flow(value, `${indent} `)}`);
    const open = "items" in shape ? "[" : "{";
    const close = "items" in shape ? "]" : "}";
    if (!this.oneIn(3)) return open + this.dice.pick(["", " "]) + items.join(", ") + this.dice.pick(["", " "]) + close;
    const lines = items.map((item, at) => `\n${indent}  ${item}${at < items.length - 1 || this.oneIn(2) ? "," : ""}${this.comment()}`);
    const inside = this.comment() + lines.join("");
    const gap = this.oneIn(4) && !inside.endsWith(";") ? " " : `\n${indent} `;
    return open + inside + gap + close;
  }

  /** Returns what follows a key's colon. */
  value(shape: Shape, indent: string): string {
    const inner = indent + this.dice.pick([" ", "  ", "  ", "    "]);
    if (typeof shape === "string") {
      const body = /^[|>]/.test(shape) ? `${inner}  one\n${inner}  # text\n${this.dice.pick(["", "\n"])}` : "";
      return `${shape && ` ${shape}`}${this.comment()}\n${body}`;
    }
    const properties = this.dice.pick(["", "", "", " !override", " &unused"]);
    const isEmpty = ("items" in shape ? shape.items : shape.entries).length === 0;
    if (isEmpty || (!this.isPlain && this.oneIn(4))) return `${properties} ${this.flow(shape, inner)}${this.comment()}\n`;
    const head = `${properties}${this.comment()}\n`;
    if ("entries" in shape) return head + this.entries(shape.entries, inner);
    const dash = `${this.dice.pick([indent, inner])}- `;
    return head + shape.items.map((item) => `${dash}${item}${this.comment()}\n${this.between(indent)}`).join("");
  }

  between(indent: string): string {
    return this.dice.pick(["", "", "", "", "\n", `${indent}# note ${this.comments++};\n`, `# note ${this.comments++};\n`]);
  }

  entries(entries: readonly (readonly [string, Shape])[], indent: string): string {
    return entries.map(([key, value]) => `${indent}${key}:${this.value(value, indent)}${this.between(indent)}`).join("");
  }

  file(): string {
    const root = this.root() as { entries: [string, Shape][] };
    const anchors = this.isPlain ? "" : `${ANCHORS.join("\n")}\n`;
    const body = this.oneIn(20) ? this.between("") : anchors + this.entries(root.entries, "");
    const text = this.dice.pick(["", "", "---\n", "# Mine.\n\n"]) + body + (body.includes(":") && this.oneIn(8) ? "...\n" : "");
    const isJson = !this.isPlain && body.includes(":") && this.oneIn(8);
    const whole = isJson ? `${JSON.stringify(read(text), null, this.dice.pick([0, 2, "\t"]))}\n` : text;
    const ended = this.oneIn(5) ? whole.replace(/(?<=[^\n])(?<!# text)\n$/, "") : whole;
    return this.dice.pick(["", "", "\ufeff"]) + ended.replaceAll("\n", this.dice.pick(["\n", "\n", "\r\n"]));
  }

  settings(): Setting[] {
    const { dice } = this;
    return Array.from({ length: 1 + dice.below(5) }, (): Setting => {
      const service = dice.pick(["app", "db", "2048"]);
      const network = dice.pick(["default", "front", "no"]);
      if (!this.isPlain && this.oneIn(10)) return [["networks", "whole"], { internal: true, ipam: { config: [{ subnet: "10.0.0.0/8" }] } }];
      const path = dice.pick([
        ["services", service, "labels", dice.pick(["weft.egress", "weft.egress", "weft.ingress"])],
        ["services", service, "networks", network, "driver_opts", "weft.egress"],
        ["networks", network, "driver"],
        ["networks", network, "labels", "weft-project-id"],
        ["networks", network, "driver_opts", dice.pick(["weft.egress", "weft.gateway"])],
      ]);
      return this.oneIn(2) ? [path, dice.pick(TEXTS), dice.pick(COMMENTS)] : [path, dice.pick(TEXTS)];
    });
  }
}

const read = (text: string): unknown => parse(text.replace(/^\ufeff/, ""), { merge: true, logLevel: "error", maxAliasCount: -1 });

/** Returns what Compose understands: lists of labels and networks are maps, and an empty map is like null. */
function meaning(value: unknown, key = ""): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value) && key !== "labels" && key !== "networks") return value;
  const entries = Array.isArray(value)
    ? value.map((item: string): [string, unknown] => [item.split("=")[0]!, /=(.*)/s.exec(item)?.[1] ?? null])
    : Object.entries(value);
  return entries.length === 0 ? null : Object.fromEntries(entries.map(([name, inner]) => [name, meaning(inner, name)]));
}

function modelled(old: unknown, [[key, ...rest], value]: Setting): unknown {
  if (key === undefined) return value;
  return { ...(old as Fields), [key]: modelled((old as Fields | null)?.[key] ?? null, [rest, value]) };
}

const notesOf = (text: string): string[] => text.match(/# note \d+;/g) ?? [];

/** Returns the lines of `old` that `next` doesn't have in their order. */
function lostLines(old: string, next: string): string[] {
  const lines = next.replace(/^\ufeff/, "").split(/\r?\n/);
  const kept = old.replace(/^\ufeff/, "").split(/\r?\n/);
  // These belong to values that settings replace.
  const fixed = kept.filter((line) => !/weft\.egress|driver:|^\s*(one|# text)?$/.test(line));
  let at = 0;
  return fixed.filter((line) => {
    const found = lines.indexOf(line, at);
    at = Math.max(at, found + 1);
    return found === -1;
  });
}

function check(writer: Writer, old: string, settings: readonly Setting[]): void {
  const { text, splices, written } = withSettings("compose.yaml", old, settings);
  expect(meaning(read(text))).toEqual(settings.reduce(modelled, meaning(read(old))));
  expect(notesOf(text)).toEqual(notesOf(old));
  expect(reverted(text, splices)).toBe(old);
  if (old.includes("\r\n")) expect(text).not.toMatch(/(?<!\r)\n/);
  const isJson = /^\ufeff?\{/.test(old);
  const latest = new Map(settings.map(([path, , comment]) => [path.join(" "), comment]));
  for (const comment of latest.values()) if (comment !== undefined) expect(text.includes(` # ${comment}`)).toBe(!isJson);
  const undone = withoutSettings("compose.yaml", text, written);
  expect(undone).not.toContain("# Added");
  expect(meaning(read(undone))).toEqual(meaning(read(old)));
  expect(notesOf(undone)).toEqual(notesOf(old));
  if (isJson) for (const one of [text, undone]) JSON.parse(one.trim());
  if (!writer.isPlain) return;
  expect(lostLines(old, text)).toEqual([]);
  expect(undone).toBe(old);
  const edited = (one: string): string => one.replace("command:", "entrypoint:").replace(/# note \d+;/, "# A longer comment than before.");
  expect(withoutSettings("compose.yaml", edited(text), written)).toBe(edited(old));
}

it.each([
  ["plain block style", true],
  ["any style", false],
])(
  "changes only the settings of files in %s, and takes them back",
  (_, isPlain) => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + RUNS; seed++) {
      const writer = new Writer(random(seed), isPlain);
      const old = writer.file();
      const settings = writer.settings();
      try {
        check(writer, old, settings);
      } catch (error) {
        (error as Error).message += `\nseed ${seed}: ${JSON.stringify(settings)} in\n${old}`;
        throw error;
      }
    }
  },
  90_000 + RUNS * 50,
);
