// Two hosts that make handshakes, on a simulated network (key-world.ts). They are static peers, or for hybrid ones hosts of a cluster.
import { expect } from "vitest";
import type { HandshakeKind } from "../../../src/datapath/handshakes/envelope.ts";
import { random } from "../random.ts";
import { isHandshake, type Sent, SimHost, seedSecret, World } from "./key-world.ts";

export const SEED = Uint8Array.from({ length: 32 }, (_, i) => i * 7 + 1);

export class HandshakePair {
  readonly world: World;
  /** It leads, because its name is smaller. */
  readonly a: SimHost;
  readonly b: SimHost;

  private constructor(seed: number) {
    this.world = new World(random(seed));
    this.a = new SimHost(this.world, "10.9.0.1");
    this.b = new SimHost(this.world, "10.9.0.2");
  }

  /** Both initiations are still on the wire. */
  static async begin(seed = 1, kind: HandshakeKind = "classic"): Promise<HandshakePair> {
    const pair = new HandshakePair(seed);
    for (const host of pair.hosts) {
      host.rekeyS = 43_200;
      await host.start();
      const { address } = pair.otherThan(host);
      if (kind === "classic") await host.keys!.setPeer(address, 4789, seedSecret(SEED));
      else await host.setClusterPeer(address, seedSecret(SEED, host.address, address));
      host.copy = await host.store.list("");
    }
    return pair;
  }

  static async working(seed = 1, kind: HandshakeKind = "classic"): Promise<HandshakePair> {
    const pair = await HandshakePair.begin(seed, kind);
    await pair.pass(15);
    return pair;
  }

  get hosts(): SimHost[] {
    return [this.a, this.b];
  }

  otherThan(host: SimHost): SimHost {
    return host === this.a ? this.b : this.a;
  }

  async pass(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) await this.world.second();
  }

  /** Sends a datagram in each direction. */
  send(): void {
    for (const host of this.hosts) host.send(this.otherThan(host).address);
  }

  get receivedCount(): number {
    return this.a.received.length + this.b.received.length;
  }

  /** Reports whether a datagram in each direction arrives, while no time passes. */
  async talks(): Promise<boolean> {
    await this.world.exchange();
    const before = this.receivedCount;
    this.send();
    await this.world.exchange();
    return this.receivedCount === before + 2;
  }

  /** Returns after how many seconds of traffic both directions work. `meanwhile` runs before each second. */
  async secondsToTalk(meanwhile: () => Promise<void> = async () => {}): Promise<number> {
    for (let seconds = 0; seconds < 120; seconds++) {
      await meanwhile();
      if (await this.talks()) return seconds;
      await this.world.second();
    }
    return Number.POSITIVE_INFINITY;
  }

  /** Delivers the oldest datagram on the wire, and lets the receiver act on it. */
  async deliverOne(): Promise<void> {
    for (const sent of this.world.wire.splice(0, 1)) await this.deliver(sent);
  }

  async deliver(sent: Sent): Promise<void> {
    this.world.deliver(sent);
    await this.world.settle();
  }

  /** Sends a datagram back to its sender, as if the peer had sent it. */
  reflect(sent: Sent): Promise<void> {
    return this.deliver({ ...sent, from: sent.to, to: sent.from });
  }

  get recordedHandshakes(): Sent[] {
    return this.world.recorded.filter(isHandshake);
  }

  /** `isRestored`: with the state directory from before the first handshake. */
  async restart(host: SimHost, isRestored = false): Promise<void> {
    host.crash();
    await this.world.settle();
    if (isRestored) await host.restore(host.copy!);
    await host.start();
  }

  /** What has made the current keys of a and of b. */
  get kinds(): (HandshakeKind | undefined)[] {
    return this.hosts.map(({ keys }) => keys!.peers()[0]!.handshake);
  }

  /** The key with which the host sends. */
  keyOf(host: SimHost): string | undefined {
    return host
      .standing()
      .find(({ declared }) => declared.current)
      ?.key.toString("hex");
  }

  /** No key and nonce have occurred twice, and each payload was delivered at most once, to the other host. */
  expectSafe(): void {
    expect(this.world.violations).toEqual([]);
    for (const { received, address } of this.hosts) {
      expect(new Set(received).size).toBe(received.length);
      expect(received.filter((payload) => payload.startsWith(`${address}#`))).toEqual([]);
    }
  }
}
