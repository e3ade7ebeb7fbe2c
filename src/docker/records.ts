// What Docker has reported about its networks and endpoints. It reports this only once, and expects the plugin to remember it across
// restarts.
import { z } from "zod";
import { claimedSubnet } from "../records/network-claims.ts";
import { readBy } from "../records/read.ts";
import type { Json, Store } from "../store/store.ts";

/** See open-pools.ts. `config` absent: Docker has a placeholder instead of a subnet. */
const openPool = z.object({ id: z.string(), isIpv6: z.boolean(), config: claimedSubnet.exactOptional() });
export type OpenPool = Readonly<z.infer<typeof openPool>>;

const network = z.object({
  /** The id of the Weft network. Empty: it has yet to be claimed. */
  network: z.string(),
  /** Whether it was created for this Docker network, and is removed with it. */
  isOwn: z.boolean(),
  /** The name that users gave it: another network with this name may replace it. Empty: none may. */
  name: z.string(),
  /** Whether Docker has removed its network. The Weft network is removed as soon as no sandbox is on it. */
  isRemoved: z.boolean(),
  /** Whether it has `weft.gateway=true` or an allowlist, so that all its endpoints have the path "gateway". */
  hasGateway: z.boolean(),
  /** Whether containers use the router of a macvlan network as their gateway. Null: they don't, although no user chose that. */
  leavesByLan: z.boolean().nullable(),
  /** Those of its pools that Docker got before Weft knew the network. */
  pools: z.array(openPool).exactOptional(),
  /** Set if it leads to its project's overlay (claimed-networks.ts): its `driver_opts`, and after the first claim its names and id. */
  claim: z
    .object({
      options: z.record(z.string(), z.string()),
      names: z.object({ project: z.string(), composeName: z.string() }).exactOptional(),
      projectId: z.string().exactOptional(),
    })
    .exactOptional(),
  /** Set if it is a bridge because the default overlay was refused: the reason, with its remedy. */
  whyBridge: z.string().exactOptional(),
  /** Of an overlay that was created for it: Docker's gateway addresses, which this host takes. */
  gateways: z.array(z.string()).exactOptional(),
  /** Whether Docker treats it as internal, whatever the Weft network is. Null: unknown. */
  isInternal: z.boolean().nullable(),
  /** Set if Docker's `default-network-opts` would have given a bridge network IPv6. */
  lacksIpv6: z.literal(true).exactOptional(),
  /** Whether its Weft network has got Docker's name (network-names.ts). Absent: it needs none, as a swarm's. */
  isNamed: z.boolean().exactOptional(),
  /** Until it is named: Docker's request as JSON, from which a bridge, or a network with the lists of its labels, can be made instead. */
  request: z.string().exactOptional(),
  /** Set while that happens. `network` may be gone then. */
  isReplaced: z.literal(true).exactOptional(),
  /** The MACs that its containers have asked for, the newest last. */
  pinnedMacs: z.array(z.string()).exactOptional(),
});
export type DockerNetwork = Readonly<z.infer<typeof network>>;

/** A container's own allowlists (lists.ts). */
const lists = z.object({ egress: z.array(z.string()).exactOptional(), ingress: z.array(z.string()).exactOptional() });
export type Lists = z.infer<typeof lists>;

const endpoint = z.object({
  /** Docker's id of the network. */
  networkId: z.string(),
  /** Without prefix length; empty: none. */
  ipv4: z.string(),
  ipv6: z.string(),
  mac: z.string(),
  /** In the container; empty: Docker chooses it. */
  interfaceName: z.string(),
  /** The namespace of the container that has it; null: none does. */
  joined: z.string().nullable(),
  /** The signal that Docker uses to stop the container; null: Docker's API hasn't described it yet (gateway/phases.ts). */
  stopSignal: z.string().nullable(),
  /** The option `weft.egress-address`. */
  egressAddress: z.string().exactOptional(),
  /** The options `weft.egress` and `weft.ingress`. */
  lists: lists.exactOptional(),
  /** Set until Docker's API has told the container's lists, because its files couldn't (late-lists.ts). */
  awaitsLists: z.literal(true).exactOptional(),
  /** Set if the container publishes ports that this network can't open. */
  hasIdlePorts: z.literal(true).exactOptional(),
  /** See gateway/path.ts. Absent: Weft has chosen none, as on a network that is internal or on a LAN. */
  path: z.enum(["stub", "gateway", "shared"]).exactOptional(),
  /** Why it doesn't have the path that users expect. */
  whyPath: z.string().exactOptional(),
  pathRemedy: z.string().exactOptional(),
  /** Set if the container starts with a stub or on one of Docker's bridges. */
  hasDockersVeth: z.literal(true).exactOptional(),
  /** Set if the container's programs may change its routes. */
  hasNetAdmin: z.literal(true).exactOptional(),
  /** The name that Weft gives the interface, because Docker can't. */
  renamed: z.string().exactOptional(),
  /** Until the container is arranged (gateway/phases.ts): whether its namespace is closed, or else the interface's usual name. */
  isClosed: z.literal(true).exactOptional(),
  held: z.string().exactOptional(),
  /** The inputs of the container's last arrangement, and Docker's id of the endpoint that was disconnected as its stub. */
  arranged: z.string().exactOptional(),
  stub: z.string().exactOptional(),
});
export type DockerEndpoint = Readonly<z.infer<typeof endpoint>>;

/** By the id of the Weft network. */
const chosen = z.object({ addresses: z.array(z.string()) });
/** By Docker's id of a container: the keys of the labels that come from its user. */
const given = z.object({ keys: z.array(z.string()) });
/** By Docker's id of a network that Weft has created there, which Docker may have removed since. */
const created = z.object({ name: z.string() });
/** By Docker's id of a container whose start failed because of Weft. */
const failedStart = z.object({
  name: z.string(),
  /** Docker's time of its last start. Another one shows that it has run since. */
  startedAt: z.string(),
  /** Why Weft's own start of it failed; null: Weft hasn't started it. */
  refusal: z.string().nullable(),
  /** Whether that was because Docker still holds the ports of its last run (stale-endpoints.ts). */
  isPortKept: z.boolean(),
  /** Set if the daemon ran, but reached no manager. */
  lackedManager: z.literal(true).optional(),
  /** Set if Weft ran, and had no address for it: the reason, with its remedy. */
  whyRefused: z.string().optional(),
  /** Set if Weft has refused it for another reason. */
  reason: z.string().optional(),
  /** Set if Weft is going to start it. */
  isWanted: z.boolean().optional(),
});
export type FailedStart = Readonly<z.infer<typeof failedStart>>;
/** By Docker's id of a container: what Docker or Compose may lose of its networks (containers/dropped-networks.ts). */
const connections = z.object({
  /** By the names of its Weft networks: the `EndpointConfig` of Docker's API that connects it as before. */
  settings: z.record(z.string(), z.record(z.string(), z.unknown())),
  /** The joins of its starts whose outcome is unknown. */
  joins: z.array(z.object({ networkId: z.string(), name: z.string() })),
  /** The names of the networks that Docker has dropped, and the container's error when Weft last found such a change. */
  dropped: z.array(z.string()),
  error: z.string(),
  /** Docker's ids of the networks to which it was connected while it ran. */
  byHand: z.array(z.string()),
});
export type Connections = Readonly<z.infer<typeof connections>>;
/** By Docker's id of a container: its last event "attach", and the processes that may have caused it (sleep/attachments.ts). */
const attachment = z.object({ timeNano: z.number(), clients: z.array(z.object({ pid: z.number(), start: z.number() })) });
const engine = z.object({ version: z.string() });
/** See networks/installations.ts. The networks and containers, by Docker's ids, are those that it may list again. */
const installation = z.object({ id: z.string().nullable(), networks: z.record(z.string(), network), containers: z.array(z.string()) });
/** By Docker's name of a network that was a bridge (networks/network-kinds.ts). `serial` grows with each network. */
const kind = z.object({ project: z.string(), serial: z.number() });
/** By the name of a Compose project (projects/conversions.ts). */
const conversion = z.object({ networks: z.array(z.string()), file: z.string(), edits: z.string(), composeVersion: z.string() });
/** By the name of a Compose project: Docker's names of the networks that a conversion has taken back to the bridge, or is changing. */
const returned = z.object({ networks: z.array(z.string()) });
/** By Docker's id of a container whose allowlists Weft can't apply (closures/verdict.ts). A list without `network` is its own. */
const closure = z.object({
  action: z.enum(["close", "stop"]),
  lists: z.array(z.object({ direction: z.enum(["egress", "ingress"]), network: z.string().exactOptional() })),
});
export type Closure = Readonly<z.infer<typeof closure>>;
/** By its place: a container or network from before an upgrade, or its successor (successions.ts). `boot`: in which it was last in use. */
const predecessor = z.object({
  id: z.string(),
  settings: z.string(),
  createdAt: z.string(),
  boot: z.string(),
  /** `weft project convert` or `apply` is replacing it. */
  isReplaced: z.boolean().exactOptional(),
});
/** By the id of a Weft network of which Docker has released addresses. */
const released = z.object({});
/** If there are more, the oldest are forgotten. */
const CHOSEN_MAX = 1000;
const REMOVED_LISTS_MAX = 1000;

/** The schemas, by the start of the keys. An id follows, except for those of "engine". */
const TABLES = {
  "network/": network,
  "endpoint/": endpoint,
  "chosen/": chosen,
  "given/": given,
  "lists/": lists,
  "created/": created,
  "failed/": failedStart,
  "connections/": connections,
  "attachment/": attachment,
  "kind/": kind,
  "conversion/": conversion,
  "returned/": returned,
  "closure/": closure,
  "predecessor/": predecessor,
  "released/": released,
  "engine/docker": engine,
  "engine/installation": installation,
};
type Table = keyof typeof TABLES;
type Row<T extends Table> = Readonly<z.infer<(typeof TABLES)[T]>>;

export class DockerRecords {
  readonly #store: Store;
  /** The oldest record of each comes first. */
  readonly #tables = Object.fromEntries(Object.keys(TABLES).map((table) => [table, new Map()])) as { [T in Table]: Map<string, Row<T>> };
  /** The keys of the records that can't be read. */
  readonly #damaged = new Set<string>();

  /** By Docker's ids. Each `setNetwork` creates a new record object. */
  readonly networks: ReadonlyMap<string, DockerNetwork> = this.#tables["network/"];
  readonly endpoints: ReadonlyMap<string, DockerEndpoint> = this.#tables["endpoint/"];
  readonly created: ReadonlyMap<string, Row<"created/">> = this.#tables["created/"];
  readonly failedStarts: ReadonlyMap<string, FailedStart> = this.#tables["failed/"];
  readonly connections: ReadonlyMap<string, Connections> = this.#tables["connections/"];
  readonly attachments: ReadonlyMap<string, Row<"attachment/">> = this.#tables["attachment/"];
  readonly kinds: ReadonlyMap<string, Row<"kind/">> = this.#tables["kind/"];
  readonly conversions: ReadonlyMap<string, Row<"conversion/">> = this.#tables["conversion/"];
  readonly returned: ReadonlyMap<string, Row<"returned/">> = this.#tables["returned/"];
  readonly closures: ReadonlyMap<string, Closure> = this.#tables["closure/"];
  readonly predecessors: ReadonlyMap<string, Row<"predecessor/">> = this.#tables["predecessor/"];
  /** Differs for each boot of the host. */
  readonly boot: string;

  /** `store` contains nothing else. */
  static async open(store: Store, boot = ""): Promise<DockerRecords> {
    const records = new DockerRecords(store, boot);
    const { entries, damaged } = await store.survey("");
    for (const { key } of damaged) records.#damaged.add(key);
    for (const { key, value } of entries.toSorted((a, b) => a.revision - b.revision)) {
      const table = (Object.keys(TABLES) as Table[]).find((one) => key.startsWith(one));
      try {
        if (table !== undefined) records.#put(table, key.slice(table.length), readBy<Row<Table>>(TABLES[table], value));
      } catch {
        // Docker removes a network that it can't use, and recreates endpoints when the container next starts.
        records.#damaged.add(key);
      }
    }
    return records;
  }

  private constructor(store: Store, boot: string) {
    this.#store = store;
    this.boot = boot;
  }

  /** Stores the record, and then remembers it. Null deletes it. */
  async set<T extends Table>(table: T, id: string, record: Row<T> | null): Promise<void> {
    await this.#write(table + id, record);
    this.#put(table, id, record);
  }

  /** The other order, for records that count even if the disk is full. */
  #setAtOnce<T extends Table>(table: T, id: string, record: Row<T> | null): Promise<void> {
    this.#put(table, id, record);
    return this.#write(table + id, record);
  }

  #put<T extends Table>(table: T, id: string, record: Row<T> | null): void {
    if (record === null) this.#tables[table].delete(id);
    else this.#tables[table].set(id, record);
  }

  async #write(key: string, record: object | null): Promise<void> {
    await this.#store.commit(record === null ? { deletes: [key] } : { puts: [{ key, value: record as Json }] });
    this.#damaged.delete(key);
  }

  /** Docker's version when it last answered, such as "28.5.2". After a reboot, it starts containers before it answers. */
  get version(): string | null {
    return this.#tables["engine/docker"].get("")?.version ?? null;
  }

  async setVersion(version: string): Promise<void> {
    if (version !== this.version) await this.#setAtOnce("engine/docker", "", { version });
  }

  get installation(): Row<"engine/installation"> {
    return this.#tables["engine/installation"].get("") ?? { id: null, networks: {}, containers: [] };
  }

  changeInstallation(change: Partial<Row<"engine/installation">>): Promise<void> {
    return this.set("engine/installation", "", { ...this.installation, ...change });
  }

  /** Reports whether a record whose key starts with this, such as "network/", exists but can't be read. */
  hasDamaged(prefix: string): boolean {
    return [...this.#damaged].some((key) => key.startsWith(prefix));
  }

  network(id: string): DockerNetwork | undefined {
    return this.networks.get(id);
  }

  /** Reports whether Docker's containers are or were on this Weft network. */
  knows(network: string): boolean {
    const hasAddresses = this.#tables["chosen/"].has(network) || this.#tables["released/"].has(network);
    return hasAddresses || [...this.networks.values()].some((one) => one.network === network);
  }

  /** The addresses at which Docker's containers expect this host on that Weft network. */
  gatewaysOn(network: string): readonly string[] {
    return [...this.networks.values()].find((one) => one.network === network && one.gateways !== undefined)?.gateways ?? [];
  }

  endpoint(id: string): DockerEndpoint | undefined {
    return this.endpoints.get(id);
  }

  /** The endpoints of the container with this namespace. */
  endpointsIn(namespacePath: string): readonly (readonly [id: string, endpoint: DockerEndpoint])[] {
    return [...this.endpoints].filter(([, { joined }]) => joined === namespacePath);
  }

  endpointsOf(networkId: string): readonly (readonly [id: string, endpoint: DockerEndpoint])[] {
    return [...this.endpoints].filter(([, endpoint]) => endpoint.networkId === networkId);
  }

  /** The ids of endpoints that belong to containers. */
  get joined(): readonly string[] {
    return [...this.endpoints].flatMap(([id, { joined }]) => (joined === null ? [] : [id]));
  }

  /** `record` null: it was removed. */
  setNetwork(id: string, record: DockerNetwork | null): Promise<void> {
    return this.set("network/", id, record);
  }

  /** `record` null: the container has run, or was removed. */
  setFailedStart(container: string, record: FailedStart | null): Promise<void> {
    return this.#setAtOnce("failed/", container, record);
  }

  setPredecessor(place: string, record: Row<"predecessor/"> | null): Promise<void> {
    return this.#setAtOnce("predecessor/", place, record);
  }

  setClosure(container: string, record: Closure | null): Promise<void> {
    return this.#setAtOnce("closure/", container, record);
  }

  setConnections(container: string, record: Connections): Promise<void> {
    return this.#setAtOnce("connections/", container, record);
  }

  setAttachment(container: string, record: Row<"attachment/"> | null): Promise<void> {
    return this.#setAtOnce("attachment/", container, record);
  }

  /** Changes the memory first, so that no other request restores an endpoint while it is being removed. */
  setEndpoint(id: string, record: DockerEndpoint | null): Promise<void> {
    return this.#setAtOnce("endpoint/", id, record);
  }

  /** The keys of the container's labels that come from its user. Undefined: that isn't known. */
  givenLabels(container: string): readonly string[] | undefined {
    return this.#tables["given/"].get(container)?.keys;
  }

  /** The containers for which that is known. They may be stopped. */
  get labelled(): readonly string[] {
    return [...this.#tables["given/"].keys()];
  }

  setGivenLabels(container: string, keys: readonly string[]): Promise<void> {
    return this.set("given/", container, { keys: [...keys] });
  }

  /** The newest allowlists stay: a backup of Docker's data may bring their containers back, without the `driver_opts` that set them. */
  async forgetContainers(existing: ReadonlySet<string>): Promise<void> {
    const removed = (table: Table): string[] => [...this.#tables[table].keys()].filter((id) => !existing.has(id));
    await Promise.all(removed("attachment/").map((id) => this.setAttachment(id, null)));
    await Promise.all(removed("given/").map((id) => this.set("given/", id, null)));
    await Promise.all(removed("connections/").map((id) => this.set("connections/", id, null)));
    await Promise.all(removed("closure/").map((id) => this.set("closure/", id, null)));
    for (const id of removed("lists/").slice(0, -REMOVED_LISTS_MAX)) await this.set("lists/", id, null);
  }

  /** The allowlists with which the container last started. */
  keptLists(container: string): Lists | undefined {
    return this.#tables["lists/"].get(container);
  }

  async keepLists(container: string, kept: Lists): Promise<void> {
    if (JSON.stringify(kept) !== JSON.stringify(this.keptLists(container))) await this.set("lists/", container, kept);
  }

  /** Reports whether a user chose the address for a container, which may be stopped. */
  isChosen(network: string, address: string): boolean {
    return this.chosenOn(network).includes(address);
  }

  chosenOn(network: string): readonly string[] {
    return this.#tables["chosen/"].get(network)?.addresses ?? [];
  }

  async choose(network: string, address: string): Promise<void> {
    const addresses = [...this.chosenOn(network), address].slice(-CHOSEN_MAX);
    if (!this.isChosen(network, address)) await this.#setAtOnce("chosen/", network, { addresses });
  }

  /** Notes that Docker has released an address of this Weft network. */
  async noteUsed(network: string): Promise<void> {
    if (!this.#tables["released/"].has(network)) await this.#setAtOnce("released/", network, {});
  }

  /**
   * Forgets the addresses on removed Weft networks. Other networks may get their containers back, as after `docker compose down` and `up`.
   */
  async forgetOthers(networks: ReadonlySet<string>): Promise<void> {
    for (const table of ["chosen/", "released/"] as const)
      for (const network of this.#tables[table].keys()) if (!networks.has(network)) await this.#setAtOnce(table, network, null);
  }
}
