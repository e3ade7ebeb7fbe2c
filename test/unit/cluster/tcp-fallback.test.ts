// The streams of the TCP fallback: their format, their window, and when they begin and end.
import { Duplex } from "node:stream";
import { setImmediate as turn } from "node:timers/promises";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { HostStreams } from "../../../src/cluster/tcp-fallback/host-streams.ts";
import { RecordReader } from "../../../src/cluster/tcp-fallback/record-reader.ts";
import { SendWindow, WINDOW_MAX_BYTES } from "../../../src/cluster/tcp-fallback/send-window.ts";
import { isStreamAddress, OWN_STREAM_ADDRESS, streamAddress } from "../../../src/net/stream-address.ts";
import { encodeAcknowledgement, encodeRecord, recordsIn } from "../../../src/net/stream-records.ts";

it("gives each host an address that is recognised as a stream's", () => {
  for (const member of [1, 65_536, 2 ** 32 - 1]) expect(isStreamAddress(streamAddress(member).address)).toBe(true);
  expect(isStreamAddress(OWN_STREAM_ADDRESS)).toBe(true);
  for (const other of ["100::1", "100.0.0.1", "100:0:0:10::1"]) expect(isStreamAddress(other), other).toBe(false);
});

it("finds the same records and acknowledgements wherever the chunks end", async () => {
  const parts = fc.array(fc.oneof(fc.uint8Array({ minLength: 1, maxLength: 40 }), fc.nat(1000)));
  const property = fc.property(parts, fc.iterator(fc.integer({ min: 1, max: 30 }), { minLength: Infinity }), (sent, sizes) => {
    const bytes = Buffer.concat(sent.map((part) => (typeof part === "number" ? encodeAcknowledgement(part) : encodeRecord(part))));
    const reader = new RecordReader();
    const received: Uint8Array[] = [];
    let acknowledged = 0;
    for (let at = 0; at < bytes.length;) {
      const size = sizes.next().value!;
      acknowledged += reader.push(bytes.subarray(at, at + size));
      at += size;
      if (size % 2 === 0 || at >= bytes.length)
        for (const { datagrams } of recordsIn(reader.take())) received.push(Uint8Array.from(datagrams));
    }
    expect(received).toEqual(sent.filter((part) => typeof part !== "number"));
    expect(acknowledged).toBe(sent.reduce<number>((sum, part) => sum + (typeof part === "number" ? part : 0), 0));
  });
  await fc.assert(property, { seed: 1 });
});

it("frees only the chunks whose records it has handed out", () => {
  const datagrams = [1, 2, 3].map((byte) => Buffer.alloc(20_000, byte));
  const bytes = Buffer.concat(datagrams.map(encodeRecord));
  const reader = new RecordReader();
  const chunks: Buffer[] = [];
  const received: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += 15_003) {
    chunks.push(Buffer.from(Uint8Array.from(bytes.subarray(at, at + 15_003)).buffer));
    reader.push(chunks.at(-1)!);
    for (const record of recordsIn(reader.take())) received.push(record.datagrams);
  }
  expect(received).toEqual(datagrams);
  expect(chunks.map(({ length }) => length)).toEqual([0, 0, 0, 0]);
});

describe("the window", () => {
  /** Sends as fast as the window allows over a link with an endless queue. Returns what the last second was like. */
  function saturate(window: SendWindow, link: { mbit: number; roundTripMs: number }, startMs = 0): { mbit: number; waitedMs: number } {
    const WRITE_BYTES = 16_000;
    const inFlight: { readonly sentMs: number; readonly answeredMs: number }[] = [];
    let freeMs = startMs;
    let lastSecond: number[] = [];
    for (let nowMs = startMs; nowMs < startMs + 5000 || inFlight.length > 0; nowMs += 0.25) {
      if (nowMs === startMs + 4000) lastSecond = [];
      while (inFlight.length > 0 && inFlight[0]!.answeredMs <= nowMs) {
        const { sentMs } = inFlight.shift()!;
        if (nowMs < startMs + 5000) lastSecond.push(nowMs - sentMs);
        window.acknowledged(WRITE_BYTES, nowMs);
      }
      while (window.room > 0 && nowMs < startMs + 5000) {
        freeMs = Math.max(freeMs, nowMs) + (WRITE_BYTES * 8) / (link.mbit * 1000);
        inFlight.push({ sentMs: nowMs, answeredMs: freeMs + link.roundTripMs });
        window.sent(WRITE_BYTES, nowMs);
      }
    }
    return { mbit: (lastSecond.length * WRITE_BYTES * 8) / 1e6, waitedMs: Math.max(...lastSecond) };
  }

  it.each([
    { mbit: 40, roundTripMs: 20, mostMs: 90 },
    { mbit: 300, roundTripMs: 20, mostMs: 80 },
    { mbit: 100, roundTripMs: 150, mostMs: 600 },
    { mbit: 1000, roundTripMs: 0.5, mostMs: 8 },
  ])("fills $mbit Mbit/s with a round trip of $roundTripMs ms, and keeps the queue short", (link) => {
    const { mbit, waitedMs } = saturate(new SendWindow(), link);
    expect(mbit).toBeGreaterThan(0.95 * link.mbit);
    expect(waitedMs).toBeLessThan(link.mostMs);
  });

  it("follows a route that has become longer", () => {
    const window = new SendWindow();
    saturate(window, { mbit: 300, roundTripMs: 1 });
    window.sent(100, 6000);
    window.acknowledged(100, 6040);
    expect(saturate(window, { mbit: 300, roundTripMs: 40 }, 7000).mbit).toBeGreaterThan(285);
  });

  it("has room for a transfer's first bursts on a long path", () => {
    const window = new SendWindow();
    window.sent(100, 0);
    window.acknowledged(100, 250);
    expect(window.room).toBeGreaterThan(1_000_000);
  });

  it("keeps its size through quiet rounds", () => {
    const window = new SendWindow();
    saturate(window, { mbit: 300, roundTripMs: 20 });
    for (let nowMs = 6000; nowMs < 9000; nowMs += 100) {
      window.sent(100, nowMs);
      window.acknowledged(100, nowMs + 20);
    }
    const bytesPerRoundTrip = 750_000;
    expect(window.room).toBeGreaterThan(3 * bytesPerRoundTrip);
  });

  it("follows a path that has become slower", () => {
    const window = new SendWindow();
    saturate(window, { mbit: 300, roundTripMs: 20 });
    expect(saturate(window, { mbit: 40, roundTripMs: 20 }, 6000).waitedMs).toBeLessThan(90);
  });

  it("doesn't grow by acknowledgements of what wasn't sent", () => {
    const window = new SendWindow();
    const { room } = window;
    for (let nowMs = 0; nowMs < 100; nowMs++) window.acknowledged(WINDOW_MAX_BYTES, nowMs);
    expect(window.room).toBe(room);
  });
});

describe("the streams to one host", () => {
  function streamsTo({ canConnect = true } = {}) {
    const state = { nowMs: 0, asked: 0, room: null as number | null, sockets: [] as Duplex[], closed: [] as string[] };
    const timers: (() => void)[] = [];
    const writes: { readonly socket: Duplex; readonly bytes: Buffer }[] = [];
    const socket = (): Duplex =>
      new Duplex({
        read: () => {},
        write(chunk, _encoding, done) {
          writes.push({ socket: this, bytes: Buffer.from(chunk) });
          done();
        },
      });
    const streams = new HostStreams({
      clock: { monotonicMs: () => state.nowMs },
      timers: {
        after: (_, run) => {
          timers.push(run);
          return () => {};
        },
      },
      hasTransfers: true,
      connect: () => {
        if (canConnect) state.sockets.push(socket());
        return state.sockets.at(-1) ?? null;
      },
      askToConnect: () => state.asked++,
      receive: async () => {},
      roomChanged: (bytes) => {
        state.room = bytes;
      },
      opened: () => {},
      closed: (reason) => state.closed.push(reason),
    });
    const answer = async (bytes = 0): Promise<void> => {
      state.sockets.at(-1)!.push(encodeAcknowledgement(bytes));
      await turn();
    };
    const pass = (seconds: number, isNeeded: boolean): void => {
      for (let second = 0; second < seconds; second++) {
        state.nowMs += 1000;
        streams.tick();
        if (isNeeded) streams.need();
      }
    };
    /** Sends a short record, which is acknowledged after this time. */
    const exchange = async (ms: number): Promise<void> => {
      streams.sender!.send(RECORD);
      state.nowMs += ms;
      await answer(RECORD.length);
    };
    return { state, streams, timers, writes, answer, exchange, pass, socket };
  }

  const RECORD = encodeRecord(Buffer.from("ping"));

  it("acknowledges a short record together with its answer, or else after a delay", async () => {
    const { state, streams, timers, writes } = streamsTo();
    streams.need();
    state.sockets[0]!.push(RECORD);
    await turn();
    streams.sender!.send(RECORD);
    state.sockets[0]!.push(RECORD);
    await turn();
    const acknowledgement = encodeAcknowledgement(RECORD.length);
    expect(writes.slice(1).map(({ bytes }) => bytes)).toEqual([Buffer.concat([acknowledgement, RECORD])]);
    expect(timers).toHaveLength(1);
    state.nowMs += 5;
    timers[0]!();
    expect(writes.at(-1)!.bytes).toEqual(acknowledgement);
  });

  it("frees a long write's buffer once the socket has taken it", async () => {
    const { streams } = streamsTo();
    streams.need();
    const records = Buffer.allocUnsafeSlow(20_000);
    streams.sender!.send(records);
    await turn();
    expect(records.buffer.detached).toBe(true);
  });

  it("replaces a quiet stream after a loss on a long path, and sends on the old one until the new one is connected", async () => {
    const { state, streams, writes, exchange, pass } = streamsTo();
    streams.need();
    for (const ms of [250, 500, 250]) await exchange(ms);
    pass(1, true);
    streams.sender!.send(RECORD);
    expect(writes.at(-1)!.socket).toBe(state.sockets[0]);
    await turn();
    streams.sender!.send(RECORD);
    expect(writes.at(-1)!.socket).toBe(state.sockets[1]);
    expect(streams.isOpen).toBe(true);
    expect(state.closed).toEqual([]);
  });

  it("asks for that if the other host has connected, and at most twice a minute", async () => {
    const { state, streams, exchange, pass, socket } = streamsTo();
    state.sockets.push(socket());
    streams.accept(state.sockets[0]!);
    for (const ms of [250, 500, 250]) await exchange(ms);
    pass(60, true);
    expect(state.asked).toBe(2);
    expect(state.sockets).toHaveLength(1);
  });

  it.each([
    ["with jitter", [250, 300, 250]],
    ["after a loss on a short path", [1, 200, 1]],
  ])("keeps a stream %s", async (_, roundTripsMs) => {
    const { state, streams, exchange, pass } = streamsTo();
    streams.need();
    for (const ms of roundTripsMs) await exchange(ms);
    pass(5, true);
    expect(state.sockets).toHaveLength(1);
  });

  it("has no room while the other host acknowledges nothing, and connects again after five seconds", async () => {
    const { state, streams, answer, pass } = streamsTo();
    streams.need();
    await answer();
    streams.sender!.send(Buffer.alloc(state.room!));
    expect(state.room).toBe(0);
    pass(4, true);
    expect(state.sockets).toHaveLength(1);
    pass(1, true);
    expect(state.closed).toEqual(["the other host doesn't answer"]);
    expect(state.sockets.map(({ destroyed }) => destroyed)).toEqual([true, false]);
    expect(state.room).toBeGreaterThan(0);
  });

  it("ends a minute after it was last needed", async () => {
    const { state, streams, answer, pass } = streamsTo();
    streams.need();
    await answer();
    pass(59, false);
    expect(streams.isOpen).toBe(true);
    pass(1, false);
    expect(streams.isOpen).toBe(false);
    expect(streams.isUnused).toBe(true);
    expect(state.room).toBeNull();
  });

  it("asks a host that it can't connect to, ever less often, until that connects", async () => {
    const { state, streams, pass, socket } = streamsTo({ canConnect: false });
    pass(3, true);
    expect(state.asked).toBe(3);
    pass(600, true);
    expect(state.asked).toBeLessThan(40);
    const inbound = socket();
    streams.accept(inbound);
    inbound.push(encodeAcknowledgement(0));
    await turn();
    const { asked } = state;
    pass(100, true);
    expect(streams.isOpen).toBe(true);
    expect(state.asked).toBe(asked);
  });
});
