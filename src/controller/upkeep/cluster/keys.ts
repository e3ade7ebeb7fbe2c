// Gives pairs of hosts the keys of encrypted networks (plan/key-pairs.ts). Both derive the same seed from their own secret key and the
// other's public one, so keys needn't be distributed, and no third host can read the traffic of two others.

import { pause, systemTimers } from "../../../base/clock.ts";
import { holderOf } from "../../../cluster/node-places.ts";
import type { NodeRow } from "../../../cluster/rows.ts";
import { callAddresses, canCall, isAtOwnAddresses } from "../../../cluster/sites.ts";
import type { ClusterView } from "../../../cluster/view.ts";
import { KeyMaterial } from "../../../datapath/key-material.ts";
import type { PeerAbility, SeedSecret } from "../../../keys/key-service.ts";
import { parseAddress } from "../../../net/address.ts";
import { containsAddress } from "../../../net/prefix.ts";
import { isRoamingAddress } from "../../../net/roaming-address.ts";
import { isIpv6 } from "../../../net/text.ts";
import { clusterPeerKey } from "../../../store/keys.ts";
import { encryptedNetworks, keyPartners } from "../../plan/key-pairs.ts";
import { vtepAddress } from "../../plan/other-hosts.ts";
import { attempt, commit } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { keyPartnersOf } from "../../state/key-partners.ts";

/** The other hosts, by the addresses that identify them in the key service. */
function hostsByAddress(context: Context, cluster: ClusterView): Map<string, NodeRow> {
  const hosts = new Map<string, NodeRow>();
  const distances = cluster.distances();
  const isAway = ({ id }: NodeRow): boolean => distances.get(id) === Number.POSITIVE_INFINITY;
  for (const node of cluster.otherNodes()) {
    const address = vtepAddress(context, node, true);
    if (address !== null) hosts.set(address, holderOf(hosts.get(address) ?? node, node, isAway));
  }
  return hosts;
}

/** The addresses at which an earlier release has kept a host's keys without their record, because a static peer has the address too. */
function unrecordedKeys({ keys, state }: Context, hosts: ReadonlyMap<string, NodeRow>): string[] {
  const unrecorded = [...hosts].filter(([address]) => keys!.hasPeer(address) && !state.clusterPeers.has(address));
  return unrecorded.flatMap(([address, { id }]) =>
    keys!.peers().some((one) => one.address === address && one.peerId === id) ? address : [],
  );
}

/** Tells the key service which hosts relay traffic, and where hosts may be near. */
export async function followAbilities(context: Context, cluster: ClusterView): Promise<void> {
  const { keys } = context;
  if (keys === undefined || context.state.clusterPeers.size === 0) return;
  const { attached } = context;
  const self = cluster.node(cluster.self?.id ?? "");
  // Many laptops have the same private address, so it is only meaningful to hosts on the same link.
  const isNear = (text: string): boolean =>
    !attached.addresses.includes(text) && attached.subnets.some((subnet) => containsAddress(subnet, parseAddress(text)));
  const abilities = [...hostsByAddress(context, cluster)].map(([address, node]): [string, PeerAbility] => {
    const isOfPair = (one: { readonly address: string }): boolean => isIpv6(one.address) === isIpv6(address);
    const calls = callAddresses(node, self).filter((one) => isOfPair(one) && one.address !== address);
    const isCalled = self === undefined ? node.isRoaming : !isAtOwnAddresses(node, self) && callAddresses(self, node).some(isOfPair);
    // A host that accepts connections at its own address has such a placeholder if there is no common family.
    const apart = isRoamingAddress(address) && calls.length === 0 && !isCalled;
    const nearby = node.addresses.filter((one) => !isRoamingAddress(one) && isNear(one));
    const places = calls.length === 0 ? {} : { places: calls.map((one) => ({ address: one.address, port: one.espPort })) };
    const canStream = self !== undefined && (canCall(self, node) || canCall(node, self));
    return [address, { apart, relays: node.relays ?? false, nearby, ...places, ...(canStream && { streamMember: node.number }) }];
  });
  await attempt(context, "updating which hosts relay traffic", () => keys.setAbilities(new Map(abilities)));
}

/** Keys stay for this long after their last use, because the next sandbox often follows soon. */
const LINGER_MS = 300_000;
/** The pauses between greetings to a new partner, which gets its own keys at about the same time. After 500 ms, TCP is tried too. */
const GREETINGS_MS = [20, 30, 50, 100, 100, 200, 50, 50, 100, 300, 500, 500, 500, 500];

export class PairKeys {
  readonly #context: Context;
  readonly #partnersChanged: () => void;
  /** Since when keys aren't needed, by address. */
  readonly #unneededMs = new Map<string, number>();
  readonly #greetings = new Set<Promise<void>>();
  /** The exchange keys of short-lived hosts that were removed, by address. */
  readonly #departed = new Map<string, string>();
  #isOver = false;

  constructor(context: Context, partnersChanged: () => void) {
    this.#context = context;
    this.#partnersChanged = partnersChanged;
  }

  /** Gives each pair that needs keys its keys, and removes those of other pairs. Returns the addresses whose keys are new or gone. */
  async follow(cluster: ClusterView): Promise<string[]> {
    const context = this.#context;
    const { keys, state } = context;
    const partners = keyPartnersOf(context);
    if (keys === undefined) return [];
    const needed = new Set(keyPartners(context, cluster).map(({ id }) => id));
    const hasChanged = needed.size !== partners.size || !needed.isSubsetOf(partners);
    partners.clear();
    for (const id of needed) partners.add(id);
    if (needed.size + state.clusterPeers.size === 0) return [];
    const hosts = encryptedNetworks(context).length === 0 ? new Map<string, NodeRow>() : hostsByAddress(context, cluster);
    const gone = [...state.clusterPeers].flatMap(([address, key]) => (this.#isKept(address, key, hosts.get(address)) ? [] : address));
    gone.push(...unrecordedKeys(context, hosts));
    if (gone.length > 0) await this.remove(gone);
    const added = await this.#add(
      cluster,
      [...hosts].filter(([address, { id }]) => needed.has(id) && !keys.hasPeer(address)),
    );
    if (hasChanged) this.#partnersChanged();
    return [...gone, ...added];
  }

  /** Removes the keys of the hosts at these addresses. `follow` derives them again if they are needed. */
  async remove(addresses: readonly string[]): Promise<void> {
    const context = this.#context;
    for (const address of addresses) this.#unneededMs.delete(address);
    // The keys go first. Without their record, they would pass for those of a static peer at the same address.
    await attempt(context, "removing the keys of other hosts", async () => {
      for (const address of addresses) await context.keys?.removePeer(address);
      await commit(context, [], addresses.map(clusterPeerKey));
    });
  }

  /** Notes that a host was removed from the cluster. */
  removed(node: NodeRow): void {
    const address = node.isShortLived ? vtepAddress(this.#context, node, true) : null;
    if (address !== null) this.#departed.set(address, node.exchangeKey);
  }

  /** Call this after `follow`. A peer's last address outlasts its keys, but short-lived hosts never come back. */
  async forgetDeparted(): Promise<void> {
    const context = this.#context;
    for (const [address, exchangeKey] of [...this.#departed]) {
      // It was removed during this step, and the next one removes its keys.
      if (context.state.clusterPeers.get(address) === exchangeKey) continue;
      this.#departed.delete(address);
      await attempt(context, "forgetting the keys of a short-lived host", async () => await context.keys?.forgetPeer?.(address));
    }
  }

  /** Keeps the stored keys. Until a manager has answered since the start, the copy of the rows may be older than they are. */
  keep(cluster: ClusterView): void {
    const { state } = this.#context;
    const partners = keyPartnersOf(this.#context);
    if (state.clusterPeers.size > 0) for (const { id } of keyPartners(this.#context, cluster)) partners.add(id);
  }

  #isKept(address: string, exchangeKey: string, host: NodeRow | undefined): boolean {
    const { clock } = this.#context;
    const partners = keyPartnersOf(this.#context);
    if (host?.exchangeKey !== exchangeKey) return false;
    const nowMs = Date.parse(clock.nowIso());
    const sinceMs = this.#unneededMs.get(address) ?? nowMs;
    if (partners.has(host.id)) this.#unneededMs.delete(address);
    else this.#unneededMs.set(address, sinceMs);
    return partners.has(host.id) || Math.abs(nowMs - sinceMs) < LINGER_MS;
  }

  async #add(cluster: ClusterView, hosts: readonly (readonly [address: string, node: NodeRow])[]): Promise<string[]> {
    const context = this.#context;
    if (hosts.length === 0) return [];
    // Stored before the keys, so that a crash between the two leaves no keys without an owner.
    await commit(
      context,
      hosts.map(([address, { exchangeKey }]) => ({ key: clusterPeerKey(address), value: exchangeKey })),
    );
    await followAbilities(context, cluster);
    const distances = cluster.distances();
    const added: string[] = [];
    for (const [address, node] of hosts) {
      const seed = new KeyMaterial(cluster.pairSeed(node));
      const names = { localId: cluster.self!.id, peerId: node.id };
      const secret: SeedSecret = { kind: "seed", seed, transport: "udp", ...names };
      const isSet = await attempt(context, `setting the keys of ${node.name}`, () =>
        context.keys!.setPeer(address, node.vxlanPort, secret),
      );
      if (isSet) added.push(address);
      else seed.destroy();
    }
    const self = cluster.node(cluster.self!.id);
    // Sandboxes don't wait for hosts that are down. A roaming host may be down unnoticed, so it is skipped if either side is short-lived.
    const isAwaited = ({ id, isRoaming, isShortLived }: NodeRow): boolean =>
      isRoaming ? !isShortLived && !self?.isShortLived : distances.get(id) !== Number.POSITIVE_INFINITY;
    const awaited = new Set(hosts.flatMap(([address, node]) => (isAwaited(node) ? address : [])));
    void this.#greet(added.filter((address) => !awaited.has(address)));
    const greeting = this.#greet(added.filter((address) => awaited.has(address))).finally(() => this.#greetings.delete(greeting));
    this.#greetings.add(greeting);
    return added;
  }

  /** A partner that has no seed yet drops the first handshake. Greetings repeat it sooner than the key service would. */
  async #greet(addresses: readonly string[]): Promise<void> {
    let silent = addresses;
    for (const ms of GREETINGS_MS) {
      silent = this.#isOver || silent.length === 0 ? [] : await this.#context.keys!.greet(silent);
      if (silent.length === 0) return;
      await pause(systemTimers, ms);
    }
  }

  /** Resolves when the new partners have answered, or after three seconds. */
  async greeted(): Promise<void> {
    await Promise.all(this.#greetings);
  }

  end(): void {
    this.#isOver = true;
  }
}
