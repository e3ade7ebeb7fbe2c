// Docker's address pools for networks that Weft doesn't know yet (claimed-networks.ts). RequestPool says nothing about the network, and
// CreateNetwork nothing about the pool's id. So the id is made of what CreateNetwork repeats:
//
//   with a subnet      that subnet
//   without            a token, which Docker takes for the gateway
//
// With 0.0.0.0/0, Docker doesn't compare the pool with the host's routes, and its own drivers refuse it. ::/0 has no such exception: Docker
// would ask for another pool forever if a name server has an IPv6 address. It never checks the addresses that it gets later.
import { randomInt } from "node:crypto";
import { addressInUse } from "../../base/errors.ts";
import { formatAddress } from "../../net/address.ts";
import { formatPrefix, parsePrefix } from "../../net/prefix.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import { GATEWAY } from "../addresses/ipam.ts";
import type * as messages from "../protocol/messages.ts";
import type { DockerRecords, OpenPool } from "../records.ts";

/** The second is the prefix for discarded traffic (RFC 6666). */
const PLACEHOLDERS = ["0.0.0.0/0", "100::/64"] as const;
/** No name of a network has a slash. */
const ID_PREFIX = "open/";
const TOKENS = 2 ** 24;
/** Docker creates a network within milliseconds of asking for its pools, or never. */
const OFFERS_MAX = 256;

type PoolData = NonNullable<messages.Message<typeof messages.createNetwork>["IPv4Data"]>[number];

/** Two pools with one subnet would have one id. */
export const subnetInUse = (subnet: string): Error =>
  addressInUse(`another network has the subnet ${subnet}: choose another in ipam.config, or leave it out to get a free one`);

/** Reports whether `offer` has made this id. */
export const isOpenPool = (id: string): boolean => id.startsWith(ID_PREFIX);

/** The pool's subnet. Null: it has a token instead. */
export const subnetOfPool = (id: string): string | null => (id.lastIndexOf("/") < ID_PREFIX.length ? null : id.slice(ID_PREFIX.length));

export class OpenPools {
  readonly #records: DockerRecords;
  /** The pools that no network has yet, by id, with their `ip_range`. */
  readonly #offers = new Map<string, string | null>();

  constructor(records: DockerRecords) {
    this.#records = records;
  }

  /** The answer to RequestPool. */
  offer({ Pool, SubPool, V6 }: messages.Message<typeof messages.requestPool>): object {
    const pool = Pool ? formatPrefix(parsePrefix(Pool)) : PLACEHOLDERS[V6 ? 1 : 0];
    const token = Pool ? null : this.#newToken(pool);
    const PoolID = ID_PREFIX + (token ?? pool);
    if (this.networkOf(PoolID) !== undefined) throw subnetInUse(pool);
    this.#offers.set(PoolID, SubPool || null);
    if (this.#offers.size > OFFERS_MAX) this.#offers.delete(this.#offers.keys().next().value!);
    return { PoolID, Pool: pool, Data: token === null ? {} : { [GATEWAY]: `${token}/${parsePrefix(pool).length}` } };
  }

  /** Reports whether Docker is about to create a network with this pool. */
  isOffered(id: string): boolean {
    return this.#offers.has(id);
  }

  /** Call this when Docker gets the subnet as an ordinary pool. */
  withdraw(subnet: string): void {
    this.#offers.delete(ID_PREFIX + subnet);
  }

  /** Returns the pool that CreateNetwork describes. Null: it is an ordinary one. */
  take({ Pool, Gateway, AuxAddresses }: PoolData): OpenPool | null {
    const [subnet, gateway] = [Pool ?? "", bareAddress(Gateway ?? "")];
    const isToken = PLACEHOLDERS.some((one) => one === subnet);
    const id = ID_PREFIX + (isToken ? gateway : subnet);
    const ipRange = this.#offers.get(id);
    if (!this.#offers.delete(id) && !(isToken && gateway !== "")) return null;
    const auxAddresses = Object.fromEntries(Object.entries(AuxAddresses ?? {}).map(([name, text]) => [name, bareAddress(text)]));
    const config = { subnet, ...(ipRange ? { ipRange } : {}), ...(gateway !== "" && { gateway }), auxAddresses };
    return { id, isIpv6: isIpv6(subnet), ...(!isToken && { config }) };
  }

  /** Docker's id of the network with this pool. */
  networkOf(id: string): string | undefined {
    return [...this.#records.networks].find(([, { pools }]) => pools?.some((one) => one.id === id))?.[0];
  }

  #newToken(placeholder: string): string {
    const { family, value } = parsePrefix(placeholder);
    for (;;) {
      const token = formatAddress({ family, value: value + BigInt(randomInt(1, TOKENS)) });
      if (!this.#offers.has(ID_PREFIX + token) && this.networkOf(ID_PREFIX + token) === undefined) return token;
    }
  }
}
