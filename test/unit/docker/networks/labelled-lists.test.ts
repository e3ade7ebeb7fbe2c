// Allowlists among the labels of Docker's networks, which Docker doesn't pass to the driver. This process plays dockerd.
// @needs linux
import { closeSync, mkdirSync, openSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import type { NetworkRecord } from "../../../../src/records/records.ts";
import { networkStore } from "../../../support/docker/bolt.ts";
import { ask, bench, failing, folder, known, SHOP, useDocker } from "../../../support/docker/docker-double.ts";

useDocker(true);

const NetworkID = "7".repeat(64);
const PATH = `/networks/${NetworkID}`;
const NONE = { "weft.egress": "none" };

async function create(Labels: object, options: object = {}, more: object = {}): Promise<void> {
  known[PATH] = { Id: NetworkID, Name: "wiki", Labels, ...more };
  const IPv4Data = "weft.network" in options ? SHOP.IPv4Data : [{ Pool: "10.7.0.0/24", Gateway: "10.7.0.1/24" }];
  expect(await ask("NetworkDriver.CreateNetwork", { NetworkID, Options: { "com.docker.network.generic": options }, IPv4Data })).toEqual({});
}

/** Returns Docker's error for the network's first container. */
const connect = async (): Promise<unknown> =>
  (await ask("NetworkDriver.CreateEndpoint", { NetworkID, EndpointID: "e".repeat(64), Interface: { Address: "10.7.0.2/24" } })).Err;
const own = (): NetworkRecord => bench.controller.networks.list().find(({ name }) => name.startsWith("docker-"))!;
async function idle(): Promise<string[]> {
  await bench.controller.projects.layout("wiki");
  return bench.controller.warnings().flatMap(({ code, subject }) => (code === "network-label-idle" ? subject.name : []));
}

it.each([{}, NONE])("gives the first container the network that the option would, beside the options %j", async (options) => {
  await create({ ...NONE, "weft.ingress": "door:80, web" }, options);
  expect(await connect()).toBeUndefined();
  expect(own()).toMatchObject({ driver: "bridge", composeName: "wiki", options: { ...NONE, "weft.ingress": "door:80,web" } });
  expect((await bench.store.get(`docker/network/${NetworkID}`))?.value).toMatchObject({ network: own().id, hasGateway: true });
  expect(await idle()).toEqual([]);
});

it("only warns of a network from before the upgrade", async () => {
  await create(NONE, {}, { Created: "2025-01-01T00:00:00Z" });
  expect([await connect(), own().options["weft.egress"], await idle()]).toEqual([undefined, undefined, ["wiki"]]);
});

it.each([
  [{ "weft.egress": "db:http" }, {}, "db:http"],
  [{ "weft.egress": "" }, {}, "egress"],
  [{ "weft.egres": "none" }, {}, "rename it to weft.egress"],
  [NONE, { "weft.egress": "a.test" }, "two values for weft.egress"],
  [NONE, { "weft.gateway": "false" }, "conflicting options"],
  [NONE, { "weft.network": "shop" }, "already exists without option weft.egress=none"],
])("starts no container with the labels %j and the options %j, and lets Docker remove the network", async (labels, options, reason) => {
  await create(labels, options);
  for (const error of [await connect(), await connect()]) expect(error).toMatch(new RegExp(`labels of network wiki: .*${reason}`));
  expect([await ask("NetworkDriver.DeleteNetwork", { NetworkID }), own()]).toEqual([{}, undefined]);
});

it("starts no container while only Docker's files show the label", async () => {
  for (const path of ["volumes", "network/files"]) mkdirSync(join(folder, path), { recursive: true });
  writeFileSync(join(folder, "network/files/local-kv.db"), networkStore(new Map([[`network/${NetworkID}`, { labels: NONE }]])));
  const opened = openSync(join(folder, "volumes/metadata.db"), "w");
  onTestFinished(() => closeSync(opened));
  failing.add(PATH);
  await create(NONE);
  const error = await connect().finally(() => failing.clear());
  expect(error).toContain("can't apply the allowlists");
  expect([await connect(), own().options]).toEqual([undefined, expect.objectContaining(NONE)]);
});

it("applies the label of a network that Weft's own API creates", async () => {
  expect((await bench.controller.networks.create({ name: "lab", labels: NONE })).options).toMatchObject(NONE);
});
