// The exact text that the editor writes and removes. test/property/compose-editing.test.ts checks the meaning for generated files.
import { describe, expect, it, vi } from "vitest";
import { Parser } from "yaml";
import { withoutSettings } from "../../../../src/cli/compose/editing/remove.ts";
import { type Setting, type Written, withSettings } from "../../../../src/cli/compose/editing/set.ts";
import { ownValue } from "../../../../src/cli/compose/editing/source.ts";
import { reverted } from "../../../../src/cli/compose/editing/splices.ts";
import { UsageError } from "../../../../src/cli/errors.ts";

const NAME = "compose.yaml";
const DRIVER: Setting = [["networks", "a", "driver"], "weft"];
const LABEL: Setting = [["labels", "weft.egress"], "none"];
const OPTION: Setting = [["networks", "a", "k"], "v"];
const NETWORK = "networks:\n  a:\n    driver: weft\n";

function edited(old: string, ...settings: Setting[]): { text: string; undone: string } {
  const { text, splices, written } = withSettings(NAME, old, settings);
  expect(reverted(text, splices)).toBe(old);
  return { text, undone: withoutSettings(NAME, text, written) };
}

describe("withSettings", () => {
  it.each<[string, Setting, string]>([
    ["", DRIVER, NETWORK],
    ["# mine\n", DRIVER, `# mine\n${NETWORK}`],
    ["---\nx: 1\n...\n", DRIVER, `---\nx: 1\n${NETWORK}...\n`],
    ["x: 1\n\ny: 2\n# end\n", DRIVER, `x: 1\n\ny: 2\n# end\n\n${NETWORK}`],
    ["x: 1\n\ny: |+\n  a\n\n", DRIVER, `x: 1\n\ny: |+\n  a\n\n${NETWORK}`],
    ["\ufeffx:\r\n    y: 022", DRIVER, "\ufeffx:\r\n    y: 022\r\nnetworks:\r\n    a:\r\n        driver: weft"],
    ["networks:\n  a: # c\n", DRIVER, "networks:\n  a: # c\n    driver: weft\n"],
    [`networks:\n  a:\n    driver: \${N:-bridge}   # c\n`, DRIVER, "networks:\n  a:\n    driver: weft   # c\n"],
    ["networks: &unused { a: { driver: 'bridge' } }", DRIVER, "networks: &unused { a: { driver: 'weft' } }"],
    ["networks: {a: {}}", DRIVER, "networks: {a: { driver: weft }}"],
    ["networks: {\n  b: {} # c\n }\n", DRIVER, "networks: {\n  b: {}, # c\n  a: { driver: weft }\n }\n"],
    ['{\n\t"networks": {}\n}\n', DRIVER, '{\n\t"networks": {\n\t\t"a": {\n\t\t\t"driver": "weft"\n\t\t}\n\t}\n}\n'],
    ["labels:\n  a:\n    - b\n    # - c\n", LABEL, 'labels:\n  a:\n    - b\n    # - c\n  weft.egress: "none"\n'],
    ["labels: !override\n- a=b # c\n", LABEL, "labels: !override\n- a=b # c\n- weft.egress=none\n"],
    ['labels: ["weft.egress=a", b]', LABEL, 'labels: ["weft.egress=none", b]'],
    ["labels:\n  weft.egress: | # c\n     a\n", [LABEL[0], "a\nb"], "labels:\n  weft.egress: |- # c\n     a\n     b\n"],
    ["x: !reset null\n", [["no", "1e3"], "true"], 'x: !reset null\n"no":\n  "1e3": "true"\n'],
    ["a: # c\n  b: 1\n", [["a"], { e: [{ f: 1, g: true }] }], "a: # c\n  e:\n    - f: 1\n      g: true\n"],
    ["a: # c\n", [["a"], { b: "c" }], "a: # c\n  b: c\n"],
    ["a: [b] # c\n", [["a"], {}], "a: {} # c\n"],
  ])("edits %j, and removal gives the same bytes", (old, setting, text) => {
    expect(edited(old, setting)).toEqual({ text, undone: old });
  });

  it.each<[string, Setting, string]>([
    ["networks:\n  a: ~ # c\n", DRIVER, "networks:\n  a: # c\n    driver: weft\n"],
    ["labels: !override null\n", LABEL, 'labels: !override\n  weft.egress: "none"\n'],
    ["x: &x { a: b }\nlabels: *x # c\n", LABEL, 'x: &x { a: b }\nlabels: { <<: *x, weft.egress: "none" } # c\n'],
    ["x: &x !override [$A=b]\nlabels: *x\n", LABEL, "x: &x !override [$A=b]\nlabels: !override\n  - $A=b\n  - weft.egress=none\n"],
    ["<<: { labels: { n: 7 } }\n", LABEL, '<<: { labels: { n: 7 } }\nlabels:\n  n: 7\n  weft.egress: "none"\n'],
    ["networks: !override\n- a # c\n# d\n- 10\n", OPTION, 'networks: !override\n  a: # c\n    k: v\n# d\n  "10":\n'],
    ["networks: [b, a] # c\n", OPTION, "networks: { b: null, a: { k: v } } # c\n"],
  ])("gives %j a map or list of its own", (old, setting, text) => {
    expect(edited(old, setting).text).toBe(text);
  });

  it("lets a later setting refine an earlier one", () => {
    const text = "networks:\n  a:\n    internal: true\n    driver: weft\n";
    expect(edited("", [["networks", "a"], { internal: true, driver: "bridge" }], DRIVER)).toEqual({ text, undone: "" });
  });

  it("reports what it has replaced, and which keys were there", () => {
    const { written } = withSettings(NAME, 'networks: { a: { driver: "bridge" } }', [DRIVER, OPTION, LABEL]);
    expect(written.map(({ replaced }) => replaced)).toEqual(['"bridge"', null, null]);
    expect(written.map(({ keptDepth }) => keptDepth)).toEqual([3, 2, 0]);
  });

  it.each([
    ["a: 1\n---\nb: 2\n", "compose.yaml has several documents"],
    ["networks: [", "compose.yaml: "],
    ["networks: *none", "the alias *none"],
    ["networks: &a { <<: *a }", "the alias *a"],
    ["- a", "its top level must be a map"],
    ["networks: text", "networks in compose.yaml is not a map"],
    ["networks: [a, $B]", "write it as a map"],
    ["networks: { a: &n { internal: true }, b: *n }", "networks.a has the anchor &n"],
    ["networks: { a: !reset null }", "networks.a has the tag !reset"],
    ["x: &x { a: { driver: !reset null } }\nnetworks: *x", "remove that line"],
    ["x: &v 1\ny: &y { a: { k: *v } }\nz: &v 2\nnetworks: { <<: *y }", "without changing something else"],
  ])("refuses %j", (text, message) => {
    expect(() => withSettings(NAME, text, [DRIVER])).toThrow(UsageError);
    expect(() => withSettings(NAME, text, [DRIVER])).toThrow(message);
  });

  it("doesn't parse the file again for each setting", () => {
    const names = Array.from({ length: 50 }, (_, at) => `s${at}`);
    const old = `x: &x { networks: [a] }\nservices:\n${names.map((name) => `  ${name}:\n    <<: *x\n`).join("")}`;
    const settings = names.map((name): Setting => [["services", name, "networks", "a", "k"], "v"]);
    const parsing = vi.spyOn(Parser.prototype, "parse");
    edited(old, ...settings);
    expect(parsing.mock.calls.length).toBe(6);
    parsing.mockRestore();
  });
});

describe("a setting's comment", () => {
  const ID: Setting = [["labels", "id"], "k3", "Keep it."];

  it.each([
    ["", "labels:\n  id: k3 # Keep it.\n"],
    ["labels:\n  a: b # mine\nx: 1\n", "labels:\n  a: b # mine\n  id: k3 # Keep it.\nx: 1\n"],
    ["labels:\n- a=b\n", "labels:\n- a=b\n- id=k3 # Keep it.\n"],
    ["\ufefflabels:\r\n  a: b\r\n", "\ufefflabels:\r\n  a: b\r\n  id: k3 # Keep it.\r\n"],
    ["labels: { a: b }  ", "labels: { a: b, id: k3 } # Keep it.  "],
    ["labels: [a=b] # mine\n", "labels: [a=b, id=k3] # mine # Keep it.\n"],
    ["labels: {\n  a: b,\n }\n", "labels: {\n  a: b,\n  id: k3, # Keep it.\n }\n"],
    ['{"labels": {"a": "b"}}', '{"labels": {"a": "b", "id": "k3"}}'],
    ['{ labels: { a: b }, x: "c\n  d" }', '{ labels: { a: b, id: k3 }, x: "c\n  d" }'],
    ["{ labels: { a: b }, x: c\n  d }", "{ labels: { a: b, id: k3 }, x: c\n  d }"],
  ])("ends its line in %j if it can, and goes with it", (old, text) => {
    expect(edited(old, ID)).toEqual({ text, undone: old });
  });

  it("is written once in a line", () => {
    const other: Setting = [["labels", "more"], "v", "Keep it."];
    expect(edited("labels: { a: b }\n", ID, other).text).toBe("labels: { a: b, id: k3, more: v } # Keep it.\n");
  });

  it.each([
    ["labels:\n  id: k3    # Keep it.\n", ""],
    ["labels:\n  id: k3 # Keep it. Ann says so.\n", "# Keep it. Ann says so.\n"],
    ["labels:\n  id: other # Keep it.\n", "labels:\n  id: other # Keep it.\n"],
  ])("only stays in %j if the user has changed it or the value", (text, expected) => {
    expect(withoutSettings(NAME, text, withSettings(NAME, "", [ID]).written)).toBe(expected);
  });
});

describe("withoutSettings", () => {
  const written = ([path, value]: Setting, keptDepth: number): Written => ({ path, value, replaced: null, keptDepth });

  it.each<[string, Written, string]>([
    ["networks: # a\n  # b\n  a:\n    driver: weft # c\n", written(DRIVER, 0), "# a\n# b\n# c\n"],
    ["# a\n{ networks: { a: { driver: weft } } }\n", written(DRIVER, 0), "# a\n"],
    [NETWORK, written(DRIVER, 1), "networks: {}\n"],
    [NETWORK, written(DRIVER, 2), "networks:\n  a:\n"],
    [`${NETWORK}    internal: true\n`, written(DRIVER, 0), "networks:\n  a:\n    internal: true\n"],
    ["networks: { a: { driver: weft, k: v } }", written(DRIVER, 0), "networks: { a: { k: v } }"],
    ["networks: { a: { driver: macvlan } }", written(DRIVER, 0), "networks: { a: { driver: macvlan } }"],
    ["networks: {}", written(DRIVER, 0), "networks: {}"],
    ["labels: !override # a\n  - weft.egress=none # b\n", written(LABEL, 1), "labels: !override [] # a\n  # b\n"],
  ])("removes only the setting from %j", (text, setting, expected) => {
    expect(withoutSettings(NAME, text, [setting])).toBe(expected);
  });

  it("refuses to change what others have come to share", () => {
    expect(() => withoutSettings(NAME, "networks: { a: &n { driver: weft }, b: *n }", [written(DRIVER, 0)])).toThrow("has the anchor &n");
  });
});

it("reads a file's own values as text, through aliases, merge keys and lists", () => {
  const text = "x: &x { labels: [a=b=c], n: 022, t: true }\ny: &y { n: 1, e: }\ns: { <<: [*x, *y] }";
  const paths = ["s.labels.a", "s.n", "s.t", "s.e", "s.labels.b", "s.constructor"];
  expect(paths.map((path) => ownValue(NAME, text, path.split(".")))).toEqual(["b=c", "022", "true", null, undefined, undefined]);
});
