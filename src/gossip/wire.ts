// The text of a gossip datagram, which seal.ts encrypts. All numbers are big-endian.
//
//    0  kind           1   ping 1, ack 2, ask 3, nack 4, news 5, connect 6 (open a TCP stream for ESP to the sender)
//    1  health         1   of the sender: 0 is good
//    2  count          6   grows with each datagram of the sender's life
//    8  life           4   the sender's incarnation
//   12  refutations    4
//   16  to             4   the member it is addressed to
//   20  to's life      4   as the sender knows it; 0: unknown
//   24  sequence       4   chosen for a ping or an ask, repeated in the answer
//   28  target         4   ask: whom to ping; ack and nack: who was pinged
//   32  revision       8   the newest revision of the cluster's store that the sender has
//   40  claims        17 each: member 4, life 4, refutations 4, state 1 (alive 0, suspect 1, dead 2), accuser 4
import type { Claim, MemberState } from "./claims.ts";

/** The longest datagram, including seal.ts's 34 bytes: it fits every path that carries IPv6, even in a tunnel of 1,450 bytes. */
export const DATAGRAM_BYTES_MAX = 1400;
const SEAL_BYTES = 34;
const HEAD_BYTES = 40;
export const CLAIM_BYTES = 17;
export const CLAIMS_MAX = Math.floor((DATAGRAM_BYTES_MAX - SEAL_BYTES - HEAD_BYTES) / CLAIM_BYTES);

const KINDS = ["ping", "ack", "ask", "nack", "news", "connect"] as const;
const STATES: readonly MemberState[] = ["alive", "suspect", "dead"];

export type Kind = (typeof KINDS)[number];

export interface Message {
  readonly kind: Kind;
  readonly health: number;
  readonly count: number;
  readonly life: number;
  readonly refutations: number;
  readonly to: number;
  readonly toLife: number;
  readonly sequence: number;
  readonly target: number;
  readonly revision: number;
  readonly claims: readonly Claim[];
}

/** `claims` has at most CLAIMS_MAX entries. */
export function encodeMessage(message: Message): Buffer {
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + message.claims.length * CLAIM_BYTES);
  bytes[0] = KINDS.indexOf(message.kind) + 1;
  bytes[1] = message.health;
  bytes.writeUIntBE(message.count, 2, 6);
  bytes.writeUInt32BE(message.life, 8);
  bytes.writeUInt32BE(message.refutations, 12);
  bytes.writeUInt32BE(message.to, 16);
  bytes.writeUInt32BE(message.toLife, 20);
  bytes.writeUInt32BE(message.sequence, 24);
  bytes.writeUInt32BE(message.target, 28);
  bytes.writeBigUInt64BE(BigInt(message.revision), 32);
  message.claims.forEach((claim, index) => {
    writeClaim(bytes, HEAD_BYTES + index * CLAIM_BYTES, claim);
  });
  return bytes;
}

/** Returns "unknown" for a kind that a newer version may have, and "malformed" for anything that no version sends. */
export function decodeMessage(bytes: Buffer): Message | "unknown" | "malformed" {
  const kind = KINDS[(bytes[0] ?? 0) - 1];
  if (kind === undefined) return "unknown";
  if (bytes.length < HEAD_BYTES) return "malformed";
  const claims = decodeClaims(bytes.subarray(HEAD_BYTES));
  const revision = Number(bytes.readBigUInt64BE(32));
  if (claims === null || !Number.isSafeInteger(revision)) return "malformed";
  return {
    kind,
    health: bytes.readUInt8(1),
    count: bytes.readUIntBE(2, 6),
    life: bytes.readUInt32BE(8),
    refutations: bytes.readUInt32BE(12),
    to: bytes.readUInt32BE(16),
    toLife: bytes.readUInt32BE(20),
    sequence: bytes.readUInt32BE(24),
    target: bytes.readUInt32BE(28),
    revision,
    claims,
  };
}

export function writeClaim(bytes: Buffer, at: number, claim: Claim): void {
  bytes.writeUInt32BE(claim.member, at);
  bytes.writeUInt32BE(claim.life, at + 4);
  bytes.writeUInt32BE(claim.refutations, at + 8);
  bytes[at + 12] = STATES.indexOf(claim.state);
  bytes.writeUInt32BE(claim.accuser, at + 13);
}

/** Returns null unless `bytes` consists of whole claims with known states. */
export function decodeClaims(bytes: Buffer): Claim[] | null {
  if (bytes.length % CLAIM_BYTES !== 0) return null;
  const claims: Claim[] = [];
  for (let at = 0; at < bytes.length; at += CLAIM_BYTES) {
    const state = STATES[bytes.readUInt8(at + 12)];
    if (state === undefined) return null;
    claims.push({
      member: bytes.readUInt32BE(at),
      life: bytes.readUInt32BE(at + 4),
      refutations: bytes.readUInt32BE(at + 8),
      state,
      accuser: bytes.readUInt32BE(at + 13),
    });
  }
  return claims;
}
