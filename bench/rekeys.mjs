// How much CPU time does a host's key service need when many peers rekey at once? All key services are real, and run in this process. Their
// data path is a stub that hands messages over, so the time for declaring keys to the engine is left out.
//
//   WEFT_BENCH_PEERS=100,5000   other sizes
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { setImmediate as turn } from "node:timers/promises";
import { ROOT, StepError } from "../scripts/steps.mjs";
import { sizeOf, subjectsOf } from "./sizes.mjs";

export const subjects = subjectsOf("WEFT_BENCH_PEERS", [1000]);

export const metrics = {
  initiatingMs: { title: "CPU time of a host that rekeys with all its peers", unit: "ms", digits: 0 },
  respondingMs: { title: "CPU time of a host with which all its peers rekey", unit: "ms", digits: 0 },
};

/** @typedef {import("../src/datapath/datapath-api.ts").EspEvent} EspEvent */
/** @typedef {import("../src/datapath/declarations.ts").AssociationDeclaration} Association */
/** @typedef {import("../src/keys/service.ts").Keys} Keys */

const HUB = "10.255.0.1";
const ESP_PORT = 4500;

const dist = (/** @type {string} */ path) => import(join(ROOT, "build/dist/src", path));

class Host {
  /** @type {(() => void)[]} */
  inbox = [];
  /** @type {Map<string, readonly Association[]>} */
  associations = new Map();
  /** @type {(event: EspEvent) => void} */
  listener = () => {};
  cpuMs = 0;

  /** @param {string} address @param {Map<string, Host>} hosts @param {any} modules */
  constructor(address, hosts, { Keys, HandshakeFilter, systemClock }) {
    this.address = address;
    this.hosts = hosts;
    this.filter = new HandshakeFilter();
    const nothing = async () => {};
    const store = { get: async () => null, list: async () => [], survey: async () => ({ entries: [], damaged: [] }), commit: nothing };
    const datapath = {
      declare: async (/** @type {string} */ owner, /** @type {{ associations: Association[] }} */ { associations }) =>
        void this.associations.set(owner, associations),
      awaitPeer: nothing,
      expectHandshakes: async (/** @type {string} */ peer, /** @type {unknown} */ sender) => this.filter.expect(peer, sender),
      sendHandshake: async (/** @type {Uint8Array} */ datagram, /** @type {{ address: string }} */ to) => this.#send(to.address, datagram),
      tell: async (/** @type {string} */ peer, /** @type {Uint8Array} */ text) => this.#seal(peer, text),
      probe: async (/** @type {string} */ peer) => this.#seal(peer, new Uint8Array()),
      onEspEvent: (/** @type {Host["listener"]} */ listener) => {
        this.listener = listener;
      },
    };
    const limits = { rekeyS: 3600, packetLimit: 2 ** 32, byteLimit: 2 ** 38, keepaliveS: 0 };
    const relay = { mbit: 0, avoid: false };
    /** @type {Keys} */
    this.keys = new Keys({ store, datapath, clock: systemClock, randomBytes, underlayAddresses: [address], limits, relay, log() {} });
  }

  /** @param {string} to @param {Uint8Array} datagram */
  #send(to, datagram) {
    const other = /** @type {Host} */ (this.hosts.get(to));
    other.inbox.push(() => {
      const admitted = other.filter.admit(datagram, performance.now());
      if (admitted !== null) other.listener({ kind: "handshake", ...admitted, sender: this.address, senderPort: ESP_PORT });
    });
  }

  /** @param {string} to @param {Uint8Array} text */
  #seal(to, text) {
    const other = /** @type {Host} */ (this.hosts.get(to));
    const out = this.associations.get(`keys/${to}`)?.find(({ current }) => current);
    other.inbox.push(() => {
      const found = other.associations.get(`keys/${this.address}`)?.find(({ direction, spi }) => direction === "in" && spi === out?.spi);
      if (found !== undefined) other.listener({ kind: "told", association: found.id, text, sender: this.address, senderPort: ESP_PORT });
    });
  }

  /** Counts the CPU time of the work, and of all that it queues. @param {() => unknown} work */
  async run(work) {
    const before = process.cpuUsage();
    await work();
    await turn();
    const { user, system } = process.cpuUsage(before);
    this.cpuMs += (user + system) / 1000;
  }
}

/** Delivers messages until there are none. @param {Host[]} hosts */
async function exchange(hosts) {
  while (hosts.some(({ inbox }) => inbox.length > 0))
    for (const host of hosts) await host.run(() => host.inbox.splice(0).forEach((deliver) => void deliver()));
}

/** Returns the hub's CPU time while these hosts rekey. @param {Host[]} initiators @param {Host} hub */
async function rekey(initiators, hub) {
  const indexes = hub.keys.peers().map(({ index }) => index);
  hub.cpuMs = 0;
  for (const host of initiators) await host.run(() => host.keys.rotate());
  await exchange([...hub.hosts.values()]);
  if (hub.keys.peers().some(({ index }, at) => index === indexes[at])) throw new StepError("not all peers have got new keys");
  return hub.cpuMs;
}

/** @param {string} subject @returns {Promise<Record<string, number>>} */
export async function measure(subject) {
  const paths = ["keys/service.js", "datapath/handshakes/filter.js", "datapath/key-material.js", "base/clock.js"];
  const modules = Object.assign({}, ...(await Promise.all(paths.map(dist))));
  /** @type {Map<string, Host>} */
  const hosts = new Map();
  const addresses = Array.from({ length: sizeOf(subject) }, (_, n) => `10.254.${n >> 8}.${n & 255}`);
  for (const address of [HUB, ...addresses]) hosts.set(address, new Host(address, hosts, modules));
  const [hub, ...peers] = /** @type {[Host, ...Host[]]} */ ([...hosts.values()]);
  for (const { keys } of hosts.values()) await keys.start();
  for (const peer of peers) {
    const seed = randomBytes(32);
    const terms = /** @type {const} */ ({ kind: "seed", transport: "udp", localId: null, peerId: null });
    await hub.keys.setPeer(peer.address, 4789, { ...terms, seed: new modules.KeyMaterial(Uint8Array.from(seed)) });
    await peer.keys.setPeer(HUB, 4789, { ...terms, seed: new modules.KeyMaterial(Uint8Array.from(seed)) });
  }
  await exchange([...hosts.values()]);
  return { initiatingMs: await rekey([hub], hub), respondingMs: await rekey(peers, hub) };
}
