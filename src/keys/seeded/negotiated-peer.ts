// A host of the cluster, which may be too old for handshakes. This chooses between the two kinds of keys, and passes everything else on.
//
//   seeded ─── both rows list the feature, or the peer initiates ──────────────────────> handshake
//          <── a manager says that the peer's row lacks it, and no handshake succeeds ───
//
// So silence alone never causes a fallback.
import { KeyMaterial } from "../../datapath/key-material.ts";
import type { SocketAddress } from "../../net/socket-address.ts";
import { type HandshakeHost, HandshakePeer } from "../handshake/handshake-peer.ts";
import { PairSecrets } from "../handshake/pair-secrets.ts";
import type { SeedSecret } from "../key-service.ts";
import type { PathSeeker } from "../paths/path-host.ts";
import type { Peer, PeerEvent } from "../peer.ts";
import { type SeededHost, SeededPeer } from "./seeded-peer.ts";
import { type Choice, choicePut, HANDSHAKES, readChoice } from "./stored-choice.ts";

/** A row may be out of date, so the peer gets this long to answer a handshake. If it does, that row never causes a fallback. */
const TEST_MS = 3000;

export interface NegotiatingHost extends SeededHost, HandshakeHost {
  /** Begins a new epoch for seeded keys. */
  nextEpoch(): Promise<number>;
  /** Undefined: it is unknown. */
  rowsListHandshake(address: string): boolean | undefined;
}

export class NegotiatedPeer implements Peer {
  readonly address: string;
  readonly claims: readonly string[];
  readonly #host: NegotiatingHost;
  readonly #vxlanPort: number;
  readonly #secret: SeedSecret;
  #inner: Peer;
  /** Undefined: it hasn't been read yet. */
  #choice: Choice | null | undefined;
  #isChoiceStored = true;
  /** The newest time in an initiation. */
  #peerTimeMs = 0;
  /** The handshake that tests a peer whose row lacks the feature, and how many had succeeded before it. */
  #test: { readonly begunMs: number; readonly confirmations: number | null } | null = null;

  constructor(host: NegotiatingHost, address: string, vxlanPort: number, secret: SeedSecret) {
    this.address = address;
    this.#host = host;
    this.#vxlanPort = vxlanPort;
    this.#secret = secret;
    this.#inner = secret.handshake === undefined ? this.#seeded() : this.#handshaking(null);
    this.claims = this.#inner.claims;
  }

  /** Each kind of peer erases its own seed. */
  #secretCopy(): SeedSecret {
    return { ...this.#secret, seed: new KeyMaterial(this.#secret.seed.copy()) };
  }

  #seeded(): Peer {
    return new SeededPeer(this.#host, this.address, this.#vxlanPort, this.#secretCopy());
  }

  #handshaking(remote: SocketAddress | null): Peer {
    return new HandshakePeer(this.#host, this.address, this.#vxlanPort, this.#secretCopy(), remote);
  }

  get #isSeeded(): boolean {
    return this.#inner instanceof SeededPeer;
  }

  get #rowsListFeature(): boolean | undefined {
    return this.#host.rowsListHandshake(this.address);
  }

  async renew(): Promise<void> {
    if (this.#choice === undefined) this.#choice = await readChoice(this.#host, this.address, this.#secret.seed);
    if (!this.#isSeeded) return await this.#inner.renew();
    if (this.#choice?.keys === "handshake" || this.#rowsListFeature === true) return await this.#upgrade();
    const { peerSender } = new PairSecrets(this.#secret, this.address, this.#host.underlayAddresses);
    await this.#host.datapath.expectHandshakes(this.address, peerSender);
    await this.#inner.renew();
  }

  /** A full disk doesn't keep a pair on seeded keys. */
  async #upgrade(): Promise<void> {
    if (this.#choice?.keys !== "handshake") {
      this.#host.log("info", "the pair's keys now come from handshakes", { peer: this.address });
      this.#choice = HANDSHAKES;
      await this.#storeChoice().catch(() => {});
    }
    await this.#replace(this.#handshaking(this.#inner.view.remote));
  }

  async #fallBack(): Promise<void> {
    // This process may already have used the pair's seeded keys.
    await this.#host.nextEpoch();
    const ignoredUntilMs = Math.max(this.#peerTimeMs, Date.parse(this.#host.clock.nowIso()));
    const choice: Choice = { keys: "fallen-back", ignoredUntilMs };
    await this.#host.put([choicePut(this.address, this.#secret.seed, choice)]);
    this.#choice = choice;
    this.#host.log("warn", "the peer has an older version again, so the pair has lost its forward secrecy", { peer: this.address });
    await this.#replace(this.#seeded());
    await this.#inner.announce?.();
  }

  async #storeChoice(): Promise<void> {
    this.#isChoiceStored = false;
    await this.#host.put([choicePut(this.address, this.#secret.seed, this.#choice!)]);
    this.#isChoiceStored = true;
  }

  async #replace(next: Peer): Promise<void> {
    const former = this.#inner;
    await former.stop().catch(() => {});
    this.#inner = next;
    this.#test = null;
    try {
      await next.renew();
    } finally {
      former.destroy();
      this.#host.directory.changed();
    }
  }

  async event(event: PeerEvent): Promise<boolean> {
    if (event.kind !== "handshake") return await this.#inner.event(event);
    const { type, timeMs } = event.message;
    this.#peerTimeMs = Math.max(this.#peerTimeMs, timeMs);
    if (this.#isSeeded) {
      const isReplay = this.#choice?.keys === "fallen-back" && timeMs <= this.#choice.ignoredUntilMs;
      if (type !== "initiation" || isReplay) return true;
      await this.#upgrade();
    }
    return this.isStale || (await this.#inner.event(event));
  }

  async tick(): Promise<void> {
    if (!this.#isChoiceStored) await this.#storeChoice().catch(() => {});
    if (!this.#isSeeded) await this.#testPeer();
    else if (this.#rowsListFeature === true) await this.#upgrade();
    if (!this.isStale) await this.#inner.tick();
  }

  async #testPeer(): Promise<void> {
    const nowMs = this.#host.clock.monotonicMs();
    const { index: confirmations } = this.#inner.view;
    const isRowWrong = this.#test !== null && this.#test.confirmations !== confirmations;
    if (isRowWrong && this.#rowsListFeature !== true) return;
    if (this.#rowsListFeature !== false) {
      this.#test = null;
    } else if (this.#test === null) {
      this.#test = { begunMs: nowMs, confirmations };
      await this.#inner.rotate();
    } else if (nowMs - this.#test.begunMs >= TEST_MS) {
      await this.#fallBack();
    }
  }

  get view(): Peer["view"] {
    return this.#choice?.keys === "fallen-back" ? { ...this.#inner.view, hasFallenBack: true } : this.#inner.view;
  }

  get isStale(): boolean {
    return this.#inner.isStale;
  }

  get isUnstored(): boolean {
    return this.#inner.isUnstored === true;
  }

  get roams(): boolean {
    return this.#inner.roams;
  }

  get directPlace(): SocketAddress | null {
    return this.#inner.directPlace;
  }

  get seeker(): PathSeeker | null {
    return this.#inner.seeker;
  }

  lose(): void {
    this.#inner.lose();
  }

  async announce(): Promise<void> {
    await this.#inner.announce?.();
  }

  sinceMs(association: string): number | null {
    return this.#inner.sinceMs(association);
  }

  rotate(): Promise<void> {
    return this.#inner.rotate();
  }

  stop(): Promise<void> {
    return this.#inner.stop();
  }

  destroy(): void {
    this.#inner.destroy();
    this.#secret.seed.destroy();
  }
}
