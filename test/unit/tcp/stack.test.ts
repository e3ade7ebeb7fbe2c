// Two stacks on a bad wire, their use of memory and timers, and what hostile frames can do to them.
import { once } from "node:events";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { Instance } from "../../../src/tcp/module.ts";
import type { TcpSocket } from "../../../src/tcp/types.ts";
import { stoppedTimers } from "../../support/fakes/stopped-timers.ts";
import { random } from "../../support/random.ts";
import { repairChecksums, segmentOf } from "../../support/tcp/frames.ts";
import {
  connected,
  errorOf,
  FAMILIES,
  FAR,
  fastTime,
  faulty,
  type Pair,
  pair,
  readAll,
  seededBytes,
  turns,
} from "../../support/tcp/wire.ts";

/** Set more for a longer search. */
const SEEDS = Number(process.env.WEFT_TCP_SEEDS ?? 2);

async function expectExchange({ client, server }: { client: TcpSocket; server: TcpSocket }, length: number): Promise<void> {
  const up = seededBytes(1, length);
  const down = seededBytes(2, length);
  const received = await Promise.all([readAll(server.end(down)), readAll(client.end(up))]);
  expect([received[0].equals(up), received[1].equals(down)]).toEqual([true, true]);
}

describe.each(FAMILIES)("IPv%i", (family) => {
  it.each(Array.from({ length: SEEDS }, (_, seed) => seed))("keeps data intact on a bad wire, and cleans up: seed %i", async (seed) => {
    const time = fastTime(40);
    const wire = pair(time);
    const ends = [];
    for (let count = 0; count < 4; count++) ends.push(await connected(wire, FAR[family]));
    const faults = { loss: 0.05, reordering: 0.05, repetition: 0.03 };
    wire.toFar = faulty({ seed: seed * 10 + family, ...faults }, wire.toFar);
    wire.toNear = faulty({ seed: seed * 10 + family + 1, ...faults }, wire.toNear);
    await Promise.all(ends.map((one, index) => expectExchange(one, [1, 3000, 40_000, 300_000][index]!)));
    await expect.poll(() => wire.near.usage.connections + wire.far.usage.connections + time.running.size).toBe(0);
  });

  it("survives damaged frames without a trap", async () => {
    const dice = random(family);
    const trapped = vi.fn();
    const gateway = { connection: async () => (socket: TcpSocket) => socket.on("error", () => {}), datagram: () => {} };
    const wire = pair({ ...fastTime(10), trapped }, { gateway });
    const { toFar, toNear } = wire;
    let count = 0;
    const damaging = (deliver: Pair["toFar"]) => (frame: Buffer) => {
      for (let copies = 0; copies < 8 && count < 10_000 * SEEDS; copies++, count++) {
        const copy = Buffer.from(frame.subarray(0, dice.chance(0.1) ? dice.below(frame.length) : frame.length));
        for (let changes = 1 + dice.below(3); changes > 0; changes--) copy[12 + dice.below(70)] = dice.pick([0, 255, dice.below(256)]);
        if (dice.chance(0.9)) repairChecksums(copy);
        deliver(copy);
      }
      deliver(frame);
    };
    wire.toFar = damaging(toFar);
    wire.toNear = damaging(toNear);
    wire.far.listen({ port: 7 }).on("connection", (socket) => socket.on("error", () => {}).pipe(socket));
    const udp = wire.near.bindUdp({ port: 0, receive: () => {} });
    while (count < 10_000 * SEEDS) {
      const socket = wire.near.connect({ address: FAR[family], port: 7 }).on("error", () => {});
      socket.end(Buffer.alloc(dice.below(20_000))).resume();
      udp.send(Buffer.alloc(dice.below(4000)), { address: FAR[family], port: 9 });
      await turns(6);
    }
    expect(trapped).not.toHaveBeenCalled();
    // Damaged answers may have taught wrong MACs, which expire.
    await expectExchange(await connected(wire, family === 4 ? FAR[6] : FAR[4]), 1e5);
  });
});

it("recovers when both sides have lost the acknowledgements of all that they sent", async () => {
  const wire = pair(fastTime(10));
  const { client, server } = await connected(wire);
  const { toFar, toNear } = wire;
  const held: (() => void)[] = [];
  const received = Promise.all([readAll(client), readAll(server)]);
  for (const socket of [client, server]) socket.write(Buffer.alloc(1e5));
  await Promise.all([wire.near.drained(), wire.far.drained()]);
  // The data crosses, so neither side's segments acknowledge the other's.
  wire.toFar = (frame) => void held.push(() => toFar(frame));
  wire.toNear = (frame) => void held.push(() => toNear(frame));
  for (const socket of [client, server]) socket.write(Buffer.alloc(2e4));
  await turns(2);
  for (const deliver of held.splice(0)) deliver();
  await turns(3);
  held.length = 0;
  await expect.poll(() => held.length).toBeGreaterThan(3);
  Object.assign(wire, { toFar, toNear });
  for (const socket of [client, server]) socket.end();
  expect((await received).map(({ length }) => length)).toEqual([12e4, 12e4]);
});

/** Returns a copy of a TCP frame, as `change` leaves its segment. */
function changed(frame: Buffer, change: (segment: Buffer) => void): Buffer {
  const copy = Buffer.from(frame);
  change(segmentOf(copy)!);
  repairChecksums(copy);
  return copy;
}

/** Returns a connection, and an acknowledgement of its server which covers all that the client has sent. */
async function withAcknowledgement(wire: Pair): Promise<{ client: TcpSocket; server: TcpSocket; ack: Buffer }> {
  const ends = await connected(wire);
  const { toNear } = wire;
  const toClient = vi.fn(toNear);
  wire.toNear = toClient;
  ends.client.write("a");
  await wire.near.drained();
  wire.toNear = toNear;
  return { ...ends, ack: toClient.mock.lastCall![0] };
}

it("repeats a lost FIN after duplicate acknowledgements", async () => {
  const wire = pair(fastTime(2));
  const { client, server, ack } = await withAcknowledgement(wire);
  const { toFar } = wire;
  wire.toFar = () => {
    wire.toFar = toFar;
    for (let count = 0; count < 4; count++) wire.toNear(ack);
  };
  client.end();
  expect(String(await readAll(server))).toBe("a");
});

it("repeats lost data after the peer's window has closed and opened", async () => {
  const wire = pair(fastTime(2));
  const { client, server, ack } = await withAcknowledgement(wire);
  const { toFar } = wire;
  const lost: Buffer[] = [];
  wire.toFar = (frame) => void lost.push(frame);
  client.write(Buffer.alloc(2000));
  await turns(2);
  const first = lost[0]!;
  const partial = changed(ack, (segment) => segment.writeUInt32BE((segment.readUInt32BE(8) + first.length - 54) >>> 0, 8));
  wire.toNear(changed(partial, (segment) => segment.writeUInt16BE(0, 14)));
  wire.toNear(partial);
  wire.toFar = toFar;
  toFar(first);
  await expect.poll(() => server.bytesRead).toBe(2001);
});

it("sends nothing twice when it fills the peer's window", async () => {
  const wire = pair({ timers: stoppedTimers });
  const { client, server } = await connected(wire);
  const { toFar } = wire;
  const held: Buffer[] = [];
  let sentBytes = 0;
  wire.toFar = (frame) => void held.push(frame);
  server.on("data", () => {});
  client.write(Buffer.alloc(5e6));
  for (let roundTrip = 0; roundTrip < 20; roundTrip++) {
    await turns(4);
    for (const frame of held.splice(0)) {
      sentBytes += frame.length - 54;
      toFar(frame);
    }
  }
  expect([sentBytes, server.bytesRead]).toEqual([5e6, 5e6]);
});

it("takes no more than its buffer from a peer that ignores the window", async () => {
  const trapped = vi.fn();
  const wire = pair({ trapped, timers: stoppedTimers });
  const { client, server } = await connected(wire);
  let template = Buffer.alloc(0);
  wire.toFar = (frame) => {
    template = Buffer.from(frame);
  };
  wire.toNear = () => {};
  client.write(Buffer.alloc(1024));
  await turns();
  const start = segmentOf(template)!.readUInt32BE(4);
  // The first segment is beyond the buffer, but within the window that smoltcp derives from its SYN.
  for (const index of [256, ...Array(1024).keys()]) {
    segmentOf(template)!.writeUInt32BE((start + index * 1024) >>> 0, 4);
    repairChecksums(template);
    wire.far.receive(Buffer.from(template));
  }
  server.on("data", () => {});
  await turns();
  expect(trapped).not.toHaveBeenCalled();
  expect(server.bytesRead).toBe(256 * 1024);
});

it("needs little memory and no timer for 1,000 idle connections, and is still fast for one", async () => {
  const time = fastTime(1);
  const wire = pair(time);
  expect(wire.near.usage.memoryBytes).toBe(0);
  wire.far.listen({ port: 7 }).on("connection", (socket) => socket.pipe(socket));
  for (let batch = 0; batch < 10; batch++) {
    const clients = Array.from({ length: 100 }, () => wire.near.connect({ address: FAR[4], port: 7 }));
    await Promise.all(clients.map((client) => client.write("hello") && once(client, "data")));
  }
  await expect.poll(() => time.running.size).toBe(0);
  expect(wire.near.usage).toEqual({ connections: 1000, memoryBytes: expect.toSatisfy((bytes: number) => bytes < 8e6) });
  // Each turn is half a round trip, so few turns mean a large window.
  const { client, server } = await connected(wire);
  client.write(Buffer.alloc(8e6));
  server.on("data", () => {});
  await turns(60);
  expect(server.bytesRead).toBe(8e6);
});

it("bounds the memory of stalled connections, and lets them all finish", async () => {
  const wire = pair(fastTime(10));
  const all = await Promise.all(Array.from({ length: 80 }, () => connected(wire)));
  const data = seededBytes(3, 4e5);
  for (const { client } of all) client.end(data);
  await turns(60);
  for (const stack of [wire.near, wire.far]) expect(stack.usage.memoryBytes).toBeLessThan(45e6);
  for (const { server } of all) expect((await readAll(server)).equals(data)).toBe(true);
});

it("follows changes of addresses, routes and the MTU", async () => {
  const wire = pair(fastTime(10));
  const ends = await connected(wire);
  wire.near.configure({ addresses: [] });
  expect(await errorOf(wire.near.connect({ address: FAR[4], port: 80 }))).toMatchObject({ code: "ENETUNREACH" });
  const exchanged = expectExchange(ends, 1e5);
  await turns();
  const { toFar } = wire;
  wire.toFar = (frame) => void (frame.length <= 614 && toFar(frame));
  wire.near.configure({ addresses: ["10.9.0.1/32"], routes: [{ destination: "0.0.0.0/0", gateway: FAR[4] }], mtuBytes: 600 });
  await exchanged;
  expect(() => wire.near.configure({ mtuBytes: 100 })).toThrow("invalid MTU 100");
});

it("fails its connections if the module traps, and then works again", async () => {
  const trapped = vi.fn();
  const wire = pair({ trapped });
  const { client, server } = await connected(wire);
  server.on("error", () => {});
  const { write } = Instance.prototype;
  // A connection that doesn't exist makes the module panic.
  const spy = vi.spyOn(Instance.prototype, "write").mockImplementationOnce(function (this: Instance, _, bytes) {
    return write.call(this, 999, bytes);
  });
  onTestFinished(() => spy.mockRestore());
  client.write("x");
  expect(await errorOf(client)).toMatchObject({ code: "ECONNABORTED", message: expect.stringContaining("the TCP module has failed") });
  expect(trapped).toHaveBeenCalledOnce();
  await expectExchange(await connected(wire), 1e5);
});

const holding = (): number => process.getActiveResourcesInfo().filter((name) => name === "MessagePort").length;

it("holds the process after the peer's end only until it has the written data", async () => {
  const before = holding();
  const wire = pair();
  const { client, server } = await connected(wire);
  server.unref().end("unread");
  await turns();
  expect(holding()).toBe(before);
  client.write("x");
  await turns(1);
  expect(holding()).toBe(before + 1);
  await wire.near.drained();
  expect(holding()).toBe(before);
});

it("tells peers when it closes, and leaves no timer and nothing that holds the process", async () => {
  const before = holding();
  const time = fastTime(1);
  const wire = pair(time);
  const { client, server } = await connected(wire);
  expect(holding()).toBe(before + 2);
  server.unref();
  expect(holding()).toBe(before + 1);
  client.setTimeout(60_000).setKeepAlive(true).write(Buffer.alloc(1e5));
  const received = readAll(server);
  await wire.near.drained();
  const connecting = wire.near.connect({ address: "10.9.0.99", port: 80 });
  const listener = wire.near.listen({ port: 80 });
  await turns();
  wire.near.close();
  const [error] = await Promise.all([errorOf(connecting), once(client, "close"), once(listener, "close")]);
  expect(error).toMatchObject({ code: "ECONNABORTED" });
  expect(await received).toHaveLength(1e5);
  expect([time.running.size, holding()]).toEqual([0, before]);
  expect(await errorOf(wire.near.connect({ address: FAR[4], port: 80 }))).toMatchObject({ code: "ECONNABORTED" });
});

it("goes on after a program's listener has thrown", async () => {
  const caught = vi.fn();
  process.setUncaughtExceptionCaptureCallback(caught);
  onTestFinished(() => process.setUncaughtExceptionCaptureCallback(null));
  const { client, server } = await connected(pair({ timers: stoppedTimers }));
  const ended = readAll(server);
  server.once("data", () => {
    throw new Error("thrown by a listener");
  });
  client.end(Buffer.alloc(1e5));
  expect(await ended).toHaveLength(1e5);
  expect(caught).toHaveBeenCalledOnce();
});
