// What `weft fault` makes of its words, and what it says about options that people know from other programs.
import { afterAll, beforeAll, expect, it } from "vitest";
import { argumentWords } from "../../../src/cli/command.ts";
import { delayNote, selectorOf } from "../../../src/cli/fault-words.ts";
import { cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";

let api: ServedApi;
beforeAll(async () => {
  api = await serveApi();
});
afterAll(() => api.close());
const add = (...argv: string[]) => cli(["fault", "add", "--from", "a", "--to", "b", ...argv], { socketPath: api.socketPath });

it("names sandboxes as they are called, also with dots and capitals", () => {
  const names = ["api", "Web.1", "example.com", "host", "host:db-1", "192.0.2.7"];
  expect(names.map((name) => selectorOf("--to", name))).toEqual(names.map((name) => ({ name })));
  expect(selectorOf("--to", "app=web")).toEqual({ labels: { app: "web" } });
  for (const word of ["internet", "*.example.com", "10.0.0.0/8"])
    expect(() => selectorOf("--to", word)).toThrow(
      `--to "${word}": a fault affects traffic between sandboxes, or between a sandbox and single addresses`,
    );
});

it.each([
  ["db-2 db-3", ["db-2", "db-3"]],
  ["db-2, db-3", ["db-2", "db-3"]],
  ["db app=web app=api", ["db", "app=web", "app=api"]],
  ["team=my shop", ["team=my shop"]],
  ["", [""]],
])("takes the list %j, where PowerShell may have replaced commas with spaces", (text, words) => {
  expect(argumentWords(text)).toEqual(words);
});

it("partitions from such a list", async () => {
  const partition = (others: string) => cli(["fault", "partition", "a", others], { socketPath: api.socketPath });
  expect(await partition("b c")).toEqual(await partition("b,c"));
});

it("says that a delay without a unit is in seconds", async () => {
  expect((await add("--delay", "50")).stderr).toMatch(/^weft: --delay 50 means 50 s: for milliseconds write 50ms\n/);
  expect(delayNote("50ms")).toEqual([]);
});

it("refuses several ports, and what only other programs have", async () => {
  const ports = await add("--cut", "--port", "80", "--port", "443");
  expect([ports.code, ports.stderr]).toEqual([
    2,
    "weft: --port 80 and --port 443: a fault covers one port or range, so add a fault for each\n",
  ]);
  for (const option of ["--jitter", "--reorder", "--duplicate"]) {
    const { code, stderr } = await add("--delay", "50ms", option, "9");
    expect([code, stderr]).toEqual([
      2,
      expect.stringContaining(`'${option}': a fault can only cut traffic, drop a percentage of it, or delay it by a fixed time`),
    ]);
  }
});

it("notes that the last one counts of options with one value, which are given several", async () => {
  const twice = await cli(["trace", "--timeout", "1s", "a", "b", "--timeout=2s"], { socketPath: api.socketPath });
  expect(twice.stderr).toMatch(/^weft: --timeout takes one value: only the last one is used\n/);
  const lists = await cli(["events", "--until", "0s", "--filter", "type=node", "--filter", "type=peer"], { socketPath: api.socketPath });
  expect(lists).toMatchObject({ code: 0, stderr: "" });
});
