// The forms of CNI's protocol: versions, errors and results.

import { type ErrorCode, WeftError } from "../base/errors.ts";
import { RESOLVER_ADDRESS } from "../net/resolver-addresses.ts";
import { bareAddress, isIpv6 } from "../net/text.ts";
import { isEgress, policyOf } from "../records/roles.ts";
import type { Attached } from "./containers.ts";

/** weft-cni lists them too. */
const VERSIONS: readonly string[] = ["0.3.0", "0.3.1", "0.4.0", "1.0.0", "1.1.0"];

const NEWEST = VERSIONS.at(-1)!;

const INCOMPATIBLE_VERSION = 1;
/** Codes from 100 on belong to the plugin. */
const REFUSED = 100;
const CODES: Partial<Record<ErrorCode, number>> = { INVALID_ARGUMENT: 7, NOT_FOUND: 7, UNAVAILABLE: 11, ABORTED: 11 };

export class Refusal extends Error {
  readonly code: number;
  /** The version that the answer to the runtime uses. */
  cniVersion = NEWEST;

  constructor(code: number, message: string, cause?: unknown) {
    super(message, { cause });
    this.name = "Refusal";
    this.code = code;
  }

  static of(error: unknown): Refusal {
    if (error instanceof Refusal) return error;
    const code = error instanceof WeftError ? CODES[error.code] : undefined;
    return new Refusal(code ?? REFUSED, (error as Error).message, error);
  }
}

/** Throws if the configuration's version is unknown, or older than `first`. */
export function checkVersion(version: unknown, first: string): void {
  // Configurations without a version are older than this field.
  const given = typeof version === "string" && version !== "" ? version : "0.1.0";
  const known = VERSIONS.slice(VERSIONS.indexOf(first));
  if (!known.includes(given))
    throw new Refusal(INCOMPATIBLE_VERSION, `cniVersion ${given} isn't supported: use one of ${known.join(", ")}`);
}

export interface Dns {
  readonly nameservers: readonly string[];
  readonly search: readonly string[];
  readonly options: readonly string[];
}

/**
 * What the container's resolv.conf should contain. The network's name is its domain: without one, podman writes the host's domains, where a
 * neighbour's name may lead to another machine.
 */
export function dnsOf({ sandbox, endpoints, own }: Attached): Dns {
  const { servers, search, options } = sandbox.dns;
  const hasResolver = endpoints.some(({ network }) => !isEgress(network) && policyOf(network).resolvesNames);
  const domains = [...(policyOf(own.network).resolvesNames ? [own.network.name] : []), ...(own.endpoint.dhcp?.search ?? [])];
  return { nameservers: hasResolver ? [RESOLVER_ADDRESS] : servers, search: search.length > 0 ? search : domains, options };
}

export interface InterfaceAddress {
  readonly address: string;
  readonly gateway: string | null;
}

export function addressesOf({ own }: Attached): InterfaceAddress[] {
  const { ipv4, ipv6 } = own.endpoint;
  const both = [
    { address: ipv4, gateway: own.gatewayIpv4 },
    { address: ipv6, gateway: own.gatewayIpv6 },
  ];
  return both.flatMap(({ address, gateway }) => (address === null ? [] : { address, gateway }));
}

/**
 * The result of ADD. `gateways`: those of the container's outgoing traffic. The interface that provides egress on overlays isn't included,
 * because runtimes would mistake its address for the container's.
 */
export function resultOf(version: string, attached: Attached, gateways: readonly string[]): object {
  const { sandbox, own } = attached;
  const addresses = addressesOf(attached);
  const saysFamily = VERSIONS.indexOf(version) < VERSIONS.indexOf("1.0.0");
  return {
    cniVersion: version,
    interfaces: [{ name: own.endpoint.interfaceName, mac: own.endpoint.mac, sandbox: sandbox.namespacePath }],
    ips: addresses.map(({ address, gateway }) => ({
      ...(saysFamily ? { version: isIpv6(address) ? "6" : "4" } : {}),
      ...{ address, interface: 0 },
      ...(gateway === null ? {} : { gateway: bareAddress(gateway) }),
    })),
    routes: addresses.flatMap(({ address, gateway }) => {
      const gw = gateway && bareAddress(gateway);
      return gw && gateways.includes(gw) ? { dst: isIpv6(address) ? "::/0" : "0.0.0.0/0", gw } : [];
    }),
    dns: dnsOf(attached),
  };
}
