// The Weft network that a container joins: an existing one, or one created from the engine's configuration when first needed.

import { invalidArgument } from "../base/errors.ts";
import { refuseShortId } from "../base/references.ts";
import type { CnmController } from "../controller/controller.ts";
import { exclusive, KeyedLocks } from "../controller/state/locks.ts";
import type { CreateNetworkRequest } from "../controller/types.ts";
import { canonicalAddress } from "../net/address.ts";
import { formatPrefix, parsePrefix } from "../net/prefix.ts";
import { bareAddress, isIpv6 } from "../net/text.ts";
import type { NetworkRecord } from "../records/records.ts";

export interface WantedNetwork {
  /** The name or id of an existing network. Undefined: the network `name`, which may have to be created. */
  readonly existing: string | undefined;
  readonly name: string;
  /** Absent: the engine hasn't said that it is Compose's. */
  readonly project?: string | undefined;
  readonly driver: string | undefined;
  readonly subnets: readonly { readonly subnet: string; readonly gateway?: string | undefined }[];
  readonly ipv6: boolean;
  readonly internal: boolean;
  readonly options: Readonly<Record<string, string>>;
}

export type NetworkHost = Pick<CnmController, "networks" | "engines">;

export class Networks {
  readonly #host: NetworkHost;
  readonly #locks = new KeyedLocks();

  constructor(host: NetworkHost) {
    this.#host = host;
  }

  /** Undefined: it has to be created. Throws NOT_FOUND if that isn't allowed, and INVALID_ARGUMENT if it differs from the request. */
  find(wanted: WantedNetwork): NetworkRecord | undefined {
    const { existing, name, options } = wanted;
    const found = this.#host.networks.list().find((one) => [one.name, one.id].includes(existing ?? name));
    if (found === undefined) return existing === undefined ? undefined : this.#byOtherName(existing);
    const other = difference(found, wanted);
    if (other !== undefined) {
      throw invalidArgument(
        `network ${found.name} already exists ${other}: leave that out, or remove the network first with \`weft network rm ${found.name}\``,
      );
    }
    this.#host.engines.refuseOtherOptions(found, options);
    return found;
  }

  #byOtherName(reference: string): NetworkRecord {
    const { network } = this.#host.networks.inspect(reference);
    refuseShortId("network", reference, { ...network, displayName: network.composeName });
    return network;
  }

  /** Containers that start together ask for the same network. */
  ensure(wanted: WantedNetwork): Promise<NetworkRecord> | NetworkRecord {
    return this.find(wanted) ?? this.#locks.run([exclusive(wanted.name)], async () => this.find(wanted) ?? (await this.#create(wanted)));
  }

  /**
   * Returns the network stored by an engine, for a container on it. Earlier versions of Weft let podman store settings that the network
   * doesn't have, such as IPv6. Its containers start anyway.
   */
  async ensureStored(wanted: WantedNetwork): Promise<NetworkRecord> {
    const subnets = wanted.subnets.map(({ subnet }) => ({ subnet }));
    return this.find({ ...wanted, subnets, ipv6: false, internal: false, options: {} }) ?? (await this.ensure(wanted));
  }

  #create({ name, project, driver, subnets, ipv6, internal, options }: WantedNetwork): Promise<NetworkRecord> {
    const request: CreateNetworkRequest = {
      ...{ name, internal, options: { ...options } },
      ...(driver === undefined ? {} : { driver }),
      ...(project && { names: { project, composeName: name } }),
      ipam: subnets.map(({ subnet, gateway }) => ({ subnet, ...(gateway === undefined ? {} : { gateway }) })),
      enableIpv4: subnets.length === 0 || subnets.some(({ subnet }) => !isIpv6(subnet)),
      enableIpv6: ipv6 || subnets.some(({ subnet }) => isIpv6(subnet)),
    };
    return this.#host.networks.create(request);
  }
}

/** Describes how the network differs from the request, apart from its options. */
function difference(found: NetworkRecord, { driver, subnets, ipv6, internal }: WantedNetwork): string | undefined {
  if (driver !== undefined && driver !== found.driver) return `with driver ${found.driver}, not ${driver}`;
  if (internal && !found.internal) return "and isn't internal";
  if (ipv6 && !found.enableIpv6) return "without IPv6";
  for (const { subnet, gateway } of subnets) {
    const own = found.ipam.find((one) => one.subnet === formatPrefix(parsePrefix(subnet)));
    if (own === undefined) return `with ${found.ipam.map((one) => one.subnet).join(", ") || "no subnet"}, not ${subnet}`;
    // podman adds a gateway to subnets without one.
    if (gateway === undefined || own.gateway === null || canonicalAddress(gateway) === bareAddress(own.gateway)) continue;
    return `with gateway ${bareAddress(own.gateway)}, not ${gateway}`;
  }
  return undefined;
}
