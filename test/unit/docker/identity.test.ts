// What a container is known as when Join is answered. This process plays dockerd. test/nightly/docker-identity.test.ts has the real files.
import { closeSync, mkdirSync, openSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { forbidden } from "../../../src/base/errors.ts";
import { networkStore } from "../../support/bolt.ts";
import { ask, bench, ENDPOINT, folder, held, known, POOL, SHOP, sandboxes, useDocker } from "../../support/docker-double.ts";

useDocker(true);

const [ID, OTHER, SANDBOX] = ["c", "d", "e"].map((digit) => digit.repeat(64)) as [string, string, string];
const KEY = `/run/docker/netns/${SANDBOX.slice(0, 12)}`;
const IMAGE = "/images/sha256:1/json";
const COMPOSE = { "com.docker.compose.project": "shop", "com.docker.compose.service": "web" };
const HASH = { "com.docker.compose.config-hash": "1" };

function write(path: string, text: string | Buffer): string {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), text);
  return join(folder, path);
}

function create(Labels: object, hostConfig: object = {}, id = ID): void {
  const NetworkSettings = { Networks: { other: { Aliases: ["elsewhere"] }, shop: { Aliases: ["web"] } } };
  write(
    `containers/${id}/config.v2.json`,
    JSON.stringify({ Name: "/job", Image: "sha256:1", Config: { Hostname: id.slice(0, 12), Labels }, NetworkSettings }),
  );
  write(`containers/${id}/hostconfig.json`, JSON.stringify(hostConfig));
}

let opened: number;
beforeEach(async () => {
  opened = openSync(write("volumes/metadata.db", ""), "r");
  const ipamV4Info = JSON.stringify([{ IPAMData: JSON.stringify({ Gateway: "172.17.0.1/16" }) }]);
  const records = new Map<string, object>([
    [`sandbox/${SANDBOX}`, { ID: SANDBOX, Cid: ID }],
    [`network/${SHOP.NetworkID}`, { id: SHOP.NetworkID, name: "shop", networkType: "weft" }],
    ["network/b", { id: "b", name: "bridge", networkType: "bridge", ipamV4Info }],
  ]);
  write("network/files/local-kv.db", networkStore(records));
  known[IMAGE] = { Config: { Labels: { tier: "gold" } } };
  await ask("NetworkDriver.CreateNetwork", SHOP);
  const { PoolID } = await ask("IpamDriver.RequestPool", POOL);
  const { Address } = await ask("IpamDriver.RequestAddress", { PoolID, Address: "", Options: {} });
  await ask("NetworkDriver.CreateEndpoint", { ...ENDPOINT, Interface: { Address }, Options: {} });
});
afterEach(() => closeSync(opened));

const joinShop = () => ask("NetworkDriver.Join", { ...ENDPOINT, SandboxKey: KEY, Options: {} });
const container = () => sandboxes().find(({ sandbox }) => sandbox.engine === "docker");
const closeFor = (subject: object): Promise<unknown> =>
  bench.controller.policies.apply("shop", [{ name: "closed", subject, ingress: [] }], false);
const limits = () => bench.datapath.all("limits").map(({ lists, isSilent = false }) => ({ lists, isSilent }));

it("has its name, aliases, hosts and own labels", async () => {
  create({ app: "web", tier: "gold" }, { ExtraHosts: ["nas:192.0.2.7", "host.docker.internal:host-gateway"] });
  await closeFor({ name: "db" });
  await joinShop();
  const { sandbox, endpoints } = container()!;
  expect(sandbox).toMatchObject({ name: "job", doubtful: { labels: { tier: "gold" } } });
  expect([sandbox.labels, endpoints[0]!.endpoint.aliases, limits()]).toEqual([{ app: "web" }, ["web"], []]);
  expect(sandbox.extraHosts.map(({ address }) => address)).toEqual(["192.0.2.7", "172.17.0.1"]);
});

it("needs no answer from Docker's API for a container that has run before", async () => {
  create({ app: "web" });
  await joinShop();
  await ask("NetworkDriver.Leave", ENDPOINT);
  delete known[IMAGE];
  await joinShop();
  expect(container()!.sandbox.labels).toEqual({ app: "web" });
});

it("has its name, but only doubtful labels, if the API doesn't describe a new container's image", async () => {
  create({ app: "web" });
  await closeFor({ name: "db" });
  let answer = (): void => {};
  held.set(IMAGE, () => new Promise((done) => (answer = done)));
  await joinShop();
  answer();
  expect(container()!.sandbox).toMatchObject({ name: "job", doubtful: { labels: { app: "web" } } });
  expect([container()!.sandbox.labels, limits()]).toEqual([{}, [{ lists: "", isSilent: true }]]);
});

it("gives a hook the labels of its service", async () => {
  create({ ...COMPOSE, ...HASH, app: "web" }, {}, OTHER);
  create({ ...COMPOSE, "com.docker.compose.hook": "pre_start" }, { VolumesFrom: [OTHER] });
  await joinShop();
  expect(container()!.sandbox.labels).toMatchObject({ ...COMPOSE, app: "web" });
});

it.each([{ name: "shop-web" }, { labels: { "weft.service": "shop-web" } }])(
  "is closed like its future service by %j, and isn't a member yet",
  async (subject) => {
    create({ ...COMPOSE, ...HASH, "weft.health": "tcp:80" });
    await closeFor(subject);
    await joinShop();
    await bench.controller.containers.followDomainLabels();
    expect([bench.controller.services.summarize(), limits()]).toEqual([[], [{ lists: "9", isSilent: true }]]);
  },
);

it.each<[string, () => unknown]>([
  ["Docker's files can't be read", () => write(`containers/${ID}/config.v2.json`, "{")],
  ["a sandbox has its name", () => bench.controller.sandboxes.create({ name: "job", networks: [{ network: "shop" }] })],
])("stays unnamed, closed and silent if %s", async (_, prepare) => {
  create({});
  await prepare();
  await closeFor({ name: "db" });
  await joinShop();
  expect([container()!.sandbox.isUnnamed, limits()]).toEqual([true, [{ lists: "9", isSilent: true }]]);
});

it("tells Docker why its project refuses it, and attaches nothing", async () => {
  const labels = { ...COMPOSE, ...HASH, "weft.domain": "staging.example.com" };
  create({ ...labels, tier: "gold" });
  const admit = vi.spyOn(bench.controller.projects, "admit").mockRejectedValue(forbidden("give it another name"));
  expect(await joinShop()).toEqual({ Err: "give it another name" });
  expect(admit.mock.calls).toEqual([[{ name: "job", labels, network: bench.controller.networks.inspect("shop").network.id }]]);
  expect(container()).toBeUndefined();
});
