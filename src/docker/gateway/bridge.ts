// Looks after docker_gwbridge, where Docker registers the ports of containers on Weft's networks.
//
// Weft creates that bridge before Docker would. Docker would leave out its `default-network-opts`, such as the address for ports, and take
// a subnet such as 172.19.0.0/16 for good, which many Compose files ask for. Containers that Weft can't route really use the bridge, and
// Docker only isolates them from each other if the bridge has enable_icc=false.

import { basename } from "node:path";
import { systemTimers } from "../../base/clock.ts";
import { orNull } from "../../base/errors.ts";
import { command, type Diagnostic, diagnostic, type Phrase, remedy } from "../../diagnostics/diagnostic.ts";
import type { DockerContext } from "../host.ts";
import type { NetworkAnswer } from "../mirror/answers.ts";
import { GATEWAY_BRIDGE } from "../mirror/files/container.ts";
import { readGatewayBridge } from "../mirror/files/identity.ts";
import type { DockerMirror } from "../mirror/mirror.ts";
import { BINDING_OPTION, DEFAULT_SETTINGS, isFalse } from "../mirror/settings.ts";
import type { DockerNetwork } from "../records.ts";

const ICC_OPTION = "com.docker.network.bridge.enable_icc";
/** Without the option, containers that use the bridge would reach each other there. */
const CREATE = `docker network create -o ${ICC_OPTION}=false docker_gwbridge`;
const REMOVE = command("docker network rm docker_gwbridge");
/** A starting Docker answers nothing until it has started its containers, for which it may be waiting for Weft. */
const PING_MS = 3000;

export interface GatewayBridgeOptions extends Pick<DockerContext, "host" | "records" | "settings"> {
  readonly docker: Pick<DockerMirror, "api" | "files">;
}

const mayUseBridge = ({ hasGateway, leavesByLan, isRemoved }: DockerNetwork): boolean => !hasGateway && !leavesByLan && !isRemoved;

const recreate = (flags = ""): Phrase => remedy`stop the containers on it, and run ${REMOVE} and ${command(CREATE + flags)}`;
const SHARED = "so containers of different networks reach each other there, whatever Weft's policies say";

export class GatewayBridge {
  readonly #options: GatewayBridgeOptions;
  /** Null: there is no such bridge, as far as is known. */
  #bridge: NetworkAnswer | null = null;
  #settings = DEFAULT_SETTINGS;
  #routeWarning: Diagnostic | null = null;
  #creating: Promise<void> | null = null;
  /** The namespaces that `admit` has counted, while their endpoints aren't stored yet. */
  readonly #admitted = new Set<string>();

  constructor(options: GatewayBridgeOptions) {
    this.#options = options;
  }

  /** Never rejects. If it fails, Docker creates the bridge, or Weft binds the ports itself (path.ts). */
  create(): Promise<void> {
    this.#creating ??= this.#create()
      .catch(() => {})
      .finally(() => {
        this.#creating = null;
      });
    return this.#creating;
  }

  /**
   * Waits until Weft's request for the bridge has ended, if there is one. Until then, Docker doesn't see the bridge. It would try to create
   * it for a container, and fail that container's start because the name is taken.
   */
  async settled(): Promise<void> {
    await this.#creating;
  }

  /** Reports whether the bridge has an address for this container. It has one subnet of Docker's pools, which may be small. */
  admit(namespacePath: string): boolean {
    const { docker, records } = this.#options;
    const { size = Number.POSITIVE_INFINITY, users = [] } = orNull(() => readGatewayBridge(docker.files, namespacePath)) ?? {};
    // Docker only takes the address after Join. Records from before a power cut have been arranged.
    const coming = [...records.endpoints.values()].flatMap(({ path, arranged, joined }) => (path === "stub" && !arranged ? joined! : []));
    const all = new Set([...users, ...[...coming, ...this.#admitted].map((path) => basename(path))]);
    if (all.size >= size && !all.has(basename(namespacePath))) return false;
    this.#admitted.add(namespacePath);
    systemTimers.after(0, () => this.#admitted.delete(namespacePath));
    return true;
  }

  async #create(): Promise<void> {
    const { docker, host, settings } = this.#options;
    // Docker completes a request even if Weft stops waiting for it, so the request is only sent to a Docker that answers.
    await docker.api.send("GET", "/_ping", undefined, PING_MS);
    const Config = settings().hasOwnPools ? [] : [{ Subnet: await host.engines.freeSubnet("bridge", 4) }];
    const Options = { "com.docker.network.bridge.name": GATEWAY_BRIDGE, [ICC_OPTION]: "false" };
    const request = {
      Name: GATEWAY_BRIDGE,
      CheckDuplicate: true,
      Driver: "bridge",
      EnableIPv6: false,
      IPAM: { Driver: "default", Config },
      Options,
    };
    await docker.api.send("POST", "/networks/create", request);
  }

  /** Call this when Docker's networks may have changed, and from time to time. */
  async check(networks: readonly NetworkAnswer[]): Promise<void> {
    const { records, settings } = this.#options;
    const isUsed = [...records.networks.values()].some(mayUseBridge);
    this.#bridge = networks.find(({ Name }) => isUsed && Name === GATEWAY_BRIDGE) ?? null;
    if (this.#bridge !== null) this.#settings = settings();
    // The next check tries again.
    this.#routeWarning = await this.#checkRoutes().catch(() => this.#routeWarning);
  }

  /** Docker creates the bridge for Weft's containers, and chooses its subnet without regard to routes through a router. */
  async #checkRoutes(): Promise<Diagnostic | null> {
    const { engines } = this.#options.host;
    const subnet = this.#bridge?.IPAM?.Config?.[0]?.Subnet;
    const route = subnet === undefined ? null : await engines.hiddenRoute(subnet);
    if (route === null) return null;
    const warn = diagnostic("gwbridge-subnet", GATEWAY_BRIDGE);
    const advice = recreate(` --subnet ${await engines.freeSubnet("bridge", 4)}`);
    return warn`Docker chose the subnet ${subnet!} for docker_gwbridge, so this host can't reach that part of the route ${route}: ${advice}`;
  }

  warnings(): Diagnostic[] {
    if (this.#bridge === null) return [];
    const { host } = this.#options;
    const { binding, hasFirewall } = this.#settings;
    const options = this.#bridge.Options ?? {};
    const warnings = this.#routeWarning === null ? [] : [this.#routeWarning];
    const open = diagnostic("gwbridge-open", GATEWAY_BRIDGE);
    // Whether containers on Weft's networks send their traffic through the bridge.
    const isShared = host.sandboxes.list().some(({ sandbox }) => sandbox.foreign?.some(({ name }) => name === GATEWAY_BRIDGE));
    if (!isShared) return warnings;
    if (!hasFirewall)
      warnings.push(
        open`Docker has the setting iptables=false and doesn't filter docker_gwbridge, ${SHARED}: ${remedy`remove that setting, and restart Docker`}`,
      );
    else if (!isFalse(options[ICC_OPTION]))
      warnings.push(open`Docker's network docker_gwbridge lacks ${ICC_OPTION}=false, ${SHARED}: ${recreate()}`);
    if (binding !== null && (options[BINDING_OPTION] ?? "0.0.0.0") === "0.0.0.0") {
      warnings.push(
        open`Docker's default-network-opts bind published ports to ${binding}, but containers that use docker_gwbridge publish theirs on all addresses: ${recreate()}`,
      );
    }
    return warnings;
  }
}
