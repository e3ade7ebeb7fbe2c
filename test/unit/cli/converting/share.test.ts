// `weft project share` where it recreates nothing. test/nightly/docker-converting-sharing.test.ts has the rest, with real Dockers.
// @needs linux
import { readdirSync, writeFileSync } from "node:fs";
import { beforeEach, expect, it } from "vitest";
import type { ComposeNetwork } from "../../../../src/api/generated/weft/v1/ComposeNetwork.ts";
import { PreviewBench } from "../../../support/project-data/bench.ts";

const SPANNING = { driver: "weft", ipam: { driver: "weft" } };
const BRIDGE: ComposeNetwork = { name: "shop_default", project: "shop", driver: "bridge", ipamDriver: "default" };
const CLUSTERS: ComposeNetwork = { name: "proxy", driver: "weft", ipamDriver: "weft" };

let bench: PreviewBench;
beforeEach(async () => {
  bench = await PreviewBench.start();
  bench.sharing = { membership: "waiting", hosts: ["a"], spares: [{ service: "db", owner: "a", unusedPath: "/data" }] };
});

function runsOn(...networks: ComposeNetwork[]): void {
  bench.layout = {
    services: [{ name: "shop/db", networks: networks.map(({ name }) => name!) }],
    networks,
    start: { folder: bench.folder },
  };
}

function hasFiles(): void {
  writeFileSync("compose.yaml", "services: {}\n");
  bench.resolvesTo({ services: { db: { image: "nginx" } }, networks: { default: SPANNING } });
}

it("shows the spares and the unused data, and leaves a bridge beside an external network of the cluster", async () => {
  runsOn(BRIDGE, CLUSTERS);
  const { stdout, stderr } = await bench.project("share", "shop");
  expect(stdout + stderr).toMatchInlineSnapshot(`
    "With sharing, a copy of db on this host is a spare: clients use the data on a.
    Any data of db at /data on this host stays, but goes unused.
    Project shop is shared on this host.
    "
  `);
  expect(bench.shared).toEqual(["shop"]);
});

it("stores nothing with --dry-run", async () => {
  runsOn(CLUSTERS);
  const { stdout } = await bench.project("share", "shop", "--dry-run", "--format", "json");
  expect(JSON.parse(stdout)).toMatchObject({ Project: "shop", Spares: [{ Service: "db", Owner: "a", UnusedPath: "/data" }] });
  expect(bench.shared).toEqual([]);
});

it("stores nothing if it can't convert a project that needs it", async () => {
  runsOn(BRIDGE);
  expect(await bench.project("share", "shop")).toMatchObject({ code: 1, stdout: "" });
  expect(bench.shared).toEqual([]);
});

it("leaves a project on the bridge if no other host has it", async () => {
  runsOn(BRIDGE);
  bench.sharing = { membership: "member" };
  expect((await bench.project("share", "shop")).stdout).toBe("Project shop is shared on this host.\n");
});

it("leaves files for the cluster alone before the first start", async () => {
  hasFiles();
  expect(await bench.project("share", "shop")).toMatchObject({ code: 0, stderr: "" });
  expect(readdirSync(".")).toEqual(["compose.yaml"]);
  expect(bench.requests).toMatchObject([{ name: "shop", shared: true }]);
  expect(bench.shared).toEqual(["shop"]);
});

it("refuses before the first start if the files have another id", async () => {
  hasFiles();
  bench.answer = { membership: "other", explanation: "It has another id." };
  expect(await bench.project("share", "shop")).toMatchObject({ code: 1, stderr: expect.stringContaining("It has another id.") });
  expect(bench.shared).toEqual([]);
});

it("warns if it can't see the project's files, and refuses if they were named", async () => {
  expect(await bench.project("share", "shop", "-f", "live.yaml")).toMatchObject({ code: 1 });
  expect(bench.shared).toEqual([]);
  expect((await bench.project("share", "shop")).stderr).toMatch(/warning: .*would start with data of its own.*has no Compose file/);
  hasFiles();
  expect((await bench.project("share", "wiki")).stderr).toContain("this folder has the project shop");
  expect(bench.shared).toEqual(["shop", "wiki"]);
});

it("only stores the choice with a daemon of 0.7.0, and then not with --dry-run", async () => {
  bench.sharing = null;
  runsOn(BRIDGE);
  expect((await bench.project("share", "shop", "--dry-run")).code).toBe(1);
  expect(bench.shared).toEqual([]);
  expect((await bench.project("share", "shop")).stdout).toBe("Project shop is shared on this host.\n");
  expect(bench.shared).toEqual(["shop"]);
});
