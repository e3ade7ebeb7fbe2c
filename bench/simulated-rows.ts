// The rows of a simulated cluster, and a store in memory for them. Each network has 20 workers, and each worker has 50 endpoints on its
// network. The rows have the sizes of real ones. Keys and certificates are only texts, because the manager doesn't read them.
import { createHash } from "node:crypto";
import { PROTOCOL_WORDS } from "../src/cluster/protocol-number.ts";
import { addressKey, type EndpointRow, endpointKey, type NodeRow, networkKey, nodeKey } from "../src/cluster/rows.ts";
import type { NetworkRecord } from "../src/records/records.ts";
import { type Change, type CommitResult, type Entry, type Transaction, Watchers } from "../src/store/store.ts";

const HOSTS_PER_NETWORK = 20;
export const ENDPOINTS_PER_HOST = 50;
const PREFIX_LENGTH = 21;
const FIRST_VNI = 4096;
export const STARTED_AT = "2026-01-01T00:00:00.000Z";
/** All revisions from here on take three bytes in a message, so that heartbeats keep their size. */
const FIRST_REVISION = 100_000;

/** Returns 64 hexadecimal digits that follow from the text. */
export const idOf = (text: string | Uint8Array): string => createHash("sha256").update(text).digest("hex");

const dotted = (value: number) => [24, 16, 8, 0].map((shift) => (value >>> shift) & 255).join(".");

/** Returns an address of a network's subnet. */
const addressIn = (network: number, offset: number) => dotted(0x0a000000 + network * 2 ** (32 - PREFIX_LENGTH) + offset);

/** The manager has number 1, and no endpoints. */
export const FIRST_WORKER = 2;

/** @param number of a worker */
const networkOf = (number: number) => Math.floor((number - FIRST_WORKER) / HOSTS_PER_NETWORK);

/** Returns the id of the network that a worker is on. */
export const networkIdOf = (number: number): string => idOf(`network ${networkOf(number)}`);

type Facts = Required<
  Pick<NodeRow, "name" | "addresses" | "vxlanPort" | "clusterPort" | "version" | "attached" | "mtuBytes" | "authority" | "features">
>;

/** Returns what a host tells the manager when it follows. */
export const factsOf = (number: number): Facts => ({
  name: `host-${number}`,
  addresses: [dotted(0xac100000 + number)],
  vxlanPort: 4789,
  clusterPort: 7946,
  version: "0.3.0",
  attached: ["172.16.0.0/12"],
  mtuBytes: 1500,
  authority: idOf("authority"),
  features: [...PROTOCOL_WORDS],
});

/** Returns what a host tells the manager when it joins. */
export const newHostOf = (number: number): Facts & { publicKey: string; exchangeKey: string } => ({
  ...factsOf(number),
  publicKey: idOf(`public key ${number}`).padEnd(178, "="),
  exchangeKey: idOf(`exchange key ${number}`),
});

export const workerRow = (number: number): NodeRow => ({
  ...newHostOf(number),
  id: idOf(`host ${number}`).slice(0, 32),
  number,
  role: "worker",
  availability: "active",
  labels: {},
  fingerprints: [idOf(`certificate ${number}`)],
  joinedAt: STARTED_AT,
});

/** @param n which of the host's endpoints */
export function endpointRow(node: NodeRow, networkId: string, n: number, ipv4: string | null): EndpointRow {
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

const networkRow = (network: number, id: string): NetworkRecord => ({
  id,
  name: `network-${network}`,
  createdAt: STARTED_AT,
  role: "user",
  driver: "overlay",
  scope: "global",
  cluster: true,
  enableIpv4: true,
  enableIpv6: false,
  internal: true,
  attachable: true,
  ingress: false,
  configOnly: false,
  configFrom: null,
  ipamDriver: "default",
  ipamOptions: {},
  options: { encrypted: "false" },
  labels: {},
  driverState: { vnis: [FIRST_VNI + network], mtuBytes: 1450 },
  ipam: [{ subnet: `${addressIn(network, 0)}/${PREFIX_LENGTH}`, ipRange: null, gateway: addressIn(network, 1), auxAddresses: {} }],
});

/** Yields the rows of the workers, with their networks. */
export function* rowsOf(workers: NodeRow[]): Generator<[key: string, value: unknown]> {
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
  #entries = new Map<string, Entry>();
  #watchers = new Watchers();
  #revision = FIRST_REVISION;

  /** Only for a store that no manager has opened yet. */
  fill(rows: Iterable<[key: string, value: unknown]>): void {
    for (const [key, value] of rows) this.#entries.set(key, { key, value, revision: this.#revision } as Entry);
  }

  async get(key: string): Promise<Entry | null> {
    return this.#entries.get(key) ?? null;
  }

  async list(prefix: string): Promise<Entry[]> {
    return [...this.#entries.values()].filter(({ key }) => key.startsWith(prefix));
  }

  async survey(prefix: string): Promise<{ entries: Entry[]; damaged: never[] }> {
    return { entries: await this.list(prefix), damaged: [] };
  }

  async commit({ checks = [], puts = [], deletes = [] }: Transaction): Promise<CommitResult> {
    const failed = checks.find(({ key, revision }) => (this.#entries.get(key)?.revision ?? 0) !== revision);
    if (failed !== undefined) return { committed: false, conflict: failed.key };
    const revision = ++this.#revision;
    const deleted = deletes.filter((key) => this.#entries.delete(key)).map((key) => ({ key, value: null, revision, deleted: true }));
    const written = puts.map(({ key, value }) => ({ key, value: JSON.parse(JSON.stringify(value)), revision, deleted: false }));
    for (const entry of written) this.#entries.set(entry.key, entry);
    this.#watchers.notify([...deleted, ...written]);
    return { committed: true, revision };
  }

  watch(prefix: string, listener: (changes: readonly Change[]) => void): () => void {
    return this.#watchers.add(prefix, listener);
  }

  async close(): Promise<void> {}
}
