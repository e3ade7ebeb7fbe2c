// Addresses of the cluster's networks. Each address is a row, and a row exists only once, so no two hosts can have the same address. The
// pools only propose the next free address. They are computed from the rows and may lag behind: if a proposal is taken, the next one is
// tried.
//
// A claim also writes the network's guard, which removing the network checks. So a network can't disappear while one of its addresses is
// being claimed, even if different managers serve the two requests. Rows that their host has marked as kept for stopped
// containers are removed with the network.
import { addressInUse, forbidden, notFound, unavailable } from "../../base/errors.ts";
import { EmbeddedIpam } from "../../ipam/embedded.ts";
import { type IpamDriver, NULL_IPAM } from "../../ipam/ipam.ts";
import { NullIpam } from "../../ipam/null.ts";
import { canonicalAddress, formatAddress, parseFamilyAddress, tryParseAddress } from "../../net/address.ts";
import { containsAddress, parsePrefix } from "../../net/prefix.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import type { Id, NetworkRecord } from "../../records/records.ts";
import type { AddressClaim, ClaimedAddresses, NetworkAddress, RowChange } from "../protocol.ts";
import { ADDRESS_PREFIX, addressKey, type NodeId, type NodeRow, networkGuard, networkKey, nodeKey } from "../rows.ts";
import type { Ledger } from "./ledger.ts";
import { holderName } from "./services.ts";

/** Losing this many races in a row means that something is wrong with the store's watch. */
const ATTEMPTS = 100;

export class Addresses {
  readonly #ledger: Ledger;
  readonly #embedded = new EmbeddedIpam();
  readonly #none = new NullIpam();
  /** Networks whose pools are open. */
  readonly #open = new Set<Id>();

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
    ledger.onCommit((changes) => this.#follow(changes));
  }

  /** `member` returns the claiming host's row, and throws if it was removed. */
  async claim(member: () => NodeRow, claim: AddressClaim): Promise<ClaimedAddresses> {
    for (let attempt = 0; attempt < ATTEMPTS;) {
      if (!claim.forService) checkActive(member());
      const network = this.#ledger.replica.networks.get(claim.networkId);
      if (network === undefined) throw notFound(`network ${claim.networkId} was removed from the cluster: choose another`);
      const wanted = { ipv4: this.#free(network, claim.ipv4, 4), ipv6: this.#free(network, claim.ipv6, 6) };
      const pools = this.#poolsOf(network);
      const { ipv4, ipv6 } = await pools.requestAddresses(network.id, wanted);
      const keys = [ipv4, ipv6].flatMap((text) => (text === null ? [] : [addressKey(network.id, bareAddress(text))]));
      const isKnownAsTaken = keys.some((key) => this.#ledger.has(key));
      if (!isKnownAsTaken) attempt++;
      try {
        if (!isKnownAsTaken && (await this.#take(member().id, network, keys))) return { ipv4, ipv6 };
      } catch (error) {
        await pools.releaseAddresses(network.id, { ipv4, ipv6 });
        throw error;
      }
      const stillFree = (text: string | null): string | null =>
        text === null || this.#ledger.has(addressKey(network.id, bareAddress(text))) ? null : text;
      await pools.releaseAddresses(network.id, { ipv4: stillFree(ipv4), ipv6: stillFree(ipv6) });
    }
    throw unavailable("other hosts are claiming addresses on this network too quickly: try again");
  }

  /** Addresses that the host doesn't have are ignored, because a call may be repeated after its answer was lost. */
  async release(member: () => NodeRow, addresses: readonly NetworkAddress[]): Promise<void> {
    const keys = addresses.map(({ networkId, address }) => addressKey(networkId, canonicalAddress(address)));
    await this.#ledger.change(() => {
      const owned = this.#ledger.ownedBy(member().id);
      return { checks: [], puts: [], deletes: keys.filter((key) => owned.has(key)), result: undefined };
    });
  }

  async #take(node: NodeId, network: NetworkRecord, keys: readonly string[]): Promise<boolean> {
    // The network was removed while the pools chose.
    if (this.#ledger.replica.networks.get(network.id) !== network) return false;
    const taken = keys.map((key) => [key, { node }] as const);
    const puts = keys.length === 0 ? [] : [...taken, [networkGuard(network.id), null] as const];
    return await this.#ledger.commit({ checks: [nodeKey(node), networkKey(network.id), ...keys], puts, deletes: [] });
  }

  /** Throws ADDRESS_IN_USE with the host that has the wanted address. */
  #free({ id, name }: NetworkRecord, wanted: string | null, family: 4 | 6): string | null {
    if (wanted === null) return null;
    const address = formatAddress(parseFamilyAddress(wanted, family));
    const { replica } = this.#ledger;
    const holder = replica.addressesOf(id).get(address);
    if (holder === undefined) return address;
    const host = replica.nodes.get(holder)?.name;
    const toMove =
      host === undefined
        ? ""
        : `. To move it, remove its container there, as with \`docker compose down\`, or run \`weft node rm --force ${host}\` if that host is lost`;
    throw addressInUse(
      `Address already in use: ${holderName(replica, holder)} has ${address} on network ${name}; choose another, or omit it to get a free one${toMove}`,
    );
  }

  #poolsOf(network: NetworkRecord): IpamDriver {
    if (network.ipamDriver === NULL_IPAM) return this.#none;
    if (this.#open.has(network.id)) return this.#embedded;
    const held = [...this.#ledger.replica.addressesOf(network.id).keys()];
    this.#embedded.openNetwork(network, "global", [], this.#cursors(network, held));
    const lease = (address: string) => (isIpv6(address) ? { ipv4: null, ipv6: `${address}/128` } : { ipv4: `${address}/32`, ipv6: null });
    this.#embedded.reconcileNetwork(network.id, held.map(lease));
    this.#open.add(network.id);
    return this.#embedded;
  }

  /** Each pool continues after the last address it gave out, so released addresses aren't reused soon. */
  #cursors(network: NetworkRecord, held: readonly string[]): ReadonlyMap<string, string> {
    const newestFirst = held
      .map((address) => ({ address, revision: this.#ledger.revisionOf(addressKey(network.id, address)) }))
      .sort((a, b) => b.revision - a.revision);
    const cursors = new Map<string, string>();
    this.#embedded.keysOf(network, "global").forEach((key, index) => {
      const { subnet, ipRange } = network.ipam[index]!;
      const range = parsePrefix(ipRange ?? subnet);
      const last = newestFirst.find(({ address }) => containsAddress(range, tryParseAddress(address)!));
      if (last !== undefined) cursors.set(key, last.address);
    });
    return cursors;
  }

  #follow(changes: readonly RowChange[]): void {
    for (const { key, value } of changes) {
      if (value !== null) continue;
      const [prefix, network = "", address = ""] = key.split("/");
      if (!this.#open.has(network)) continue;
      if (`${prefix}/` === ADDRESS_PREFIX) {
        const text = `${address}/${isIpv6(address) ? 128 : 32}`;
        void this.#embedded.releaseAddresses(network, isIpv6(address) ? { ipv4: null, ipv6: text } : { ipv4: text, ipv6: null });
      } else if (key === networkKey(network)) {
        this.#embedded.closeNetwork(network);
        this.#open.delete(network);
      }
    }
  }
}

export function checkActive({ name, availability }: NodeRow): void {
  if (availability === "active") return;
  throw forbidden(
    `host ${name} accepts no new endpoints on the cluster's networks, because its availability is "${availability}": change it with \`weft node update --availability active ${name}\``,
  );
}
