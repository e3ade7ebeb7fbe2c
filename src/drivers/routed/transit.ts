// How packets get from one host's range to another's: through a second bridge domain, where each host has one interface, `rt-...`. The
// kernel routes each range to the host that has it. As in flannel, the next hop is the range's first address, which no sandbox gets.
import { type Declaration, gatewayMac } from "../../datapath/declarations.ts";
import { formatAddress } from "../../net/address.ts";
import { macFromNumber } from "../../net/mac.ts";
import { firstAddress, parsePrefix } from "../../net/prefix.ts";
import { isIpv6 } from "../../net/text.ts";
import type { NetworkRecord } from "../../records/records.ts";
import type { HostInterface, RemoteHost } from "../driver.ts";

export interface Transit {
  readonly interfaceName: string;
  readonly vni: number;
  readonly mtuBytes: number;
  readonly encrypted: boolean;
}

/** Weft clusters number their hosts from 1. For Kubernetes nodes, the MAC itself is the number. */
const hostMac = (number: number): string => (number < FIRST_MAC ? gatewayMac(number) : macFromNumber(number));
const FIRST_MAC = 2 ** 32;

const firstOf = (range: string): string => formatAddress(firstAddress(parsePrefix(range)));

export const transitInterface = (network: NetworkRecord, { interfaceName }: Transit): HostInterface => ({
  name: interfaceName,
  addresses: network.ipam.map(({ subnet }) => firstOf(subnet)).map((first) => `${first}/${isIpv6(first) ? 128 : 32}`),
  up: true,
});

/** `self`: this host's number in the cluster. */
export function transitDomain(network: NetworkRecord, transit: Transit, self: number, others: readonly RemoteHost[]): Declaration {
  const { interfaceName, vni, mtuBytes, encrypted } = transit;
  const domain = `${network.id}/transit`;
  const port = `${network.id}/${interfaceName}`;
  const mac = hostMac(self);
  const reached = others.filter(({ ranges = [] }) => ranges.length > 0);
  // The fast path also needs this host's own addresses, to recognise answers to clients that it masquerades (native/bpf/forward.c).
  const owners = new Map<string, string>(network.ipam.map(({ subnet }) => [firstOf(subnet), mac]));
  for (const { number, ranges = [] } of reached) for (const range of ranges) owners.set(firstOf(range), hostMac(number));
  // All of its packets go to other hosts, so the kernel could forward none that are encrypted.
  const place = { namespacePath: null, interfaceName, isTransit: true, ...(encrypted ? {} : ({ veth: true } as const)) } as const;
  return {
    domains: [
      {
        ...{ id: domain, vni, mtuBytes, learning: false, proxyNeighbors: true, clampMss: true, fdbLimit: 1, fdbAgeS: 1 },
        ...(encrypted ? { encrypted: true } : {}),
      },
    ],
    ports: [{ kind: "tap", id: port, domain, ...place, mac, mtuBytes, isolated: false }],
    vteps: reached.map(({ vtep }) => ({ domain, ...vtep })),
    fdb: [
      { domain, mac, to: { port } },
      ...reached.map(({ number, vtep }) => ({ domain, mac: hostMac(number), to: { vtep: vtep.address } })),
    ],
    neighbors: [...owners].map(([address, owner]) => ({ domain, address, mac: owner })),
  };
}
