// A cluster of the real version 0.7.0 has plain overlays. After its upgrade they are encrypted in place, but only when that cuts no traffic.
// test/nightly/late-encryption.test.ts has real hosts, and a capture.
import { beforeEach, describe, expect, it } from "vitest";
import { KeyMaterial } from "../../src/datapath/key-material.ts";
import type { PeerSecret } from "../../src/keys/key-service.ts";
import { parsePortSpec } from "../../src/net/port-spec.ts";
import { DOOR_LABELS } from "../../src/records/doors.ts";
import { expectRemedy, sentences } from "../support/diagnostics.ts";
import { random } from "../support/random.ts";
import { type ControlledHost, startControlled } from "../support/sim/cluster-controllers.ts";
import { SimHost, World } from "../support/sim/cluster-world.ts";
import { earlierVersion } from "../support/sim/earlier-hosts.ts";
import { upgradedStore } from "../support/sim/upgraded-store.ts";

const PREVIOUS = await earlierVersion();
const MANAGER = 1;
const WORKER = 2;
const IDLE = 3;
const NEWCOMER = 4;
const ALL = [MANAGER, WORKER, IDLE];
const MTU = "com.docker.network.driver.mtu";
const PEER = "192.0.2.77";

let world: World;
let hosts: Map<number, ControlledHost>;

const at = (number: number): ControlledHost => hosts.get(number)!;
const settle = (): Promise<void> => world.time.pass(8000);

async function run<T>(work: Promise<T>): Promise<T> {
  const result = await world.finish("a step", work);
  await world.time.pass(500);
  return result;
}

async function join(number: number, code: Pick<typeof PREVIOUS, "SimHost" | "startControlled">, isRoaming = false): Promise<void> {
  const { token } = await run(at(MANAGER).host.cluster!.createToken({ role: "worker", ttlS: null, uses: 1 }));
  hosts.set(number, await run(code.startControlled(new code.SimHost(world, number), world.random.bytes)));
  await run(at(number).host.cluster!.join({ token, managers: [at(MANAGER).host.address], advertiseAddress: "", isRoaming }));
}

/** Also starts a host of this version again. */
async function upgrade(...numbers: readonly number[]): Promise<void> {
  for (const number of numbers) {
    const { host, namespaces, keys } = at(number);
    host.crash();
    keys.heard = false;
    const store = await upgradedStore(host.store);
    hosts.set(number, await run(startControlled(new SimHost(world, number), world.random.bytes, store, false, { namespaces, keys })));
  }
  await settle();
}

/** An overlay with sandboxes on the manager and the worker. */
async function create(name: string, more: object = {}): Promise<void> {
  await run(at(MANAGER).controller.networks.create({ name, driver: "overlay", ...more }));
  for (const number of [MANAGER, WORKER])
    await run(at(number).controller.sandboxes.create({ name: `${name}${number}`, networks: [{ network: name }] }));
}

/** Lets the host hear the others on their encrypted paths. */
async function hears(...numbers: readonly number[]): Promise<void> {
  for (const { keys } of numbers.map(at)) {
    keys.heard = true;
    for (const address of keys.stored.keys()) keys.take(address, { kind: "direct", roundTripMs: null });
  }
  await settle();
}

/** The hosts whose engines encrypt the network. */
const encryptedOn = (name: string): number[] =>
  [...hosts].flatMap(([number, { controller, datapath }]) => {
    const { network } = controller.networks.inspect(name);
    return datapath.all("domains").some(({ id, encrypted }) => id === network.id && encrypted) ? number : [];
  });

const diagnostics = (number: number, name: string) => at(number).controller.networks.inspect(name).warnings;
const warnings = (number: number, name: string): string[] => sentences(diagnostics(number, name));
const optionOf = (name: string): string | undefined => at(WORKER).controller.networks.inspect(name).network.options.encrypted;
const secret = (): PeerSecret => ({
  kind: "seed",
  seed: new KeyMaterial(new Uint8Array(32)),
  transport: "udp",
  localId: null,
  peerId: null,
});

beforeEach(async () => {
  world = new World(random(1));
  hosts = new Map();
  hosts.set(MANAGER, await run(PREVIOUS.startControlled(new PREVIOUS.SimHost(world, MANAGER), world.random.bytes)));
  await run(at(MANAGER).host.cluster!.init({ advertiseAddress: "" }));
  for (const number of [WORKER, IDLE]) await join(number, PREVIOUS);
  await create("shop");
});

describe("an overlay without the option", () => {
  it("waits for the last host's upgrade, and then for both directions of each pair", async () => {
    await upgrade(MANAGER, WORKER);
    expect(at(WORKER).keys.stored.size).toBe(0);
    expect(warnings(MANAGER, "shop")).toEqual([]);
    await upgrade(IDLE);
    expect(warnings(WORKER, "shop")).toEqual([expect.stringContaining("the encrypted path to host1 hasn't answered")]);
    await hears(MANAGER);
    expect(encryptedOn("shop")).toEqual([]);
    expect(warnings(MANAGER, "shop")).toEqual([expect.stringContaining("it waits for host2")]);
    await expectRemedy(
      "encryption-pending",
      () => diagnostics(WORKER, "shop"),
      () => hears(WORKER),
    );
    expect(encryptedOn("shop")).toEqual(ALL);
    for (const number of ALL) expect(warnings(number, "shop")).toEqual([]);
    for (const node of at(MANAGER).host.cluster!.otherNodes()) expect(node).not.toHaveProperty("encryptionReports");
  });

  it("gives its running sandboxes the smaller MTU, and keeps their neighbours", async () => {
    const { network } = at(WORKER).controller.networks.inspect("shop");
    await upgrade(...ALL);
    await hears(...ALL);
    const { datapath } = at(WORKER);
    expect(datapath.all("ports").filter((port) => "domain" in port && port.domain === network.id)).toMatchObject([{ mtuBytes: 1408 }]);
    expect(datapath.all("fdb")).toContainEqual(expect.objectContaining({ domain: network.id, to: { vtep: at(MANAGER).host.address } }));
  });

  it("is encrypted on a host that was off at the time, once it is back", async () => {
    await upgrade(...ALL);
    await hears(WORKER);
    at(IDLE).host.crash();
    await hears(MANAGER);
    expect(encryptedOn("shop")).toEqual([MANAGER, WORKER]);
    await upgrade(IDLE);
    expect(encryptedOn("shop")).toEqual(ALL);
  });

  it("is encrypted by a manager that restarts in between", async () => {
    await upgrade(...ALL);
    at(MANAGER).host.crash();
    await hears(WORKER);
    await upgrade(MANAGER);
    await hears(MANAGER);
    await world.time.pass(30_000);
    expect(encryptedOn("shop")).toEqual(ALL);
  });
});

describe("what stays plain", () => {
  it("an overlay with encrypted=false, and a routed network", async () => {
    await create("bulk", { options: { encrypted: "false" } });
    await create("pods", { driver: "routed" });
    await upgrade(...ALL);
    await hears(...ALL);
    for (const name of ["bulk", "pods"]) expect(at(WORKER).controller.networks.inspect(name).encrypted).toBe(false);
    expect(optionOf("pods")).toBeUndefined();
  });

  it("one whose MTU no longer fits gets that option", async () => {
    await create("wide", { options: { [MTU]: "1450" } });
    await create("narrow", { options: { [MTU]: "1400" } });
    await upgrade(...ALL);
    await hears(...ALL);
    expect(optionOf("wide")).toBe("false");
    expect(encryptedOn("wide")).toEqual([]);
    expect(encryptedOn("narrow")).toEqual(ALL);
    const { networks, sandboxes } = at(MANAGER).controller;
    await expectRemedy(
      "network-kept-plain",
      () => diagnostics(MANAGER, "wide"),
      async () => {
        await run(sandboxes.remove(`wide${MANAGER}`, true));
        await run(at(WORKER).controller.sandboxes.remove(`wide${WORKER}`, true));
        await run(networks.remove("wide"));
        await create("wide");
      },
    );
    expect(encryptedOn("wide")).toEqual(ALL);
  });

  it("so does one with a keyless peer on any host, which lets no public peer in", async () => {
    await run(at(IDLE).controller.peers.add(PEER, 0, "shop"));
    await upgrade(...ALL);
    await hears(...ALL);
    expect(optionOf("shop")).toBe("false");
    expect(encryptedOn("shop")).toEqual([]);
    await expect(run(at(IDLE).controller.peers.add("100.0.0.2", 0, "shop"))).rejects.toThrow("over the public address 100.0.0.2");
  });

  it("one that reached a public peer before keeps doing so, with a warning", async () => {
    await run(at(WORKER).controller.peers.add("100.0.0.2", 0, "shop"));
    await upgrade(...ALL);
    expect(at(WORKER).datapath.all("vteps")).toContainEqual(expect.objectContaining({ address: "100.0.0.2" }));
    expect(warnings(WORKER, "shop")).toEqual([expect.stringContaining("reaches 100.0.0.2 over public addresses")]);
  });

  it("one with a peer that has keys warns of them, until the peer is removed and added again", async () => {
    await run(at(WORKER).controller.peers.add(PEER, 0, "shop", secret()));
    await upgrade(...ALL);
    await hears(...ALL);
    expect(optionOf("shop")).toBeUndefined();
    expect(warnings(WORKER, "shop")).toEqual([expect.stringMatching(`doesn't use the keys of peer ${PEER}. .* remove its peers`)]);
    await expectRemedy(
      "network-unencrypted",
      () => diagnostics(WORKER, "shop"),
      async () => {
        await run(at(WORKER).controller.peers.remove(PEER, "shop"));
        await run(at(WORKER).controller.peers.add(PEER, 0, "shop", secret()));
      },
    );
    expect(encryptedOn("shop")).toEqual(ALL);
    expect(warnings(WORKER, "shop")).toEqual([]);
  });
});

describe("Weft's own overlays", () => {
  const publish = (name: string, network: string, port: string) =>
    run(at(MANAGER).controller.services.create({ name, networks: [{ network }], publish: [parsePortSpec(port)] }));

  beforeEach(async () => {
    await publish("web", "shop", "8000:80");
    await create("doors", { labels: DOOR_LABELS });
  });

  it("are encrypted like the others, whatever static peers the hosts have", async () => {
    await run(at(IDLE).controller.peers.add(PEER, 0, undefined));
    await upgrade(...ALL);
    await hears(...ALL);
    for (const name of ["ingress", "doors"]) expect(encryptedOn(name)).toEqual(ALL);
  });

  it("don't wait for the upgrade's end when a host joins from behind a NAT, and keep their ports open", async () => {
    await upgrade(MANAGER, WORKER);
    expect(encryptedOn("ingress")).toEqual([]);
    const plans: number[] = [];
    at(WORKER).nat.onApply = ({ publications }) => void plans.push(publications.length);
    await join(NEWCOMER, { SimHost, startControlled }, true);
    await settle();
    for (const name of ["ingress", "doors"]) expect(encryptedOn(name)).toEqual([...ALL, NEWCOMER]);
    expect(encryptedOn("shop")).toEqual([]);
    expect(at(WORKER).nat.published).not.toEqual([]);
    expect(plans).not.toContain(0);
  });

  it("nor does ingress before a service on an encrypted network gets its port", async () => {
    await upgrade(MANAGER);
    await create("vault");
    const { ingressWarnings } = await publish("safe", "vault", "8001:80");
    expect(ingressWarnings).toEqual([]);
    expect(encryptedOn("ingress")).toEqual(ALL);
  });
});
