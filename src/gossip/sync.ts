// Now and then two members compare everything they know over TCP, because one of them may have missed some news. If their digests are
// equal, nothing else is sent, so the cost doesn't grow with the cluster as long as nothing happens.
//
//    0  version   1   1
//    1  digest    8   of all claims (digest.ts)
//    9  claims    17 each, as in wire.ts; none: only the digests are compared
//
//   A → B   A's digest
//   B → A   B's digest; if it differs, also B's claims
//   A → B   A's digest and claims, unless the digests are equal by now
import { backOff } from "../base/backoff.ts";
import type { Claim } from "./claims.ts";
import type { GossipStreams } from "./datagrams.ts";
import type { GossipMember, Members } from "./members.ts";
import type { Tuning } from "./tuning.ts";
import type { Verdicts } from "./verdicts.ts";
import { CLAIM_BYTES, decodeClaims, writeClaim } from "./wire.ts";

const VERSION = 1;
const DIGEST_AT = 1;
const DIGEST_BYTES = 8;
const CLAIMS_AT = DIGEST_AT + DIGEST_BYTES;
/** Larger clusters exchange less often, so a period of many changes doesn't cost each host more than in smaller ones. */
const STRETCH_MEMBERS = 32;
const FIRST_PAUSE_MS = 1000;
/** Long enough for a suspect to refute, and shorter than any suspicion. */
const REPEAT_MS = 3000;

export interface SyncParts {
  readonly tuning: Tuning;
  readonly self: number;
  readonly members: Members;
  readonly verdicts: Verdicts;
  readonly streams: Pick<GossipStreams, "isOpen" | "open">;
  readonly random: () => number;
  readonly sync: (member: number, states: Uint8Array) => Promise<Uint8Array>;
  readonly nowMs: () => number;
  /** Called after a member's states were stored. */
  readonly merged: () => void;
}

export class Sync {
  readonly #parts: SyncParts;
  #dueMs = Number.POSITIVE_INFINITY;
  /** Whether this host has learned the states since it started. */
  #hasLearned = false;
  #pauseMs = FIRST_PAUSE_MS;

  constructor(parts: SyncParts) {
    this.#parts = parts;
  }

  get dueMs(): number {
    return this.#dueMs;
  }

  /** Call this when the list of members changed. The first exchange comes soon after there are others. */
  listChanged(nowMs: number): void {
    const { members, random } = this.#parts;
    if (this.#dueMs === Number.POSITIVE_INFINITY && members.size > 1) this.#dueMs = nowMs + random() * FIRST_PAUSE_MS;
  }

  /** Makes the next exchange come soon, because the partner may not have known everything yet. */
  repeatSoon(nowMs: number): void {
    this.#dueMs = nowMs + REPEAT_MS;
  }

  tick(nowMs: number): void {
    if (nowMs < this.#dueMs) return;
    const { members, random, streams } = this.#parts;
    if (this.#hasLearned) this.#dueMs = nowMs + this.#intervalMs();
    else {
      this.#dueMs = nowMs + this.#pauseMs;
      this.#pauseMs = backOff(this.#pauseMs, this.#intervalMs());
    }
    // A host without UDP may only reach those to which it has a stream.
    const [streamed] = streams.open().length === 0 ? [] : members.draw(1, random, (one) => !one.isRoaming && streams.isOpen(one.number));
    // A host that considers all others dead is the one that was cut off.
    const partner = streamed ?? members.draw(1, random, ({ isRoaming }) => !isRoaming)[0] ?? members.nextDead();
    if (partner !== undefined) void this.with(partner);
  }

  /**
   * Exchanges states with a member. A failure has no consequences: probes find the reason, and the next exchange is with another member.
   */
  async with(partner: GossipMember): Promise<void> {
    const { sync, members } = this.#parts;
    try {
      const answer = decode(await sync(partner.number, this.#encode(false)));
      if (answer === null || members.find(partner.number) === undefined) return;
      this.#merge(answer.claims);
      this.#hasLearned = true;
      this.#parts.merged();
      if (answer.claims.length > 0 && !answer.digest.equals(this.#digest())) await sync(partner.number, this.#encode(true));
    } catch {}
  }

  /** Returns the answer to a member's states. It is empty for a malformed request. */
  answer(states: Uint8Array): Uint8Array {
    const request = decode(states);
    if (request === null) return new Uint8Array();
    this.#merge(request.claims);
    return this.#encode(request.claims.length === 0 && !request.digest.equals(this.#digest()));
  }

  #merge(claims: readonly Claim[]): void {
    const { verdicts, nowMs } = this.#parts;
    for (const claim of claims) {
      // After a network split, each side considers the other dead. So this starts as a suspicion, which gives the other side's members time
      // to refute. A host that has just started knows no better, and believes it.
      verdicts.hear(claim.state === "dead" && this.#hasLearned ? { ...claim, state: "suspect" } : claim, nowMs());
    }
  }

  #encode(isWhole: boolean): Buffer {
    const claims = isWhole ? this.#claims() : [];
    const bytes = Buffer.alloc(CLAIMS_AT + claims.length * CLAIM_BYTES);
    bytes[0] = VERSION;
    bytes.set(this.#digest(), DIGEST_AT);
    claims.forEach((claim, index) => {
      writeClaim(bytes, CLAIMS_AT + index * CLAIM_BYTES, claim);
    });
    return bytes;
  }

  #digest(): Buffer {
    const bytes = Buffer.alloc(DIGEST_BYTES);
    this.#parts.members.digestWith(this.#parts.verdicts.ownClaim()).write(bytes, 0);
    return bytes;
  }

  /** Everything this host knows, without accusers: the receiver didn't see the missed answers itself. */
  #claims(): Claim[] {
    const { members, self, verdicts } = this.#parts;
    const claims = [verdicts.ownClaim()];
    for (const member of members.list) {
      const { life, refutations, state } = members.standing(member);
      if (member.number !== self && life > 0) claims.push({ member: member.number, life, refutations, state, accuser: 0 });
    }
    return claims;
  }

  #intervalMs(): number {
    const { tuning, members } = this.#parts;
    return tuning.syncIntervalMs * (1 + Math.max(0, Math.ceil(Math.log2(members.size / STRETCH_MEMBERS))));
  }
}

function decode(bytes: Uint8Array): { readonly digest: Buffer; readonly claims: readonly Claim[] } | null {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  if (buffer.length < CLAIMS_AT || buffer[0] !== VERSION) return null;
  const claims = decodeClaims(buffer.subarray(CLAIMS_AT));
  return claims === null ? null : { digest: buffer.subarray(DIGEST_AT, CLAIMS_AT), claims };
}
