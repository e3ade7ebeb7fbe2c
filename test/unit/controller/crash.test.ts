// The daemon may die at any moment. Each operation is stopped before its n-th step towards store, data path or kernel, for every n, and its
// later steps have no effect. A new controller on the same store and kernel must then find the state before the operation or the state
// after it, and store, data path and kernel must agree in every interface.
import { describe, expect, it } from "vitest";
import type { CnmController } from "../../../src/controller/controller.ts";
import { KeyMaterial } from "../../../src/datapath/key-material.ts";
import type { PeerSecret } from "../../../src/keys/key-service.ts";
import { parsePortSpec } from "../../../src/net/port-spec.ts";
import type { Store } from "../../../src/store/store.ts";
import { type Bench, STATE_DIR, startController } from "../../support/fakes/controller.ts";
import { MemoryKeys } from "../../support/fakes/memory-keys.ts";
import { MemoryNamespaces } from "../../support/fakes/memory-namespaces.ts";
import { MemoryNat } from "../../support/fakes/memory-nat.ts";
import { MemoryStore } from "../../support/fakes/memory-store.ts";

const FOREIGN = "/run/netns/mine";

/** Returns what users see. */
async function described(controller: CnmController): Promise<string> {
  const networks = controller.networks.list().map(({ id, name }) => ({ name, subnets: controller.networks.inspect(id).subnets }));
  const sandboxes = controller.sandboxes.list().map(({ sandbox, endpoints }) => ({
    name: sandbox.name,
    ports: sandbox.ports.map(({ hostPort, port }) => [hostPort, port]),
    endpoints: endpoints.map(({ endpoint, network }) => [network.name, endpoint.interfaceName, endpoint.ipv4, endpoint.ipv6]),
  }));
  const peers = controller.peers.list().map(({ address, port, keyed }) => [address, port, keyed !== null]);
  const services = (await controller.services.list()).map(({ service, networks, members }) => ({
    name: service.name,
    ports: service.ports.map(({ hostPort, port }) => [hostPort, port]),
    vips: networks.map(({ network, endpoint }) => [network.name, endpoint.ipv4, endpoint.ipv6]),
    members: members.map(({ sandbox, state }) => [sandbox.name, state]),
  }));
  return JSON.stringify({ networks, sandboxes, peers, services });
}

/** Checks that exactly the stored objects are declared and exist in the kernel. */
async function expectAgreement({ controller, datapath, namespaces, names, keys }: Bench): Promise<void> {
  const expectedLinks = new Map<string, string[]>();
  const links = (path: string): string[] => expectedLinks.get(path) ?? expectedLinks.set(path, ["lo"]).get(path)!;
  expectedLinks.set("host", ["eth0", "lo"]);
  for (const { driver, driverState } of controller.networks.list())
    if (driver === "bridge") links("host").push(driverState.interfaceName as string);
  if (namespaces.byPath.has(FOREIGN)) links(FOREIGN);
  for (const { sandbox, endpoints } of controller.sandboxes.list()) {
    // Its stack belongs to another sandbox, which is checked itself.
    if (sandbox.stack.kind === "shared" || endpoints.some(({ network }) => network.driver === "host")) continue;
    links(sandbox.namespacePath).push(...endpoints.map(({ endpoint }) => endpoint.interfaceName!));
    for (const { endpoint } of endpoints) {
      expect(namespaces.link(sandbox.namespacePath, endpoint.interfaceName!)).toMatchObject({
        addresses: [endpoint.ipv4, endpoint.ipv6].filter((text) => text !== null),
        up: true,
      });
    }
    expect(Object.fromEntries(namespaces.at(sandbox.namespacePath).sysctls)).toEqual(sandbox.sysctls);
    expect([...(names.served.get(sandbox.name) ?? [])].sort()).toEqual(endpoints.map(({ network }) => network.name).sort());
    const gateway = endpoints
      .filter(({ gatewayIpv4 }) => gatewayIpv4 !== null)
      .sort((a, b) => b.endpoint.gwPriority - a.endpoint.gwPriority || (a.network.name < b.network.name ? -1 : 1))[0];
    expect([...namespaces.at(sandbox.namespacePath).routes]).toEqual(gateway === undefined ? [] : [["0.0.0.0/0", gateway.gatewayIpv4]]);
  }
  const sorted = (map: Map<string, string[]>) =>
    Object.fromEntries([...map].map(([path, names]) => [path, [...names].sort()] as const).sort());
  const found = new Map([
    ["host", [...namespaces.at(null).links.keys()]],
    ...namespaces.paths.map((path) => [path, [...namespaces.at(path).links.keys()]] as const),
  ] as [string, string[]][]);
  expect(sorted(found)).toEqual(sorted(expectedLinks));
  const owners = [
    ...controller.networks.list().map(({ id }) => `network/${id}`),
    ...controller.sandboxes.list().flatMap(({ endpoints }) => endpoints.map(({ endpoint }) => `endpoint/${endpoint.id}`)),
  ];
  const services = await controller.services.list();
  // "inside" belongs to the host, and is declared at the daemon's start.
  const declared = [...datapath.declared.keys()].filter((owner) => owner !== "inside");
  expect(declared.sort()).toEqual([...owners, ...services.map(({ service }) => `service/${service.id}`)].sort());
  // Each VIP has the members that are on its network. Published ports have a further VIP.
  for (const { service, networks, members } of services) {
    const { vips = [], backends = [] } = datapath.declared.get(`service/${service.id}`)!;
    const named = networks.flatMap(({ endpoint }) => [endpoint.ipv4, endpoint.ipv6].flatMap((text) => text?.split("/")[0] ?? []));
    expect(vips.map(({ address }) => address)).toEqual(expect.arrayContaining(named));
    expect(vips.length > named.length).toBe(service.ports.length > 0);
    const behind = backends.filter(({ vip }) => named.includes(vip)).map(({ address }) => address);
    expect(behind.sort()).toEqual(members.flatMap(({ addresses }) => addresses).sort());
  }
  // Each secret belongs to a peer, and each VTEP of an encrypted network has one.
  const addresses = controller.peers.list().map(({ address }) => address);
  expect([...keys.stored.keys()].filter((address) => !addresses.includes(address))).toEqual([]);
  const encrypted = new Set(datapath.all("domains").flatMap((domain) => (domain.encrypted ? [domain.id] : [])));
  const members = datapath.all("vteps").filter(({ domain }) => encrypted.has(domain));
  expect(members.map(({ address }) => address).sort()).toEqual([...keys.stored.keys()].sort());
}

class Dead extends Error {}

/** Counts the steps that leave the process. From the `fatal`-th on, they have no effect. */
class Fate {
  steps = 0;
  readonly #fatal: number;

  constructor(fatal: number) {
    this.#fatal = fatal;
  }

  step(): void {
    if (this.steps++ >= this.#fatal) throw new Dead("the process is gone");
  }
}

function mortal(store: Store, fate: Fate): Store {
  return {
    description: store.description,
    get: (key) => store.get(key),
    list: (prefix) => store.list(prefix),
    survey: (prefix) => store.survey(prefix),
    watch: (prefix, listener) => store.watch(prefix, listener),
    close: () => store.close(),
    commit: async (transaction) => {
      fate.step();
      return store.commit(transaction);
    },
  };
}

interface World {
  readonly store: MemoryStore;
  readonly namespaces: MemoryNamespaces;
  readonly keys: MemoryKeys;
}

/** A host with a bridge, an overlay, a sandbox on both, and a namespace of another program. */
async function populate(): Promise<World> {
  const world = { store: new MemoryStore(), namespaces: new MemoryNamespaces(), keys: new MemoryKeys() };
  world.namespaces.addForeign(FOREIGN);
  const { controller } = await startController({ ...world, options: { nat: new MemoryNat() } });
  await controller.ensurePredefined();
  await controller.networks.create({ name: "settings", configOnly: true, ipam: [{ subnet: "10.5.0.0/24" }] });
  await controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }] });
  await controller.networks.create({ name: "app", ipam: [{ subnet: "10.2.0.0/24" }] });
  await controller.networks.create({
    name: "far",
    driver: "overlay",
    enableIpv6: true,
    ipam: [{ subnet: "10.9.0.0/24" }, { subnet: "fd09::/64" }],
  });
  await controller.sandboxes.create({ name: "box", networks: [{ network: "web" }, { network: "far" }] });
  await controller.sandboxes.create({ name: "served", networks: [{ network: "web" }], publish: [parsePortSpec("9000:80")] });
  await controller.peers.add("192.0.2.2", undefined, undefined);
  return world;
}

const secret = (): PeerSecret => ({
  kind: "seed",
  seed: new KeyMaterial(new Uint8Array(32)),
  transport: "udp",
  localId: null,
  peerId: null,
});

const OPERATIONS: readonly [string, (controller: CnmController) => Promise<unknown>][] = [
  ["create a bridge network", (c) => c.networks.create({ name: "new", ipam: [{ subnet: "10.3.0.0/24" }] })],
  ["create an overlay network", (c) => c.networks.create({ name: "new", driver: "overlay", enableIpv6: true })],
  ["create a sandbox", (c) => c.sandboxes.create({ name: "new", networks: [{ network: "web" }, { network: "app" }, { network: "far" }] })],
  [
    "create a sandbox with kernel settings",
    (c) => c.sandboxes.create({ name: "new", networks: [{ network: "web" }], sysctls: { "net.core.somaxconn": "77" } }),
  ],
  [
    "create a sandbox in the user's namespace",
    (c) => c.sandboxes.create({ name: "new", namespacePath: FOREIGN, networks: [{ network: "web" }] }),
  ],
  ["create a sandbox on the host's stack", (c) => c.sandboxes.create({ name: "new", networks: [{ network: "host" }] })],
  ["create a sandbox that shares a stack", (c) => c.sandboxes.create({ name: "new", networks: [{ network: "sandbox:box" }] })],
  ["create a configuration network", (c) => c.networks.create({ name: "new", configOnly: true, ipam: [{ subnet: "10.1.0.0/24" }] })],
  ["create a network from a configuration", (c) => c.networks.create({ name: "new", configFrom: "settings" })],
  ["prune networks", (c) => c.networks.prune(() => true)],
  ["connect by a priority", (c) => c.sandboxes.connect("box", { network: "app", gwPriority: -1 })],
  ["connect, which moves the default route", (c) => c.sandboxes.connect("box", { network: "app" })],
  ["connect a sandbox with ports", (c) => c.sandboxes.connect("served", { network: "app" })],
  ["disconnect, which takes it away", (c) => c.sandboxes.disconnect("box", "web", false)],
  ["remove a sandbox", (c) => c.sandboxes.remove("box", false)],
  ["remove a network", (c) => c.networks.remove("app")],
  ["publish", (c) => c.sandboxes.create({ name: "new", networks: [{ network: "web" }], publish: [parsePortSpec("8080:80")] })],
  [
    "publish and unpublish ports of a sandbox that is there",
    (c) => c.sandboxes.update("served", { publishAdd: [parsePortSpec("9001:81")], publishRemove: [parsePortSpec("80")] }),
  ],
  ["rename", (c) => c.sandboxes.rename("box", "crate")],
  ["remove a sandbox with ports", (c) => c.sandboxes.remove("served", false)],
  ["add a peer", (c) => c.peers.add("192.0.2.3", undefined, "far")],
  ["remove a peer", (c) => c.peers.remove("192.0.2.2", undefined)],
];

/** With an encrypted network and a peer for it. */
async function populateEncrypted(): Promise<World> {
  const world = await populate();
  const { controller } = await startController({ ...world, options: { nat: new MemoryNat() } });
  await controller.restore();
  await controller.networks.create({ name: "safe", driver: "overlay", ipam: [{ subnet: "10.8.0.0/24" }], options: { encrypted: "" } });
  await controller.peers.add("192.0.2.4", undefined, "safe", secret());
  return world;
}

const KEY_OPERATIONS: typeof OPERATIONS = [
  ["add a peer with keys", (c) => c.peers.add("192.0.2.3", undefined, "safe", secret())],
  ["remove a peer with keys", (c) => c.peers.remove("192.0.2.4", "safe")],
  ["remove the network of a peer with keys", (c) => c.networks.remove("safe")],
];

/** With a service on two networks, whose published ports come in by one of them, and a member. */
async function populateServices(): Promise<World> {
  const world = await populate();
  const { controller } = await startController({ ...world, options: { nat: new MemoryNat() } });
  await controller.restore();
  await controller.services.create({
    name: "shop",
    networks: [{ network: "web" }, { network: "far" }],
    publish: [parsePortSpec("7000:80")],
  });
  await controller.sandboxes.create({ name: "member", service: "shop" });
  return world;
}

const SERVICE_OPERATIONS: typeof OPERATIONS = [
  ["create a service", (c) => c.services.create({ name: "new", networks: [{ network: "web" }, { network: "app" }] })],
  [
    "create a service with ports",
    (c) => c.services.create({ name: "new", networks: [{ network: "app" }], publish: [parsePortSpec("7001:80")] }),
  ],
  ["create a service without a VIP", (c) => c.services.create({ name: "new", networks: [{ network: "web" }], mode: "dnsrr" })],
  ["move a service to another network", (c) => c.services.update("shop", { networkAdd: [{ network: "app" }], networkRemove: ["web"] })],
  ["withdraw the ports of a service", (c) => c.services.update("shop", { publishRemove: [parsePortSpec("80")] })],
  ["remove a service", (c) => c.services.remove("shop")],
  ["create a member", (c) => c.sandboxes.create({ name: "new", service: "shop" })],
  ["make a sandbox a member", (c) => c.sandboxes.update("served", { service: "shop" })],
  ["disconnect a member", (c) => c.sandboxes.disconnect("member", "far", false)],
  ["remove a member", (c) => c.sandboxes.remove("member", false)],
];

const SCENES = [
  ...OPERATIONS.map(([what, operation]) => [what, operation, populate] as const),
  ...KEY_OPERATIONS.map(([what, operation]) => [what, operation, populateEncrypted] as const),
  ...SERVICE_OPERATIONS.map(([what, operation]) => [what, operation, populateServices] as const),
];

/** Removes ids, because they differ from run to run. */
const anonymous = (text: string): string => text.replaceAll(/fd[0-9a-f:]+\/64/g, "ULA");

async function stopped(operation: (controller: CnmController) => Promise<unknown>, fatal: number, make: () => Promise<World>) {
  const world = await make();
  const fate = new Fate(Number.POSITIVE_INFINITY);
  const doomed = new Fate(fatal);
  let current = fate;
  const nat = new MemoryNat();
  const store = mortal(world.store, { step: () => current.step() } as Fate);
  const bench = await startController({ ...world, store, options: { nat } });
  await bench.controller.restore();
  const before = anonymous(await described(bench.controller));
  current = doomed;
  bench.datapath.onChange = () => current.step();
  nat.onApply = () => current.step();
  world.namespaces.onChange = () => current.step();
  world.keys.onChange = () => current.step();
  const outcome = await operation(bench.controller).then(
    () => "done",
    () => "failed",
  );
  world.namespaces.onChange = () => {};
  world.keys.onChange = () => {};
  const nextNat = new MemoryNat();
  const next = await startController({ ...world, options: { nat: nextNat } });
  const report = await next.controller.restore();
  expect(report.failures).toEqual([]);
  // The host gets exactly the rules for what is stored.
  const published = [
    ...next.controller.sandboxes.list().map(({ sandbox }) => sandbox),
    ...(await next.controller.services.list()).map(({ service }) => service),
  ];
  const ports = published.flatMap((one) => one.ports.map(({ hostPort }) => hostPort));
  expect(nextNat.plan.publications.map(({ hostPort }) => hostPort).sort()).toEqual(ports.sort());
  return { before, outcome, steps: doomed.steps, next, after: anonymous(await described(next.controller)) };
}

describe.each(SCENES)("%s", (_what, operation, make) => {
  it("leaves the state before or after it, wherever it is stopped", async () => {
    const { before, after: done, outcome, steps, next } = await stopped(operation, Number.POSITIVE_INFINITY, make);
    expect(outcome).toBe("done");
    expect(done).not.toBe(before);
    await expectAgreement(next);
    for (let fatal = 0; fatal < steps; fatal++) {
      const run = await stopped(operation, fatal, make);
      expect([before, done], `stopped before step ${fatal} of ${steps}`).toContain(run.after);
      await expectAgreement(run.next);
    }
  });

  it("leaves the state before it if a single step fails, and gives the reason", async () => {
    const { steps } = await stopped(operation, Number.POSITIVE_INFINITY, make);
    for (let failing = 0; failing < steps; failing++) {
      const world = await make();
      let count = -1;
      let armed = false;
      const step = (): void => {
        if (armed && ++count === failing) throw new Error("a step failed");
      };
      const nat = new MemoryNat();
      const store = mortal(world.store, { step } as Fate);
      const bench = await startController({ ...world, store, options: { nat } });
      await bench.controller.restore();
      const before = await described(bench.controller);
      bench.datapath.onChange = step;
      nat.onApply = step;
      world.namespaces.onChange = step;
      world.keys.onChange = step;
      armed = true;
      const failure = await operation(bench.controller).then(
        () => null,
        (error) => error as Error,
      );
      armed = false;
      if (failure === null) {
        // The failure of some steps is only logged.
        expect(bench.logged.some((line) => line.startsWith("error"))).toBe(true);
        continue;
      }
      expect(failure.message).toContain("a step failed");
      expect(await described(bench.controller), `step ${failing} of ${steps}`).toBe(before);
      await expectAgreement(bench);
    }
  });
});

describe("restore", () => {
  it("deletes namespaces without a sandbox from its folder, and no others", async () => {
    const world = await populate();
    world.namespaces.addForeign(`${STATE_DIR}/netns/000000000000`);
    const next = await startController(world);
    const report = await next.controller.restore();
    expect(report.deletedNamespaces).toEqual([`${STATE_DIR}/netns/000000000000`]);
    await expectAgreement(next);
  });

  it("creates everything again after a boot, and reports given namespaces that are gone", async () => {
    const world = await populate();
    const { controller } = await startController(world);
    await controller.restore();
    await controller.sandboxes.create({ name: "guest", namespacePath: FOREIGN, networks: [{ network: "web" }] });
    const booted = { store: world.store, namespaces: new MemoryNamespaces() };
    const next = await startController(booted);
    const report = await next.controller.restore();
    expect(report).toMatchObject({
      networks: 6,
      sandboxes: 3,
      endpoints: 4,
      recreated: expect.arrayContaining(["box", "served"]),
      missing: ["guest"],
      failures: [],
    });
    expect(next.logged.some((line) => line.startsWith("warn") && line.includes(FOREIGN))).toBe(true);
    await expect(next.controller.sandboxes.connect("guest", { network: "far" })).rejects.toMatchObject({ code: "FORBIDDEN" });
    await next.controller.sandboxes.remove("guest", false);
    await expectAgreement(next);
  });

  it("attaches nothing to another namespace that has the path of the old one", async () => {
    const world = await populate();
    const { controller } = await startController(world);
    await controller.restore();
    await controller.sandboxes.create({ name: "guest", namespacePath: FOREIGN, networks: [{ network: "web" }] });
    const booted = { store: world.store, namespaces: new MemoryNamespaces() };
    const host = booted.namespaces.at(null);
    booted.namespaces.byPath.set(FOREIGN, host);
    const next = await startController(booted);
    expect(await next.controller.restore()).toMatchObject({ missing: ["guest"], failures: [] });
    expect(host.links.get("eth0")!.addresses).toEqual([]);
    await expect(next.controller.sandboxes.connect("guest", { network: "far" })).rejects.toMatchObject({ code: "FORBIDDEN" });
  });

  it("keeps what users added to an interface while no daemon was running, and adds what is missing", async () => {
    const world = await populate();
    const box = (await startController(world)).controller.sandboxes.inspect("box").sandbox.namespacePath;
    world.namespaces.link(box, "eth0").addresses.push("10.1.0.77/24");
    world.namespaces.link(box, "eth1").addresses.length = 0;
    world.namespaces.at(box).routes.clear();
    const next = await startController(world);
    await next.controller.restore();
    expect(world.namespaces.link(box, "eth0").addresses).toEqual(["10.1.0.2/24", "10.1.0.77/24"]);
    expect(world.namespaces.link(box, "eth1").addresses).toEqual(["10.9.0.2/24", "fd09::2/64"]);
    expect([...world.namespaces.at(box).routes]).toEqual([["0.0.0.0/0", "10.1.0.1"]]);
  });

  it("goes on if a step fails", async () => {
    const world = await populate();
    const next = await startController(world);
    const { id } = next.controller.networks.inspect("app").network;
    next.datapath.onChange = (what) => {
      if (what.includes(id)) throw new Error("no such luck");
    };
    const report = await next.controller.restore();
    expect(report.failures.map(({ what }) => what)).toEqual(["network app"]);
    expect(next.datapath.declared.size).toBe(9);
  });

  it("configures a sandbox's other interfaces if one fails", async () => {
    const { controller, store, namespaces } = await startController();
    for (const name of ["a", "b"]) await controller.networks.create({ name });
    const { sandbox } = await controller.sandboxes.create({ name: "box", networks: [{ network: "a" }, { network: "b" }] });
    namespaces.byPath.delete(sandbox.namespacePath);
    const next = await startController({ store, namespaces });
    namespaces.onChange = (what) => {
      if (what === `configure eth0 in ${sandbox.namespacePath}`) throw new Error("no buffer space");
    };
    const report = await next.controller.restore();
    expect(report.failures).toEqual([{ what: "sandbox box", error: new Error("no buffer space") }]);
    expect(namespaces.link(sandbox.namespacePath, "eth1")).toMatchObject({ addresses: ["10.56.16.2/20"], up: true });
  });
});

describe("at once", () => {
  it("200 sandboxes are created and removed and leave nothing", async () => {
    const bench = await startController();
    const { controller, store, datapath, namespaces } = bench;
    // Each step takes one or two turns of the event loop, so that operations interleave.
    datapath.onChange = () => new Promise((resolve) => setImmediate(resolve));
    await Promise.all([
      controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/16" }] }),
      controller.networks.create({ name: "far", driver: "overlay", ipam: [{ subnet: "10.9.0.0/16" }] }),
    ]);
    const names = Array.from({ length: 200 }, (_, index) => `box${index}`);
    await Promise.all(names.map((name) => controller.sandboxes.create({ name, networks: [{ network: "web" }] })));
    await expectAgreement(bench);
    const addresses = controller.sandboxes.list().map(({ endpoints }) => endpoints[0]!.endpoint.ipv4);
    expect(new Set(addresses).size).toBe(200);
    await Promise.all(names.map((name) => controller.sandboxes.connect(name, { network: "far" })));
    await expectAgreement(bench);
    const mixed = names.flatMap((name, index) => [
      index % 2 ? controller.sandboxes.disconnect(name, "web", false) : controller.sandboxes.remove(name, false),
      index % 3 ? Promise.resolve() : controller.sandboxes.create({ name: `other${index}`, networks: [{ network: "web" }] }),
    ]);
    await Promise.all(mixed);
    await expectAgreement(bench);
    await Promise.all(controller.sandboxes.list().map(({ sandbox }) => controller.sandboxes.remove(sandbox.id, false)));
    await Promise.all([controller.networks.remove("web"), controller.networks.remove("far")]);
    await expectAgreement(bench);
    expect(await store.list("")).toEqual([]);
    expect(datapath.declared.size).toBe(0);
    expect(namespaces.paths).toEqual([]);
  });

  it("one of many requests for the same name, address, MAC or network succeeds", async () => {
    const { controller } = await startController();
    await controller.networks.create({ name: "web", ipam: [{ subnet: "10.1.0.0/24" }] });
    const race = async (attempts: Promise<unknown>[]) => {
      const results = await Promise.allSettled(attempts);
      const codes = results.flatMap((result) => (result.status === "rejected" ? [result.reason.code] : []));
      expect(codes).toHaveLength(attempts.length - 1);
      return new Set(codes);
    };
    const eight = Array.from({ length: 8 }, (_, index) => index);
    expect(await race(eight.map(() => controller.sandboxes.create({ name: "same" })))).toEqual(new Set(["ALREADY_EXISTS"]));
    expect(await race(eight.map(() => controller.sandboxes.create({ networks: [{ network: "web", ipv4: "10.1.0.9" }] })))).toEqual(
      new Set(["ADDRESS_IN_USE"]),
    );
    const mac = "02:00:00:00:00:01";
    expect(await race(eight.map(() => controller.sandboxes.create({ networks: [{ network: "web", mac }] })))).toEqual(
      new Set(["ADDRESS_IN_USE"]),
    );
    expect(await race(eight.map(() => controller.networks.create({ name: "again" })))).toEqual(new Set(["ALREADY_EXISTS"]));
    expect(await race(eight.map(() => controller.sandboxes.connect("same", { network: "web" })))).toEqual(new Set(["FORBIDDEN"]));
    expect(await race(eight.map(() => controller.sandboxes.remove("same", false)))).toEqual(new Set(["NOT_FOUND"]));
  });

  it("a network that is removed and joined at once is gone or in use, never both", async () => {
    for (let round = 0; round < 20; round++) {
      const bench = await startController();
      const { controller } = bench;
      await controller.networks.create({ name: "web" });
      await controller.sandboxes.create({ name: "box" });
      const both = [controller.sandboxes.connect("box", { network: "web" }), controller.networks.remove("web")];
      const [joined, removed] = await Promise.allSettled(round % 2 ? both : [both[0]!, both[1]!]);
      expect([joined!.status, removed!.status].sort()).toEqual(["fulfilled", "rejected"]);
      await expectAgreement(bench);
    }
  });
});
