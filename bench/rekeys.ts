// How much CPU time does a host's key service need when many hosts of its cluster rekey at once? All key services are real, and run in this
// process. Their data path is a stub that hands messages over, so the time for declaring keys to the engine is left out.
//
//   WEFT_BENCH_PEERS=100,5000   other sizes
import { randomBytes } from "node:crypto";
import { setImmediate as turn } from "node:timers/promises";
import { StepError } from "../scripts/steps.mjs";
import { systemClock } from "../src/base/clock.ts";
import type { EspEvent } from "../src/datapath/datapath-api.ts";
import type { AssociationDeclaration as Association } from "../src/datapath/declarations.ts";
import { HandshakeFilter } from "../src/datapath/handshakes/filter.ts";
import { KeyMaterial } from "../src/datapath/key-material.ts";
import { Keys, type KeysOptions } from "../src/keys/service.ts";
import { clusterPeerKey } from "../src/store/keys.ts";
import { MemoryStore } from "../src/store/memory.ts";
import { sizeOf, subjectsOf } from "./sizes.ts";

export const subjects = subjectsOf("WEFT_BENCH_PEERS", [1000]);

export const metrics = {
  initiatingMs: { title: "CPU time of a host that rekeys with all its peers", unit: "ms", digits: 0 },
  respondingMs: { title: "CPU time of a host with which all its peers rekey", unit: "ms", digits: 0 },
};

const HUB = "10.255.0.1";
const ESP_PORT = 4500;

class Host {
  readonly address: string;
  readonly hosts: ReadonlyMap<string, Host>;
  readonly filter = new HandshakeFilter();
  readonly store = new MemoryStore();
  readonly keys: Keys;
  readonly inbox: (() => void)[] = [];
  readonly associations = new Map<string, readonly Association[]>();
  listener: (event: EspEvent) => void = () => {};
  cpuMs = 0;

  constructor(address: string, hosts: ReadonlyMap<string, Host>) {
    this.address = address;
    this.hosts = hosts;
    const nothing = async () => {};
    const datapath: KeysOptions["datapath"] = {
      declare: async (owner, { associations = [] }) => void this.associations.set(owner, associations),
      withdraw: nothing,
      awaitPeer: nothing,
      expectHandshakes: async (peer, sender) => this.filter.expect(peer, sender),
      sendHandshake: async (datagram, to) => this.#send(to.address, datagram),
      tell: async (peer, text) => this.#seal(peer, text),
      probe: async (peer) => this.#seal(peer, new Uint8Array()),
      dumpAssociations: async () => [],
      dumpRelays: async () => [],
      onEspEvent: (listener) => {
        this.listener = listener;
      },
    };
    const { store } = this;
    const limits = { rekeyS: 3600, packetLimit: 2 ** 32, byteLimit: 2 ** 38, keepaliveS: 0 };
    const relay = { mbit: 0, avoid: false };
    this.keys = new Keys({ store, datapath, clock: systemClock, randomBytes, underlayAddresses: [address], limits, relay, log() {} });
  }

  /** Gives this host a copy of the seed for another host of its cluster. */
  async meet(address: string, seed: Uint8Array) {
    await this.store.commit({ puts: [{ key: clusterPeerKey(address), value: "an exchange key" }] });
    const terms = { kind: "seed", transport: "udp", localId: null, peerId: null } as const;
    await this.keys.setPeer(address, 4789, { ...terms, seed: new KeyMaterial(Uint8Array.from(seed)) });
  }

  #send(to: string, datagram: Uint8Array): boolean {
    const other = this.hosts.get(to)!;
    other.inbox.push(() => {
      const admitted = other.filter.admit(datagram, performance.now());
      if (admitted !== null) other.listener({ kind: "handshake", ...admitted, sender: this.address, senderPort: ESP_PORT });
    });
    return true;
  }

  #seal(to: string, text: Uint8Array): boolean {
    const other = this.hosts.get(to)!;
    const out = this.associations.get(`keys/${to}`)?.find(({ current }) => current);
    other.inbox.push(() => {
      const found = other.associations.get(`keys/${this.address}`)?.find(({ direction, spi }) => direction === "in" && spi === out?.spi);
      if (found !== undefined) other.listener({ kind: "told", association: found.id, text, sender: this.address, senderPort: ESP_PORT });
    });
    return true;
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
  if (hub.keys.peers().some(({ handshake }) => handshake !== "hybrid")) throw new StepError("not all handshakes were hybrid");
  return hub.cpuMs;
}

export async function measure(subject: string): Promise<Record<string, number>> {
  const hosts = new Map<string, Host>();
  const addresses = Array.from({ length: sizeOf(subject) }, (_, n) => `10.254.${n >> 8}.${n & 255}`);
  for (const address of [HUB, ...addresses]) hosts.set(address, new Host(address, hosts));
  const [hub, ...peers] = [...hosts.values()] as [Host, ...Host[]];
  for (const { keys } of hosts.values()) await keys.start();
  for (const peer of peers) {
    const seed = randomBytes(32);
    await hub.meet(peer.address, seed);
    await peer.meet(HUB, seed);
  }
  await exchange([...hosts.values()]);
  return { initiatingMs: await rekey([hub], hub), respondingMs: await rekey(peers, hub) };
}
