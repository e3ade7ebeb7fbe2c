// Names the running containers that Weft has disconnected from a network, as when their host left its cluster. Docker still lists them as
// connected, so `docker compose up` does nothing, also when the network is back.
//
// Weft doesn't reconnect them. Docker can only disconnect and connect in two steps, and a container whose address is taken by then, or a
// crash in between, would lose the network and its aliases for good. A restart keeps them.
import { someOf } from "../../base/text.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../../diagnostics/diagnostic.ts";
import type { DockerContext } from "../host.ts";
import { endpointsOf, type Listed, nameOf } from "../mirror/answers.ts";

export class StrandedContainers {
  readonly #options: Pick<DockerContext, "api" | "host" | "records">;
  /** The containers' names, by Docker's ids of their endpoints. */
  #names = new Map<string, string>();
  #lookedAt = "";

  constructor(options: Pick<DockerContext, "api" | "host" | "records">) {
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
    const running = detached.size === 0 ? [] : await api.get<Listed[]>("/containers/json");
    const names = new Map<string, string>();
    for (const container of running)
      for (const { EndpointID = "" } of endpointsOf(container)) if (detached.has(EndpointID)) names.set(EndpointID, nameOf(container));
    this.#names = names;
  }

  warnings(): Diagnostic[] {
    const detached = [...this.#detached([...this.#names.keys()])];
    return [...new Set(detached.map(([, network]) => network))].map((network) => {
      const names = detached.flatMap(([id, one]) => (one === network ? this.#names.get(id)! : [])).sort();
      const warn = diagnostic("container-disconnected", network);
      const [who, were] = names.length === 1 ? ["container", "was"] : ["containers", "were"];
      return warn`${who} ${someOf(names)} ${were} disconnected when this host lost network ${network}, which is back: ${remedy`run ${command(`docker restart ${names.join(" ")}`)}`}`;
    });
  }
}
