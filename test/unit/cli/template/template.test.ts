// `--format` compared with Go's text/template; test/vectors/go-templates has what that prints. Also what Go doesn't have: rows with
// methods, objects whose fields are all known, and the messages for errors.
import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { HEADING_FUNCTIONS } from "../../../../src/cli/template/functions.ts";
import { compileTemplate } from "../../../../src/cli/template/template.ts";
import { METHODS, openMap, textMap } from "../../../../src/cli/template/values.ts";

const vector = (name: string): string => readFileSync(new URL(`../../../vectors/go-templates/${name}.json`, import.meta.url), "utf8");
const CASES = JSON.parse(vector("cases")) as [template: string, output: string | null][];
const TEXT_MAPS = ["Labels", "Options"];
/** All objects of this document are maps for Go, which have no unknown fields. */
const DOCUMENT: unknown = JSON.parse(vector("document"), (name, value) => {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return value;
  const sorted = Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
  return TEXT_MAPS.includes(name) ? textMap(sorted as Record<string, string>) : openMap(sorted);
});

describe("templates print what Go's package prints", () => {
  it.each(CASES.filter(([, output]) => output !== null))("%s", (template, output) => {
    expect(compileTemplate(template)(DOCUMENT)).toBe(output);
  });

  it.each(CASES.filter(([, output]) => output === null))("%s is refused", (template) => {
    expect(() => compileTemplate(template)(DOCUMENT)).toThrow(/^template: /);
  });

  it("of some hundred templates", () => expect(CASES.length).toBeGreaterThan(250));
});

const ROW = {
  ID: "1",
  Name: "web",
  Count: 3,
  List: ["a", "b"],
  [METHODS]: { Label: (key: string): string => `<${key}>`, Sum: (a: number, b: number): number => a + b },
};

describe("rows", () => {
  it.each([
    ['{{.ID}} {{.Label "team"}} {{"x" | .Label}} {{.Sum 1 2}} {{1 | .Sum 4 | printf "%d!"}}', "1 <team> <x> 3 5!"],
    ['{{$r := .}}{{$r.Label "a"}}{{if eq ($r.Label $.Name) "<web>"}} yes{{end}} {{json .List}}', '<a> yes ["a","b"]'],
    ["{{json .}}", '{"ID":"1","Name":"web","Count":3,"List":["a","b"]}'],
  ])("%s", (template, output) => {
    expect(compileTemplate(template)(ROW)).toBe(output);
  });

  it("have headings that functions leave alone", () => {
    const heading = compileTemplate('{{upper .Name}}\t{{truncate .ID 1}}\t{{join .List ","}}', HEADING_FUNCTIONS);
    expect(heading({ Name: "Name", ID: "Id", List: "List" })).toBe("Name\tId\tList");
  });
});

describe("mistakes", () => {
  it.each([
    ["{{.Nope}}", "can't evaluate field Nope in object with fields ID, Name, Count, List"],
    ["{{.Name.Sub}}", "can't evaluate field Sub in string"],
    ["{{.List.Subnet}}", "can't evaluate field Subnet in list"],
    ["{{Name}}", 'function "Name" not defined; for a field write {{.Name}}'],
    ["{{constructor .}}", 'function "constructor" not defined'],
    ["{{.Name", "unclosed action"],
    ["{{if .Name}}x", "{{end}} is missing"],
    ["{{end}}", "unexpected {{end}}"],
    ["{{else}}", "unexpected {{else}}"],
    ["{{.Name | .Count}}", "Count has arguments but cannot be invoked as function"],
    ['{{.Nope "a"}}', "can't evaluate field Nope"],
    ["{{.Label}}", "wrong number of args for Label: want 1 got 0"],
    ['{{.Label "a" "b"}}', "wrong number of args for Label: want 1 got 2"],
    ['{{"a" | "b"}}', "a function or a method is expected"],
    ["{{$x}}", 'undefined variable "$x"'],
    ['{{join .Name ","}}', "wrong type for join: expected []string; got string"],
    ["{{index .List 5}}", "index out of range: 5"],
    ["{{index .Count 0}}", "can't index number"],
    ["{{range .Name}}{{end}}", "range can't iterate over string"],
    ["{{ @ }}", 'unexpected "@"'],
    ['{{eq .Count "3"}}', "incompatible types for comparison: int and string"],
    ['{{define "t"}}{{template "t" .}}{{end}}{{template "t" .}}', '"t" calls itself endlessly'],
  ])("%s: %s", (template, reason) => {
    expect(() => compileTemplate(template)(ROW)).toThrow(reason);
  });
});
