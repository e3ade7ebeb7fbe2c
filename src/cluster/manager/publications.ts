// What hosts publish: the endpoints in their own stores. A publication is applied as far as other hosts' rows allow, and the rest is
// reported to the host, because one wrong endpoint mustn't hide all others.
import { isDeepStrictEqual } from "node:util";
import { type ErrorCode, type Facts, WeftError } from "../../base/errors.ts";
import { canonicalAddress, parseAddress } from "../../net/address.ts";
import { containsAddress, parsePrefix } from "../../net/prefix.ts";
import { bareAddress } from "../../net/text.ts";
import { divisionsOf } from "../../records/ranges.ts";
import type { Id, NetworkRecord } from "../../records/records.ts";
import type { Json } from "../../store/store.ts";
import { asPublished } from "../deploy.ts";
import type { Publication } from "../protocol.ts";
import {
  ADDRESS_PREFIX,
  addressKey,
  ENDPOINT_PREFIX,
  type EndpointRow,
  endpointKey,
  isKeptRow,
  type NodeId,
  type NodeRow,
  networkGuard,
  networkKey,
  nodeKey,
  rangeKey,
  readEndpoint,
} from "../rows.ts";
import { readable, shortened, whyInvalid } from "../texts.ts";
import type { Ledger, Plan } from "./ledger.ts";
import { rangeOf } from "./ranges.ts";
import { holderName } from "./services.ts";

/** How many problems an error names. */
const ERRORS_NAMED = 10;

/** Reports whether a complete publication names all such rows of its host. */
const isPublished = (key: string): boolean => key.startsWith(ADDRESS_PREFIX) || key.startsWith(ENDPOINT_PREFIX);

interface RowError {
  readonly code: ErrorCode;
  readonly text: string;
  readonly disputed?: Facts["disputed"];
}

/**
 * `member` returns the publishing host's row, and throws if it was removed. If endpoints can't be read, other hosts have some of the
 * addresses, or networks are gone, everything else is stored first, and then the call rejects.
 */
export async function publish(ledger: Ledger, member: () => NodeRow, publication: Publication): Promise<void> {
  const unreadable: RowError[] = [];
  const endpoints = publication.endpoints.flatMap((row) => {
    const refuse = (what: string, reason: string): [] => {
      const text = `endpoint ${shortened(String(row?.name || row?.id))} can't be ${what} (${reason})`;
      unreadable.push({ code: "INVALID_ARGUMENT", text });
      return [];
    };
    try {
      const { withheld: _, ...endpoint } = readable(readEndpoint(row as unknown as Json));
      const reason = whyInvalid(endpoint, Buffer.byteLength(JSON.stringify(row)));
      return reason === null ? [endpoint] : refuse("stored", reason);
    } catch (error) {
      return refuse("read", (error as Error).message);
    }
  });
  const dated = { revision: ledger.revision, ...publication, endpoints };
  const errors = [...unreadable, ...(await ledger.change(() => new Publishing(ledger, member().id).plan(dated)))];
  if (errors.length === 0) return;
  const named = errors.slice(0, ERRORS_NAMED).map(({ text }) => text);
  const more = errors.length > named.length ? [`and ${errors.length - named.length} more`] : [];
  throw new WeftError(
    errors[0]!.code,
    `not published: ${[...named, ...more].join("; ")}. Disconnect these sandboxes and connect them again`,
    { facts: { disputed: errors.slice(0, ERRORS_NAMED).flatMap(({ disputed = [] }) => disputed) } },
  );
}

class Publishing {
  readonly #ledger: Ledger;
  readonly #node: NodeId;
  readonly #puts = new Map<string, Json>();
  readonly #checks = new Set<string>();
  /** Rows that the host has through this publication. */
  readonly #named = new Set<string>();
  /** Keys of addresses that other hosts have. */
  readonly #refused = new Set<string>();
  readonly #errors: RowError[] = [];

  constructor(ledger: Ledger, node: NodeId) {
    this.#ledger = ledger;
    this.#node = node;
    this.#checks.add(nodeKey(node));
  }

  plan({ endpoints, removed, complete, addresses, revision }: Required<Publication>): Plan<readonly RowError[]> {
    for (const endpoint of endpoints) this.#endpoint(endpoint);
    for (const { networkId, address, isKept } of complete ? addresses : []) {
      // The host may not know yet that the network is gone.
      if (isKept && !this.#ledger.replica.networks.has(networkId)) continue;
      const network = this.#network(networkId, address);
      if (network !== null) this.#address(network, canonicalAddress(address), "this host");
    }
    const owned = this.#ledger.ownedBy(this.#node);
    for (const { networkId, address, isKept = false } of addresses) {
      const key = addressKey(networkId, canonicalAddress(address));
      if ((owned.has(key) || this.#puts.has(key)) && isKept !== isKeptRow(this.#ledger.valueOf(key)))
        this.#put(networkId, key, { node: this.#node, ...(isKept && { isKept }) });
    }
    const gone = complete
      ? [...owned].filter((key) => isPublished(key) && !this.#named.has(key) && this.#ledger.revisionOf(key) <= revision)
      : removed.map(({ networkId, id }) => endpointKey(networkId, id)).filter((key) => owned.has(key));
    return { checks: this.#checks, puts: this.#puts, deletes: gone, result: this.#errors };
  }

  #endpoint(endpoint: EndpointRow): void {
    const key = endpointKey(endpoint.networkId, endpoint.id);
    const what = `endpoint ${endpoint.name || endpoint.id}`;
    const before = this.#ledger.replica.endpointsOf(endpoint.networkId).get(endpoint.id);
    if (endpoint.node !== this.#node || (before !== undefined && before.node !== this.#node)) {
      this.#errors.push({ code: "PERMISSION_DENIED", text: `${what} belongs to another host` });
      return;
    }
    const network = this.#network(endpoint.networkId, what);
    if (network === null) return;
    const own = [endpoint.ipv4, endpoint.ipv6].filter((text) => text !== null);
    const isFree = own.map((text) => this.#address(network, canonicalAddress(bareAddress(text)), what));
    if (isFree.includes(false)) return;
    this.#named.add(key);
    if (!isDeepStrictEqual(before && asPublished(before), endpoint)) this.#put(network.id, key, endpoint as unknown as Json);
  }

  #network(id: Id, what: string): NetworkRecord | null {
    const network = this.#ledger.replica.networks.get(id);
    if (network === undefined)
      this.#errors.push({ code: "NOT_FOUND", text: `the network of ${what} was removed from the cluster (${id})` });
    return network ?? null;
  }

  /** Reclaims the address if nobody has it. Returns false if the host can't have it. */
  #address(network: NetworkRecord, address: string, what: string): boolean {
    if (divisionsOf(network).length > 0) return this.#inRange(network, address, what);
    const { id, name, ipam } = network;
    if (this.#refused.has(addressKey(id, address))) return false;
    const key = addressKey(id, address);
    const { replica } = this.#ledger;
    const holder = this.#puts.has(key) ? this.#node : replica.addressesOf(id).get(address);
    if (holder !== undefined && holder !== this.#node) {
      this.#refused.add(key);
      this.#errors.push({
        code: "ADDRESS_IN_USE",
        text: `${what} has ${address} on network ${name}, which belongs to ${holderName(replica, holder)}`,
        disputed: [{ address, network: name }],
      });
      return false;
    }
    if (holder === undefined && !ipam.some(({ subnet }) => containsAddress(parsePrefix(subnet), parseAddress(address)))) {
      this.#errors.push({ code: "INVALID_ARGUMENT", text: `${address} isn't in any subnet of network ${name}` });
      return false;
    }
    this.#named.add(key);
    if (holder === undefined) this.#put(id, key, { node: this.#node });
    return true;
  }

  /** The same where hosts have ranges: reclaims the whole range. */
  #inRange(network: NetworkRecord, address: string, what: string): boolean {
    const { id, name } = network;
    const first = rangeOf(network, address);
    if (first === null) {
      this.#errors.push({ code: "INVALID_ARGUMENT", text: `${address} isn't in any subnet of network ${name}` });
      return false;
    }
    const key = rangeKey(id, first);
    const { replica } = this.#ledger;
    const holder = this.#puts.has(key) ? this.#node : replica.rangesOf(id).get(first)?.node;
    if (holder === this.#node) return true;
    if (holder !== undefined) {
      const text = `${what} has ${address} on network ${name}, where ${holderName(replica, holder)} has the range ${first}`;
      if (!this.#refused.has(key)) this.#errors.push({ code: "ADDRESS_IN_USE", text });
      this.#refused.add(key);
      return false;
    }
    const length = divisionsOf(network).find(({ prefix }) => (prefix.family === 6) === first.includes(":"))!.length;
    this.#put(id, key, { node: this.#node, length });
    return true;
  }

  #put(network: Id, key: string, value: Json): void {
    this.#puts.set(key, value);
    this.#puts.set(networkGuard(network), null);
    this.#checks.add(key).add(networkKey(network));
  }
}
