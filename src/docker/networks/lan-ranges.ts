// Reads from Docker's API which addresses of a LAN its networks may use (records/docker-ranges.ts), and warns where doors and services have
// others: the user has given no range, or an earlier version chose them.
import { isDeepStrictEqual } from "node:util";
import { type Diagnostic, diagnostic, option, remedy } from "../../diagnostics/diagnostic.ts";
import { recreateNetwork } from "../../diagnostics/recreate.ts";
import { parseAddress } from "../../net/address.ts";
import { containsAddress, containsPrefix, formatPrefix, parsePrefix, tryParseInterfaceAddress } from "../../net/prefix.ts";
import { bareAddress } from "../../net/text.ts";
import { sharesDockersRange, unknownRange } from "../../records/docker-ranges.ts";
import { isDoor } from "../../records/doors.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { DOCKER_NETWORK_LABEL } from "../../records/roles.ts";
import type { DockerContext, DockerHost } from "../host.ts";
import { endpointsOf, type NetworkAnswer } from "../mirror/answers.ts";
import type { Snapshot } from "../mirror/mirror.ts";

/** Call this before a container's labels take effect, and never during a request from Docker. */
export async function learnLanRanges(host: DockerHost, { networks, containers }: Snapshot): Promise<void> {
  for (const network of host.networks.list().filter(sharesDockersRange)) {
    const answer = networks.find(({ Id }) => Id === network.labels[DOCKER_NETWORK_LABEL]);
    if (answer === undefined) continue;
    const places = containers.flatMap(endpointsOf);
    const fixed = places.flatMap(({ IPAMConfig }) => [IPAMConfig?.IPv4Address || [], IPAMConfig?.IPv6Address || []].flat());
    const ranges = new Map(network.ipam.map(({ subnet }) => [subnet, rangeIn(answer, subnet)]));
    await host.engines.takeDockersRanges(network.id, { ranges, fixed });
  }
}

export function lanRangeWarnings({ host, networkName }: Pick<DockerContext, "host" | "networkName">): Diagnostic[] {
  const networks = host.networks.list().filter(sharesDockersRange);
  return networks.flatMap((network) => {
    const taken = takenOn(host, network);
    return network.ipam.flatMap(({ subnet, ipRange }) => {
      const isIn = (prefix: string, address: string): boolean => containsAddress(parsePrefix(prefix), parseAddress(address));
      const stray = taken.filter((one) => isIn(subnet, one) && (ipRange === null || !isIn(ipRange, one)));
      if (stray.length === 0) return [];
      const name = networkName(network.labels[DOCKER_NETWORK_LABEL]!);
      const start = `Weft uses ${stray.join(", ")} for services and the front door on Docker's network ${name}`;
      const warn = diagnostic("lan-ip-range", name);
      return ipRange === null
        ? warn`${start}, which a DHCP server may give to other machines: ${remedy`set ${option("ip-range")} to a part of ${subnet} that no other machine uses, and ${recreateNetwork(name)}`}`
        : warn`${start}, outside its ip_range ${ipRange}: ${remedy`${recreateNetwork(name)}`}`;
    });
  });
}

/** The addresses of services and doors. */
function takenOn({ networks, sandboxes }: DockerHost, { id }: NetworkRecord): string[] {
  const doors = new Set(sandboxes.list().flatMap(({ sandbox }) => (isDoor(sandbox) ? sandbox.id : [])));
  const endpoints = networks.inspect(id).endpoints.map(({ endpoint }) => endpoint);
  return endpoints
    .filter(({ service, sandboxId }) => service || doors.has(sandboxId ?? ""))
    .flatMap(({ ipv4, ipv6 }) => [ipv4, ipv6].flatMap((text) => (text ? bareAddress(text) : [])));
}

/** Docker repeats the user's text, which may have host bits, as in 192.0.2.250/28. Null: there is no range. */
function rangeIn({ IPAM }: NetworkAnswer, subnet: string): string | null {
  const read = (text = "") => tryParseInterfaceAddress(text)?.prefix;
  const whole = parsePrefix(subnet);
  const text = IPAM?.Config?.find(({ Subnet }) => isDeepStrictEqual(read(Subnet), whole))?.IPRange;
  if (!text) return null;
  const range = read(text);
  if (range !== undefined && containsPrefix(range, whole)) return subnet;
  return range !== undefined && containsPrefix(whole, range) ? formatPrefix(range) : unknownRange(subnet);
}
