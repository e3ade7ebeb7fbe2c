// The parts of src/observe that follow a reading, with a Docker that is a list in memory and a clock that the test moves.
import type { DockerEvent } from "../../../src/docker/mirror/api.ts";
import { dockerdAt } from "../../../src/docker/mirror/dockerd.ts";
import { DockerMirror } from "../../../src/docker/mirror/mirror.ts";
import { History } from "../../../src/history/history.ts";
import { Containers } from "../../../src/observe/containers.ts";
import { Edges } from "../../../src/observe/edges.ts";
import { type Engine, Peers } from "../../../src/observe/peers.ts";

export const HOST_ADDRESS = "192.168.7.2";
export const NO_ENGINE: Engine = { networks: { list: () => [], ends: () => [] }, policies: { judge: () => ({ by: "", isAllowed: true }) } };
const SUBNETS = [{ Subnet: "172.18.0.0/16", Gateway: "172.18.0.1" }, { Subnet: "fd18::/64" }];
const NETWORKS = [
  { Id: "n1", Name: "shop_default", Driver: "bridge", IPAM: { Config: SUBNETS } },
  { Id: "n2", Name: "docker_gwbridge", Driver: "bridge" },
  { Id: "n3", Name: "media_default", Driver: "weft" },
];

export const containerId = (number: number): string => number.toString(16).padStart(64, "0");

export class ObservedDocker {
  nowMs = 1_000_000;
  /** How many containers Docker has described, in all answers. */
  described = 0;
  readonly history: History;
  readonly mirror = new DockerMirror(dockerdAt("", () => null));
  readonly containers: Containers;
  readonly peers: Peers;
  readonly edges: Edges;
  readonly #listed = new Map<string, object>();
  #tell: (event: DockerEvent) => void = () => {};

  constructor(engine: Engine = NO_ENGINE, history?: History) {
    this.history = history ?? new History(() => this.nowMs);
    this.mirror.api.get = async <T>(path: string): Promise<T> => {
      if (path === "/version") return {} as T;
      if (path === "/networks") return NETWORKS as T;
      const filters = new URL(path, "http://docker").searchParams.get("filters");
      const ids = filters === null ? [...this.#listed.keys()] : (JSON.parse(filters) as { id: string[] }).id;
      this.described += ids.length;
      return ids.flatMap((id) => this.#listed.get(id) ?? []) as T;
    };
    this.mirror.api.events = (_, each, begun): Promise<void> => {
      this.#tell = each;
      begun!();
      return new Promise(() => {});
    };
    this.mirror.follow();
    this.containers = new Containers(this.mirror, "weft", () => this.nowMs);
    this.peers = new Peers(this.containers, engine, () => [HOST_ADDRESS]);
    this.edges = new Edges(this.containers, this.peers, this.history);
  }

  /** Starts a service of the project shop, with a UDP port. Without addresses, it has ended before anybody could ask. */
  start(number: number, service: string, IPAddress?: string, GlobalIPv6Address = ""): void {
    const [Id, name] = [containerId(number), `shop-${service}-1`];
    const Labels = { "com.docker.compose.project": "shop", "com.docker.compose.service": service };
    const Ports = [{ PrivatePort: 51820, Type: "udp" }];
    const NetworkSettings = { Networks: { shop_default: { NetworkID: "n1", IPAddress, GlobalIPv6Address } } };
    if (IPAddress !== undefined) this.#listed.set(Id, { Id, Names: [`/${name}`], State: "running", Labels, Ports, NetworkSettings });
    this.#tell({ Type: "container", Action: "start", Actor: { ID: Id, Attributes: { ...Labels, name, image: "app" } } });
  }

  /** Removes a container. */
  remove(number: number): void {
    this.#listed.delete(containerId(number));
    this.#tell({
      Type: "container",
      Action: "destroy",
      Actor: { ID: containerId(number), Attributes: { name: this.containers.all.get(containerId(number))!.name } },
    });
  }

  /** Starts a service of the project media: on Weft's network, or in the namespace of the container `owner`. */
  startOnWeft(number: number, service: string, owner?: number): void {
    const Id = containerId(number);
    const name = `media-${service}-1`;
    const Labels = { "com.docker.compose.project": "media", "com.docker.compose.service": service };
    const place =
      owner === undefined
        ? { NetworkSettings: { Networks: { media_default: { NetworkID: "n3", IPAddress: `10.9.0.${number}` } } } }
        : { HostConfig: { NetworkMode: `container:${containerId(owner)}` } };
    this.#listed.set(Id, { Id, Names: [`/${name}`], State: "running", Labels, ...place });
    this.#tell({ Type: "container", Action: "start", Actor: { ID: Id, Attributes: { ...Labels, name, image: "app" } } });
  }

  /** The history's rows, as "shop/app -> shop/db 5432/tcp: 2 ok, 200+200 bytes". */
  rows(): string[] {
    return this.history
      .contents()
      .rows.map(({ service, direction, peer, port, protocol, connections, closed, unanswered, sentBytes, receivedBytes, isTunnelled }) => {
        const counts = Object.entries({ ok: connections, closed, unanswered }).flatMap(([word, count]) =>
          count ? `${count} ${word}` : [],
        );
        const ends = `${service} ${direction === "out" ? "->" : "<-"} ${peer.name || peer.kind}`;
        return `${ends} ${port}/${protocol}${isTunnelled ? " in a tunnel" : ""}: ${counts.join(", ")}, ${sentBytes}+${receivedBytes} bytes`;
      })
      .sort();
  }
}
