// Keeps the policies of one namespace of Kubernetes from using up the engine's rules for everyone else. A user who may write policies in
// one namespace could fill the table for the whole node, and nothing refuses a policy there: it is stored before any node has read it.
//
// While everything fits, each namespace has what it needs. Otherwise the one that needs most goes without, so its policies allow nothing on
// this host.
import { GROUP_MAX, RULE_MAX } from "../../wasm/shared/limits.ts";
import { memo } from "../base/memo.ts";
import type { Declaration } from "../datapath/declarations.ts";
import type { PolicyRecord, PolicyRule } from "../records/policies.ts";
import { type Direction, groupOf, policiesOn } from "./policies.ts";
import type { Station } from "./stations.ts";

/** An eighth stays free for new pods and for lists of names. */
const ROOM = 7 / 8;

export interface Need {
  readonly namespace: string;
  groups: number;
  /** Members of its groups, and its pods on this host. */
  rules: number;
}

/**
 * The namespace of a cluster's policy: "shop" for "shop/db". Null: it belongs to one of Weft's own networks, where a policy that doesn't
 * fit is refused.
 */
const namespaceOf = ({ name }: PolicyRecord): string | null => (name.includes("/") ? name.slice(0, name.indexOf("/")) : null);

/** How many engine rules a policy with this rule needs for each sandbox that it closes. */
export const rulesNeeded = ({ peers, ports }: PolicyRule): number => Math.max(peers.length, 1) * Math.max(ports.length, 1);

type Policies = readonly PolicyRecord[];
type Users = ReadonlyMap<string, ReadonlySet<string>>;

/** The namespaces that name each group. Needed for each new pod. */
const groupUsers = memo((policies: Policies, network: string): Users => {
  const users = new Map<string, Set<string>>();
  for (const policy of policies) {
    const namespace = namespaceOf(policy);
    if (namespace === null) continue;
    for (const peer of [...(policy.ingress ?? []), ...(policy.egress ?? [])].flatMap((rule) => rule.peers)) {
      if (peer.kind !== "sandboxes") continue;
      const id = groupOf(network, peer);
      users.getOrInsert(id, new Set()).add(namespace);
    }
  }
  return users;
});

/** `declared`: the groups of all policies. `own`: this host's sandboxes. */
export function needsOf(network: string, policies: Policies, declared: Declaration, own: Iterable<Station>): Need[] {
  const needs = new Map<string, Need>();
  const add = (namespace: string, groups: number, rules: number): void => {
    const need = needs.getOrInsert(namespace, { namespace, groups: 0, rules: 0 });
    need.groups += groups;
    need.rules += rules;
  };
  const members = new Map<string, number>();
  for (const { group = "" } of declared.rules ?? []) members.set(group, (members.get(group) ?? 0) + 1);
  for (const [id, namespaces] of groupUsers(policies, network)) {
    const { size } = namespaces;
    for (const namespace of namespaces) add(namespace, 1 / size, (members.get(id) ?? 0) / size);
  }
  for (const station of own) {
    for (const direction of ["ingress", "egress"] satisfies Direction[]) {
      for (const policy of policiesOn(policies, direction, station)) {
        const namespace = namespaceOf(policy);
        if (namespace !== null)
          add(
            namespace,
            0,
            policy[direction]!.reduce((sum, rule) => sum + rulesNeeded(rule), 0),
          );
      }
    }
  }
  return [...needs.values()];
}

/** The share of the engine's tables that these namespaces need. */
const partOf = (needs: readonly Need[]): number =>
  Math.max(
    needs.reduce((sum, { groups }) => sum + groups, 0) / (GROUP_MAX - 1),
    needs.reduce((sum, { rules }) => sum + rules, 0) / RULE_MAX,
  );

/** Returns those for which there is no room, the largest first. A namespace that has the host to itself can fill it. */
export function overShare(needs: readonly Need[]): readonly Need[] {
  if (partOf(needs) <= (needs.length > 1 ? ROOM : 1)) return [];
  const sorted = needs.toSorted((a, b) => partOf([b]) - partOf([a]));
  const count = sorted.findIndex((_, over) => partOf(sorted.slice(over)) <= ROOM);
  return count === -1 ? sorted : sorted.slice(0, count);
}

/** Reports whether the policy belongs to one of these namespaces. */
export const isOf = (namespaces: ReadonlySet<string>, policy: PolicyRecord): boolean => namespaces.has(namespaceOf(policy) ?? "");

const without = new WeakMap<Policies, { readonly names: string; readonly rest: Policies }>();

/** Those of other namespaces: the same array as the last time, because it is the key of caches. */
export function policiesWithout(policies: Policies, namespaces: ReadonlySet<string>): Policies {
  if (namespaces.size === 0) return policies;
  const names = [...namespaces].join(" ");
  const known = without.get(policies);
  if (known?.names === names) return known.rest;
  const rest = policies.filter((policy) => !isOf(namespaces, policy));
  without.set(policies, { names, rest });
  return rest;
}
