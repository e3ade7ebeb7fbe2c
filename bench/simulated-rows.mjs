// The rows of a simulated cluster, and a store in memory for them. Each network has 20 workers, and each worker has 50 endpoints on its
// network. The rows have the sizes of real ones. Keys and certificates are only texts, because the manager doesn't read them.
import { createHash } from "node:crypto";
import { load } from "./absent-host.mjs";

/** @typedef {import("../src/cluster/rows.ts").NodeRow} NodeRow */
/** @typedef {import("../src/store/store.ts").Entry} Entry */

/** @type {typeof import("../src/cluster/rows.ts")} */
const { addressKey, endpointKey, networkKey, nodeKey, readNetwork } = await load("cluster/rows.js");
/** @type {typeof import("../src/cluster/protocol-number.ts")} */
const { PROTOCOL_WORDS } = await load("cluster/protocol-number.js");
/** @type {typeof import("../src/store/store.ts")} */
const { Watchers } = await load("store/store.js");

const HOSTS_PER_NETWORK = 20;
export const ENDPOINTS_PER_HOST = 50;
const PREFIX_LENGTH = 21;
const FIRST_VNI = 4096;
export const STARTED_AT = "2026-01-01T00:00:00.000Z";
/** All revisions from here on take three bytes in a message, so that heartbeats keep their size. */
const FIRST_REVISION = 100_000;

/** Returns 64 hexadecimal digits that follow from the text. @param {string | Uint8Array} text */
export const idOf = (text) => createHash("sha256").update(text).digest("hex");

/** @param {number} value */
const dotted = (value) => [24, 16, 8, 0].map((shift) => (value >>> shift) & 255).join(".");

/** Returns an address of a network's subnet. @param {number} network @param {number} offset */
const addressIn = (network, offset) => dotted(0x0a000000 + network * 2 ** (32 - PREFIX_LENGTH) + offset);

/** The manager has number 1, and no endpoints. */
export const FIRST_WORKER = 2;

/** @param {number} number of a worker */
const networkOf = (number) => Math.floor((number - FIRST_WORKER) / HOSTS_PER_NETWORK);

/** Returns the id of the network that a worker is on. @param {number} number */
export const networkIdOf = (number) => idOf(`network ${networkOf(number)}`);

/** Returns what a host tells the manager when it follows. @param {number} number */
export const factsOf = (number) => ({
  ...{ name: `host-${number}`, addresses: [dotted(0xac100000 + number)], vxlanPort: 4789, clusterPort: 7946, version: "0.3.0" },
  ...{ attached: ["172.16.0.0/12"], mtuBytes: 1500, authority: idOf("authority"), features: [...PROTOCOL_WORDS] },
});

/** Returns what a host tells the manager when it joins. @param {number} number */
export const newHostOf = (number) => ({
  ...factsOf(number),
  publicKey: idOf(`public key ${number}`).padEnd(178, "="),
  exchangeKey: idOf(`exchange key ${number}`),
});

/** @param {number} number @returns {NodeRow} */
export const workerRow = (number) => ({
  ...newHostOf(number),
  ...{ id: idOf(`host ${number}`).slice(0, 32), number, role: "worker", availability: "active", labels: {} },
  ...{ fingerprints: [idOf(`certificate ${number}`)], joinedAt: STARTED_AT },
});

/**
 * @param {NodeRow} node @param {string} networkId @param {number} n which of the host's endpoints @param {string | null} ipv4
 * @returns {import("../src/cluster/rows.ts").EndpointRow}
 */
export function endpointRow(node, networkId, n, ipv4) {
  const name = `${node.name}-${n}`;
  const sandboxId = idOf(`sandbox ${name}`);
  const mac = `02:${sandboxId.slice(0, 10).replaceAll(/..(?!$)/g, "$&:")}`;
  const hostname = sandboxId.slice(0, 12);
  return {
    id: idOf(name),
    networkId,
    node: node.id,
    name,
    sandboxId,
    hostname,
    aliases: [],
    mac,
    ipv4,
    ipv6: null,
    linkLocal: [],
    serves: [],
  };
}

/** @param {number} network @param {string} id */
const networkRow = (network, id) =>
  readNetwork({
    ...{ id, name: `network-${network}`, createdAt: STARTED_AT, role: "user", driver: "overlay", scope: "global" },
    ...{ enableIpv4: true, enableIpv6: false, internal: true, attachable: true, ingress: false, configOnly: false, configFrom: null },
    ...{ ipamDriver: "default", ipamOptions: {}, options: {}, labels: {}, driverState: { vnis: [FIRST_VNI + network], mtuBytes: 1450 } },
    ipam: [{ subnet: `${addressIn(network, 0)}/${PREFIX_LENGTH}`, ipRange: null, gateway: addressIn(network, 1), auxAddresses: {} }],
  });

/** Yields the rows of the workers, with their networks. @param {NodeRow[]} workers @returns {Generator<[key: string, value: unknown]>} */
export function* rowsOf(workers) {
  for (const node of workers) {
    const [network, networkId] = [networkOf(node.number), networkIdOf(node.number)];
    const place = (node.number - FIRST_WORKER) % HOSTS_PER_NETWORK;
    if (place === 0) yield [networkKey(networkId), networkRow(network, networkId)];
    yield [nodeKey(node.id), node];
    for (let n = 0; n < ENDPOINTS_PER_HOST; n++) {
      const address = addressIn(network, 2 + place * ENDPOINTS_PER_HOST + n);
      const endpoint = endpointRow(node, networkId, n, `${address}/${PREFIX_LENGTH}`);
      yield [addressKey(networkId, address), { node: node.id }];
      yield [endpointKey(networkId, endpoint.id), endpoint];
    }
  }
}

/** A store that can be filled without a commit. It shares its values with the manager, so that a million rows are in memory only once. */
export class RowStore {
  description = "memory";
  /** @type {Map<string, Entry>} */
  #entries = new Map();
  #watchers = new Watchers();
  #revision = FIRST_REVISION;

  /** Only for a store that no manager has opened yet. @param {Iterable<[key: string, value: unknown]>} rows */
  fill(rows) {
    for (const [key, value] of rows) this.#entries.set(key, /** @type {Entry} */ ({ key, value, revision: this.#revision }));
  }

  /** @param {string} key */
  async get(key) {
    return this.#entries.get(key) ?? null;
  }

  /** @param {string} prefix */
  async list(prefix) {
    return [...this.#entries.values()].filter(({ key }) => key.startsWith(prefix));
  }

  /** @param {string} prefix */
  async survey(prefix) {
    return { entries: await this.list(prefix), damaged: [] };
  }

  /**
   * @param {import("../src/store/store.ts").Transaction} transaction
   * @returns {Promise<import("../src/store/store.ts").CommitResult>}
   */
  async commit({ checks = [], puts = [], deletes = [] }) {
    const failed = checks.find(({ key, revision }) => (this.#entries.get(key)?.revision ?? 0) !== revision);
    if (failed !== undefined) return { committed: false, conflict: failed.key };
    const revision = ++this.#revision;
    const deleted = deletes.filter((key) => this.#entries.delete(key)).map((key) => ({ key, value: null, revision, deleted: true }));
    const written = puts.map(({ key, value }) => ({ key, value: JSON.parse(JSON.stringify(value)), revision, deleted: false }));
    for (const entry of written) this.#entries.set(entry.key, entry);
    this.#watchers.notify([...deleted, ...written]);
    return { committed: true, revision };
  }

  /** @param {string} prefix @param {(changes: readonly import("../src/store/store.ts").Change[]) => void} listener */
  watch(prefix, listener) {
    return this.#watchers.add(prefix, listener);
  }

  async close() {}
}
