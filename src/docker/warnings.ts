// What doesn't work for Docker's networks and containers, for `weft status` and `inspect`.
import type { Id, SandboxRecord } from "../records/records.ts";
import { EGRESS_ADDRESS_LABEL } from "../records/settings.ts";
import { bridgeWarning } from "./default-driver.ts";
import type { DockerHost } from "./host.ts";
import { GATEWAY_OPTION } from "./options.ts";
import type { DockerRecords } from "./records.ts";

export interface DockerWarningsOptions {
  readonly host: Pick<DockerHost, "networks" | "containers" | "engines">;
  readonly records: DockerRecords;
  /** The name that users have for one of Docker's networks. */
  networkName(id: string): string;
}

export class DockerWarnings {
  readonly #options: DockerWarningsOptions;
  /** The containers whose default routes don't lead through Weft. */
  readonly #bypassing = new Set<Id>();

  constructor(options: DockerWarningsOptions) {
    this.#options = options;
  }

  /** Call this when a container has started or joined a network, and from time to time. */
  async checkRoutes(): Promise<void> {
    const { containers, engines } = this.#options.host;
    const leaving = engines.withEgressAddress().filter(({ engine }) => engine === "docker");
    for (const id of this.#bypassing) if (!leaving.some((one) => one.id === id)) this.#bypassing.delete(id);
    for (const sandbox of leaving) {
      const own = containers.inspect(sandbox.id).endpoints.flatMap(({ gatewayIpv4, gatewayIpv6 }) => [gatewayIpv4, gatewayIpv6]);
      const gateways = await containers.gateways(sandbox).catch(() => []);
      if (gateways.length > 0 && !gateways.some((one) => own.includes(one))) this.#bypassing.add(sandbox.id);
      else this.#bypassing.delete(sandbox.id);
    }
  }

  ofContainer({ id, name, engine, labels, namespacePath }: SandboxRecord): string[] {
    if (engine !== "docker") return [];
    const { records, networkName } = this.#options;
    const endpoints = records.endpointsIn(namespacePath);
    const closed = endpoints.filter(([, { hasIdlePorts }]) => hasIdlePorts);
    const address = labels[EGRESS_ADDRESS_LABEL];
    // Docker only tells of labels once the program runs.
    const isLate = address !== undefined && !this.#bypassing.has(id) && endpoints.every(([, one]) => one.egressAddress === undefined);
    const remedy = `create that network with -o ${GATEWAY_OPTION}=true, and connect the container to no other network with a gateway`;
    return [
      ...closed.map(
        ([, { networkId }]) =>
          `the published ports of container ${name} have no effect, because its gateway is the router of network ${networkName(networkId)}: connect to its own address there, or create a macvlan network with -o ${GATEWAY_OPTION}=false`,
      ),
      ...(this.#bypassing.has(id)
        ? [
            `${EGRESS_ADDRESS_LABEL} has no effect on container ${name}, because its egress goes through Docker's bridge instead of the Weft network${address === undefined ? "" : `, so its source address isn't ${address}`}: ${remedy}`,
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
    return [...bridges, ...this.#ofEarlierMacvlans()];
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
