// The IPAM driver for Docker: Docker requests addresses of a Weft network, which are unique on all hosts. kept.ts gives each container
// the address that it had before.

import { forbidden, ifFound, invalidArgument, notFound } from "../../base/errors.ts";
import { option, say } from "../../base/phrase.ts";
import { refuseShortId } from "../../base/references.ts";
import { shortId } from "../../base/text.ts";
import { NETWORK_OPTION } from "../../controller/views/engine-options.ts";
import { canonicalAddress, formatAddress } from "../../net/address.ts";
import { formatPrefix, parsePrefix } from "../../net/prefix.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { divisionsOf } from "../../records/ranges.ts";
import type { IpamConfig, NetworkRecord } from "../../records/records.ts";
import type { DockerHost } from "../host.ts";
import type * as messages from "../protocol/messages.ts";
import { readPoolOptions } from "../protocol/options.ts";
import type { DockerRecords } from "../records.ts";
import type { KeptAddresses } from "./kept.ts";

export const GATEWAY = "com.docker.network.gateway";
/** From Docker 29 on, the container's name. */
const ENDPOINT_NAME = "com.docker.network.endpoint.name";
/** These distinguish this driver's pools from Docker's own in its requests. */
export const ADDRESS_SPACES = { LocalDefaultAddressSpace: "weft", GlobalDefaultAddressSpace: "weft-global" } as const;

export const HOW_TO_JOIN = (network: string): string =>
  `docker network create -d weft --ipam-driver weft --ipam-opt ${NETWORK_OPTION}=${network} -o ${NETWORK_OPTION}=${network} ${network}`;

export function findNetwork(host: DockerHost, name: string): NetworkRecord {
  try {
    const { network } = host.networks.inspect(name);
    // A project's own network mustn't stand in for a missing one that has the project's name.
    if (network.project === name && ![network.name, network.composeName].includes(name)) throw notFound(name);
    refuseShortId("network", name, { ...network, displayName: network.composeName });
    return network;
  } catch (error) {
    ifFound(error);
    throw notFound(
      `this host has no Weft network ${name}: create it with \`weft network create\`, or join its cluster with \`weft cluster join\``,
    );
  }
}

/** No user creates networks with the same subnet this often in a second. */
const REPEATS_MAX = 20;
const REPEATS_MS = 1000;

interface Pool {
  readonly network: NetworkRecord;
  readonly config: IpamConfig;
}

export class DockerIpam {
  readonly #host: DockerHost;
  readonly #records: DockerRecords;
  readonly #removeEnded: () => Promise<number>;
  readonly #kept: KeptAddresses;
  /** The subnet that Docker last asked for, how often, and since when. */
  #asked = { id: "", count: 0, sinceMs: 0 };

  /** `removeEnded`: removes ended containers, and returns how many. */
  constructor(host: DockerHost, records: DockerRecords, removeEnded: () => Promise<number>, kept: KeptAddresses) {
    this.#kept = kept;
    this.#host = host;
    this.#records = records;
    this.#removeEnded = removeEnded;
  }

  requestPool(request: messages.Message<typeof messages.requestPool>): object {
    const name = readPoolOptions(request.Options) ?? this.#nameOf(request.Pool);
    if (!name) {
      throw invalidArgument(
        `the IPAM driver weft assigns addresses of a Weft network, but none is specified: run \`${HOW_TO_JOIN("shop")}\`, or leave --ipam-driver out`,
      );
    }
    const network = findNetwork(this.#host, name);
    if (divisionsOf(network).length > 0) {
      throw forbidden(`Weft network ${name} is routed, which Docker containers can't join: use an overlay or a bridge network`);
    }
    const family = request.V6 ? "IPv6" : "IPv4";
    const subnets = network.ipam.filter(({ subnet }) => isIpv6(subnet) === (request.V6 === true));
    const config = request.Pool ? subnets.find(({ subnet }) => subnet === request.Pool) : subnets[0];
    if (config === undefined) {
      const has = subnets.length === 0 ? `no ${family} subnet` : `the subnets ${subnets.map(({ subnet }) => subnet).join(", ")}`;
      throw notFound(
        say`Weft network ${name} has ${has}: ${request.Pool ? say`leave ${option("subnet")} out` : `create it without ${family}`}`,
      );
    }
    if (request.SubPool && formatPrefix(parsePrefix(request.SubPool, "ip-range")) !== (config.ipRange ?? config.subnet)) {
      throw invalidArgument(
        say`Weft network ${name} assigns addresses in ${config.ipRange ?? config.subnet}, not in ${request.SubPool}: leave ${option("ip-range")} out, or create Weft's network with \`weft network create --subnet ${config.subnet} --ip-range ${request.SubPool}\``,
      );
    }
    // By name, so a replacement network is found.
    const id = `${network.name} ${config.subnet}`;
    if (!request.Pool) this.#refuseLoop(id, name, config.subnet);
    return { PoolID: id, Pool: config.subnet, Data: { [GATEWAY]: gatewayOf(config) } };
  }

  /** Compose drops the options of address pools, but keeps the subnet. */
  #nameOf(subnet: string | null | undefined): string | undefined {
    const found = this.#host.networks.list().filter(({ ipam }) => ipam.some((one) => one.subnet === subnet));
    return found.length === 1 ? found[0]!.name : undefined;
  }

  /**
   * Docker accepts no subnet that the host has a route to unless the user specifies it. It asks for another one, endlessly. Removing the
   * route for a moment isn't possible: sandboxes that use the host as their gateway would lose their connections, and Docker doesn't report
   * when it has checked.
   */
  #refuseLoop(id: string, network: string, subnet: string): void {
    const nowMs = performance.now();
    if (id !== this.#asked.id || nowMs - this.#asked.sinceMs > REPEATS_MS) this.#asked = { id, count: 0, sinceMs: nowMs };
    if (++this.#asked.count <= REPEATS_MAX) return;
    throw forbidden(
      say`this host has a route to ${subnet}, the subnet of network ${network}, so Docker only uses it if you ask for it: add ${option("subnet", subnet)} to \`docker network create\``,
    );
  }

  async requestAddress({ PoolID, Address, Options }: messages.Message<typeof messages.requestAddress>): Promise<object> {
    const { network, config } = this.#poolOf(PoolID);
    if (Options?.RequestAddressType === GATEWAY) {
      const gateway = gatewayOf(config);
      if (!Address || canonicalAddress(Address) === canonicalAddress(bareAddress(gateway))) return { Address: gateway, Data: {} };
      const has = config.gateway === null ? "no gateway" : `the gateway ${config.gateway}`;
      throw invalidArgument(say`Weft network ${network.name} has ${has}, not ${Address}: leave ${option("gateway")} out`);
    }
    const family = isIpv6(config.subnet) ? "ipv6" : "ipv4";
    // The address may belong to a container that ended with Docker, and that Docker starts again.
    await this.#removeEnded();
    if (!Address) {
      const name = Options?.[ENDPOINT_NAME] || null;
      return { Address: await this.#kept.lease(network.id, family, name, () => this.#free(network.id, family)), Data: {} };
    }
    const address = await this.#host.engines.leaseAddress(network.id, family, Address, true);
    await this.#records.choose(network.id, address);
    return { Address: address, Data: {} };
  }

  /** Returns an address of a network of this host that no stopped container has had, as long as there is one. */
  async #free(network: string, family: "ipv4" | "ipv6"): Promise<string> {
    const { engines } = this.#host;
    const kept = new Set(engines.keptAddresses(network, "docker").map(({ address }) => address));
    const passed: string[] = [];
    try {
      for (;;) {
        const address = await engines.leaseAddress(network, family, null);
        if (!this.#records.isChosen(network, address) && !kept.has(address)) return address;
        passed.push(address);
      }
    } catch (error) {
      // Containers with `--ip` can't do with another one.
      const last = passed.findLast((one) => !this.#records.isChosen(network, one)) ?? passed.at(-1);
      if (last === undefined) throw error;
      passed.splice(passed.indexOf(last), 1);
      return last;
    } finally {
      for (const address of passed) await engines.returnAddress(network, address);
    }
  }

  async releaseAddress({ PoolID, Address }: messages.Message<typeof messages.releaseAddress>): Promise<object> {
    const pool = this.#findPool(PoolID);
    if (pool === undefined) return {};
    const { network, config } = pool;
    await this.#host.engines.returnAddress(network.id, Address);
    const address = `${canonicalAddress(bareAddress(Address))}/${parsePrefix(config.subnet).length}`;
    if (address !== gatewayOf(config)) await this.#records.noteUsed(network.id);
    return {};
  }

  #poolOf(id: string): Pool {
    const pool = this.#findPool(id);
    if (pool !== undefined) return pool;
    const [network = "", subnet = ""] = id.split(" ");
    const name = /^[0-9a-f]{64}$/.test(network) ? shortId(network) : network;
    throw notFound(
      `Weft no longer has a network ${name} with the subnet ${subnet}, which the Docker network uses: remove the Docker network with \`docker network rm\`, and create it again`,
    );
  }

  /** Earlier versions returned the network's id. */
  #findPool(id: string): Pool | undefined {
    const [reference = "", subnet = ""] = id.split(" ");
    const network = this.#host.networks.list().find((one) => one.id === reference || one.name === reference);
    const config = network?.ipam.find((one) => one.subnet === subnet);
    return network && config && { network, config };
  }
}

/**
 * Docker requires a gateway for each network, although it isn't used here. Networks without one return the subnet's first address, which no
 * sandbox can get.
 */
function gatewayOf({ subnet, gateway }: IpamConfig): string {
  const prefix = parsePrefix(subnet);
  return `${gateway === null ? formatAddress(prefix) : canonicalAddress(bareAddress(gateway))}/${prefix.length}`;
}
