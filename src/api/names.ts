// Readable names for the data path's ports and domains, and for the default network.
//
// The data path names a port by its declaration's id: an endpoint's id, `<network id>/gateway`, `underlay/<address>`. The controller knows
// the sandboxes and networks that these belong to.
import type { Controller } from "../controller/controller.ts";
import type { SandboxView } from "../controller/types.ts";
import type { PortStats } from "../datapath/datapath-api.ts";
import type { NetworkRecord } from "../records/records.ts";
import type { PortName__Output } from "./generated/weft/v1/PortName.ts";

export { DEFAULT_NETWORK } from "../records/roles.ts";

const UNDERLAY = "underlay/";

/** The name that users know for the port's network. */
export const networkOfPort = (port: PortName__Output): string => port.networkDisplayName || port.networkName;

/** Names a port in tables and traces: "a/eth0", "web gateway br-web", "underlay 192.0.2.1". */
export function portText(port: PortName__Output): string {
  if (port.sandboxName !== "") return `${port.sandboxName}/${port.interfaceName}`;
  if (port.id.startsWith(UNDERLAY)) return `underlay ${port.id.slice(UNDERLAY.length)}`;
  if (port.networkName !== "") return `${networkOfPort(port)} gateway${port.interfaceName === "" ? "" : ` ${port.interfaceName}`}`;
  return port.interfaceName || port.id;
}

type SandboxEndpoint = SandboxView["endpoints"][number];

export class PortNames {
  readonly #endpoints = new Map<string, { view: SandboxView; one: SandboxEndpoint }>();
  readonly #networks: ReadonlyMap<string, NetworkRecord>;

  constructor(controller: Controller) {
    for (const view of controller.sandboxes.list()) for (const one of view.endpoints) this.#endpoints.set(one.endpoint.id, { view, one });
    this.#networks = new Map(controller.networks.list().map((network) => [network.id, network]));
  }

  /** Replaces the ids of ports and networks in a text with their names. */
  readable(text: string): string {
    return text.replace(/[0-9a-f]{64}(\/\w+)?/g, (id) => {
      const port = this.name(id);
      if (port.sandboxName !== "" || id.endsWith("/gateway")) return portText(port);
      return port.networkName === "" ? id : `${networkOfPort(port)}${id.slice(port.networkId.length)}`;
    });
  }

  /** `stats` add what is known about ports that belong to no endpoint. */
  name(port: string, stats?: Pick<PortStats, "kind" | "domain" | "interfaceName">): PortName__Output {
    const found = this.#endpoints.get(port);
    const owner = found?.one.network.id ?? (stats?.domain || port).split("/")[0]!;
    const network = this.#networks.get(owner);
    return {
      id: port,
      kind: stats?.kind ?? (port.startsWith(UNDERLAY) ? "underlay" : "tap"),
      networkId: network === undefined ? "" : owner,
      networkName: network?.name ?? "",
      networkDisplayName: network?.composeName ?? "",
      sandboxId: found?.view.sandbox.id ?? "",
      sandboxName: found?.view.sandbox.name ?? "",
      interfaceName: stats?.interfaceName || (found?.one.endpoint.interfaceName ?? ""),
    };
  }
}
