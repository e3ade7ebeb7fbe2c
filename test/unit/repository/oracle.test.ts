// What test/nightly/oracle.test.ts counts as the same and as a difference, and its list compared with the document.
import { readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { compareRefusals, compareTrees } from "../../support/oracle/compare.ts";
import { DIFFERENCES, reasonOf } from "../../support/oracle/differences.ts";
import { DOCUMENT, withList } from "../../support/oracle/document.ts";
import { Names, refusal } from "../../support/oracle/normalise.ts";

describe("the comparison with Docker", () => {
  it.each([
    ["Error response from daemon: network n1 not found\n", "weft: network n1 not found\n", true],
    ["Error response from daemon: Address already in use\n", "weft: Address already in use: 10.0.0.2; choose another\n", true],
    ["docker: Error response from daemon: No.\nSee 'docker run --help'.\n", "weft: No\n", true],
    [`Error response from daemon: error while removing network: in use\nexit status 1\n`, "weft: in use: by a\n", true],
    ["Error response from daemon: container a is up\n", "weft: sandbox a is up\n", true],
    ["Error response from daemon: Address in use\n", "weft: Address in useless places\n", false],
    ["", "weft: no\n", false],
    ["Error response from daemon: no\n", "", false],
  ])("%j against %j: same is %j", (docker, weft, same) => {
    expect(compareRefusals(refusal(docker), refusal(weft)).length === 0).toBe(same);
  });

  it("finds what differs in documents, by its path", () => {
    const docker = { Name: "a", Config: [{ Subnet: "x" }], Only: null };
    const weft = { Name: "a", Config: [{ Subnet: "y" }, { Subnet: "z" }] };
    expect(compareTrees(docker, weft)).toEqual([
      { aspect: ".Config[0].Subnet", docker: '"x"', weft: '"y"' },
      { aspect: ".Config[1]", docker: "(absent)", weft: '{"Subnet":"z"}' },
      { aspect: ".Only", docker: "null", weft: "(absent)" },
    ]);
  });

  it("accepts a difference only for the engine, the case and the values of its entry", () => {
    const found = { area: "networks", name: "configuration only", aspect: "[0].IPAM.Config", docker: "null", weft: '[{"Subnet":"x"}]' };
    expect(reasonOf("moby", found)?.id).toBe("configuration-subnets");
    expect(reasonOf("debian", found)).toBeUndefined();
    expect(reasonOf("moby", { ...found, name: "another" })).toBeUndefined();
    expect(reasonOf("moby", { ...found, docker: '[{"Subnet":"y"}]' })).toBeUndefined();
  });

  it("keeps whose an id is", () => {
    const names = new Names();
    const [known, unknown] = ["a".repeat(64), "b".repeat(64)];
    names.learn(known, "n1");
    expect(names.tree({ [known]: [unknown, `br-${known.slice(0, 12)}`, "02:42:0a:00:00:02"] })).toEqual({
      "<id of n1>": ["<id>", "br-<short id of n1>", "<mac>"],
    });
  });
});

describe("test/support/oracle/differences.md", () => {
  it("is what the list says", async () => {
    await expect(withList(readFileSync(DOCUMENT, "utf8"))).toMatchFileSnapshot(DOCUMENT);
  });

  it("has reasons of different names", () => {
    const ids = DIFFERENCES.map(({ id }) => id);
    expect(new Set(ids).size).toBe(ids.length);
  });
});
