// Weft's reading of YAML, against the library's own.
import { expect, it } from "vitest";
import { parse } from "yaml";
import { yamlDocuments, yamlValue } from "../../../src/base/yaml.ts";

it.each(["", "a: 1\n'1': 2\nb: { a: 1 }", "a: &x 1\nb: *x\nc: &x [2]\nd: *x", "a: &x { k: 1 }\nb: &y [*x, *x]\nc: *y"])(
  "reads %j as the library does",
  (text) => {
    expect(yamlValue(text)).toEqual(parse(text));
  },
);

it.each([
  ["a: 1\nb: 2\n'a': 3", "Map keys must be unique at line 3, column 1"],
  ["a:\n  - { b: 1, b: 2 }", "Map keys must be unique at line 2, column 13"],
  ['{ "a": 1, "a": 1 }', "Map keys must be unique at line 1, column 11"],
  ["a: [", "at line 1, column 5"],
  ["a: *x\nb: &x 1", "Unresolved alias"],
  ["a: 1\n---\nb: 1", "several documents"],
])("refuses %j", (text, message) => {
  expect(() => yamlValue(text)).toThrow(message);
});

it("refuses aliases that would blow a document up", () => {
  const levels = Array.from({ length: 9 }, (_, at) => `k${at + 1}: &a${at + 1} [${Array(9).fill(`*a${at}`).join(", ")}]`);
  expect(() => yamlValue(["k0: &a0 x", ...levels].join("\n"))).toThrow("over 100 times as long");
});

it.each([
  ["an alias in its own anchor", "a: &a { <<: [*a, *a] }"],
  ["a long text that is repeated", `a: &a ${"x".repeat(10_000)}\nb: [${"*a,".repeat(1000)}]`],
  [
    "nested merges",
    ["k0: &a0 { k: 1 }", ...Array.from({ length: 30 }, (_, at) => `k${at + 1}: &a${at + 1} { <<: [*a${at}, *a${at}] }`)].join("\n"),
  ],
])("refuses to expand %s", (_, text) => {
  const [document] = yamlDocuments(text, { merge: true });
  expect(() => document!.toJS()).toThrow("over 100 times as long");
});

it.each([60, 500])("reads a Compose file whose %i services share nested anchors", (count) => {
  const services = Array.from({ length: count }, (_, at) => `  a${at}: { <<: *restart }\n  b${at}: { <<: *defaults }\n`);
  const text = `x-a: &restart { restart: always }\nx-b: &defaults { <<: *restart, image: app }\nservices:\n${services.join("")}`;
  const [document] = yamlDocuments(text, { merge: true });
  expect(document!.toJS()).toEqual(parse(text, { merge: true, maxAliasCount: -1 }));
});
