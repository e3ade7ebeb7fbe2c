// The key services of a cluster on a simulated network (key-world.ts).
import type { PeerAbility, PeerPath } from "../../../src/keys/key-service.ts";
import { roamingAddress } from "../../../src/net/roaming-address.ts";
import { random } from "../random.ts";
import { SimHost, seedSecret, World } from "./key-world.ts";
import { type NatKind, SimRouter } from "./sim-router.ts";

export interface Member {
  readonly host: SimHost;
  readonly number: number;
  readonly isRoaming: boolean;
}

export const idOf = (number: number): string => String(number).padStart(32, "0");
export const KEEPS: NatKind = { shifts: false, admits: "place" };
export const OPEN: NatKind = { shifts: false, admits: "anybody" };
export const LOOSE: NatKind = { shifts: false, admits: "address" };
export const SHIFTS: NatKind = { shifts: true, admits: "place" };

/** A cluster of servers that relay, and of laptops behind routers. */
export class Cluster {
  readonly world: World;
  readonly members: Member[] = [];
  readonly relays = new Set<Member>();

  /** The members that have the TCP fallback. */
  hasTcpFallback: (member: Member) => boolean = () => false;

  constructor(seed: number) {
    this.world = new World(random(seed));
  }

  async server(isRelay = true): Promise<Member> {
    const number = this.members.length + 1;
    const member = { host: new SimHost(this.world, `192.0.2.${number}`), number, isRoaming: false };
    if (isRelay) this.relays.add(member);
    member.host.relay.mbit = isRelay ? 50 : 0;
    return await this.#add(member);
  }

  async laptop(kind: NatKind): Promise<Member> {
    const number = this.members.length + 1;
    const host = new SimHost(this.world, `10.0.${number}.15`);
    this.world.routers.set(host.address, new SimRouter(`198.51.100.${number}`, kind));
    return await this.#add({ host, number, isRoaming: true });
  }

  async #add(member: Member): Promise<Member> {
    this.members.push(member);
    await member.host.start();
    return member;
  }

  nameOf({ host, number, isRoaming }: Member): string {
    return isRoaming ? roamingAddress(number, 4) : host.address;
  }

  /** All get each other's keys, and know who relays. */
  async meet(): Promise<void> {
    for (const one of this.members) {
      for (const other of this.members) {
        if (one === other || one.host.keys!.hasPeer(this.nameOf(other))) continue;
        const pair = [one.number, other.number].sort().join();
        const seed = Uint8Array.from({ length: 32 }, (_, i) => pair.charCodeAt(i % pair.length) + i);
        const secret = seedSecret(seed, idOf(one.number), idOf(other.number));
        await one.host.setClusterPeer(this.nameOf(other), secret);
      }
      await this.tell(one);
    }
  }

  /** Fails as long as the disk does. */
  async start(one: Member): Promise<void> {
    await one.host.start().catch(() => one.host.crash());
    if (one.host.keys !== null) await this.tell(one);
  }

  async tell(one: Member): Promise<void> {
    const abilities = new Map<string, PeerAbility>();
    for (const other of this.members.filter((member) => member !== one)) {
      const name = this.nameOf(other);
      const apart = one.isRoaming && other.isRoaming;
      const canStream = !apart && [one, other].every(this.hasTcpFallback);
      abilities.set(name, { apart, relays: this.relays.has(other), nearby: [], ...(canStream && { streamMember: other.number }) });
    }
    await one.host.keys!.setAbilities(abilities);
  }

  pathOf(from: Member, to: Member): PeerPath {
    return from.host.keys!.peers().find(({ address }) => address === this.nameOf(to))!.path;
  }

  /** Seconds until both have heard each other, with a datagram in each of them. */
  async talk(one: Member, other: Member, seconds: number): Promise<number> {
    const counts = [one.host.received.length, other.host.received.length];
    for (let second = 1; second <= seconds; second++) {
      one.host.send(this.nameOf(other));
      other.host.send(this.nameOf(one));
      await this.world.second();
      if (one.host.received.length > counts[0]! && other.host.received.length > counts[1]!) return second;
    }
    return Number.POSITIVE_INFINITY;
  }

  /** The same, but `to` only answers. */
  async ping(from: Member, to: Member, seconds: number): Promise<number> {
    const counts = [from.host.received.length, to.host.received.length];
    for (let second = 1; second <= seconds; second++) {
      from.host.send(this.nameOf(to));
      if (to.host.received.length > counts[1]!) to.host.send(this.nameOf(from));
      await this.world.second();
      if (from.host.received.length > counts[0]!) return second;
    }
    return Number.POSITIVE_INFINITY;
  }

  async pass(seconds: number, ...pairs: readonly (readonly [Member, Member])[]): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      for (const [one, other] of pairs) {
        one.host.send(this.nameOf(other));
        other.host.send(this.nameOf(one));
      }
      await this.world.second();
    }
  }
}
