// Turns the ports that Docker has bound for a container into Weft's published ports. Docker has chosen them, checked that they are free,
// and keeps their sockets. Its own translation leads to the stub or to another bridge, but Weft's comes first.
//
// A port is left to Docker if its bridge wouldn't translate it either, or if Weft doesn't carry that family.
import { canonicalAddress } from "../../net/address.ts";
import { PROTOCOL_NUMBERS, PROTOCOLS } from "../../net/port-spec.ts";
import { isIpv6 } from "../../net/text.ts";
import { portsOverlap } from "../../records/published-ports.ts";
import type { PublishedPort } from "../../records/records.ts";
import type { ByFamily, StoredEndpoint } from "../mirror/files/container.ts";
import type { PortBinding } from "../protocol/messages.ts";

/** "translated": Weft leads the clients to the container. "proxied": Docker does. Undefined: the container has no such address. */
export type Treatments = ByFamily<"translated" | "proxied">;

export function takenPorts(endpoints: readonly Pick<StoredEndpoint, "bound" | "requested">[], treatments: Treatments): PublishedPort[] {
  const requested = endpoints.flatMap((one) => one.requested);
  const bound = withDefaults(endpoints.flatMap((one) => one.bound).flatMap(portOf), requested);
  const taken = bound.flatMap((port): PublishedPort | [] => {
    // docker-proxy relays IPv6 clients to IPv4, but not the other way.
    const treatment = isIpv6(port.hostAddress!) ? (treatments[6] ?? "proxied") : treatments[4];
    return treatment === undefined ? [] : { ...port, isShared: true, ...(treatment === "proxied" && { isProxied: true }) };
  });
  return joined([...taken, ...(treatments[6] === "translated" ? missingIpv6(bound, requested) : [])]);
}

function portOf({ Proto, Port, HostIP, HostPort }: PortBinding): PublishedPort | [] {
  const protocol = PROTOCOLS.find((one) => PROTOCOL_NUMBERS[one] === Proto);
  if (protocol === undefined || !HostPort || !HostIP) return [];
  return { protocol, hostAddress: canonicalAddress(HostIP), hostPort: HostPort, port: Port, count: 1, isOfDocker: true };
}

const hasHostPort = ({ HostPort, HostPortEnd }: PortBinding, hostPort: number): boolean =>
  !HostPort || (HostPort <= hostPort && hostPort <= (HostPortEnd || HostPort));

/** Marks the ports whose user has named no address. Docker binds these at 0.0.0.0 and ::, or at its default address. */
function withDefaults(bound: readonly PublishedPort[], requested: readonly PortBinding[]): PublishedPort[] {
  const named = Map.groupBy(
    requested.filter(({ HostIP }) => HostIP),
    ({ Proto, Port, HostIP }) => `${Proto} ${Port} ${canonicalAddress(HostIP!)}`,
  );
  return bound.map((port) => {
    const requests = named.get(`${PROTOCOL_NUMBERS[port.protocol]} ${port.port} ${port.hostAddress}`) ?? [];
    return requests.some((one) => hasHostPort(one, port.hostPort)) ? port : { ...port, isDefaultAddress: true };
  });
}

/** The ports of a container whose gateway isn't Weft. The restrictions of a domain or a spare still apply to them. */
export const foreignPorts = (endpoints: readonly Pick<StoredEndpoint, "bound" | "requested">[]): PublishedPort[] =>
  takenPorts(endpoints, { 4: "proxied", 6: "proxied" });

/** Without its userland proxy, Docker binds no IPv6 ports for a bridge without IPv6, such as docker_gwbridge. */
function missingIpv6(bound: readonly PublishedPort[], requested: readonly PortBinding[]): PublishedPort[] {
  if (bound.some(({ hostAddress }) => isIpv6(hostAddress!))) return [];
  const withoutAddress = requested.filter(({ HostIP }) => !HostIP);
  const unbound = Map.groupBy(withoutAddress, ({ Proto, Port }) => `${Proto} ${Port}`);
  const isForAll = ({ protocol, hostAddress, hostPort, port }: PublishedPort): boolean =>
    hostAddress === "0.0.0.0" && (unbound.get(`${PROTOCOL_NUMBERS[protocol]} ${port}`) ?? []).some((one) => hasHostPort(one, hostPort));
  const twins = bound.filter(isForAll).map((one) => ({ ...one, hostAddress: "::" }));
  const named = requested.filter(({ HostIP }) => isIpv6(HostIP ?? "")).flatMap(portOf);
  return [...twins, ...named.filter((one) => !twins.some((twin) => portsOverlap(one, twin)))];
}

/** Docker lists each port of a range. */
function joined(ports: readonly PublishedPort[]): PublishedPort[] {
  const runs: PublishedPort[] = [];
  const lastOf = new Map<string, number>();
  for (const one of [...ports].sort((a, b) => a.hostPort - b.hostPort)) {
    const key = `${one.protocol} ${one.hostAddress} ${one.hostPort - one.port} ${one.isDefaultAddress}`;
    const at = lastOf.get(key) ?? -1;
    const last = runs[at];
    if (last !== undefined && last.hostPort + last.count === one.hostPort) runs[at] = { ...last, count: last.count + 1 };
    else lastOf.set(key, runs.push(one) - 1);
  }
  return runs;
}
