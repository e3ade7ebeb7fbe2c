// How the stack sizes its congestion window and its buffers. Time is virtual, so the limits hold on any machine.
import { once } from "node:events";
import { describe, expect, it, vi } from "vitest";
import type { TcpSocket } from "../../../src/tcp/types.ts";
import { repairChecksums, segmentOf } from "../../support/tcp/frames.ts";
import { type PathShape, SimulatedPath } from "../../support/tcp/simulated-path.ts";
import { connected, pair, readAll, seededBytes, turns } from "../../support/tcp/wire.ts";

const MSS_BYTES = 1460;
const INITIAL_WINDOW_BYTES = 10 * MSS_BYTES;
const WAN: PathShape = { mbit: 1000, rttMs: 20, queueKb: 4000 };

/** A connection whose server reads everything. */
async function openSender(shape: PathShape): Promise<{ path: SimulatedPath; client: TcpSocket; send(bytes: number): Promise<void> }> {
  const path = new SimulatedPath(shape);
  const { client, server } = await path.connect();
  server.resume();
  const send = (bytes: number): Promise<void> =>
    path.until(new Promise((written) => client.write(Buffer.alloc(bytes), written)).then(() => path.stacks.near.drained()));
  return { path, client, send };
}

/** Returns how much of a large write is sent before any acknowledgement. */
async function burstBytes(path: SimulatedPath, client: TcpSocket): Promise<number> {
  const before = path.sentBytes;
  client.write(Buffer.alloc(2e6));
  await turns();
  return path.sentBytes - before;
}

describe("the congestion window", () => {
  it("doesn't grow with small requests", async () => {
    const { path, client, send } = await openSender(WAN);
    for (let sent = 0; sent < 100; sent++) await send(4000);
    expect(await burstBytes(path, client)).toBe(INITIAL_WINDOW_BYTES);
  });

  it("stays open during a short pause", async () => {
    const { path, client, send } = await openSender(WAN);
    await send(1e6);
    await path.pass(100);
    expect(await burstBytes(path, client)).toBeGreaterThan(20 * INITIAL_WINDOW_BYTES);
  });

  it("restarts after a long pause, even if a request has just arrived", async () => {
    const path = new SimulatedPath(WAN);
    const { client, server } = await path.connect();
    server.resume();
    client.write(Buffer.alloc(1e6));
    await path.pass(2000);
    server.write("more");
    await path.until(once(client, "data"));
    expect(await burstBytes(path, client)).toBe(INITIAL_WINDOW_BYTES);
  });

  it.each([
    { outcome: "shrinks if a probe repairs the only loss", isLost: true, segments: 7 },
    { outcome: "stays if a probe was needless", isLost: false, segments: 10 },
  ])("$outcome", async ({ isLost, segments }) => {
    const { path, client, send } = await openSender(WAN);
    const untilMs = path.nowMs + WAN.rttMs;
    path.delayMs = ({ isToFar, number }) => {
      if (isToFar) return isLost && number === 1 ? Infinity : 0;
      // The first acknowledgement arrives after the probe has left. With ARP, the handshake has measured two round trips.
      return path.nowMs < untilMs ? 3.5 * WAN.rttMs : 0;
    };
    await send(2 * MSS_BYTES);
    expect(path.sentBytes).toBe(3 * MSS_BYTES);
    await send(1);
    expect(await burstBytes(path, client)).toBe(segments * MSS_BYTES);
  });

  it("gets a duplicate acknowledgement for a needless probe that was merged with new data", async () => {
    const wire = pair();
    const { client, server } = await connected(wire);
    const sent: Buffer[] = [];
    const answers: Buffer[] = [];
    wire.toFar = (frame) => void sent.push(frame);
    wire.toNear = (frame) => void answers.push(frame);
    client.write("first");
    await turns();
    const first = sent[0]!;
    const merged = Buffer.concat([first, Buffer.from("second")]);
    merged.writeUInt16BE(merged.length - 14, 16);
    repairChecksums(merged);
    wire.far.receive(first);
    wire.far.receive(merged);
    await turns();
    const start = segmentOf(first)!.readUInt32BE(4);
    expect(answers.map((frame) => (segmentOf(frame)!.readUInt32BE(8) - start) >>> 0)).toEqual([5, 5, 11]);
    expect(String(server.read())).toBe("firstsecond");
  });

  it("follows CUBIC's curve after a loss", async () => {
    const { path, client } = await openSender({ mbit: 1000, rttMs: 500, queueKb: 4000 });
    path.delayMs = ({ isToFar, number }) => (isToFar && number === 100 ? Infinity : 0);
    client.write(Buffer.alloc(8e6));
    const windows: number[] = [];
    await path.pass(250);
    for (let round = 0; round < 14; round++) {
      const before = path.sentBytes;
      await path.pass(500);
      windows.push((path.sentBytes - before) / MSS_BYTES);
    }
    // About 92 segments are in flight at the loss. The curve starts at 70 % of that, and is flat after 4 s (RFC 9438 section 4.2).
    expect(windows[3]).toBe(64);
    expect(windows[4]).toBeLessThan(75);
    expect(windows[11]).toBeGreaterThan(88);
    expect(windows[13]).toBeLessThan(96);
  });
});

describe("the buffers", () => {
  it("grow until they fill a path of 250 ms", async () => {
    const { path, client } = await openSender({ mbit: 80, rttMs: 250, queueKb: 3000 });
    client.write(Buffer.alloc(30e6));
    await path.pass(2500);
    const before = path.sentBytes;
    await path.pass(1000);
    expect(((path.sentBytes - before) * 8) / 1e6).toBeGreaterThan(70);
    expect(path.lostBytes).toBe(0);
  });

  it("keep all that arrives when slow start overflows a short queue", async () => {
    const path = new SimulatedPath({ mbit: 100, rttMs: 250, queueKb: 500 });
    await path.transferMs(await path.connect(), 6e6);
    expect(path.lostBytes).toBeGreaterThan(100 * MSS_BYTES);
    expect(path.sentBytes).toBe(6e6 + path.lostBytes);
  });

  it.each([
    { when: "from the start", readBytes: 0 },
    { when: "at full speed", readBytes: 6e5 },
  ])("stay large beside 32 connections that have stalled $when", async ({ readBytes }) => {
    const path = new SimulatedPath({ mbit: 100_000, rttMs: 10, queueKb: 100_000 });
    const data = Buffer.alloc(3e6);
    for (let opened = 0; opened < 32; opened++) {
      const { client, server } = await path.connect();
      if (readBytes > 0) server.on("data", () => server.bytesRead > readBytes && server.pause());
      client.write(data);
    }
    await path.pass(500);
    // A window of 32 KiB would need 120 round trips.
    expect(await path.transferMs(await path.connect(), 4e6)).toBeLessThan(15 * 10);
  });

  it("keep nothing that has been read", async () => {
    using instances = vi.spyOn(WebAssembly, "Instance");
    const wire = pair({ hasTso: false });
    const { client, server } = await connected(wire);
    client.end(Buffer.alloc(1e5, "secret"));
    await readAll(server);
    await turns();
    const receiver: WebAssembly.Instance = instances.mock.results[1]!.value;
    const memory = Buffer.from((receiver.exports.memory as WebAssembly.Memory).buffer);
    // The module's input has the last segment, and a copy of it.
    expect(memory.includes(Buffer.alloc(2 * MSS_BYTES, "secret"))).toBe(false);
    expect(memory.includes("secret")).toBe(true);
  });

  it("let 150 transfers share a link with a short queue", async () => {
    const path = new SimulatedPath({ mbit: 1000, rttMs: 2, queueKb: 200 });
    const all = await path.until(Promise.all(Array.from({ length: 150 }, () => connected(path.stacks))));
    const data = seededBytes(1, 1e5);
    for (const { client } of all) client.end(data);
    const received = await path.until(Promise.all(all.map(({ server }) => readAll(server))));
    expect(received.every((bytes) => bytes.equals(data))).toBe(true);
    expect(path.nowMs).toBeLessThan(2000);
  });
});
