import { beforeEach, describe, expect, it } from "vitest";
import { sealEnvelopes } from "../../../../src/datapath/handshakes/envelope.ts";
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
import { PART_PROTECTED_MS } from "../../../../src/datapath/handshakes/part-buffer.ts";
import {
  datagramAt,
  forgerOf,
  hybridMessageAt,
  messageAt,
  partsAt,
  SESSION_SPI,
  senderOf,
} from "../../../support/encryption/handshake-messages.ts";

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
    for (let at = 0; at < datagram.length; at++) {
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

describe("the parts of a hybrid message", () => {
  const [first, second] = partsAt(A, TIME_MS);

  /** Returns the messages that the datagrams complete. */
  const completed = (datagrams: readonly Uint8Array[], nowMs = 0): unknown[] =>
    datagrams.flatMap((datagram) => filter.admit(datagram, nowMs)?.message ?? []);

  it.each(["initiation", "response"] as const)("give the %s in either order, and have the length of any other part", (type) => {
    const message = hybridMessageAt(TIME_MS, 0, type);
    const parts = sealEnvelopes(A, SESSION_SPI, message);
    expect(parts.map(({ length }) => length)).toEqual([678, 678]);
    expect(completed(parts)).toEqual([message]);
    expect(completed(parts.toReversed())).toEqual([message]);
  });

  it("may come from different repetitions, and the last gives the time", () => {
    expect(completed([first, partsAt(A, TIME_MS + 1)[1]])).toEqual([hybridMessageAt(TIME_MS + 1)]);
  });

  it("aren't completed by a replay of an earlier repetition between them", () => {
    const [laterFirst, laterSecond] = partsAt(A, TIME_MS + 1);
    expect(completed([laterFirst, second, laterSecond])).toEqual([hybridMessageAt(TIME_MS + 1)]);
  });

  it("are both needed each time", () => {
    expect(completed([first, first, second, second, second])).toHaveLength(1);
  });

  it("don't mix with those of another message", () => {
    expect(completed([first, partsAt(A, TIME_MS, 1)[1]])).toEqual([]);
  });

  it("wait in a buffer for each sender", () => {
    const [firstOfB, secondOfB] = partsAt(B, TIME_MS);
    expect(completed([first, secondOfB])).toEqual([]);
    expect(completed([second, firstOfB])).toHaveLength(2);
  });

  it("wait one at a time", () => {
    expect(completed([first, partsAt(A, TIME_MS + 1, 1)[0], second])).toEqual([]);
  });

  it("are copied, because the engine reuses its memory", () => {
    const reused = Uint8Array.from(first);
    completed([reused]);
    reused.fill(0);
    expect(completed([second])).toEqual([hybridMessageAt(TIME_MS)]);
  });

  it("are neither completed nor displaced by a part with any changed byte", () => {
    const later = partsAt(A, TIME_MS + 1)[1];
    const changed = Array.from(later, (byte, at) => Uint8Array.from(later).with(at, byte ^ 1));
    completed([first]);
    for (const [at, datagram] of changed.entries()) expect(completed([datagram], at), `byte ${at}`).toEqual([]);
    expect(completed([second], changed.length)).toEqual([hybridMessageAt(TIME_MS)]);
  });

  it("are neither displaced nor used up by replays", () => {
    const replays = [...partsAt(A, 1, 1), ...partsAt(A, TIME_MS, 2), first];
    expect(completed([first, ...Array(100).fill(replays).flat(), second])).toEqual([hybridMessageAt(TIME_MS)]);
  });

  it("give way to a sender whose clock has gone back", () => {
    completed([first]);
    expect(completed(partsAt(A, 1, 1), PART_PROTECTED_MS)).toEqual([hybridMessageAt(1, 1)]);
  });

  it("count once for the limits of replays", () => {
    completed([first, second]);
    expect(completed(Array(100).fill([first, second]).flat())).toHaveLength(REPEATS_PER_SENDER_S);
    expect(
      completed(
        Array(100)
          .fill(partsAt(A, 1, 1))
          .flat(),
      ),
    ).toHaveLength(EARLIER_PER_SENDER_S);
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
