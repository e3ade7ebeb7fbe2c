// The members of the cluster as its store lists them, and what this host knows of each. Members that it knows nothing of yet count as alive
// and take no memory here, so a simulation can have thousands of hosts with thousands of members each.
import { invalidArgument } from "../base/errors.ts";
import type { SocketAddress } from "../net/socket-address.ts";
import type { MemberState, Standing } from "./claims.ts";
import { Digest } from "./digest.ts";
import { RoundTrip } from "./round-trips.ts";

const NUMBER_MAX = 2 ** 32 - 1;

export interface GossipMember {
  /** 1 to 2³² - 1, never given to another host. */
  readonly number: number;
  /** IPv4 or IPv6 in canonical form (src/net/address.ts), the preferred address first. */
  readonly addresses: readonly string[];
  readonly port: number;
  /** By address, where a router forwards another port. */
  readonly ports?: Readonly<Record<string, number>>;
  /** Whether nothing reaches its addresses, because it is behind a NAT. Answers go to wherever its newest datagram came from. */
  readonly isRoaming?: boolean;
  /** Whether hosts without UDP keep a TCP stream to it, so that it can probe them for others. */
  readonly isHub?: boolean;
  /** Its newest life, if the list contains it. Two hosts that know each other's life trust each other from the first datagram on. */
  readonly life?: number;
}

/** What this host knows about a member. */
export interface Known extends Standing {
  life: number;
  refutations: number;
  state: MemberState;
  /** By the clock that Gossip was given. */
  sinceMs: number;
  heardMs: number | null;
  /** How many probes in a row it has answered only over TCP. */
  tcpAnswers: number;
  /** How many probes in a row only others have got an answer to. */
  vouchedProbes: number;
  /** Answers others but not this host. */
  viaOthersOnly: boolean;
  roundTrip: RoundTrip;
  /** The address that the last answer came from; null: none has arrived yet. */
  address: string | null;
  /** For a roaming member: where its newest datagram came from; null: none has arrived yet. */
  place: SocketAddress | null;
  /** The newest datagram of the member. */
  newest: { readonly life: number; readonly count: number };
  revision: number;
  /** The member's own view of its health. */
  health: number;
}

/** From here on, something between the hosts drops UDP. A single answer over TCP may also mean that one of them has just started. */
const TCP_ANSWERS = 3;

export const isViaTcpOnly = ({ tcpAnswers }: Pick<Known, "tcpAnswers">): boolean => tcpAnswers >= TCP_ANSWERS;

export interface ListChange {
  /** Numbers that are no longer in the list. */
  readonly gone: readonly number[];
  /** Members for which the list has a newer life than was known. */
  readonly restarted: readonly GossipMember[];
}

export class Members {
  #list: readonly GossipMember[] = [];
  readonly #known = new Map<number, Known>();
  /** In the order of the next pings. */
  readonly #dead = new Set<number>();
  readonly #self: number;
  /** Of everything known about the other members. */
  readonly #digest = new Digest();
  #startedMs = 0;

  constructor(self: number) {
    this.#self = self;
  }

  /** By number; the host itself may be one of them. */
  get list(): readonly GossipMember[] {
    return this.#list;
  }

  /** The number of hosts, including this one. */
  get size(): number {
    return this.#list.length + (this.find(this.#self) === undefined ? 1 : 0);
  }

  get living(): number {
    return this.size - this.#dead.size;
  }

  /** Throws INVALID_ARGUMENT, and leaves the list unchanged, if a member is invalid. */
  setList(members: readonly GossipMember[], nowMs: number): ListChange {
    const sorted = isSorted(members) ? members : members.toSorted((a, b) => a.number - b.number);
    sorted.forEach(check);
    const before = this.#list;
    if (before.length === 0) this.#startedMs = nowMs;
    this.#list = sorted;
    const gone = before.map((one) => one.number).filter((number) => this.find(number) === undefined);
    for (const number of gone) {
      this.#known.delete(number);
      this.#dead.delete(number);
    }
    this.#digest.clear();
    for (const member of sorted) if (member.number !== this.#self) this.#digest.toggle(member.number, this.standing(member));
    const restarted: GossipMember[] = [];
    for (const [number, known] of this.#known) {
      const member = this.find(number)!;
      if (!member.addresses.includes(known.address ?? "")) known.address = null;
      if ((member.life ?? 0) > known.life) restarted.push(member);
    }
    return { gone, restarted };
  }

  find(number: number): GossipMember | undefined {
    let [low, high] = [0, this.#list.length - 1];
    while (low <= high) {
      const middle = (low + high) >> 1;
      const member = this.#list[middle]!;
      if (member.number === number) return member;
      if (member.number < number) low = middle + 1;
      else high = middle - 1;
    }
    return undefined;
  }

  standing(member: GossipMember): Standing {
    return this.#known.get(member.number) ?? { life: member.life ?? 0, refutations: 0, state: "alive" };
  }

  /** Returns what is known, read-only. */
  peek(member: GossipMember): Readonly<Known> {
    return this.#known.get(member.number) ?? this.#unheard(member);
  }

  /** Returns a writable state. Only setStanding may change the standing. */
  of(member: GossipMember): Known {
    return this.#known.getOrInsertComputed(member.number, () => this.#unheard(member));
  }

  setStanding(member: GossipMember, { life, refutations, state }: Standing, nowMs: number): void {
    const known = this.of(member);
    this.#digest.toggle(member.number, known);
    if (known.state !== state) known.sinceMs = nowMs;
    Object.assign(known, { life, refutations, state });
    this.#digest.toggle(member.number, known);
    if (state === "dead") this.#dead.add(member.number);
    else this.#dead.delete(member.number);
  }

  /** Returns a digest of everything known, including a claim about this host itself. */
  digestWith(own: Standing): Digest {
    const digest = this.#digest.copy();
    digest.toggle(this.#self, own);
    return digest;
  }

  /** Reports whether this host can send anything to the member, or could when it last heard it. */
  isWithinReach(member: GossipMember): boolean {
    return !member.isRoaming || this.peek(member).heardMs !== null;
  }

  isDead(number: number): boolean {
    return this.#dead.has(number);
  }

  /** Returns the dead member whose turn it is. */
  nextDead(): GossipMember | undefined {
    const [number] = this.#dead;
    if (number === undefined) return undefined;
    this.#dead.delete(number);
    this.#dead.add(number);
    return this.find(number);
  }

  /** Returns up to `count` different members at random: other hosts that aren't dead and that `isFit` accepts. */
  draw(count: number, random: () => number, isFit: (member: GossipMember) => boolean = () => true): GossipMember[] {
    const drawn: GossipMember[] = [];
    const length = this.#list.length;
    const consider = (index: number): void => {
      const member = this.#list[index % length]!;
      if (member.number === this.#self || this.#dead.has(member.number) || drawn.includes(member) || !isFit(member)) return;
      drawn.push(member);
    };
    if (length === 0) return drawn;
    for (let tries = 4 * count; tries > 0 && drawn.length < count; tries--) consider(Math.floor(random() * length));
    // Few are suitable, so the random choice may have missed them.
    const start = Math.floor(random() * length);
    for (let index = start; index < start + length && drawn.length < count; index++) consider(index);
    return drawn;
  }

  /** Returns a member that is probably nearby: the best of four. */
  drawNear(random: () => number, isFit: (member: GossipMember) => boolean): GossipMember | undefined {
    const distance = (member: GossipMember): number => this.#known.get(member.number)?.roundTrip.ms ?? Number.POSITIVE_INFINITY;
    return this.draw(4, random, isFit).reduce<GossipMember | undefined>(
      (best, one) => (best === undefined || distance(one) < distance(best) ? one : best),
      undefined,
    );
  }

  #unheard(member: GossipMember): Known {
    return {
      life: member.life ?? 0,
      refutations: 0,
      state: "alive",
      sinceMs: this.#startedMs,
      heardMs: null,
      tcpAnswers: 0,
      vouchedProbes: 0,
      viaOthersOnly: false,
      roundTrip: new RoundTrip(),
      address: null,
      place: null,
      newest: { life: 0, count: 0 },
      revision: 0,
      health: 0,
    };
  }
}

const isSorted = (members: readonly GossipMember[]): boolean =>
  members.every((one, index) => index === 0 || members[index - 1]!.number <= one.number);

function check(member: GossipMember, index: number, all: readonly GossipMember[]): void {
  const { number, addresses, port } = member;
  const refuse = (rule: string): never => {
    throw invalidArgument(`invalid member ${number} of the cluster: ${rule}`);
  };
  if (!Number.isInteger(number) || number < 1 || number > NUMBER_MAX) refuse(`its number must be 1 to ${NUMBER_MAX}`);
  if (all[index - 1]?.number === number) refuse("another member has this number; use a different number for each");
  if (addresses.length === 0) refuse("it has no address; set an IPv4 or IPv6 address at which the others reach it");
  if (!Number.isInteger(port) || port < 1 || port > 65_535) refuse(`its port is ${port}; use 1 to 65535`);
}
