// What policies do to the sandboxes of a network, for users who are about to change them.
import { renderForDocker } from "../../base/phrase.ts";
import { isMeant } from "../../policy/decide.ts";
import { isSubject } from "../../policy/doubts.ts";
import { meantBy } from "../../policy/meant.ts";
import { type Direction, policiesOn } from "../../policy/policies.ts";
import { type Station, type StationNetwork, stationsOf } from "../../policy/stations.ts";
import type { PolicyPeer, PolicyRecord } from "../../records/policies.ts";
import type { NetworkRecord } from "../../records/records.ts";
import { viewEndpoints } from "../plan/endpoints.ts";
import { sandboxesClosedBy, stationNetwork } from "../plan/policies.ts";
import type { ViewContext } from "../state/context.ts";
import type { ListedPolicy, LosingAccess, NewPolicy } from "../types.ts";
import { ruleBypasses } from "./bypasses.ts";
import { findNetwork, listNetworks } from "./networks.ts";

type Records = Pick<ViewContext, "state" | "drivers" | "cluster">;

const nameOf = ({ names }: Station): string => names[0]!;

/** Who loses access through the change: sandboxes that are no longer allowed at any port of another one. */
export function losingAccess(context: Records, before: NetworkRecord, after: NetworkRecord): LosingAccess[] {
  const own = stationNetwork(context, before);
  const stations = own.stations().filter(({ isService }) => !isService);
  const meant = new Map<PolicyPeer, readonly Station[]>();
  const meantBy = (peer: PolicyPeer): readonly Station[] =>
    meant.getOrInsertComputed(peer, () =>
      stations.filter((station) => isMeant(peer, { station, network: own, addresses: station.addresses }, own)),
    );
  /** Null: every client. */
  const allowed = (policies: readonly PolicyRecord[], direction: Direction): ReadonlySet<Station> | null => {
    const rules = policies.flatMap((policy) => policy[direction] ?? []);
    if (policies.length === 0 || rules.some(({ peers }) => peers.length === 0)) return null;
    return new Set(rules.flatMap(({ peers }) => peers.flatMap(meantBy)));
  };
  return (["ingress", "egress"] as const).flatMap((direction) =>
    stations.flatMap((subject): LosingAccess[] => {
      const [old, next] = [before, after].map(({ policies = [] }) => policiesOn(policies, direction, subject));
      if (next!.length === 0 || (next!.length === old!.length && next!.every((policy) => old!.includes(policy)))) return [];
      const [open, left] = [allowed(old!, direction), allowed(next!, direction)];
      if (left === null) return [];
      const others = stations.filter((other) => other !== subject && (open === null || open.has(other)) && !left.has(other));
      return others.length === 0 ? [] : [{ sandbox: nameOf(subject), direction, others: others.map(nameOf).sort() }];
    }),
  );
}

/** Throws INVALID_ARGUMENT if a policy has a name that several Compose projects use on the network. */
export function refuseAmbiguous(context: Records, network: NetworkRecord, policies: readonly NewPolicy[]): void {
  const selectors = policies.flatMap(({ subject, ingress = [], egress = [] }) => [
    subject,
    ...[...ingress, ...egress].flatMap(({ peers }) =>
      peers.flatMap((one) => (one.kind === "sandboxes" && !one.networks ? one.selector : [])),
    ),
  ]);
  const names = new Set(selectors.flatMap(({ name, labels, expressions }) => (labels || expressions ? [] : (name ?? []))));
  const own = stationNetwork(context, network);
  for (const name of names) meantBy(name, own.stations());
}

/** `reference` undefined: the policies of all networks. */
export function listPolicies(context: ViewContext, reference?: string): ListedPolicy[] {
  const networks = reference === undefined ? listNetworks(context) : [findNetwork(context, reference, "show")];
  return networks.flatMap((network) => {
    if (network.policies === undefined) return [];
    const stations = stationNetwork(context, network)
      .stations()
      .filter(({ isService }) => !isService);
    return network.policies.map((policy) => ({
      ...{ network, policy },
      closes: stations
        .filter((station) => isSubject(policy.subject, station))
        .map(nameOf)
        .sort(),
    }));
  });
}

/** Warns of these policies if they have no effect, or miss some traffic. `network` has them already, although they aren't stored yet. */
export function policyWarnings(context: Records, network: NetworkRecord, names: readonly string[]): string[] {
  const { state } = context;
  const policies = (network.policies ?? []).filter(({ name }) => names.includes(name));
  const bypasses = sandboxesClosedBy(context, network.id, policies).flatMap((id) => {
    const views = viewEndpoints(context, { id }).map((view) => (view.network.id === network.id ? { ...view, network } : view));
    return ruleBypasses(context, state.sandboxes.get(id)!, views, true).map(({ phrase }) => renderForDocker(phrase));
  });
  return [...idlePolicies(context, network, names), ...bypasses];
}

/** Policies that currently have no effect, often because of a mistyped name. */
function idlePolicies(context: Records, network: NetworkRecord, names: readonly string[]): string[] {
  const own = stationNetwork(context, network);
  const others = (): StationNetwork[] => [...context.state.networks.values()].map((one) => stationNetwork(context, one));
  return (network.policies ?? []).flatMap(({ name, subject, ingress = [], egress = [] }) => {
    if (!names.includes(name)) return [];
    const peers = [...ingress, ...egress].flatMap((rule) => rule.peers);
    const missing = peers.some((peer) => peer.kind === "sandboxes" && stationsOf(peer, own, others).length === 0);
    return [
      ...(own.stations().some((station) => isSubject(subject, station))
        ? []
        : [`policy ${name} has no effect yet: it selects no sandbox on network ${network.name}`]),
      ...(missing ? [`policy ${name} refers to sandboxes that don't exist yet`] : []),
    ];
  });
}
