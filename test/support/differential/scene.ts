// A running project as Docker describes it. Addresses, ids and chosen ports differ from run to run, so observations name them by their
// roles, such as "db@back" and "gateway@back/6".

import { canonicalAddress, formatAddress } from "../../../src/net/address.ts";
import { parsePrefix } from "../../../src/net/prefix.ts";
import { bareAddress, isIpv6 } from "../../../src/net/text.ts";
import { HOST_ADDRESS, HOST_ADDRESS6, OUTSIDE_ADDRESS, OUTSIDE_ADDRESS6 } from "../oracle/machine.ts";
import { FAR, PROJECT, type Site } from "./site.ts";

type Bindings = Readonly<Record<string, readonly { readonly HostIp: string; readonly HostPort: string }[] | null>> | null;

export interface Endpoint {
  readonly IPAddress: string;
  readonly IPPrefixLen: number;
  readonly GlobalIPv6Address: string;
  readonly Gateway: string;
  readonly IPv6Gateway: string;
  readonly MacAddress: string;
  readonly Aliases: readonly string[] | null;
}

interface Inspected {
  readonly Id: string;
  readonly Name: string;
  readonly State: { readonly Pid: number };
  readonly Config: { readonly Labels: Readonly<Record<string, string>>; readonly Env: readonly string[] };
  readonly HostConfig: { readonly NetworkMode: string; readonly PortBindings: Bindings };
  readonly NetworkSettings: { readonly Ports: Bindings; readonly Networks: Readonly<Record<string, Endpoint>> };
}

interface InspectedNetwork {
  readonly Name: string;
  readonly IPAM: { readonly Config: readonly { readonly Subnet: string; readonly Gateway?: string }[] | null };
}

export interface Container extends Inspected {
  /** Its service, with a number from the second replica on. */
  readonly role: string;
  /** What its server calls itself. */
  readonly server: string;
  readonly isOfProject: boolean;
  /** Whether it has its own network namespace. */
  readonly hasStack: boolean;
  /** The column of `docker ps`. */
  readonly listedPorts: string;
}

export interface Port {
  readonly role: string;
  readonly protocol: string;
  /** By family. Old versions of Docker may choose two. */
  readonly hostPorts: Readonly<Record<4 | 6, string>>;
}

export interface Scene {
  readonly containers: readonly Container[];
  readonly networks: readonly string[];
  /** By role. */
  readonly addresses: ReadonlyMap<string, string>;
  readonly gateways: ReadonlyMap<string, string>;
  readonly ports: readonly Port[];
  /** Replaces everything in a text that has a role. */
  plain(text: string): string;
}

export const shortNetwork = (name: string): string => name.replace(`${PROJECT}_`, "");
const roleOf = (who: string, network: string, address: string): string => `${who}@${shortNetwork(network)}${isIpv6(address) ? "/6" : ""}`;

const FIXED: readonly (readonly [string, string])[] = [
  [HOST_ADDRESS, "uplink"],
  [HOST_ADDRESS6, "uplink/6"],
  [OUTSIDE_ADDRESS, "router"],
  [OUTSIDE_ADDRESS6, "router/6"],
  [FAR, "far"],
];

export async function readScene(site: Site): Promise<Scene> {
  const text = await site.sh(`
    listed=$(docker ps --no-trunc --format '{{.ID}} {{.Ports}}'); echo "$listed"; echo ===
    docker inspect $(echo "$listed" | cut -d ' ' -f 1); echo ===
    docker network inspect $(docker network ls -q)`);
  const [listed = "", inspected = "", described = ""] = text.split("\n===\n");
  const containers = (JSON.parse(inspected) as Inspected[]).map((one) => containerOf(one, listed));
  const networks = JSON.parse(described) as InspectedNetwork[];
  const addresses = new Map<string, string>();
  for (const { role, NetworkSettings } of containers) {
    for (const [network, { IPAddress, GlobalIPv6Address }] of Object.entries(NetworkSettings.Networks))
      for (const address of [IPAddress, GlobalIPv6Address].filter(Boolean)) addresses.set(roleOf(role, network, address), address);
  }
  const used = new Set(containers.flatMap(({ NetworkSettings }) => Object.keys(NetworkSettings.Networks)));
  const gatewaysOf = (some: readonly InspectedNetwork[]): [string, string][] =>
    some.flatMap(({ Name, IPAM }) =>
      (IPAM.Config ?? []).map(({ Subnet, Gateway }): [string, string] => {
        const { family, value } = parsePrefix(Subnet);
        return [roleOf("gateway", Name, Subnet), Gateway ? bareAddress(Gateway) : formatAddress({ family, value: value + 1n })];
      }),
    );
  const roles = new Map([
    ...FIXED,
    ...[...addresses, ...gatewaysOf(networks)].map(([role, address]) => [canonicalAddress(address), role] as const),
    ...containers.map(({ Id, role }) => [Id.slice(0, 12), `id-of-${role}`] as const),
  ]);
  const ports = containers.flatMap(portsOf);
  const requested = containers.flatMap(({ HostConfig }) => Object.values(HostConfig.PortBindings ?? {}).flatMap((some) => some ?? []));
  const chosen = ports.flatMap(({ hostPorts }) => Object.values(hostPorts)).filter((one) => !requested.some((to) => to.HostPort === one));
  return {
    ...{ containers, addresses, ports, networks: networks.map(({ Name }) => shortNetwork(Name)).sort() },
    gateways: new Map(gatewaysOf(networks.filter(({ Name }) => used.has(Name)))),
    plain: (words) =>
      words
        .replace(
          /\d+(\.\d+){3}|[\da-f]+(:[\da-f]*){2,}|\b[\da-f]{12}\b/g,
          (found) => roles.get(found) ?? found.replace(/^fe80:.+/, "link-local"),
        )
        .replace(/(?<=:)\d{4,5}\b/g, (found) => (chosen.includes(found) ? "chosen" : found)),
  };
}

function containerOf(one: Inspected, listed: string): Container {
  const { "com.docker.compose.service": service, "com.docker.compose.container-number": number = "1" } = one.Config.Labels;
  return {
    ...one,
    role: `${service ?? one.Name.slice(1)}${number === "1" ? "" : number}`,
    server: one.Config.Env.find((setting) => setting.startsWith("NAME="))!.slice("NAME=".length),
    isOfProject: service !== undefined,
    hasStack: !/^(container:|host$)/.test(one.HostConfig.NetworkMode),
    listedPorts: new RegExp(`^${one.Id} ?(.*)`, "m").exec(listed)![1]!,
  };
}

/** The ports that were asked for, so that they are also tried where Docker shows none. */
function portsOf({ role, HostConfig, NetworkSettings }: Container): Port[] {
  return Object.entries(HostConfig.PortBindings ?? {}).flatMap(([port, requested]) =>
    (requested ?? []).flatMap(({ HostPort: wanted }) => {
      const shown = NetworkSettings.Ports?.[port] ?? [];
      const bound = (family: 4 | 6): string | undefined =>
        /^\d+$/.test(wanted) ? wanted : (shown.find(({ HostIp }) => isIpv6(HostIp) === (family === 6)) ?? shown[0])?.HostPort;
      const [ipv4, ipv6] = [bound(4), bound(6)];
      if (!ipv4 || !ipv6) return [];
      return { role: `${role}'s port ${wanted || "chosen"}`, protocol: port.split("/")[1]!, hostPorts: { 4: ipv4, 6: ipv6 } };
    }),
  );
}
