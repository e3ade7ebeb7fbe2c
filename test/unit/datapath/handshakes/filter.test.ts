import { beforeEach, describe, expect, it } from "vitest";
import { ENVELOPE_BYTES } from "../../../../src/datapath/handshakes/envelope.ts";
import {
  COPIES_MS,
  EARLIER_PER_S,
  EARLIER_PER_SENDER_S,
  FORGERIES_AT_ONCE,
  FORGERIES_PER_S,
  FORGERIES_PER_SENDER_S,
  HandshakeFilter,
  REPEATS_PER_S,
  REPEATS_PER_SENDER_S,
  SOURCES_MAX,
  SOURCES_MS,
} from "../../../../src/datapath/handshakes/filter.ts";
import { datagramAt, forgerOf, messageAt, senderOf } from "../../../support/encryption/handshake-messages.ts";

const A = senderOf(1);
const B = senderOf(2);
const TIME_MS = 1_700_000_000_000;
const FLOODER = -1;

let filter: HandshakeFilter;
beforeEach(() => {
  filter = new HandshakeFilter();
  filter.expect("a", A);
  filter.expect("b", B);
});

/** Returns how many of `count` copies pass. */
function passing(datagram: Uint8Array, count: number, nowMs: number, source: number = 0): number {
  let passed = 0;
  for (let i = 0; i < count; i++) if (filter.admit(datagram, nowMs, source) !== null) passed++;
  return passed;
}

/** Expects many more senders, and admits a first message of each at time 0. Returns how many of their messages pass later. */
function passingOfMany(timeMs: number, nowMs: number): number {
  const senders = Array.from({ length: 100 }, (_, i) => senderOf(100 + i));
  for (const sender of senders) {
    filter.expect(sender.id, sender);
    filter.admit(datagramAt(sender, TIME_MS), 0);
  }
  return senders.reduce((sum, sender) => sum + passing(datagramAt(sender, timeMs), 100, nowMs), 0);
}

describe("senders", () => {
  it("names the peer of a valid message", () => {
    expect(filter.admit(datagramAt(B, TIME_MS), 0)).toEqual({ peer: "b", senderId: B.id, message: messageAt(TIME_MS) });
  });

  it("refuses strangers, other lengths, and a change of any byte", () => {
    const datagram = datagramAt(A, TIME_MS);
    expect(filter.admit(datagramAt(senderOf(3), TIME_MS), 0)).toBeNull();
    expect(filter.admit(datagram.subarray(0, -1), 0)).toBeNull();
    expect(filter.admit(new Uint8Array(0), 0)).toBeNull();
    for (let at = 0; at < ENVELOPE_BYTES; at++) {
      const changed = Uint8Array.from(datagram);
      changed[at]! ^= 1;
      expect(filter.admit(changed, 0), `byte ${at}`).toBeNull();
    }
  });

  it("forgets a sender that is removed or replaced", () => {
    filter.expect("a", null);
    filter.expect("b", senderOf(3));
    expect(filter.admit(datagramAt(A, TIME_MS), 0)).toBeNull();
    expect(filter.admit(datagramAt(B, TIME_MS), 0)).toBeNull();
    expect(filter.admit(datagramAt(senderOf(3), TIME_MS), 0)?.peer).toBe("b");
  });

  it.each([
    { removed: "a", left: "c" },
    { removed: "c", left: "a" },
  ])("keeps an id for $left after $removed, which shared it, is removed", ({ removed, left }) => {
    filter.expect("c", A);
    filter.expect(removed, null);
    expect(filter.admit(datagramAt(A, TIME_MS), 0)?.peer).toBe(left);
  });

  it("keeps the limits of a sender that is set again", () => {
    passing(datagramAt(A, TIME_MS), 100, 0);
    filter.expect("a", senderOf(1));
    expect(passing(datagramAt(A, TIME_MS), 1, 0)).toBe(0);
  });
});

describe("replays", () => {
  it("passes each later time, whatever is replayed", () => {
    for (let i = 0; i < 500; i++) {
      expect(passing(datagramAt(A, TIME_MS + i), 1, 0)).toBe(1);
      passing(datagramAt(A, TIME_MS), 100, 0);
    }
  });

  it("limits the same time for each sender", () => {
    const datagram = datagramAt(A, TIME_MS);
    expect(passing(datagram, 1000, 0)).toBe(1 + REPEATS_PER_SENDER_S);
    expect(passing(datagram, 1000, 500)).toBe(REPEATS_PER_SENDER_S / 2);
    expect(passing(datagram, 1000, 60_000)).toBe(REPEATS_PER_SENDER_S);
  });

  it("limits the same time in all, but not the copies of a new message", () => {
    passing(datagramAt(A, TIME_MS), 100, COPIES_MS);
    expect(passingOfMany(TIME_MS, COPIES_MS)).toBe(REPEATS_PER_S);
    expect(passing(datagramAt(A, TIME_MS + 1), 8, COPIES_MS)).toBe(8);
  });

  it("limits earlier times for each sender, and goes on passing them", () => {
    filter.admit(datagramAt(A, TIME_MS), 0);
    expect(passing(datagramAt(A, 1), 1000, 0)).toBe(EARLIER_PER_SENDER_S);
    expect(passing(datagramAt(A, 2), 1000, 1000)).toBe(EARLIER_PER_SENDER_S);
  });

  it("limits earlier times in all", () => {
    expect(passingOfMany(1, 0)).toBe(EARLIER_PER_S);
  });
});

describe("forgeries", () => {
  const forgery = datagramAt(forgerOf(A), 2 * TIME_MS);

  it("neither moves a sender's time nor uses up its replays", () => {
    filter.admit(datagramAt(A, TIME_MS), 0);
    for (const timeMs of [1, TIME_MS, 2 * TIME_MS]) passing(datagramAt(forgerOf(A), timeMs), 50, 0);
    expect(passing(datagramAt(A, 1), 100, 0)).toBe(EARLIER_PER_SENDER_S);
    expect(passing(datagramAt(A, TIME_MS), 100, 0)).toBe(REPEATS_PER_SENDER_S);
    expect(passing(datagramAt(A, TIME_MS + 1), 1, 0)).toBe(1);
  });

  it("computes a limited number of MACs", () => {
    let macs = 0;
    filter.expect("a", null);
    filter.expect("a", {
      id: A.id,
      get macKey(): Uint8Array {
        macs++;
        return A.macKey;
      },
    });
    let source = 0;
    for (let nowMs = 0; nowMs < 1000; nowMs++) {
      for (let i = 0; i < 100; i++) filter.admit(forgery, nowMs, source++);
    }
    const bySources = SOURCES_MAX * (1000 / SOURCES_MS);
    expect(macs).toBeGreaterThan(FORGERIES_PER_S);
    expect(macs).toBeLessThanOrEqual(FORGERIES_PER_S + FORGERIES_AT_ONCE + 2 * FORGERIES_PER_SENDER_S + bySources);
  });

  it("passes the sender from another address than the flood's", () => {
    passing(forgery, 1000, 0, FLOODER);
    expect(passing(datagramAt(A, TIME_MS), 1, 0, FLOODER)).toBe(0);
    expect(passing(datagramAt(A, TIME_MS), 8, 0, 1)).toBe(8);
  });

  it("passes other senders during a flood from all addresses", () => {
    for (let source = 0; source < 1000; source++) filter.admit(forgery, 0, source);
    expect(passing(datagramAt(B, TIME_MS), 8, 0)).toBe(8);
  });

  it("charges nothing for unknown ids", () => {
    passing(datagramAt(senderOf(3), TIME_MS), 1000, 0);
    expect(passing(datagramAt(A, TIME_MS), 1, 0)).toBe(1);
  });
});
