// Names the running containers that Weft has disconnected from a network, as when their host left its cluster. Docker still lists them as
// connected, so `docker compose up` does nothing, also when the network is back.
//
// Weft doesn't reconnect them. Docker can only disconnect and connect in two steps, and a container whose address is taken by then, or a
// crash in between, would lose the network and its aliases for good. A restart keeps them.
import { someOf } from "../base/text.ts";
import type { DockerApi } from "./api.ts";
import type { DockerHost } from "./host.ts";
import type { DockerRecords } from "./records.ts";

interface ListedContainer {
  readonly Names?: readonly string[] | null;
  readonly NetworkSettings?: { readonly Networks?: Readonly<Record<string, { readonly EndpointID?: string }>> | null } | null;
}

export interface StrandedOptions {
  readonly api: Pick<DockerApi, "get">;
  readonly host: Pick<DockerHost, "networks" | "sandboxes">;
  readonly records: DockerRecords;
}

export class StrandedContainers {
  readonly #options: StrandedOptions;
  /** The containers' names, by Docker's ids of their endpoints. */
  #names = new Map<string, string>();
  #lookedAt = "";

  constructor(options: StrandedOptions) {
    this.#options = options;
  }

  /** The networks that Docker's lead to by name, of those that exist. */
  get #networks(): Map<string, string> {
    const { host, records } = this.#options;
    const names = new Set([...records.networks.values()].map(({ name }) => name));
    return new Map(host.networks.list().flatMap(({ id, name }) => (names.has(name) ? [[name, id] as const] : [])));
  }

  /** Whether one of these has come or gone since the last look. */
  get isBehind(): boolean {
    return [...this.#networks.values()].join() !== this.#lookedAt;
  }

  /** The names of the networks that endpoints lack although they exist, by the endpoints' ids. */
  #detached(ids: readonly string[]): Map<string, string> {
    const { host, records } = this.#options;
    const networks = this.#networks;
    const sandboxes = networks.size === 0 || ids.length === 0 ? [] : host.sandboxes.list();
    const attached = new Set(
      sandboxes.flatMap(({ sandbox, endpoints }) => endpoints.map((one) => `${sandbox.namespacePath} ${one.network.id}`)),
    );
    const found = new Map<string, string>();
    for (const id of ids) {
      const { joined = null, networkId = "" } = records.endpoint(id) ?? {};
      const name = records.network(networkId)?.name ?? "";
      if (joined !== null && networks.has(name) && !attached.has(`${joined} ${networks.get(name)}`)) found.set(id, name);
    }
    return found;
  }

  /** Call this while Docker is running. A container that is starting has no interface either, but Docker doesn't list it yet. */
  async look(): Promise<void> {
    const { api, records } = this.#options;
    this.#lookedAt = [...this.#networks.values()].join();
    const detached = this.#detached(records.joined);
    const running = detached.size === 0 ? [] : await api.get<ListedContainer[]>("/containers/json");
    const names = new Map<string, string>();
    for (const { Names, NetworkSettings } of running) {
      // Links add names with a second slash.
      const name = Names?.find((one) => one.lastIndexOf("/") === 0)?.slice(1);
      for (const { EndpointID = "" } of Object.values(NetworkSettings?.Networks ?? {}))
        if (name !== undefined && detached.has(EndpointID)) names.set(EndpointID, name);
    }
    this.#names = names;
  }

  warnings(): string[] {
    const detached = [...this.#detached([...this.#names.keys()])];
    return [...new Set(detached.map(([, network]) => network))].map((network) => {
      const names = detached.flatMap(([id, one]) => (one === network ? this.#names.get(id)! : [])).sort();
      const [who, were] = names.length === 1 ? ["container", "was"] : ["containers", "were"];
      return `${who} ${someOf(names)} ${were} disconnected when this host lost network ${network}, which is back: run \`docker restart ${names.join(" ")}\``;
    });
  }
}
