// Turns policies into the engine's rules. All policies that select a sandbox become one list of its port, in each direction.
//
// Peers that are sandboxes become groups of addresses, which all sandboxes of the network share, so each selector is evaluated once. With a
// rule for each pair of sandboxes, about 200 sandboxes would fill the table. Numbering the kinds of sandboxes instead would require the
// hosts to agree on the numbers.
import { memo } from "../base/memo.ts";
import type { Declaration, RuleDeclaration } from "../datapath/declarations.ts";
import { addressBits, parseAddress } from "../net/address.ts";
import type { PolicyPeer, PolicyPorts, PolicyRecord, PolicyRule } from "../records/policies.ts";
import { partsOf } from "./blocks.ts";
import { closingInDoubt } from "./doubts.ts";
import { inheritedPolicies } from "./renamed.ts";
import { Selection } from "./selection.ts";
import { isMeantNetwork, type SandboxPeer, type Station, type StationNetwork } from "./stations.ts";
import { ANY_PORT } from "./words.ts";

export type Direction = "ingress" | "egress";

const EVERYBODY = ["0.0.0.0/0", "::/0"];

// What follows from policies and one sandbox is cached, because each new sandbox needs that of all others. Both are replaced as a whole
// when they change.
type Policies = readonly PolicyRecord[];

const closingOf = memo((policies: Policies) => {
  const subjects = new Selection(policies, ({ subject }) => subject);
  return memo((station: Station): Readonly<Record<Direction, Policies>> => {
    const selecting = station.doubtful === undefined ? subjects.of(station) : null;
    const of = (one: Direction): Policies => [
      ...(selecting?.filter((policy) => policy[one] !== undefined) ?? closingInDoubt(policies, one, station)),
      ...(station.formerServices === undefined ? [] : inheritedPolicies(policies, one, station)),
    ];
    return { ingress: of("ingress"), egress: of("egress") };
  });
});

/** The policies that close the sandbox in this direction. Empty: it is open. */
export const policiesOn = (policies: Policies, direction: Direction, station: Station): Policies => closingOf(policies)(station)[direction];

/** Sandboxes that policies name. */
interface Group {
  readonly id: string;
  readonly peer: SandboxPeer;
}

export const groupOf = (network: string, peer: PolicyPeer): string => `${network} ${JSON.stringify(peer)}`;

const member = (group: string, address: string): RuleDeclaration => ({
  ...{ port: null, group, list: 0, prefix: `${address}/${addressBits(parseAddress(address).family)}` },
  ...{ ...ANY_PORT, outside: false },
});

/** The groups that a network's policies name, and the ids of those that select a sandbox, among the groups meant for its network. */
const groupsOf = memo((policies: Policies, network: string) => {
  const rules = policies.flatMap(({ ingress = [], egress = [] }) => [...ingress, ...egress]);
  const peers = rules.flatMap((rule) => rule.peers.filter((peer) => peer.kind === "sandboxes"));
  const groups = [...new Map(peers.map((peer) => [groupOf(network, peer), peer])).entries()].map(([id, peer]): Group => ({ id, peer }));
  const selection = new Selection(groups, ({ peer }) => peer.selector);
  const idsOf = memo((station: Station, meant: ReadonlySet<Group>) =>
    selection.of(station).flatMap((group) => (meant.has(group) ? group.id : [])),
  );
  return { groups, idsOf };
});

/** All groups that the network's policies need. */
export function policyGroups(network: StationNetwork, policies: Policies, networks: () => readonly StationNetwork[]): Declaration {
  const { groups, idsOf } = groupsOf(policies, network.id);
  const members = new Map(groups.map(({ id }) => [id, new Set<string>()]));
  for (const other of groups.some(({ peer }) => peer.networks !== undefined) ? networks() : [network]) {
    const here = new Set(groups.filter(({ peer }) => isMeantNetwork(peer, other, network)));
    for (const station of here.size === 0 ? [] : other.stations()) {
      for (const id of idsOf(station, here)) for (const address of station.addresses) members.get(id)!.add(address);
    }
  }
  return {
    groups: groups.map(({ id }) => ({ id })),
    rules: [...members].flatMap(([id, addresses]) => Array.from(addresses, (address) => member(id, address))),
  };
}

/** The rules of one port that follow from the policies that close its sandbox. */
export function policyRules(
  place: { readonly port: string; readonly list: number; readonly network: string },
  policies: Policies,
  direction: Direction,
): RuleDeclaration[] {
  const { port, list, network } = place;
  const forGroup = (group: string, ports: PolicyPorts): RuleDeclaration => ({
    port,
    group,
    list,
    prefix: "",
    ...portsOf(ports),
    outside: false,
  });
  const ofRule = ({ peers, ports }: PolicyRule): RuleDeclaration[] =>
    (ports.length === 0 ? [ANY_PORT] : ports).flatMap((one) => [
      ...(peers.length === 0 ? EVERYBODY : peers.flatMap(prefixesOf)).map((prefix) => ({
        ...{ port, list, prefix, outside: false },
        ...portsOf(one),
      })),
      ...peers.flatMap((peer) => (peer.kind === "sandboxes" ? forGroup(groupOf(network, peer), one) : [])),
    ]);
  const rules = policies.flatMap((policy) => (policy[direction] ?? []).flatMap(ofRule));
  // Needed for each sandbox that the policies close.
  const keyOf = (rule: RuleDeclaration): string => `${rule.prefix} ${rule.protocol} ${rule.first} ${rule.last} ${rule.group ?? ""}`;
  return [...new Map(rules.map((rule) => [keyOf(rule), rule])).values()];
}

const portsOf = ({ protocol, first, last }: PolicyPorts): PolicyPorts => ({ protocol, first, last });

const prefixesOf = (peer: PolicyPeer): readonly string[] => (peer.kind === "prefix" ? partsOf(peer) : []);
