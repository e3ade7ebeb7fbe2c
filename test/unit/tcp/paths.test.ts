// The stack on long and lossy paths. Time is virtual, so the limits hold on any machine. A timeout takes at least 200 ms.
import { once } from "node:events";
import { describe, expect, it } from "vitest";
import { addressAt, completeFrame, packetOf, TCP } from "../../../src/net/packets.ts";
import { random } from "../../support/random.ts";
import { type PathShape, SimulatedPath } from "../../support/tcp/simulated-path.ts";
import { FAMILIES, FAR } from "../../support/tcp/wire.ts";

const TIMEOUT_MS = 200;
const LAN: PathShape = { mbit: 300, rttMs: 1, queueKb: 4000 };

describe("a long path without loss", () => {
  it.each([250, 450, 700, 1400, 2800])("has nothing sent twice at a round trip of %i ms", async (rttMs) => {
    const path = new SimulatedPath({ mbit: 100, rttMs, queueKb: 4000 });
    expect(await path.transferMs(await path.connect(), 2e6)).toBeLessThan(9 * rttMs);
    expect(path.sentBytes).toBe(2e6);
  });

  it("doesn't time out if an acknowledgement is 40 ms late", async () => {
    const path = new SimulatedPath({ mbit: 100, rttMs: 250, queueKb: 4000 });
    const ends = await path.connect();
    ends.server.resume();
    for (let sent = 1; sent <= 20; sent++) {
      path.delayMs = ({ isToFar }) => (sent === 20 && !isToFar ? 40 : 0);
      ends.client.write("x");
      await path.until(Promise.all([once(ends.server, "data"), path.stacks.near.drained()]));
    }
    expect(await path.transferMs(ends, 2e6)).toBeLessThan(9 * 250);
    expect(path.sentBytes).toBe(2e6 + 20);
  });
});

describe.each([true, false])("with large segments: %s", (hasTso) => {
  it.each<[what: string, isLost: (number: number) => boolean]>([
    ["several segments of a window", (number) => [40, 43, 47, 60].includes(number)],
    ["a run of thirty", (number) => number >= 100 && number < 130],
  ])("repeats only %s, without a timeout", async (_what, isLost) => {
    const path = new SimulatedPath(LAN, hasTso);
    path.delayMs = ({ isToFar, dataBytes, number }) => (isToFar && dataBytes > 0 && isLost(number) ? Infinity : 0);
    expect(await path.transferMs(await path.connect(), 1e6)).toBeLessThan(TIMEOUT_MS / 2);
    expect(path.sentBytes).toBe(1e6 + path.lostBytes);
  });

  it.each([1, 2, 5])("repeats the last %i segments of a request without a timeout", async (count) => {
    const path = new SimulatedPath(LAN, hasTso);
    const { client, server } = await path.connect();
    server.resume();
    path.delayMs = ({ isToFar, number }) => (isToFar && number >= 8 - count && number < 8 ? Infinity : 0);
    client.write(Buffer.alloc(8 * 1460));
    const startedMs = path.nowMs;
    await path.until(path.stacks.near.drained());
    // The last segment alone may only wait for a delayed acknowledgement.
    expect(path.nowMs - startedMs).toBeLessThan(count === 1 ? 2 * TIMEOUT_MS : TIMEOUT_MS / 2);
    expect(path.lostBytes).toBe(count * 1460);
  });

  it("goes on without a timeout if a window's acknowledgements are lost", async () => {
    const path = new SimulatedPath(LAN, hasTso);
    const ends = await path.connect();
    const untilMs = path.nowMs + 5;
    path.delayMs = ({ isToFar }) => (!isToFar && path.nowMs < untilMs ? Infinity : 0);
    expect(await path.transferMs(ends, 1e5)).toBeLessThan(TIMEOUT_MS / 2);
  });

  it("repeats nothing for a segment that is overtaken by one other", async () => {
    const path = new SimulatedPath(LAN, hasTso);
    path.delayMs = ({ isToFar, number }) => (isToFar && number % 50 === 49 ? 0.06 : 0);
    await path.transferMs(await path.connect(), 1e6);
    expect(path.sentBytes).toBe(1e6);
  });
});

it("fills a link with a short queue, and slows down for its losses", async () => {
  const path = new SimulatedPath({ mbit: 40, rttMs: 20, queueKb: 60 });
  const mbit = (10e6 * 8) / 1000 / (await path.transferMs(await path.connect(), 10e6));
  expect(mbit).toBeGreaterThan(30);
  expect(path.lostBytes / path.sentBytes).toBeLessThan(0.03);
});

describe.each(FAMILIES)("IPv%i", (family) => {
  it("fills a link with few frames, and sends nothing twice", async () => {
    const path = new SimulatedPath(LAN);
    const { toFar } = path.stacks;
    let frames = 0;
    path.stacks.toFar = (frame) => {
      frames++;
      toFar(frame);
    };
    expect(await path.transferMs(await path.connect(FAR[family]), 3e6)).toBeLessThan(100);
    expect(path.sentBytes).toBe(3e6);
    expect(frames).toBeLessThan(3e6 / 1440 / 4);
  });

  it.each([1, 2, 3, 4, 5, 6])("keeps data intact with large segments, loss and reordering: seed %i", async (seed) => {
    const dice = random(seed);
    const path = new SimulatedPath({ mbit: 100, rttMs: 5, queueKb: 100 });
    const ends = await path.connect(FAR[family]);
    path.delayMs = () => (dice.chance(seed * 0.02) ? Infinity : dice.chance(0.05) ? dice.below(8) : 0);
    await path.transferMs(ends, 1.2e6);
    expect(path.sentBytes).toBeLessThan(2 * 1.2e6);
  });
});

it("sends no acknowledgements of their own between requests and answers", async () => {
  const path = new SimulatedPath(LAN);
  const { client, server } = await path.connect();
  server.pipe(server);
  let bare = 0;
  path.delayMs = ({ dataBytes }) => {
    if (dataBytes === 0) bare++;
    return 0;
  };
  const talk = async (): Promise<void> => {
    for (let sent = 0; sent < 20; sent++) {
      client.write("x");
      await once(client, "data");
    }
    await path.stacks.far.drained();
  };
  await path.until(talk());
  // The last answer needs one.
  expect(bare).toBe(1);
});

it.each([1, 2, 3, 4])("keeps data intact if the peer reports blocks at random: seed %i", async (seed) => {
  const dice = random(seed);
  const path = new SimulatedPath(LAN);
  const ends = await path.connect();
  const { toNear } = path.stacks;
  path.stacks.toNear = (frame) => {
    const packet = packetOf(frame);
    if (packet?.protocol !== TCP || dice.chance(0.5)) return toNear(frame);
    // A header of 48 bytes: two NOPs, and a SACK option with three blocks.
    const segment = Buffer.concat([packet.payload.subarray(0, 20), Buffer.from([1, 1, 5, 26]), Buffer.alloc(24)]).fill(0, 16, 18);
    segment[12] = 0xc0;
    for (let at = 24; at < 48; at += 4) segment.writeUInt32BE((segment.readUInt32BE(8) + dice.below(16_000) - 2000) >>> 0, at);
    const macs = { destinationMac: frame.subarray(0, 6), sourceMac: frame.subarray(6, 12) };
    const addresses = { source: addressAt(packet, "source"), destination: addressAt(packet, "destination") };
    toNear(completeFrame({ ...macs, ...addresses, protocol: TCP, hopLimit: 64 }, segment));
  };
  // Blocks only count if they are in flight, so losses mustn't keep the window small from the start.
  path.delayMs = () => (path.sentBytes > 1e5 && dice.chance(0.02) ? Infinity : 0);
  await path.transferMs(ends, 5e5);
  expect(path.sentBytes).toBeGreaterThan(5e5 + path.lostBytes);
});
