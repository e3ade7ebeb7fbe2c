// Checks docker_gwbridge, which all containers share unless their networks have weft.gateway. Docker isolates them there only if it has
// created that bridge itself, and it gives the bridge the options in `default-network-opts` only if a user has.
import type { NetworkRecord } from "../records/records.ts";
import type { DockerHost } from "./host.ts";
import { CREATE_GATEWAY_BRIDGE, GATEWAY_OPTION, ICC_OPTION } from "./options.ts";
import type { DockerNetwork, DockerRecords } from "./records.ts";
import { BINDING_OPTION, DEFAULT_SETTINGS, type DockerSettings, isFalse } from "./settings.ts";

export interface GatewayBridgeOptions {
  readonly host: Pick<DockerHost, "networks" | "engines">;
  readonly records: DockerRecords;
  /** Null: Docker doesn't answer, or has no such object. */
  ask<T>(path: string): Promise<T | null>;
  settings(): DockerSettings;
}

interface BridgeAnswer {
  readonly Options?: Readonly<Record<string, string>> | null;
  readonly IPAM?: { readonly Config?: readonly { readonly Subnet?: string }[] | null };
}

const USE_GATEWAY = `recreate Docker's Weft networks with -o ${GATEWAY_OPTION}=true`;
const recreate = (flags: string): string =>
  `stop the containers on it, and run \`docker network rm docker_gwbridge\` and \`${CREATE_GATEWAY_BRIDGE}${flags}\``;
const REMEDY = `${recreate("")}, or ${USE_GATEWAY}`;
const SHARED = "so containers of different networks reach each other there, whatever Weft's policies say";

export class GatewayBridge {
  readonly #options: GatewayBridgeOptions;
  /** Null: there is no such bridge, as far as is known. */
  #bridge: BridgeAnswer | null = null;
  #settings = DEFAULT_SETTINGS;
  #routeWarning: string | null = null;

  constructor(options: GatewayBridgeOptions) {
    this.#options = options;
  }

  /** Call this when Docker's networks may have changed, and from time to time. */
  async check(): Promise<void> {
    this.#bridge = this.#users().length === 0 ? null : await this.#options.ask<BridgeAnswer>("/networks/docker_gwbridge");
    if (this.#bridge !== null) this.#settings = this.#options.settings();
    // The next check tries again.
    this.#routeWarning = await this.#checkRoutes().catch(() => this.#routeWarning);
  }

  /** Docker creates the bridge for Weft's containers, and chooses its subnet without regard to routes through a router. */
  async #checkRoutes(): Promise<string | null> {
    const { engines } = this.#options.host;
    const subnet = this.#bridge?.IPAM?.Config?.[0]?.Subnet;
    const route = subnet === undefined ? null : await engines.hiddenRoute(subnet);
    if (route === null) return null;
    const remedy = recreate(` --subnet ${await engines.freeSubnet("bridge", 4)}`);
    return `Docker chose the subnet ${subnet} for docker_gwbridge, so this host can't reach that part of the route ${route}: ${remedy}`;
  }

  warnings(): string[] {
    const users = this.#bridge === null ? [] : this.#users();
    if (users.length === 0) return [];
    const { binding, hasFirewall } = this.#settings;
    const options = this.#bridge?.Options ?? {};
    const warnings = this.#routeWarning === null ? [] : [this.#routeWarning];
    if (!hasFirewall) warnings.push(`Docker has the setting iptables=false and doesn't filter docker_gwbridge, ${SHARED}: ${USE_GATEWAY}`);
    else if (!isFalse(options[ICC_OPTION]))
      warnings.push(`Docker's network docker_gwbridge lacks ${ICC_OPTION}=false, ${SHARED}: ${REMEDY}`);
    if (binding !== null && options[BINDING_OPTION] === undefined && users.some((one) => one.options[BINDING_OPTION] === undefined)) {
      warnings.push(
        `Docker's default-network-opts bind published ports to ${binding}, but containers on Weft's networks publish theirs on all addresses, through docker_gwbridge: ${REMEDY}`,
      );
    }
    return warnings;
  }

  /** The networks whose containers are also on the bridge. */
  #users(): NetworkRecord[] {
    const { host, records } = this.#options;
    const usesBridge = ({ hasGateway, leavesByLan, isRemoved }: DockerNetwork): boolean => !hasGateway && !leavesByLan && !isRemoved;
    const ids = new Set([...records.networks.values()].filter(usesBridge).map(({ network }) => network));
    return ids.size === 0 ? [] : host.networks.list().filter(({ id, internal, driver }) => ids.has(id) && !internal && driver !== "ipvlan");
  }
}
