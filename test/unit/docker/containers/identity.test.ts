// What a container is known as when Join is answered. This process plays dockerd. test/nightly/docker-identity.test.ts has the real files.
// @needs linux

import { closeSync, mkdirSync, openSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { forbidden } from "../../../../src/base/errors.ts";
import { labelRestrictions } from "../../../../src/controller/plan/port-restrictions.ts";
import { networkStore } from "../../../support/docker/bolt.ts";
import {
  ask,
  bench,
  ENDPOINT,
  folder,
  held,
  known,
  POOL,
  plugin,
  SHOP,
  sandboxes,
  start,
  useDocker,
} from "../../../support/docker/docker-double.ts";

useDocker(true);

const [ID, OTHER, SANDBOX] = ["c", "d", "e"].map((digit) => digit.repeat(64)) as [string, string, string];
const KEY = `/run/docker/netns/${SANDBOX.slice(0, 12)}`;
const IMAGE = "/images/sha256:1/json";
const COMPOSE = { "com.docker.compose.project": "shop", "com.docker.compose.service": "web" };
const HOOK = { ...COMPOSE, "com.docker.compose.hook": "pre_start" };
const HASH = { "com.docker.compose.config-hash": "1" };

function write(path: string, text: string | Buffer): string {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), text);
  return join(folder, path);
}

function create(Labels: object, hostConfig: object = {}, id = ID, more: object = {}): void {
  const NetworkSettings = { Networks: { other: { Aliases: ["elsewhere"] }, shop: { Aliases: ["web"] } } };
  write(
    `containers/${id}/config.v2.json`,
    JSON.stringify({ Name: "/job", Image: "sha256:1", Config: { Hostname: id.slice(0, 12), Labels }, NetworkSettings, ...more }),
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

it("has its domain as a doubtful label, which restricts its ports but causes no warning", async () => {
  create({ ...COMPOSE, ...HASH, "weft.domain": "shop.internal" });
  await joinShop();
  const { sandbox } = container()!;
  expect([sandbox.labels["weft.domain"], bench.controller.sandboxes.warnings(sandbox)]).toEqual([undefined, []]);
  expect(labelRestrictions(sandbox)).toMatchObject([{ port: null, clients: ["lan"], isPending: true }]);
});

it("gives a hook the labels of its service", async () => {
  create({ ...COMPOSE, ...HASH, app: "web" }, {}, OTHER);
  create(HOOK, { VolumesFrom: [OTHER] });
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

it.each<[string, () => unknown, string]>([
  ["Docker's files can't be read", () => write(`containers/${ID}/config.v2.json`, "{"), "0 8 9"],
  ["it is a hook, and its service's files can't be read", () => create(HOOK, { VolumesFrom: [OTHER] }), "0 8 9"],
  ["a sandbox has its name", () => bench.controller.sandboxes.create({ name: "job", networks: [{ network: "shop" }] }), "9"],
])("stays unnamed, closed and silent if %s", async (_, prepare, lists) => {
  create({});
  await prepare();
  await closeFor({ name: "db" });
  await joinShop();
  expect([container()!.sandbox.isUnnamed, limits()]).toEqual([true, [{ lists, isSilent: true }]]);
});

it("gives a hook the lists of its service", async () => {
  create({ ...COMPOSE, ...HASH, "weft.egress": "db:5432", "weft.ingress": "none" }, {}, OTHER);
  create(HOOK, { VolumesFrom: [OTHER] });
  await joinShop();
  expect(container()!.sandbox).toMatchObject({ name: "job", egress: ["db:5432"], ingress: ["none"] });
});

describe("a misspelt allowlist", () => {
  const [OLD, NEW] = [{ Created: "2026-01-02T03:04:05.123456789Z" }, { Created: "2999-01-02T03:04:05Z" }];

  it.each([
    [{ "weft.egres": "none" }, "weft.egres", "weft.egress=none"],
    [{ "Weft.Ingress": "web:80, db" }, "Weft.Ingress", "weft.ingress=web:80,db"],
    [{ weft_egress: "a.test" }, "weft_egress", "weft.egress=a.test"],
    [{ "weft.egress:a.test:443": "" }, "weft.egress:a.test:443", "weft.egress=a.test:443"],
    [{ "weft.egress ": " none" }, "weft.egress ", "weft.egress=none"],
    [{ "com.weft.egress": "none" }, "com.weft.egress", "weft.egress=none"],
    [{ '"weft.egress': "none" }, '"weft.egress', "weft.egress=none"],
    [{ "weft.egress.allow": "a.test" }, "weft.egress.allow", "weft.egress=a.test"],
  ])("is refused with the service and the correction, and attaches nothing: %j", async (labels, key, correction) => {
    create({ ...COMPOSE, ...HASH, ...labels }, {}, ID, NEW);
    const { Err } = await joinShop();
    expect(Err).toContain(`service shop/web: the label ${key} looks like ${correction.split("=")[0]}`);
    expect(Err).toContain(`replace it with --label ${correction} (in a Compose file:`);
    expect(container()).toBeUndefined();
  });

  it("is refused in the options of another driver's network, and in a hook's service", async () => {
    create({}, {}, ID, { NetworkSettings: { Networks: { shop: {}, proxy: { DriverOpts: { "weft.egres": "none" } } } } });
    expect((await joinShop()).Err).toMatch(/^container job: the option weft.egres .*rename it to weft.egress$/);
    create({ ...COMPOSE, ...HASH, "weft.egres": "none" }, {}, OTHER, NEW);
    create(HOOK, { VolumesFrom: [OTHER] });
    expect((await joinShop()).Err).toContain("service shop/web: the label weft.egres");
  });

  it("is refused if it may come from the image, until it is overridden", async () => {
    known[IMAGE] = { Config: { Labels: { "weft.egres": "none" } } };
    create({ "weft.egres": "none" });
    expect((await joinShop()).Err).toContain("If it comes from the image, set weft.egres to an empty value");
    create({ "weft.egres": "" });
    expect(await joinShop()).not.toHaveProperty("Err");
  });

  it("isn't another program's label, or another of Weft's", async () => {
    create({ "web.ingress": "true", "net.egress": "x", egress: "none", "weft.egress-address": "192.0.2.9", "weft.egress-addr": "x" });
    expect(await joinShop()).not.toHaveProperty("Err");
  });

  it("is refused however old the container is", async () => {
    create({ "weft.egres": "none" }, {}, ID, OLD);
    expect((await joinShop()).Err).toContain("the label weft.egres");
  });
});

describe("a time without a unit", () => {
  const [OLD, NEW] = [{ Created: "2026-01-02T03:04:05Z" }, { Created: "2999-01-02T03:04:05Z" }];

  it.each([
    ["weft.sleep", "10", "10s"],
    ["weft.sleep", " 1.5,pause", "1.5s,pause"],
    ["weft.wake-timeout", "45", "45s"],
  ])("in %s=%s keeps a new container from starting, until it is %s", async (key, value, advised) => {
    create({ [key]: value }, {}, ID, NEW);
    expect((await joinShop()).Err).toContain(`in the label ${key} needs a unit: write --label ${key}=${advised} for seconds`);
    expect(container()).toBeUndefined();
    create({ [key]: advised }, {}, ID, NEW);
    expect(await joinShop()).not.toHaveProperty("Err");
  });

  it.each([
    ["from before the upgrade", {}, OLD],
    ["of `docker compose run`, which never sleeps", { ...COMPOSE, "com.docker.compose.oneoff": "True" }, NEW],
  ])("lets a container %s start", async (_, labels, created) => {
    create({ ...labels, "weft.sleep": "10" }, {}, ID, created);
    expect(await joinShop()).not.toHaveProperty("Err");
  });
});

it("refuses a container whose only lists are in a damaged record, until Docker names them again", async () => {
  await plugin.close();
  await bench.store.commit({ puts: [{ key: `docker/lists/${ID}`, value: { egress: 7 } }] });
  await start();
  create({});
  expect((await joinShop()).Err).toContain("recreate the container");
  create({}, {}, ID, { NetworkSettings: { Networks: { shop: { DriverOpts: { "weft.egress": "none" } } } } });
  await joinShop();
  expect(container()!.sandbox.egress).toEqual(["none"]);
});

it("corrects an endpoint's option that lacks its prefix", async () => {
  const { Err } = await ask("NetworkDriver.CreateEndpoint", { ...ENDPOINT, Options: { egress: "none" } });
  expect(Err).toBe('unknown option "egress"; did you mean "weft.egress"?');
});

it("names the service whose list is invalid", async () => {
  create({ ...COMPOSE, ...HASH, "weft.egress": "a.test:0" });
  expect((await joinShop()).Err).toMatch(/^service shop\/web: cannot read weft.egress: .*use a port/);
});

it("tells Docker why its project refuses it, and attaches nothing", async () => {
  const labels = { ...COMPOSE, ...HASH, "weft.domain": "staging.example.com" };
  create({ ...labels, tier: "gold" });
  const admit = vi.spyOn(bench.controller.projects, "admit").mockRejectedValue(forbidden("give it another name"));
  expect(await joinShop()).toEqual({ Err: "give it another name" });
  expect(admit.mock.calls).toEqual([[{ name: "job", labels, network: bench.controller.networks.inspect("shop").network.id }]]);
  expect(container()).toBeUndefined();
});
