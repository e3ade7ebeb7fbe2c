// The data root of the simulated dockerd: its networks and containers, and the files and answers that follow from them.
import type { Root } from "../../../src/docker/mirror/files/data-root.ts";
import type { Spec } from "./recorded-steps.ts";

export interface SimNetwork {
  readonly Id: string;
  readonly Name: string;
  readonly Driver: string;
  /** "172.20.3." */
  readonly prefix: string;
  /** Set if it has Weft's IPAM driver. */
  readonly pool?: string | undefined;
}

export interface SimEndpoint {
  readonly id: string;
  readonly network: SimNetwork;
  readonly name: string;
  address: string;
  mac: string;
  /** The interface's name on the host. On Weft's networks, it is empty before Join. */
  link: string;
  gateway?: string | undefined;
  /** Whether it belongs to the container's sandbox. */
  isJoined: boolean;
}

export interface SimContainer extends Spec {
  readonly id: string;
  readonly createdAt: string;
  /** The id of the container whose namespace it shares, with NET_ADMIN. */
  readonly owner?: string | undefined;
  readonly pinnedMac?: string | undefined;
  readonly hasNetAdmin?: boolean;
  /** Whether its program replaces the default route by a tunnel. */
  readonly isVpn?: boolean;
  /** The network with which it was created. It stays in HostConfig, whatever happens to `networks`. */
  readonly mode: string | undefined;
  /** The networks in its record. */
  networks: readonly string[];
  /** Those that Docker 29 has deleted from its record, because a start failed to join them. */
  readonly lost: string[];
  status: "created" | "running" | "exited";
  startedAt: string;
  error: string;
  /** Whether its user wants it to run. All have the policy unless-stopped. */
  isWanted: boolean;
  sandbox: string;
  endpoints: SimEndpoint[];
  /** The gateway of the default route that Docker has last set. */
  gateway?: string | undefined;
  /** What the list shows. Docker only updates it when it saves the container. */
  saved: ReturnType<typeof described> | null;
  lock: Promise<unknown>;
}

let made = 0;
export const newId = (): string => (++made).toString(16).padStart(12, "0").padEnd(64, "e");

export const namespaceOf = ({ sandbox }: SimContainer): string => `/run/docker/netns/${sandbox.slice(0, 12)}`;
export const isStub = ({ network }: SimEndpoint): boolean => network.Name === "docker_gwbridge";
export const isOfWeft = ({ network }: SimEndpoint): boolean => network.Driver === "weft";

/** The answer of `docker inspect`, which is also config.v2.json. */
export function described(one: SimContainer) {
  const places = one.networks.map((name) => {
    const { id = "", network, gateway = "" } = one.endpoints.find((endpoint) => endpoint.network.Name === name) ?? {};
    return [name, { NetworkID: network?.Id ?? "", EndpointID: id, Gateway: gateway, Aliases: [`${one.name}-alias`] }] as const;
  });
  return {
    Id: one.id,
    Name: `/${one.name}`,
    Created: one.createdAt,
    Image: "sha256:1",
    Config: { Hostname: one.id.slice(0, 12), Labels: one.labels ?? {} },
    State: { Status: one.status, Running: one.status === "running", StartedAt: one.startedAt, Error: one.error },
    HostConfig: {
      NetworkMode: one.owner ? `container:${one.owner}` : one.mode,
      CapAdd: one.owner || one.hasNetAdmin ? ["NET_ADMIN"] : null,
      Privileged: false,
      PidMode: "",
      RestartPolicy: { Name: "unless-stopped" },
    },
    NetworkSettings: {
      SandboxKey: one.status === "running" ? `/run/docker/netns/${one.sandbox.slice(0, 12)}` : "",
      Networks: Object.fromEntries(places),
    },
  };
}

/** Docker writes this first when it creates a container without networks of its own. */
const EMPTY_HOST_CONFIG = { NetworkMode: "", CapAdd: null, Privileged: false, PidMode: "" };

export class SimDisk implements Root {
  readonly storePath = "/nonexistent/local-kv.db";
  readonly networks = new Map<string, SimNetwork>();
  readonly all = new Map<string, SimContainer>();
  isReadable = true;
  /** Called after each write to the network store. */
  changed: () => void = () => {};
  readonly #records = new Map<string, Buffer>();
  #revision = 0n;

  /** `record` null: it is deleted. */
  write(key: string, record: object | null): void {
    const path = `docker/network/v1.0/${key}/`;
    if (record === null) this.#records.delete(path);
    else this.#records.set(path, Buffer.from(`${"\0".repeat(8)}${JSON.stringify(record)}`));
    this.#revision++;
    this.changed();
  }

  addNetwork(network: SimNetwork, prefixLength = 24): void {
    const { Id: id, Name: name, Driver: networkType, prefix } = network;
    this.networks.set(name, network);
    const ipamV4Info = JSON.stringify([{ IPAMData: JSON.stringify({ Gateway: `${prefix}1/${prefixLength}` }) }]);
    this.write(`network/${id}`, { id, name, networkType, ipamV4Info });
  }

  saveSandbox({ sandbox, id, endpoints }: SimContainer): void {
    const Eps = endpoints.flatMap((one) => (one.isJoined ? { Eid: one.id } : []));
    this.write(`sandbox/${sandbox}`, { ID: sandbox, Cid: id, Eps });
  }

  saveEndpoint({ sandbox, port }: SimContainer, { id, name, network, address, mac, link, gateway, isJoined }: SimEndpoint): void {
    this.write(`endpoint/${network.Id}/${id}`, {
      id,
      name,
      sandbox: isJoined ? sandbox : "",
      generic: { "com.docker.network.portmap": port ? [{}] : [] },
      ep_iface: { addr: address, mac, srcName: link },
      joinInfo: { gw: gateway },
    });
  }

  endpointsOn(network: SimNetwork): (readonly [SimContainer, SimEndpoint])[] {
    return [...this.all.values()].flatMap((one) => one.endpoints.flatMap((own) => (own.network === network ? [[one, own] as const] : [])));
  }

  store: Root["store"] = (read) => {
    if (!this.isReadable) throw new Error("it isn't a bbolt file of version 2");
    return read((prefix) => [...this.#records].flatMap(([key, value]) => (key.startsWith(prefix) ? [value] : [])));
  };

  revision = (): bigint => this.#revision;
  containers = (): string[] => [...this.all.keys()];
  pathOf = (container: string, file: string): string => `/nonexistent/${container}/${file}`;

  text(container: string, file: string): string {
    const { saved } = this.all.get(container)!;
    return JSON.stringify(file === "hostconfig.json" ? (saved?.HostConfig ?? EMPTY_HOST_CONFIG) : saved);
  }
}
