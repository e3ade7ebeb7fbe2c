// The controller as the cluster's code sees it: what this host uses and has, and where changes of the shared rows arrive.

import type { HostPath } from "../../../cluster/host-path.ts";
import type { EndpointUse, LeavingEndpoint, NetworkAddress, PortAnswer, SubnetUse } from "../../../cluster/protocol.ts";
import type { ReplicaChanges } from "../../../cluster/replica.ts";
import type { InUse, NodeId, NodeRow } from "../../../cluster/rows.ts";
import type { ClusterHost, NodeAction, OwnEndpoint } from "../../../cluster/view.ts";
import { formatPrefix, parsePrefix } from "../../../net/prefix.ts";
import { bareAddress } from "../../../net/text.ts";
import { toldLabels } from "../../../policy/stations.ts";
import type { Claimant, NetworkClaim } from "../../../records/network-claims.ts";
import { type Id, type NetworkRecord, type PublishedPort, sharedPart } from "../../../records/records.ts";
import { isManaged } from "../../../records/traits.ts";
import { refusedPorts } from "../../apply/service-ports.ts";
import { keptOverlays } from "../../changes/networks/kept-overlays.ts";
import { grantNetwork } from "../../changes/projects/claimed-networks.ts";
import { retireNetwork } from "../../changes/projects/networks.ts";
import { wakeMember } from "../../changes/sleep/members.ts";
import { hostRow } from "../../plan/host-endpoints.ts";
import { hostPaths } from "../../plan/host-paths.ts";
import { inUseHere, usedWithin } from "../../plan/in-use.ts";
import { encryptedNetworks } from "../../plan/key-pairs.ts";
import { memberPart } from "../../plan/member-states.ts";
import { unpublishedContainers } from "../../plan/placements.ts";
import { hasEnded } from "../../plan/programs.ts";
import type { Context } from "../../state/context.ts";
import { keyPartnersOf } from "../../state/key-partners.ts";
import { changeReservations, isClaimed, reservationOf, reservationsOn } from "../../state/reservations.ts";
import type { EventAction, WakeCall } from "../../types.ts";
import { usesOfOthers } from "../../views/traffic.ts";
import { ClusterFollower } from "./follower.ts";

type Report = (action: EventAction, node: NodeRow) => void;

export class ControllerHost implements ClusterHost {
  readonly #context: Context;
  readonly #report: Report;
  readonly #follower: ClusterFollower;

  constructor(context: Context, report: Report) {
    this.#context = context;
    this.#report = report;
    this.#follower = new ClusterFollower(context);
  }

  nodeEvent(action: NodeAction, node: NodeRow): void {
    this.#report(action, node);
    if (action !== "create" && action !== "update") this.#follower.livenessChanged();
  }

  changed(changes: ReplicaChanges): void {
    this.#follower.changed(changes);
    for (const { before, after } of changes.nodes.values()) {
      if (before !== null && before.drain?.state !== "drained" && after?.drain?.state === "drained") this.#report("drained", after);
    }
  }

  pathMtusChanged(): void {
    this.#follower.pathMtusChanged();
  }

  follow(): Promise<void> {
    return this.#follower.follow();
  }

  end(): Promise<void> {
    return this.#follower.end();
  }

  ownEndpoints(ids: Iterable<Id> = this.#context.state.networks.keys()): readonly OwnEndpoint[] {
    const { state } = this.#context;
    const networks = [...ids].flatMap((id) => state.networks.get(id) ?? []).filter(({ cluster }) => cluster);
    const unpublished = unpublishedContainers(this.#context);
    const ofSandboxes = networks.flatMap(({ id, policies }) =>
      state.endpointsOfNetwork(id).flatMap((endpoint): OwnEndpoint[] => {
        const sandbox = state.sandboxes.get(endpoint.sandboxId ?? "");
        if (sandbox === undefined) return [];
        const labels = policies && toldLabels(policies, sandbox.labels);
        const member = memberPart(this.#context, sandbox);
        return [
          {
            endpoint: unpublished.includes(sandbox) ? { ...endpoint, aliases: [] } : endpoint,
            sandbox,
            hasEnded: hasEnded(this.#context, sandbox),
            ...(labels && { labels }),
            member,
            ...(isManaged(sandbox) && { isManaged: true }),
          },
        ];
      }),
    );
    return [...ofSandboxes, ...networks.flatMap((network) => hostRow(this.#context, network) ?? [])];
  }

  paths(): ReadonlyMap<NodeId, HostPath> {
    return hostPaths(this.#context);
  }

  isUntried(node: NodeId): boolean {
    return !keyPartnersOf(this.#context).has(node) && encryptedNetworks(this.#context).length > 0;
  }

  link(): Pick<NodeRow, "attached" | "mtuBytes"> {
    const { attached, underlay } = this.#context;
    return { attached: attached.subnets.map(formatPrefix), mtuBytes: underlay.mtuBytes };
  }

  encryptionReports(): Readonly<Record<Id, string>> {
    return this.#follower.encryption.reports;
  }

  async uses(endpoints: readonly LeavingEndpoint[]): Promise<readonly EndpointUse[]> {
    await this.#follower.noteLeaving(endpoints);
    return await usesOfOthers(this.#context, endpoints);
  }

  refusedPorts(service: Id, ports: readonly PublishedPort[]): Promise<PortAnswer> {
    return refusedPorts(this.#context, ports, service);
  }

  async usedSubnets(subnets: readonly string[]): Promise<readonly SubnetUse[]> {
    const prefixes = subnets.map((text) => parsePrefix(text));
    const uses = await usedWithin(this.#context, prefixes, this.#who);
    return uses.map(({ prefix, what }) => ({ prefix: formatPrefix(prefix), what }));
  }

  async wake(sandbox: Id, call: WakeCall): Promise<void> {
    void wakeMember(this.#context, sandbox, call);
  }

  grantNetwork(claim: NetworkClaim, claimant: Claimant): Promise<Id> {
    return grantNetwork(this.#context, claim, claimant);
  }

  async retireNetwork(id: Id): Promise<void> {
    await retireNetwork(this.#context, id);
  }

  inUse(): Promise<InUse> {
    return inUseHere(this.#context, this.#who);
  }

  /** This host in the messages of others. */
  get #who(): string {
    const { cluster } = this.#context;
    const name = cluster?.node(cluster.self?.id ?? "")?.name;
    return name === undefined ? "this host" : `host ${name}`;
  }

  ownAddresses(): readonly NetworkAddress[] {
    const { state, leases } = this.#context;
    const networks = [...state.networks.values()].filter(({ cluster }) => cluster);
    const endpoints = networks.flatMap(({ id }) => state.endpointsOfNetwork(id));
    const own = endpoints.filter(({ service }) => !state.services.get(service?.id ?? "")?.cluster);
    const hosts = networks.flatMap(({ id: networkId, host }) =>
      host === undefined ? [] : { networkId, ipv4: host.ipv4, ipv6: host.ipv6 },
    );
    const stored = [...own, ...hosts].flatMap(({ networkId, ipv4, ipv6 }) =>
      [ipv4, ipv6].filter((text) => text !== null).map((text) => ({ networkId, address: bareAddress(text) })),
    );
    const asked = leases.asked.filter(({ network }) => state.networks.get(network)?.cluster);
    const kept = networks.flatMap((network) => (isClaimed(this.#context, network) ? reservationsOn(this.#context, network.id) : []));
    return [
      ...stored,
      ...asked.map(({ network, address }) => ({ networkId: network, address: bareAddress(address) })),
      ...kept.map(({ network, address }) => ({ networkId: network, address: bareAddress(address), isKept: true })),
    ];
  }

  async forgetKept(addresses: readonly NetworkAddress[]): Promise<boolean> {
    const { deletes } = await changeReservations(this.#context, () => ({
      deletes: addresses.flatMap(({ networkId: network, address }) => reservationOf(this.#context, { network, address }) ?? []),
    }));
    return deletes.length > 0;
  }

  overlays(): readonly NetworkRecord[] {
    return [...this.#context.state.networks.values()].filter(({ scope }) => scope === "global").map(sharedPart);
  }

  keptOverlays(): readonly Id[] {
    return keptOverlays(this.#context).map(({ id }) => id);
  }
}
