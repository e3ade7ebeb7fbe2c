// The firewalls that clients of published ports would meet, for containers and networks that needn't exist. Other programs' rules are
// taken as they are. Docker's rules for single bridges, and Weft's chains, are replaced with those that these ports would get.
import type { Family } from "../net/address.ts";
import type { Survey } from "./docker-chain.ts";
import { ENTRANCES, forwardOf, hasBridgeRules, isDockers } from "./docker-rules.ts";
import type { FilterTable } from "./iptables.ts";
import { layoutOf } from "./iptables-rules.ts";
import type { HostPort, NatFamily, NatPlan, Publication } from "./types.ts";
import { isForFamily, LEGACY, readOnce } from "./walker/firewalls.ts";
import { iptablesChain } from "./walker/from-iptables.ts";
import type { BaseChain } from "./walker/rule.ts";

/** The host forwards a port's clients to the container. */
export interface Forwarded {
  /** "bridge": on Docker's bridge. "docker": on a Weft network, with the same rights. "own": as one of Weft's own ports. */
  readonly kind: "bridge" | "docker" | "own";
  readonly interfaceName: string;
  /** Null: it isn't known yet. */
  readonly subnet: string | null;
  readonly address: string | null;
}

/** How clients reach a port. "socket": docker-proxy or Weft's relay accepts them on the host. */
export type Way = Forwarded | { readonly kind: "socket" };

export interface PlannedPort extends HostPort {
  readonly family: Family;
  readonly targetPort: number;
  readonly way: Way;
}

/** What was read of the host. */
export interface HostRules {
  /** The tables of iptables. */
  readonly surveys: readonly Survey[];
  /** The base chains in nftables. */
  readonly chains: Readonly<Record<"input" | "forward", readonly BaseChain[]>>;
  /** Whether Weft may add its chains to iptables. */
  readonly addsChains: boolean;
}

/** Like the addresses that Docker and Weft choose, these are private. */
const SOME_SUBNET = { 4: "10.255.255.0/24", 6: "fdff:ffff:ffff:ffff::/64" } as const;
const OF_DOCKER = /^DOCKER(?!-USER$)/;

export function publicationOf({ way: _, ...port }: PlannedPort, { kind, interfaceName, subnet, address }: Forwarded): Publication {
  const target = address ?? (subnet ?? SOME_SUBNET[port.family]).replace(/\/.*/, "");
  return { ...port, interfaceName, mode: "nat", target, ...(kind !== "own" && { isOfDocker: true }) };
}

function planOf(publications: readonly Publication[]): NatPlan {
  const family = (subnet: string): NatFamily => ({ subnet, mode: "nat", masquerade: true, source: null });
  const networks = Array.from(new Set(publications.map(({ interfaceName }) => interfaceName)), (interfaceName) => ({
    interfaceName,
    internal: false,
    ipv4: family(SOME_SUBNET[4]),
    ipv6: family(SOME_SUBNET[6]),
  }));
  return { networks, publications, relays: [] };
}

/** The table without what Docker has written for these interfaces, whose names a Weft network may take over. */
function withoutBridges(table: FilterTable, names: readonly string[]): Map<string, { policy: string; rules: readonly string[] }> {
  const isForOne = (rule: string): boolean => isDockers(rule, names) && rule.split(" ").some((word) => names.includes(word));
  const kept = (chain: string, rules: readonly string[]): readonly string[] =>
    OF_DOCKER.test(chain) ? [] : chain === "FORWARD" ? forwardOf(table).filter((rule) => !isForOne(rule)) : rules;
  return new Map(Array.from(table, ([chain, { policy, rules }]) => [chain, { policy, rules: kept(chain, rules) }]));
}

/** The table as it would be with these ports. */
export function tableWith({ variant, table, options }: Survey, ports: readonly PlannedPort[], addsChains: boolean): FilterTable {
  const onWeft = ports.flatMap((port) => (port.way.kind === "docker" || port.way.kind === "own" ? publicationOf(port, port.way) : []));
  const gateways = [...new Set(onWeft.map(({ interfaceName }) => interfaceName))];
  const result = withoutBridges(table, gateways);
  const ipv4 = options.ipv4 && withoutBridges(options.ipv4, gateways);
  const { chains, forward } = layoutOf(planOf(addsChains ? onWeft : []), variant.family, result, { ...options, ipv4 });
  for (const [name, rules] of chains) result.set(name, { policy: "-", rules });
  result.set("FORWARD", { policy: table.get("FORWARD")?.policy ?? "ACCEPT", rules: forward });
  const entrance = ENTRANCES.find((name) => forward.includes(`-j ${name}`));
  if (entrance !== undefined && hasBridgeRules(table) && !options.isDockerOnNftables) {
    const bridges = new Set(ports.flatMap(({ way }) => (way.kind === "bridge" ? way.interfaceName : [])));
    result.set(entrance, { policy: "-", rules: Array.from(bridges, (name) => `-o ${name} -j ACCEPT`) });
  }
  return result;
}

/** As nft would call it: "ip6 filter". */
export const tableNameOf = ({ variant: { family, backend } }: Survey): string =>
  `${family === 4 ? "ip" : "ip6"} ${backend === "legacy" ? LEGACY : "filter"}`;

/** A base chain of the survey's table, or of another version of it. Each chain is only parsed once. */
export function chainIn(survey: Survey, name: "INPUT" | "FORWARD", table: FilterTable = survey.table): BaseChain {
  const chain = iptablesChain(table, name, tableNameOf(survey));
  return { ...chain, rules: readOnce(chain.rules) };
}

/** Returns a function that lists the base chains which the clients of one of these ports have to pass. */
export function forecast({ surveys, chains, addsChains }: HostRules, ports: readonly PlannedPort[]): (port: PlannedPort) => BaseChain[] {
  // nft may not know all conditions of iptables' rules. Docker's own table only guards the unpublished ports of its bridges.
  const isReplaced = ({ table }: BaseChain): boolean =>
    table.endsWith(" docker-bridges") || surveys.some((one) => tableNameOf(one) === table);
  const input = [...surveys.map((one) => chainIn(one, "INPUT")), ...chains.input.filter((one) => !isReplaced(one))];
  const forward = [
    ...surveys.map((one) => chainIn(one, "FORWARD", tableWith(one, ports, addsChains))),
    ...chains.forward.filter((one) => !isReplaced(one)),
  ];
  return ({ family, way }) => (way.kind === "socket" ? input : forward).filter((chain) => isForFamily(chain, family));
}
