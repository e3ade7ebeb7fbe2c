// The keys of one pair, and the handshakes that replace them. It is pure: time and randomness are parameters, and the caller sends the
// messages and declares the keys. docs/handshake.md gives the reasons for the rules.
//
//   attempt ── a response ────────────────┐
//                                         ├──> current ── replaced ──> retired ── 10 s after the confirmation ──> erased
//   an initiation ──> next ── ESP arrives ┘
//
// This host only sends with `current`, and receives with all three. An initiation may be a replay, so it only ever changes `next`.
import type { EspAlgorithm } from "../../datapath/declarations.ts";
import type { CipherWish, HandshakeKind, HandshakeMessage } from "../../datapath/handshakes/envelope.ts";
import type { KeyMaterial } from "../../datapath/key-material.ts";
import { Initiator, Responder } from "./noise.ts";
import type { PairSecrets } from "./pair-secrets.ts";
import { keySpisOf, sessionSpiFrom, spiIn, spiPayload } from "./spis.ts";

/** For datagrams in flight. */
const RETIRED_MS = 10_000;
const RETIRED_MAX = 4;
/** For so long, an initiation that isn't the newest can't replace `next`. */
const NEXT_PROTECTED_MS = 5000;
const NEXT_MS = 60_000;
/** How long the host that leads insists on its own handshake. */
const INSIST_MS = 2000;
/** Keys that no handshake could replace are erased at this age. */
const KEYS_MAX_MS = 3 * 3_600_000;

export interface DirectionKey {
  readonly spi: number;
  readonly key: KeyMaterial;
}

/** The result of one handshake. */
export interface SessionKeys {
  /** Unique in this process. */
  readonly serial: number;
  readonly kind: HandshakeKind;
  readonly algorithm: EspAlgorithm;
  readonly in: DirectionKey;
  readonly out: DirectionKey;
  readonly madeMs: number;
}

/** A key from Noise's `Split()`, and its SPI. */
interface SplitKey {
  readonly spi: number;
  readonly key: Buffer;
}

/** What stays the same when a message is repeated. */
type MessageContent = Omit<HandshakeMessage, "timeMs">;

interface Attempt {
  readonly initiator: Initiator;
  readonly outSpi: number;
  readonly wish: CipherWish;
  readonly begunMs: number;
  /** When the peer's own initiation first arrived. */
  crossedMs: number | null;
}

interface Answered {
  readonly keys: SessionKeys;
  readonly initiation: Uint8Array;
  readonly response: MessageContent;
  /** When the peer last sent that initiation, as far as this host can tell it from a replay. */
  askedMs: number;
}

export type Outcome =
  | { readonly kind: "ignored" }
  /** The peer may still take this host for 0.7.0, and wait for an answer. Initiate towards the message's source. */
  | { readonly kind: "refused" }
  /** It is probably a replay, but the peer may also have moved while its clock went back. Test whether the peer still answers. */
  | { readonly kind: "doubted" }
  /** Send this to the message's source. */
  | { readonly kind: "repeated"; readonly reply: HandshakeMessage }
  /** The same, but first declare the keys, because `next` is new. */
  | { readonly kind: "answered"; readonly reply: HandshakeMessage }
  /** `current` is new. Declare it, and send something with it. */
  | { readonly kind: "completed" };

const IGNORED: Outcome = { kind: "ignored" };

/** The kinds of handshake that a host answers. It initiates the first. */
export type HandshakeKinds = readonly [HandshakeKind, ...HandshakeKind[]];

export interface SessionSources {
  kinds(): HandshakeKinds;
  /** Returns 32 new bytes. */
  random(): Buffer;
  nextSerial(): number;
  /** Returns a time for a message, which is later than all before it. */
  nextTimeMs(): number;
  /** Reports whether the peer may send with this SPI. */
  isSpiFree(spi: number): boolean;
  /** Reports whether this host's cipher uses the CPU's instructions for AES. Without them, ChaCha20-Poly1305 is faster. */
  hasFastAes(): boolean;
}

export class Session {
  readonly secrets: PairSecrets;
  readonly #sources: SessionSources;
  #spi: number;
  #attempt: Attempt | null = null;
  #next: Answered | null = null;
  #current: SessionKeys | null = null;
  /** When ESP first arrived under `current`. */
  #confirmedMs: number | null = null;
  /** The oldest come first. */
  #retired: SessionKeys[] = [];
  /** The times in the newest messages, each by its sender's clock. */
  #ownTimeMs: number | null = null;
  #peerTimeMs = -1;

  constructor(secrets: PairSecrets, sources: SessionSources) {
    this.secrets = secrets;
    this.#sources = sources;
    this.#spi = sessionSpiFrom(sources.random());
  }

  /** As relays know this host's datagrams to the peer. */
  get spi(): number {
    return this.#spi;
  }

  get current(): SessionKeys | null {
    return this.#current;
  }

  /** Whether the peer has shown that it has the current keys. */
  get isConfirmed(): boolean {
    return this.#confirmedMs !== null;
  }

  /** All keys under which ESP is accepted. */
  get accepted(): SessionKeys[] {
    return [...this.#retired, this.#current, this.#next?.keys].filter((keys) => keys !== null && keys !== undefined);
  }

  /** This host's handshake that has no response yet. */
  get attempt(): Pick<Attempt, "begunMs"> | null {
    return this.#attempt;
  }

  /** Whether the attempt or the current keys are of a kind that this host wouldn't make any more. */
  get isOfFormerKind(): boolean {
    const kinds = this.#sources.kinds();
    if (this.#attempt !== null) return this.#attempt.initiator.kind !== kinds[0];
    return this.#current !== null && !kinds.includes(this.#current.kind);
  }

  /** Starts a handshake, unless one of the right kind is in progress. */
  initiate(nowMs: number): void {
    const [kind] = this.#sources.kinds();
    if (this.#attempt?.initiator.kind === kind) return;
    this.#endAttempt();
    const outSpi = this.#freeSpi(this.#next?.keys.out.spi);
    const initiator = new Initiator(kind, this.secrets.asInitiator, () => this.#sources.random(), spiPayload(outSpi));
    const wish = this.#sources.hasFastAes() ? "either" : "chacha";
    this.#attempt = { initiator, outSpi, wish, begunMs: nowMs, crossedMs: null };
  }

  #endAttempt(): void {
    this.#attempt?.initiator.erase();
    this.#attempt = null;
  }

  /** Returns the attempt's message. Each copy has a new time, so that replays of earlier ones don't compete with it. */
  initiation(): HandshakeMessage | null {
    return this.#attempt === null ? null : this.#message(initiationOf(this.#attempt), true);
  }

  /** Starts a handshake with other SPIs, because a relay or the peer may use these for something else. */
  changeSpi(nowMs: number): void {
    this.#spi = sessionSpiFrom(this.#sources.random());
    this.#endAttempt();
    this.#retireNext();
    this.initiate(nowMs);
  }

  /** Returns an SPI for new outbound keys. It avoids those of retired keys if it can, because the peer may still need them. */
  #freeSpi(reserved: number | undefined): number {
    const free = keySpisOf(this.#spi).filter((spi) => spi !== this.#current?.out.spi && spi !== reserved);
    const lastUse = (spi: number): number => this.#retired.findLastIndex(({ out }) => out.spi === spi);
    return free.sort((a, b) => lastUse(a) - lastUse(b))[0]!;
  }

  #message(content: MessageContent, hasNewTime: boolean): HandshakeMessage {
    if (hasNewTime || this.#ownTimeMs === null) this.#ownTimeMs = this.#sources.nextTimeMs();
    return { ...content, timeMs: this.#ownTimeMs };
  }

  /** Takes a message whose envelope is authentic. `isFromElsewhere`: the keys work, and the peer isn't at the message's source. */
  receive(message: HandshakeMessage, nowMs: number, isFromElsewhere: boolean): Outcome {
    const { kind, type, timeMs } = message;
    const isNewest = timeMs > this.#peerTimeMs;
    this.#peerTimeMs = Math.max(this.#peerTimeMs, timeMs);
    const isAllowed = this.#sources.kinds().includes(kind);
    if (type === "response") return isAllowed ? this.#complete(message, nowMs) : IGNORED;
    // An answer would tell anybody with a recorded message that this host is at the address.
    if (!isNewest && isFromElsewhere) return { kind: "doubted" };
    if (isAllowed) return this.#answer(message, isNewest, nowMs);
    return isNewest && kind === "classic" ? { kind: "refused" } : IGNORED;
  }

  /** What answers a possible replay gets no new time, so that it can't be used to overtake a real message. */
  #answer({ kind, body: initiation, cipher: wish }: HandshakeMessage, isNewest: boolean, nowMs: number): Outcome {
    if (this.#next !== null && Buffer.compare(initiation, this.#next.initiation) === 0) {
      if (isNewest) this.#next.askedMs = nowMs;
      return { kind: "repeated", reply: this.#message(this.#next.response, isNewest) };
    }
    if (this.#insists(kind, nowMs)) return { kind: "repeated", reply: this.#message(initiationOf(this.#attempt!), isNewest) };
    const responder = Responder.read(kind, this.secrets.asResponder, initiation);
    const inSpi = responder === null ? null : this.#spiOfPeer(responder.payload);
    if (responder === null || inSpi === null || !this.#mayBeNext(inSpi, isNewest, nowMs)) return IGNORED;
    const outSpi = this.#freeSpi(this.#attempt?.outSpi);
    const response = responder.respond(() => this.#sources.random(), spiPayload(outSpi));
    if (response === null) return IGNORED;

    this.dropNext();
    this.#dropRetired((keys) => keys.in.spi === inSpi);
    const { initiatorKey, responderKey } = response.result;
    const cipher = this.#chooseCipher(wish);
    const keys = this.#keys({ kind, cipher }, { spi: inSpi, key: initiatorKey }, { spi: outSpi, key: responderKey }, nowMs);
    this.#next = { keys, initiation, response: { kind, type: "response", cipher, body: response.message }, askedMs: nowMs };
    return { kind: "answered", reply: this.#message(this.#next.response, isNewest) };
  }

  #chooseCipher(wish: CipherWish): CipherWish {
    if (wish !== "either") return wish;
    return this.#sources.hasFastAes() ? "aes" : "chacha";
  }

  /** Null: the payload names no SPI that the peer may use. */
  #spiOfPeer(payload: Buffer): number | null {
    const spi = spiIn(payload);
    return spi !== null && this.#sources.isSpiFree(spi) ? spi : null;
  }

  /** Reports whether this host sends its own initiation in place of a response. It gives way if the peer doesn't answer that. */
  #insists(kind: HandshakeKind, nowMs: number): boolean {
    if (this.#attempt?.initiator.kind !== kind || !this.secrets.leads) return false;
    this.#attempt.crossedMs ??= nowMs;
    return nowMs - this.#attempt.crossedMs < INSIST_MS;
  }

  /** An initiation with an earlier time is a replay, or the peer's clock has gone back. It is answered if that costs nothing. */
  #mayBeNext(inSpi: number, isNewest: boolean, nowMs: number): boolean {
    if (inSpi === this.#current?.in.spi) return false;
    if (isNewest) return true;
    const isNextProtected = this.#next !== null && nowMs - this.#next.askedMs < NEXT_PROTECTED_MS;
    return !isNextProtected && !this.#retired.some((keys) => keys.in.spi === inSpi);
  }

  #complete(response: HandshakeMessage, nowMs: number): Outcome {
    if (this.#attempt?.initiator.kind !== response.kind) return IGNORED;
    const result = this.#attempt.initiator.readResponse(response.body);
    const inSpi = result === null ? null : this.#spiOfPeer(result.payload);
    if (result === null || inSpi === null) return IGNORED;
    const outbound = { spi: this.#attempt.outSpi, key: result.initiatorKey };
    const keys = this.#keys(response, { spi: inSpi, key: result.responderKey }, outbound, nowMs);
    // If both handshakes complete, the hosts mustn't each change to the other's keys.
    this.#retireNext();
    this.#makeCurrent(keys);
    this.#dropRetired((retired) => retired.in.spi === inSpi);
    return { kind: "completed" };
  }

  #keys({ kind, cipher }: Pick<HandshakeMessage, "kind" | "cipher">, inbound: SplitKey, outbound: SplitKey, nowMs: number): SessionKeys {
    const algorithm = cipher === "chacha" ? "chacha20-poly1305" : this.secrets.algorithm;
    return {
      serial: this.#sources.nextSerial(),
      kind,
      algorithm,
      in: { spi: inbound.spi, key: this.secrets.espKey(inbound.key, algorithm) },
      out: { spi: outbound.spi, key: this.secrets.espKey(outbound.key, algorithm) },
      madeMs: nowMs,
    };
  }

  /** Notes that authentic ESP has arrived under these keys. If they are `next`, they become `current`. */
  heard(keys: SessionKeys, nowMs: number): void {
    if (keys === this.#next?.keys) {
      this.#next = null;
      this.#makeCurrent(keys);
    }
    if (keys === this.#current) this.#confirmedMs ??= nowMs;
  }

  #makeCurrent(keys: SessionKeys): void {
    if (this.#current !== null) this.#retire(this.#current);
    this.#current = keys;
    this.#confirmedMs = null;
    this.#endAttempt();
  }

  #retire(keys: SessionKeys): void {
    keys.out.key.destroy();
    this.#retired.push(keys);
    if (this.#retired.length > RETIRED_MAX) erase(this.#retired.shift()!);
  }

  #retireNext(): void {
    if (this.#next !== null) this.#retire(this.#next.keys);
    this.#next = null;
  }

  /** Erases the keys that an initiation has made and no ESP has confirmed. */
  dropNext(): void {
    if (this.#next !== null) erase(this.#next.keys);
    this.#next = null;
  }

  #dropRetired(isDropped: (keys: SessionKeys) => boolean): void {
    for (const keys of this.#retired.filter(isDropped)) erase(keys);
    this.#retired = this.#retired.filter((keys) => !isDropped(keys));
  }

  #dropCurrent(): void {
    if (this.#current !== null) erase(this.#current);
    this.#current = null;
    this.#confirmedMs = null;
  }

  /** Erases the keys whose time is over, and reports whether there were any. */
  expire(nowMs: number): boolean {
    const before = this.accepted.length;
    const isTooOld = (keys: SessionKeys): boolean => nowMs - keys.madeMs >= KEYS_MAX_MS;
    const isInFlightOver = this.#confirmedMs !== null && nowMs - this.#confirmedMs >= RETIRED_MS;
    this.#dropRetired((keys) => isInFlightOver || isTooOld(keys));
    if (this.#next !== null && (nowMs - this.#next.askedMs >= NEXT_MS || isTooOld(this.#next.keys))) this.dropNext();
    if (this.#current !== null && isTooOld(this.#current)) this.#dropCurrent();
    return this.accepted.length < before;
  }

  /** Erases all keys, and the attempt. */
  destroy(): void {
    this.#endAttempt();
    this.dropNext();
    this.#dropCurrent();
    this.#dropRetired(() => true);
  }
}

const initiationOf = ({ initiator, wish }: Attempt): MessageContent => ({
  kind: initiator.kind,
  type: "initiation",
  cipher: wish,
  body: initiator.message,
});

function erase(keys: SessionKeys): void {
  keys.in.key.destroy();
  keys.out.key.destroy();
}
