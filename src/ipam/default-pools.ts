// Default subnets, for networks whose user specifies none. IPv6 subnets are /64s of the host's own unique local prefix (RFC 4193):
// fd00::/8, a stored random number of 40 bits, and 16 bits for the network.
//
// A host can't see which addresses lie behind its default route, so IPv4 subnets come from 10.52.0.0 to 10.63.255.255, which others don't
// use by default:
//
//   10.0 to 10.49          the VPCs of AWS, Azure, Oracle, Hetzner and Vultr, DigitalOcean's anchor addresses, Swarm, k3s, VPN servers
//   10.64 and above        Mullvad, podman, Kubernetes, the VPCs of DigitalOcean, Google and IBM
//   172.17 to 172.31       Docker, AWS's default VPC
//   192.168                home routers, Docker
//
// The other pools are for hosts that route all of 10.0.0.0/8 elsewhere, or have filled the first ones.
import { invalidArgument, WeftError } from "../base/errors.ts";
import { option, type Phrase, say } from "../diagnostics/diagnostic.ts";
import { addressBits, type Family } from "../net/address.ts";
import { type Prefix, parsePrefix, prefixesOverlap, subPrefix } from "../net/prefix.ts";
import { PrefixSet } from "../net/prefix-set.ts";
import { describeReserved, type ReservedPrefix } from "./reserved-prefixes.ts";

/** "local" for networks of this host, "global" for networks that span several hosts. */
export type AddressSpace = "local" | "global";

interface DefaultPool {
  readonly base: Prefix;
  /** Prefix length of the subnets that it is divided into. */
  readonly length: number;
}

const pool = (base: string, length: number): DefaultPool => ({ base: parsePrefix(base), length });

const DOCKER_POOLS: readonly DefaultPool[] = [
  pool("172.17.0.0/16", 16),
  pool("172.18.0.0/16", 16),
  pool("172.19.0.0/16", 16),
  pool("172.20.0.0/14", 16),
  pool("172.24.0.0/14", 16),
  pool("172.28.0.0/14", 16),
  pool("192.168.0.0/16", 20),
];

const IPV4_POOLS: Readonly<Record<AddressSpace, readonly DefaultPool[]>> = {
  local: [pool("10.56.0.0/14", 20), pool("10.52.0.0/14", 20), pool("172.16.128.0/17", 20), ...DOCKER_POOLS],
  global: [pool("10.60.0.0/14", 24), pool("10.0.0.0/8", 24)],
};

const isOf = (pools: readonly DefaultPool[], subnet: Prefix): boolean =>
  pools.some(({ base, length }) => subnet.length === length && prefixesOverlap(base, subnet));

/** Reports whether a network of this host could have got the subnet without `--subnet`, from Weft or from Docker. */
export const isDefaultSubnet = (subnet: Prefix): boolean => isOf(IPV4_POOLS.local, subnet);

/** The same for Docker alone, with its default pools. */
export const isDockersSubnet = (subnet: Prefix): boolean => isOf(DOCKER_POOLS, subnet);

const ULA_SUBNET_LENGTH = 64;

/** The /48 prefix with this global id of 40 bits, in hexadecimal (RFC 4193 section 3.1). */
function ulaPrefix(globalId: string): Prefix {
  return { family: 6, value: ((0xfdn << 40n) | BigInt(`0x${globalId}`)) << 80n, length: 48 };
}

/** A prefix that a subnet must not overlap. `what` follows the prefix in a message. */
export type Taken = Pick<ReservedPrefix, "prefix" | "what">;

/** How many of the prefixes that fill the pools a message names. */
const TAKEN_NAMED = 4;

/** Thrown if all default pools are in use. */
export class PoolsTaken extends WeftError {
  readonly #taken: string;

  constructor(taken: readonly Taken[]) {
    const largest = [...taken].sort((a, b) => a.prefix.length - b.prefix.length);
    const named = largest.slice(0, TAKEN_NAMED).map(describeReserved);
    const rest = taken.length - named.length;
    const list = [...named, ...(rest > 0 ? [`${rest} more`] : [])].join("; ");
    super(
      "RESOURCE_EXHAUSTED",
      say`all predefined address pools have been fully subnetted: taken by ${list}; choose a free subnet with ${option("subnet")} or remove networks`,
    );
    this.#taken = list;
  }

  /** Returns the error's message. For a PoolsTaken, it ends with `advice`, for networks whose subnet can't be set with --subnet. */
  static explain(error: unknown, advice: Phrase): Phrase {
    return error instanceof PoolsTaken ? say`all default subnets are taken by ${error.#taken}; ${advice}` : say`${error as Error}`;
  }
}

/**
 * Returns the first default subnet that overlaps nothing in `taken`. It also avoids `yielding` if possible: if no subnet is left, the first
 * group is ignored, then the second, and so on. `length`: the user has requested any subnet of this size (`--subnet 0.0.0.0/24`).
 */
export function chooseDefaultSubnet(
  space: AddressSpace,
  family: Family,
  taken: readonly Taken[],
  globalId: string,
  length?: number,
  yielding: readonly (readonly Taken[])[] = [],
): Prefix {
  const pools = family === 4 ? IPV4_POOLS[space] : [{ base: ulaPrefix(globalId), length: ULA_SUBNET_LENGTH }];
  const usable = pools.filter(({ base }) => length === undefined || length >= base.length);
  if (usable.length === 0 || (length !== undefined && length > addressBits(family))) {
    const largest = Math.min(...pools.map(({ base }) => base.length));
    throw invalidArgument(`no default address pool has a /${length}: the largest is a /${largest}; choose a subnet yourself`);
  }
  const near = (entries: readonly Taken[]): Taken[] =>
    entries.filter(({ prefix }) => usable.some(({ base }) => prefixesOverlap(prefix, base)));
  const firm = near(taken);
  const groups = yielding.map(near).filter((group) => group.length > 0);
  for (let gone = 0; gone <= groups.length; gone++) {
    const reserved = new PrefixSet([...firm, ...groups.slice(gone).flat()]);
    for (const { base, length: usual } of usable) {
      const free = firstFree(base, length ?? usual, reserved);
      if (free !== null) return free;
    }
  }
  throw new PoolsTaken(firm);
}

/** Returns the first subnet of `length` in `base` that doesn't overlap a reserved one. Each overlap skips all of that. */
function firstFree(base: Prefix, length: number, reserved: PrefixSet<Taken>): Prefix | null {
  const hostBits = BigInt(addressBits(base.family) - length);
  const count = 1n << BigInt(length - base.length);
  for (let n = 0n; n < count;) {
    const candidate = subPrefix(base, length, n);
    const hit = reserved.overlapping(candidate)?.prefix;
    if (hit === undefined) return candidate;
    const end = hit.value + (1n << BigInt(addressBits(base.family) - hit.length));
    const next = (end - base.value) >> hostBits;
    n = next > n ? next : n + 1n;
  }
  return null;
}
