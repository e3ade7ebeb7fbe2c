// What doesn't work for Docker's networks and containers, for `weft status` and `inspect`.
import type { SandboxRecord } from "../records/records.ts";
import { EGRESS_ADDRESS_LABEL } from "../records/settings.ts";
import { bridgeWarning } from "./default-driver.ts";
import { GATEWAY_BRIDGE } from "./files/container.ts";
import { mayBeGateway } from "./gateway/join.ts";
import type { DockerHost } from "./host.ts";
import { GATEWAY_OPTION } from "./options.ts";
import type { DockerRecords } from "./records.ts";

export interface DockerWarningsOptions {
  readonly host: Pick<DockerHost, "networks" | "sandboxes" | "containers" | "engines">;
  readonly records: DockerRecords;
  /** The name that users have for one of Docker's networks. */
  networkName(id: string): string;
}

export class DockerWarnings {
  readonly #options: DockerWarningsOptions;

  constructor(options: DockerWarningsOptions) {
    this.#options = options;
  }

  /** Reports whether containers send their traffic through docker_gwbridge. */
  isBridgeShared(): boolean {
    return this.#options.host.sandboxes.list().some(({ sandbox }) => sandbox.foreign?.some(({ name }) => name === GATEWAY_BRIDGE));
  }

  /** Says why Weft isn't the container's gateway, or why Docker doesn't show its ports. */
  #ofPaths({ name, namespacePath, foreign = [] }: SandboxRecord): string[] {
    const { records } = this.#options;
    const isOnBridge = foreign.some((one) => one.name === GATEWAY_BRIDGE);
    const texts = records.endpointsIn(namespacePath).flatMap(([, { networkId, path, whyPath }]) => {
      const shared = `container ${name} sends its traffic through Docker's bridge ${GATEWAY_BRIDGE}, past Weft's rules`;
      if (whyPath !== undefined)
        return path === "shared"
          ? `${shared}, because ${whyPath}`
          : `\`docker ps\` doesn't show the ports of container ${name}, because ${whyPath}`;
      const network = this.#options.host.networks.list().find(({ id }) => id === records.network(networkId)?.network);
      const isEarlier =
        isOnBridge && path === undefined && network !== undefined && mayBeGateway(network, networkId, records.network(networkId)!);
      return isEarlier ? `${shared}, because an earlier version of Weft has connected it: run \`docker restart ${name}\`` : [];
    });
    return [...new Set(texts)];
  }

  ofContainer(sandbox: SandboxRecord): string[] {
    const { id, name, engine, labels, namespacePath, foreign = [] } = sandbox;
    if (engine !== "docker") return [];
    const { records, networkName } = this.#options;
    const endpoints = records.endpointsIn(namespacePath);
    const closed = endpoints.filter(([, { hasIdlePorts }]) => hasIdlePorts);
    const address = labels[EGRESS_ADDRESS_LABEL];
    const hasAddress = (): boolean => this.#options.host.engines.withEgressAddress().some((one) => one.id === id);
    const isBypassing = foreign.some(({ defaultRoutes }) => defaultRoutes.includes(4)) && hasAddress();
    // Docker only tells of labels once the program runs.
    const isLate = address !== undefined && !isBypassing && endpoints.every(([, one]) => one.egressAddress === undefined);
    const remedy = "give the Weft network the highest gw_priority, and restart the container";
    return [
      ...this.#ofPaths(sandbox),
      ...closed.map(
        ([, { networkId }]) =>
          `the published ports of container ${name} have no effect, because its gateway is the router of network ${networkName(networkId)}: connect to its own address there, or create a macvlan network with -o ${GATEWAY_OPTION}=false`,
      ),
      ...(isBypassing
        ? [
            `${EGRESS_ADDRESS_LABEL} has no effect on container ${name}, because its default route isn't on a Weft network${address === undefined ? "" : `, so its source address isn't ${address}`}: ${remedy}`,
          ]
        : []),
      ...(isLate
        ? [
            `the first connections of container ${name} after each start might not use the source address ${address}: set ${EGRESS_ADDRESS_LABEL} as a driver option of the container's network (driver_opts, or driver-opt in --network), not as a label`,
          ]
        : []),
    ];
  }

  ofNetworks(): string[] {
    const { records, networkName } = this.#options;
    const bridges = [...records.networks].flatMap(([id, { whyBridge, isRemoved }]) =>
      whyBridge === undefined || isRemoved ? [] : bridgeWarning(networkName(id), whyBridge),
    );
    const withoutIpv6 = [...records.networks].flatMap(([id, { lacksIpv6, isRemoved }]) =>
      lacksIpv6 && !isRemoved
        ? `Docker's network ${networkName(id)} has no IPv6, because Docker applies enable_ipv6 in its default-network-opts only to its own bridges: set \`enable_ipv6: true\` on the network`
        : [],
    );
    return [...bridges, ...withoutIpv6, ...this.#ofEarlierMacvlans()];
  }

  #ofEarlierMacvlans(): string[] {
    const { host, records, networkName } = this.#options;
    const earlier = [...records.networks].filter(([, { leavesByLan, isRemoved }]) => leavesByLan === undefined && !isRemoved);
    const macvlans = earlier.length === 0 ? [] : host.networks.list().filter(({ driver, internal }) => driver === "macvlan" && !internal);
    return earlier
      .filter(([, { network }]) => macvlans.some(({ id }) => id === network))
      .map(
        ([id]) =>
          `containers on Docker's network ${networkName(id)} send their egress through this host, bypassing their VLAN and its router: recreate that network, for example with \`docker compose down\` and \`up\`; to keep their published ports, add -o ${GATEWAY_OPTION}=false`,
      );
  }
}
