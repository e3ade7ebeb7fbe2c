// A cluster's manager on a store in memory, and hosts that join it. Certificates are only names here: src/trust makes real ones.

import { createHash } from "node:crypto";
import { pino } from "pino";
import { systemTimers } from "../../../src/base/clock.ts";
import { Manager, type ManagerOptions } from "../../../src/cluster/manager/manager.ts";
import type { Admission, Batch, FollowRequest, JoinRequest, ManagerLink } from "../../../src/cluster/protocol.ts";
import { PROTOCOL_WORDS } from "../../../src/cluster/protocol-number.ts";
import { type EndpointRow, type NodeRole, type NodeRow, readNetwork } from "../../../src/cluster/rows.ts";
import type { NetworkRecord } from "../../../src/records/records.ts";
import { MemoryStore } from "./memory-store.ts";

/** An id of 64 hexadecimal digits, derived from the text. */
export const idOf = (text: string): string => createHash("sha256").update(text).digest("hex");

export function overlayRecord(name: string, subnets: readonly string[] = ["10.1.0.0/24", "fd00:1::/64"], vni = 4096): NetworkRecord {
  return readNetwork({
    id: idOf(name),
    name,
    createdAt: "2026-01-01T00:00:00.000Z",
    role: "user",
    driver: "overlay",
    scope: "global",
    cluster: false,
    enableIpv4: subnets.some((subnet) => !subnet.includes(":")),
    enableIpv6: subnets.some((subnet) => subnet.includes(":")),
    internal: false,
    attachable: true,
    ingress: false,
    configOnly: false,
    configFrom: null,
    ipamDriver: "default",
    ipamOptions: {},
    ipam: subnets.map((subnet) => ({ subnet, ipRange: null, gateway: null, auxAddresses: {} })),
    options: {},
    labels: {},
    driverState: { vnis: subnets.map((_, index) => vni + index), mtuBytes: 1450 },
  });
}

export function hostRequest(name: string, number: number, secret: Uint8Array = new Uint8Array()): JoinRequest {
  return {
    secret,
    name,
    addresses: [`192.0.2.${number}`, `2001:db8::${number.toString(16)}`],
    vxlanPort: 4789,
    clusterPort: 7946,
    version: "0.1.0",
    publicKey: `public key of ${name}`,
    exchangeKey: `exchange key of ${name}`,
    networks: [],
    features: PROTOCOL_WORDS,
  };
}

export function endpointRow(node: NodeRow, network: NetworkRecord, name: string, ipv4: string | null, ipv6: string | null): EndpointRow {
  return {
    id: idOf(`${node.id} ${network.id} ${name}`),
    networkId: network.id,
    node: node.id,
    name,
    sandboxId: idOf(name),
    hostname: name,
    aliases: [],
    mac: "02:42:00:00:00:01",
    ipv4,
    ipv6,
    linkLocal: [],
    serves: [],
  };
}

/** A clock that only tests advance. */
export class TestClock {
  ms = Date.parse("2026-01-01T00:00:00.000Z");
  nowIso = (): string => new Date(this.ms).toISOString();
  monotonicMs = (): number => this.ms;
}

interface Founding extends Partial<ManagerOptions> {
  readonly first?: JoinRequest;
  readonly authority?: string;
}

export class TestCluster {
  readonly clock = new TestClock();
  readonly options: ManagerOptions;
  manager!: Manager;
  /** The manager's own host. */
  first!: NodeRow;
  #random = 0;
  #certificates = 0;

  private constructor(store: MemoryStore, changes: Partial<ManagerOptions>) {
    this.options = {
      store,
      clock: this.clock,
      timers: systemTimers,
      randomBytes: (count) =>
        createHash("shake128", { outputLength: count })
          .update(`${++this.#random}`)
          .digest(),
      log: pino({ level: "silent" }),
      isStoreShared: true,
      version: "0.8.0",
      issue: async (_publicKey, node, role) => {
        const fingerprint = idOf(`certificate ${++this.#certificates}`);
        return { certificate: `${role} ${node} ${fingerprint}`, fingerprint };
      },
      managerSecrets: () => ({ authorityKey: "key of the authority" }),
      hashSecret: (secret) => createHash("sha256").update(secret).digest("hex"),
      ...changes,
    };
  }

  static async found(
    networks: readonly NetworkRecord[] = [],
    { first = hostRequest("a", 1), authority = "certificate of the authority", ...options }: Founding = {},
  ): Promise<TestCluster> {
    const cluster = new TestCluster(new MemoryStore(), options);
    const { manager, node } = await Manager.found(cluster.options, {
      node: first,
      authority,
      networks,
      addresses: [],
      endpoints: [],
    });
    cluster.manager = manager;
    cluster.first = node;
    return cluster;
  }

  async join(name: string, number: number, role: NodeRole = "worker"): Promise<{ readonly node: NodeRow; readonly link: ManagerLink }> {
    const { node } = await this.admit(name, number, role);
    const link = this.manager.linkFor(node.id);
    // A host only counts as joined after it has followed once.
    const following = new Following(link, node);
    await following.next();
    following.stop();
    return { node, link };
  }

  async admit(name: string, number: number, role: NodeRole = "worker"): Promise<Admission> {
    const { secret } = await this.manager.createToken({ role, ttlS: 3600, uses: 1 });
    return await this.manager.admit(hostRequest(name, number, secret));
  }

  /** Stops the manager and starts it again from the stored state. */
  async restart(): Promise<void> {
    await this.manager.close();
    this.manager = await Manager.open(this.options);
  }
}

/** What an empty copy requests. */
export const nothingKnown = (host: Pick<JoinRequest, "addresses" | "vxlanPort" | "clusterPort" | "version">) => ({
  store: "",
  revision: 0,
  isWhole: false,
  life: 1,
  starts: [],
  addresses: host.addresses,
  vxlanPort: host.vxlanPort,
  clusterPort: host.clusterPort,
  version: host.version,
  features: PROTOCOL_WORDS,
});

/** Reads a stream batch by batch. */
export class Following {
  readonly #stop = new AbortController();
  readonly #batches: AsyncIterator<Batch>;

  constructor(link: Pick<ManagerLink, "follow">, node: NodeRow, known: Partial<FollowRequest> = { store: "", revision: 0 }) {
    this.#batches = link.follow({ ...nothingKnown(node), ...known }, this.#stop.signal)[Symbol.asyncIterator]();
  }

  async next(): Promise<Batch> {
    const { value, done } = await this.#batches.next();
    if (done) throw new Error("the stream has ended");
    return value;
  }

  stop(): void {
    this.#stop.abort();
  }
}
