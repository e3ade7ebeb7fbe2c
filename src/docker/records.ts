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
  name: z.string().default(""),
  /** Whether Docker has removed its network. The Weft network is removed as soon as no sandbox is on it. */
  isRemoved: z.boolean().default(false),
  /** Whether it has `weft.gateway=true` or an allowlist, so that all its endpoints have the path "gateway". */
  hasGateway: z.boolean().default(false),
  /** Whether containers use the router of a macvlan network as their gateway. Absent: an earlier version has created it, so they don't. */
  leavesByLan: z.boolean().exactOptional(),
  /** Those of its pools that Docker got before Weft knew the network. */
  pools: z.array(openPool).exactOptional(),
  /** Set if it leads to its project's overlay (claimed-networks.ts): its `driver_opts`, and its names after the first claim. */
  claim: z
    .object({
      options: z.record(z.string(), z.string()),
      names: z.object({ project: z.string(), composeName: z.string() }).exactOptional(),
    })
    .exactOptional(),
  /** Set if it is a bridge because the default overlay was refused: the reason, with its remedy. */
  whyBridge: z.string().exactOptional(),
  /** Of an overlay that was created for it: Docker's gateway addresses, which this host takes. */
  gateways: z.array(z.string()).exactOptional(),
  /** Whether Docker treats it as internal, whatever the Weft network is. Absent: an earlier version has created it. */
  isInternal: z.boolean().exactOptional(),
  /** Set if Docker's `default-network-opts` would have given a bridge network IPv6. */
  lacksIpv6: z.literal(true).exactOptional(),
  /** Whether its Weft network has got Docker's name (network-names.ts). Absent: an earlier version has created it, so it hasn't. */
  isNamed: z.boolean().exactOptional(),
  /** Of an overlay that the user hasn't asked for, until it is named: Docker's request as JSON, from which a bridge can be made instead. */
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
  interfaceName: z.string().default(""),
  /** The namespace of the container that has it; null: none does. */
  joined: z.string().nullable(),
  /** The signal that Docker uses to stop the container; null: nothing is known about the container yet. */
  stopSignal: z.string().nullable().default(null),
  /** The option `weft.egress-address`. */
  egressAddress: z.string().exactOptional(),
  /** The options `weft.egress` and `weft.ingress`. */
  lists: lists.exactOptional(),
  /** Set until Docker's API has told the container's lists, because its files couldn't (late-lists.ts). */
  awaitsLists: z.literal(true).exactOptional(),
  /** Set if the container publishes ports that this network can't open. */
  hasIdlePorts: z.literal(true).exactOptional(),
  /** See gateway/path.ts. Absent: its network is internal or on a LAN, or an earlier version has connected it. */
  path: z.enum(["stub", "gateway", "shared"]).exactOptional(),
  /** Why it doesn't have the path that users expect. */
  whyPath: z.string().exactOptional(),
  /** Set if the container starts with a stub or on one of Docker's bridges. */
  hasDockersVeth: z.literal(true).exactOptional(),
  /** Set if the container's programs may change its routes. */
  hasNetAdmin: z.literal(true).exactOptional(),
  /** The name that Weft gives the interface, because Docker can't. */
  renamed: z.string().exactOptional(),
  /** Until the container is arranged (gateway/gateways.ts): whether its namespace is closed, or else the interface's usual name. */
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
const engine = z.object({ version: z.string() });
/** See networks/installations.ts. The networks and containers, by Docker's ids, are those that it may list again. */
const installation = z.object({ id: z.string().nullable(), networks: z.record(z.string(), network), containers: z.array(z.string()) });
export type Installation = Readonly<z.infer<typeof installation>>;
/** When this host began to refuse misspelt allowlists. */
const spelling = z.object({ sinceMs: z.number() });
/** If there are more, the oldest are forgotten. */
const CHOSEN_MAX = 1000;

const put = <T>(map: Map<string, T>, id: string, value: T | null): void => void (value === null ? map.delete(id) : map.set(id, value));

export class DockerRecords {
  readonly #store: Store;
  readonly #networks = new Map<string, DockerNetwork>();
  readonly #endpoints = new Map<string, DockerEndpoint>();
  readonly #chosen = new Map<string, readonly string[]>();
  readonly #given = new Map<string, readonly string[]>();
  readonly #lists = new Map<string, Lists>();
  readonly #created = new Map<string, string>();
  readonly #failedStarts = new Map<string, FailedStart>();
  /** The Weft networks of which Docker has released addresses. */
  readonly #used = new Set<string>();

  /** The keys of the records that can't be read. */
  readonly #damaged = new Set<string>();

  /** By Docker's ids. Each `setNetwork` creates a new record object. */
  readonly networks: ReadonlyMap<string, DockerNetwork> = this.#networks;
  readonly endpoints: ReadonlyMap<string, DockerEndpoint> = this.#endpoints;
  /** The names of the networks that Weft has created in Docker, by Docker's ids. */
  readonly created: ReadonlyMap<string, string> = this.#created;
  /** By Docker's ids of the containers. */
  readonly failedStarts: ReadonlyMap<string, FailedStart> = this.#failedStarts;
  installation: Installation = { id: null, networks: {}, containers: [] };
  #version: string | null = null;
  #spellingSinceMs: number | null = null;

  /** `store` contains nothing else. */
  static async open(store: Store): Promise<DockerRecords> {
    const records = new DockerRecords(store);
    const { entries, damaged } = await store.survey("");
    for (const { key } of damaged) records.#damaged.add(key);
    for (const { key, value } of entries) {
      const id = key.slice(key.indexOf("/") + 1);
      try {
        if (key.startsWith("network/")) records.#networks.set(id, readBy(network, value));
        else if (key.startsWith("endpoint/")) records.#endpoints.set(id, readBy(endpoint, value));
        else if (key.startsWith("chosen/")) records.#chosen.set(id, readBy(chosen, value).addresses);
        else if (key.startsWith("given/")) records.#given.set(id, readBy(given, value).keys);
        else if (key.startsWith("lists/")) records.#lists.set(id, readBy(lists, value));
        else if (key.startsWith("created/")) records.#created.set(id, readBy(created, value).name);
        else if (key.startsWith("failed/")) records.#failedStarts.set(id, readBy(failedStart, value));
        else if (key === "engine/docker") records.#version = readBy(engine, value).version;
        else if (key === "engine/installation") records.installation = readBy(installation, value);
        else if (key === "engine/spelling") records.#spellingSinceMs = readBy(spelling, value).sinceMs;
        else if (key.startsWith("released/")) records.#used.add(id);
      } catch {
        // Docker removes a network that it can't use, and recreates endpoints when the container next starts.
        records.#damaged.add(key);
      }
    }
    return records;
  }

  private constructor(store: Store) {
    this.#store = store;
  }

  /** Docker's version when it last answered, such as "28.5.2". After a reboot, it starts containers before it answers. */
  get version(): string | null {
    return this.#version;
  }

  async setVersion(version: string): Promise<void> {
    if (version === this.#version) return;
    this.#version = version;
    await this.#write("engine/docker", { version });
  }

  async setInstallation(record: Installation): Promise<void> {
    await this.#write("engine/installation", record);
    this.installation = record;
  }

  /** Call this when the plugin starts. Only the first call on a host counts. */
  async beginSpellingCheck(): Promise<void> {
    if (this.#spellingSinceMs !== null) return;
    this.#spellingSinceMs = Date.now();
    await this.#write("engine/spelling", { sinceMs: this.#spellingSinceMs });
  }

  /** Reports whether a container that was created then may have run with a misspelt allowlist. It must keep starting after an upgrade. */
  predatesSpellingCheck(createdAt: string | undefined): boolean {
    return Date.parse(createdAt ?? "") < (this.#spellingSinceMs ?? 0);
  }

  /** Reports whether a record whose key starts with this, such as "network/", exists but can't be read. */
  hasDamaged(prefix: string): boolean {
    return [...this.#damaged].some((key) => key.startsWith(prefix));
  }

  network(id: string): DockerNetwork | undefined {
    return this.#networks.get(id);
  }

  /** Reports whether Docker's containers are or were on this Weft network. */
  knows(network: string): boolean {
    return this.#chosen.has(network) || this.#used.has(network) || [...this.#networks.values()].some((one) => one.network === network);
  }

  /** The addresses at which Docker's containers expect this host on that Weft network. */
  gatewaysOn(network: string): readonly string[] {
    return [...this.#networks.values()].find((one) => one.network === network && one.gateways !== undefined)?.gateways ?? [];
  }

  endpoint(id: string): DockerEndpoint | undefined {
    return this.#endpoints.get(id);
  }

  /** The endpoints of the container with this namespace. */
  endpointsIn(namespacePath: string): readonly (readonly [id: string, endpoint: DockerEndpoint])[] {
    return [...this.#endpoints].filter(([, { joined }]) => joined === namespacePath);
  }

  endpointsOf(networkId: string): readonly (readonly [id: string, endpoint: DockerEndpoint])[] {
    return [...this.#endpoints].filter(([, endpoint]) => endpoint.networkId === networkId);
  }

  /** The ids of endpoints that belong to containers. */
  get joined(): readonly string[] {
    return [...this.#endpoints].flatMap(([id, { joined }]) => (joined === null ? [] : [id]));
  }

  /** `record` null: it was removed. */
  async setNetwork(id: string, record: DockerNetwork | null): Promise<void> {
    await this.#write(`network/${id}`, record);
    put(this.#networks, id, record);
  }

  /** `name` null: it is gone, and no container remembers it. */
  async setCreated(id: string, name: string | null): Promise<void> {
    await this.#write(`created/${id}`, name === null ? null : { name });
    put(this.#created, id, name);
  }

  /** `record` null: the container has run, or was removed. */
  setFailedStart(container: string, record: FailedStart | null): Promise<void> {
    put(this.#failedStarts, container, record);
    return this.#write(`failed/${container}`, record);
  }

  /** Changes the memory first, so that no other request restores an endpoint while it is being removed. */
  setEndpoint(id: string, record: DockerEndpoint | null): Promise<void> {
    put(this.#endpoints, id, record);
    return this.#write(`endpoint/${id}`, record);
  }

  /** The keys of the container's labels that come from its user. Undefined: that isn't known. */
  givenLabels(container: string): readonly string[] | undefined {
    return this.#given.get(container);
  }

  /** The containers for which that is known, or which have allowlists. They may be stopped. */
  get labelled(): readonly string[] {
    return [...new Set([...this.#given.keys(), ...this.#lists.keys()])];
  }

  /** `keys` null: the container was removed. */
  async setGivenLabels(container: string, keys: readonly string[] | null): Promise<void> {
    await this.#write(`given/${container}`, keys && { keys });
    put(this.#given, container, keys);
    if (keys === null && this.#lists.delete(container)) await this.#write(`lists/${container}`, null);
  }

  /** The allowlists with which the container last started. */
  keptLists(container: string): Lists | undefined {
    return this.#lists.get(container);
  }

  async keepLists(container: string, kept: Lists): Promise<void> {
    if (JSON.stringify(kept) === JSON.stringify(this.#lists.get(container))) return;
    await this.#write(`lists/${container}`, kept);
    this.#lists.set(container, kept);
  }

  /** Reports whether a user chose the address for a container, which may be stopped. */
  isChosen(network: string, address: string): boolean {
    return this.#chosen.get(network)?.includes(address) ?? false;
  }

  chosenOn(network: string): readonly string[] {
    return this.#chosen.get(network) ?? [];
  }

  async choose(network: string, address: string): Promise<void> {
    if (this.isChosen(network, address)) return;
    const addresses = [...(this.#chosen.get(network) ?? []), address].slice(-CHOSEN_MAX);
    this.#chosen.set(network, addresses);
    await this.#write(`chosen/${network}`, { addresses });
  }

  /** Notes that Docker has released an address of this Weft network. The record has the form that earlier versions read. */
  async noteUsed(network: string): Promise<void> {
    if (this.#used.has(network)) return;
    this.#used.add(network);
    await this.#write(`released/${network}`, { groups: [] });
  }

  /**
   * Forgets the addresses on removed Weft networks. Other networks may get their containers back, as after `docker compose down` and `up`.
   */
  async forgetOthers(networks: ReadonlySet<string>): Promise<void> {
    for (const [kind, known] of [["chosen", this.#chosen] as const, ["released", this.#used] as const]) {
      for (const network of known.keys()) {
        if (!networks.has(network) && known.delete(network)) await this.#write(`${kind}/${network}`, null);
      }
    }
  }

  async #write(key: string, record: object | null): Promise<void> {
    await this.#store.commit(record === null ? { deletes: [key] } : { puts: [{ key, value: record as Json }] });
    this.#damaged.delete(key);
  }
}
