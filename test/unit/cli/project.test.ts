// The commands for a project's data, on a host outside a cluster. test/unit/projects/data has what they do in one.
import { afterAll, afterEach, beforeAll, expect, it, vi } from "vitest";
import type { DataOwner } from "../../../src/controller/types.ts";
import { cli } from "../../support/cli.ts";
import { expectRemedy } from "../../support/diagnostics.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";
import { SimCompose, SPANNING, VOLUME } from "../../support/sim/sim-compose.ts";

let api: ServedApi;
let compose: SimCompose;

async function weft(line: string): Promise<string> {
  const { stdout, stderr } = await cli(line.split(" "), { socketPath: api.socketPath });
  return (stdout + stderr).trim();
}

function withOwners(owners: readonly DataOwner[]): void {
  const [shop] = api.controller.projects.list();
  vi.spyOn(api.controller.projects, "list").mockReturnValue([{ ...shop!, hosts: ["a", "b"], owners }]);
}

beforeAll(async () => {
  api = await serveApi();
  compose = new SimCompose({ ...api, logged: [] });
  await compose.up("shop", { db: VOLUME, web: {} }, SPANNING);
});
afterEach(() => vi.restoreAllMocks());
afterAll(() => api.close());

it("lists the owners", async () => {
  withOwners([
    { service: "cache", host: "a", copies: ["b"], spares: [], separate: [] },
    { service: "db", host: "", copies: [], spares: ["b"], separate: ["c"] },
  ]);
  expect(await weft("project ls")).toContain("cache on a, b; db on a former host (spare on b; separate on c)");
  expect(await weft("project ls --format json")).toMatch(/"Service": ?"db",\s*"Host": ?"",\s*"Copies": ?\[\],\s*"Spares": ?\[\s*"b"/);
});

it("has the cluster's id in JSON", async () => {
  const shop = { ...api.controller.projects.list()[0]!, id: "k3v9" };
  vi.spyOn(api.controller.projects, "list").mockReturnValue([shop]);
  expect(JSON.parse(await weft("project ls --format json"))).toMatchObject([{ Name: "shop", Id: "k3v9" }]);
});

it("stores a choice before the host joins a cluster", async () => {
  expect(await weft("project separate shop")).toBe("Project shop is separate on this host.");
  expect(await weft("project ls")).toMatch(/ separate here$/);
  expect(JSON.parse(await weft("project share --format json shop"))).toEqual({
    Project: "shop",
    Sharing: "shared",
    Spares: [],
    Files: [],
    Services: [],
  });
  expect(await weft("project ls --format {{.Sharing}}")).toBe("shared");
  expect(await weft("project share shoe")).toContain("warning: no host has started a project shoe yet");
});

it("moves nothing without a cluster", async () => {
  expect(await weft("project move shop/db b --force")).toContain("this host isn't in a cluster, so all its data stays here");
});

it("names the data that stays on a drained host", async () => {
  await weft("cluster init");
  const { node } = api.cluster.add("a");
  const drain = { state: "drained", members: 0, open: 0, services: [] as string[] } as const;
  api.cluster.views.set(node.id, { ...api.cluster.views.get(node.id)!, node: { ...node, availability: "drain", drain } });
  // The fake cluster's changes cause no events on this host.
  vi.spyOn(api.controller.events, "follow").mockImplementation(async function* () {
    yield { events: [], sequence: 0 };
  });
  withOwners([
    { service: "cache", host: "a", copies: ["b"], spares: [], separate: [] },
    { service: "db", host: "a", copies: [], spares: ["b"], separate: [] },
    { service: "mail", host: "b", copies: [], spares: ["a"], separate: [] },
  ]);
  expect(await weft("node update --availability drain a")).toMatch(
    /warning: shop\/db stays on a with the data, .* `weft project move shop\/db HOST`/,
  );
});

it("names the data of a host that is removed, also before it asks for --force", async () => {
  const { node } = api.cluster.add("b");
  withOwners([
    { service: "cache", host: "b", copies: ["a"], spares: [], separate: [] },
    { service: "db", host: "b", copies: [], spares: ["a"], separate: [] },
    { service: "mail", host: "a", copies: [], spares: ["b"], separate: [] },
  ]);
  for (const line of ["node rm b", `node rm --force ${node.id}`]) {
    expect((await weft(line)).match(/warning: .*/g)).toEqual([
      expect.stringMatching(/shop\/db has its data on b, .* joins again, .*`weft project move shop\/db b`.* backup /),
    ]);
  }
});

it("names the data that other hosts lose when this one leaves", async () => {
  const here = await weft("status --format {{.NodeName}}");
  withOwners([
    { service: "cache", host: here, copies: ["b"], spares: [], separate: [] },
    { service: "db", host: here, copies: [], spares: ["b"], separate: [] },
    { service: "mail", host: "b", copies: [], spares: [here], separate: [] },
  ]);
  expect((await weft("cluster leave --force")).match(/warning: .*/g)).toEqual([
    expect.stringMatching(/shop\/db has its data on this host, so its project loses it on a, b .*`weft project move shop\/db HOST`/),
  ]);
});

it("warns of a label that is neither true nor false", async () => {
  await compose.up("blog", { db: { ...VOLUME, "weft.copies": "no" } });
  const { steps } = await expectRemedy(
    "label-idle",
    () => api.controller.warnings(),
    () => compose.up("blog", { db: { ...VOLUME, "weft.copies": "false" } }),
    { syntax: "compose" },
  );
  expect(steps[0]!.text).toBe('labels: { weft.copies: "false" }');
});
