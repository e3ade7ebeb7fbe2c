// How much CPU time does a host's key service need when many peers rekey at once? All key services are real, and run in this process. Their
// data path is a stub that hands messages over, so the time for declaring keys to the engine is left out.
//
//   WEFT_BENCH_PEERS=100,5000   other sizes
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { setImmediate as turn } from "node:timers/promises";
import { ROOT, StepError } from "../scripts/steps.mjs";
import type { EspEvent } from "../src/datapath/datapath-api.ts";
import type { AssociationDeclaration as Association } from "../src/datapath/declarations.ts";
import type { Keys } from "../src/keys/service.ts";
import { sizeOf, subjectsOf } from "./sizes.ts";

export const subjects = subjectsOf("WEFT_BENCH_PEERS", [1000]);

export const metrics = {
  initiatingMs: { title: "CPU time of a host that rekeys with all its peers", unit: "ms", digits: 0 },
  respondingMs: { title: "CPU time of a host with which all its peers rekey", unit: "ms", digits: 0 },
};

const HUB = "10.255.0.1";
const ESP_PORT = 4500;

const dist = (path: string) => import(join(ROOT, "build/dist/src", path));

class Host {
  address: string;
  hosts: Map<string, Host>;
  filter;
  keys: Keys;

  inbox: (() => void)[] = [];
  associations: Map<string, readonly Association[]> = new Map();
  listener: (event: EspEvent) => void = () => {};
  cpuMs = 0;

  constructor(address: string, hosts: Map<string, Host>, { Keys, HandshakeFilter, systemClock }: any) {
    this.address = address;
    this.hosts = hosts;
    this.filter = new HandshakeFilter();
    const nothing = async () => {};
    const store = { get: async () => null, list: async () => [], survey: async () => ({ entries: [], damaged: [] }), commit: nothing };
    const datapath = {
      declare: async (owner: string, { associations }: { associations: Association[] }) => void this.associations.set(owner, associations),
      awaitPeer: nothing,
      expectHandshakes: async (peer: string, sender: unknown) => this.filter.expect(peer, sender),
      sendHandshake: async (datagram: Uint8Array, to: { address: string }) => this.#send(to.address, datagram),
      tell: async (peer: string, text: Uint8Array) => this.#seal(peer, text),
      probe: async (peer: string) => this.#seal(peer, new Uint8Array()),
      onEspEvent: (listener: Host["listener"]) => {
        this.listener = listener;
      },
    };
    const limits = { rekeyS: 3600, packetLimit: 2 ** 32, byteLimit: 2 ** 38, keepaliveS: 0 };
    const relay = { mbit: 0, avoid: false };
    this.keys = new Keys({ store, datapath, clock: systemClock, randomBytes, underlayAddresses: [address], limits, relay, log() {} });
  }

  #send(to: string, datagram: Uint8Array) {
    const other = this.hosts.get(to) as Host;
    other.inbox.push(() => {
      const admitted = other.filter.admit(datagram, performance.now());
      if (admitted !== null) other.listener({ kind: "handshake", ...admitted, sender: this.address, senderPort: ESP_PORT });
    });
  }

  #seal(to: string, text: Uint8Array) {
    const other = this.hosts.get(to) as Host;
    const out = this.associations.get(`keys/${to}`)?.find(({ current }) => current);
    other.inbox.push(() => {
      const found = other.associations.get(`keys/${this.address}`)?.find(({ direction, spi }) => direction === "in" && spi === out?.spi);
      if (found !== undefined) other.listener({ kind: "told", association: found.id, text, sender: this.address, senderPort: ESP_PORT });
    });
  }

  /** Counts the CPU time of the work, and of all that it queues. */
  async run(work: () => unknown) {
    const before = process.cpuUsage();
    await work();
    await turn();
    const { user, system } = process.cpuUsage(before);
    this.cpuMs += (user + system) / 1000;
  }
}

/** Delivers messages until there are none. */
async function exchange(hosts: Host[]) {
  while (hosts.some(({ inbox }) => inbox.length > 0))
    for (const host of hosts) await host.run(() => host.inbox.splice(0).forEach((deliver) => void deliver()));
}

/** Returns the hub's CPU time while these hosts rekey. */
async function rekey(initiators: Host[], hub: Host) {
  const indexes = hub.keys.peers().map(({ index }) => index);
  hub.cpuMs = 0;
  for (const host of initiators) await host.run(() => host.keys.rotate());
  await exchange([...hub.hosts.values()]);
  if (hub.keys.peers().some(({ index }, at) => index === indexes[at])) throw new StepError("not all peers have got new keys");
  return hub.cpuMs;
}

export async function measure(subject: string): Promise<Record<string, number>> {
  const paths = ["keys/service.js", "datapath/handshakes/filter.js", "datapath/key-material.js", "base/clock.js"];
  const modules = Object.assign({}, ...(await Promise.all(paths.map(dist))));
  const hosts: Map<string, Host> = new Map();
  const addresses = Array.from({ length: sizeOf(subject) }, (_, n) => `10.254.${n >> 8}.${n & 255}`);
  for (const address of [HUB, ...addresses]) hosts.set(address, new Host(address, hosts, modules));
  const [hub, ...peers] = [...hosts.values()] as [Host, ...Host[]];
  for (const { keys } of hosts.values()) await keys.start();
  for (const peer of peers) {
    const seed = randomBytes(32);
    const terms = { kind: "seed", transport: "udp", localId: null, peerId: null } as const;
    await hub.keys.setPeer(peer.address, 4789, { ...terms, seed: new modules.KeyMaterial(Uint8Array.from(seed)) });
    await peer.keys.setPeer(HUB, 4789, { ...terms, seed: new modules.KeyMaterial(Uint8Array.from(seed)) });
  }
  await exchange([...hosts.values()]);
  return { initiatingMs: await rekey([hub], hub), respondingMs: await rekey(peers, hub) };
}
