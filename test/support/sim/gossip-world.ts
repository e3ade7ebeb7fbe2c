// Hosts with gossip over a network that delays, loses and is cut; time is moved by hand. A host can be down, or be stopped for a while,
// like a process that gets no processor: its timers run late then, and before it reads what has arrived in the meantime, as in Node.
import { setImmediate as turn } from "node:timers/promises";
import type { GossipStreams } from "../../../src/gossip/datagrams.ts";
import { Gossip } from "../../../src/gossip/gossip.ts";
import type { GossipMember } from "../../../src/gossip/members.ts";
import type { Ring } from "../../../src/gossip/seal.ts";
import type { Tuning } from "../../../src/gossip/tuning.ts";
import type { MemberChange } from "../../../src/gossip/verdicts.ts";
import type { Random } from "../random.ts";
import { EventQueue } from "./gossip-events.ts";

const PORT = 7946;
const STREAM_LEASE_MS = 60_000;

export interface WorldOptions {
  readonly tuning?: Partial<Tuning>;
  /** Fraction of datagrams that are lost. */
  readonly loss?: number;
  /** Whether TCP connections work where datagrams can pass. */
  readonly hasTcp?: boolean;
  /** Whether the list of members includes their lives. */
  readonly listsLives?: boolean;
  /** Members behind a NAT. The list has their private addresses, but others only reach them at the source address of their datagrams. */
  readonly roaming?: readonly number[];
  /** The members that hosts without UDP keep a stream to. Absent: there are no streams. */
  readonly hubs?: readonly number[];
  /** The one-way delay between two hosts. */
  readonly delayMs?: (from: number, to: number) => number;
}

export interface Seen extends MemberChange {
  readonly atMs: number;
  readonly observer: number;
}

export interface Sent {
  readonly from: number;
  readonly to: number;
  readonly datagram: Uint8Array;
}

export const addressOf = (number: number): string =>
  number % 2 === 0 ? `10.${number >> 16}.${(number >> 8) & 255}.${number & 255}` : `fd00::${number.toString(16)}`;

export const ringAt = (position: number): Ring => ({
  position,
  keys: [position - 1, position, position + 1].map((n) => new Uint8Array(32).fill(n)) as unknown as Ring["keys"],
});

export class GossipWorld {
  readonly random: Random;
  readonly hosts: SimHost[] = [];
  readonly seen: Seen[] = [];
  members: readonly GossipMember[];
  bytes = 0;
  nowMs = 0;
  loss: number;
  /** Sees each datagram that is sent. */
  tap: (sent: Sent) => void = () => {};
  /** Whether traffic from one host reaches another. */
  passes: (from: number, to: number) => boolean = () => true;
  /** The same for datagrams only. */
  udpPasses: (from: number, to: number) => boolean = () => true;
  /** The same for the first packet of a TCP connection. */
  tcpConnects: (from: number, to: number) => boolean = () => true;
  /** Until when streams stay, by "from to". */
  readonly #streams = new Map<string, number>();
  readonly #events = new EventQueue();
  readonly #numbers = new Map<string, number>();
  readonly #options: WorldOptions;
  #isPromised = false;

  constructor(random: Random, size: number, options: WorldOptions = {}) {
    this.random = random;
    this.#options = options;
    this.loss = options.loss ?? 0;
    this.members = Array.from({ length: size }, (_, index) => ({
      number: index + 1,
      addresses: [addressOf(index + 1)],
      port: PORT,
      ...(options.hubs?.includes(index + 1) && { isHub: true }),
      ...(options.listsLives === false ? {} : { life: 1 }),
    }));
    for (const { number, addresses } of this.members) this.#numbers.set(addresses[0]!, number);
    this.members = this.members.map((member) =>
      options.roaming?.includes(member.number) ? { ...member, addresses: ["10.0.2.15"], isRoaming: true } : member,
    );
    for (const { number } of this.members) this.hosts.push(new SimHost(this, number, options.tuning ?? {}));
    for (const host of this.hosts) host.start(1);
  }

  host(number: number): SimHost {
    return this.hosts[number - 1]!;
  }

  at(atMs: number, event: () => void): void {
    this.#events.add(atMs, event);
  }

  send(from: SimHost, datagram: Uint8Array, address: string): void {
    this.bytes += datagram.length;
    const number = this.#numbers.get(address) ?? 0;
    this.tap({ from: from.number, to: number, datagram });
    const to = this.hosts[number - 1];
    if (to === undefined || !this.passes(from.number, to.number) || !this.udpPasses(from.number, to.number)) return;
    if (this.random.chance(this.loss)) return;
    this.at(this.nowMs + this.#delayMs(from.number, to.number), () => to.arrive(datagram, addressOf(from.number)));
  }

  /** What `answer` returns on the other host, after the time that the connection takes. Fails unless both directions work. */
  async call<T>(from: number, to: number, answer: (host: SimHost) => T): Promise<T> {
    const delayMs = this.#delayMs(from, to);
    return await new Promise((resolve, reject) => {
      this.at(this.nowMs + 3 * delayMs, () => {
        const host = this.host(to);
        const isOpen = this.#connects(from, to) && host.isRunning;
        this.#isPromised = true;
        if (isOpen) resolve(answer(host));
        else reject(new Error("no connection"));
      });
    });
  }

  #connects(from: number, to: number): boolean {
    const { hasTcp = true, roaming = [] } = this.#options;
    return hasTcp && !roaming.includes(to) && this.passes(from, to) && this.passes(to, from) && this.tcpConnects(from, to);
  }

  get streamCount(): number {
    return [...this.#streams.values()].filter((untilMs) => untilMs > this.nowMs).length;
  }

  streamsOf(own: number): GossipStreams {
    const isUp = (from: number, to: number): boolean => (this.#streams.get(`${from} ${to}`) ?? 0) > this.nowMs && this.#connects(from, to);
    const isOpen = (member: number): boolean => (isUp(own, member) || isUp(member, own)) && this.host(member).gossip !== null;
    return {
      isOpen,
      open: () => (this.#streams.size === 0 ? [] : this.members.map(({ number }) => number).filter(isOpen)),
      send: (datagram, member) => this.at(this.nowMs + 1, () => this.host(member).gossip?.receive(datagram, "stream")),
      need: (member) => {
        if (this.#options.hubs === undefined || member === own || !this.#connects(own, member)) return;
        this.at(this.nowMs + 3 * this.#delayMs(own, member), () => {
          const wasOpen = isOpen(member);
          this.#streams.set(`${own} ${member}`, this.nowMs + STREAM_LEASE_MS);
          if (!wasOpen) this.host(own).gossip?.streamOpened(member);
        });
      },
    };
  }

  async run(forMs: number): Promise<void> {
    const endMs = this.nowMs + forMs;
    for (let next = this.#events.takeBefore(endMs); next !== undefined; next = this.#events.takeBefore(endMs)) {
      this.nowMs = next.atMs;
      next.event();
      if (!this.#isPromised) continue;
      this.#isPromised = false;
      await turn();
    }
    this.nowMs = endMs;
  }

  /** Hosts that are up but have a wrong view of another host that is up, as "observer: member is state". */
  mistakes(): string[] {
    const up = this.hosts.filter((host) => host.gossip !== null);
    return up.flatMap((host) =>
      host
        .gossip!.members()
        .filter(({ number, state }) => (state === "alive") !== (this.host(number).gossip !== null))
        .map(({ number, state }) => `${host.number}: ${number} is ${state}`),
    );
  }

  #delayMs(from: number, to: number): number {
    return this.#options.delayMs?.(from, to) ?? 0.2 + this.random.below(1000) / 1000;
  }
}

export class SimHost {
  readonly number: number;
  gossip: Gossip | null = null;
  /** Lives that it adopted because others knew it by a higher one. */
  readonly lives: number[] = [];
  /** How often it has run. */
  wakes = 0;
  readonly #world: GossipWorld;
  readonly #tuning: Partial<Tuning>;
  #wakeMs = 0;
  #stoppedMs = 0;

  constructor(world: GossipWorld, number: number, tuning: Partial<Tuning>) {
    this.#world = world;
    this.number = number;
    this.#tuning = tuning;
  }

  get isRunning(): boolean {
    return this.gossip !== null && this.#world.nowMs >= this.#stoppedMs;
  }

  start(life: number): void {
    const world = this.#world;
    const gossip: Gossip = new Gossip({
      self: { number: this.number, life },
      ring: ringAt(1),
      clock: { monotonicMs: () => world.nowMs },
      random: () => world.random.below(2 ** 32) / 2 ** 32,
      send: (datagram, address) => world.send(this, datagram, address),
      streams: world.streamsOf(this.number),
      reach: (member) => world.call(this.number, member, () => true),
      sync: async (member, states) => {
        const answer = await world.call(this.number, member, (host) => host.gossip!.answerSync(this.number, states));
        world.bytes += states.length + answer.length;
        return answer;
      },
      onChange: (change) => world.seen.push({ ...change, observer: this.number, atMs: world.nowMs }),
      onLife: (taken) => this.lives.push(taken),
      wakeAt: (atMs) => this.#wakeAt(atMs),
      tuning: this.#tuning,
    });
    this.gossip = gossip;
    gossip.setMembers(world.members);
  }

  crash(): void {
    this.gossip = null;
  }

  /** Suspends the process for a while. */
  stop(forMs: number): void {
    this.#stoppedMs = this.#world.nowMs + forMs;
  }

  arrive(datagram: Uint8Array, from: string): void {
    // Slightly later than timers that have waited as long.
    if (this.#world.nowMs < this.#stoppedMs) this.#world.at(this.#stoppedMs + 0.01, () => this.arrive(datagram, from));
    else this.gossip?.receive(datagram, { address: from, port: PORT });
  }

  #wakeAt(atMs: number): void {
    this.#wakeMs = atMs;
    const gossip = this.gossip;
    const wake = (): void => {
      if (this.#wakeMs !== atMs || (gossip !== null && this.gossip !== gossip)) return;
      if (this.#world.nowMs < this.#stoppedMs) this.#world.at(this.#stoppedMs, wake);
      else {
        this.wakes++;
        this.gossip?.tick();
      }
    };
    if (Number.isFinite(atMs)) this.#world.at(Math.max(atMs, this.#world.nowMs), wake);
  }
}
