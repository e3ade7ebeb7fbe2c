// Sockets and servers of two stacks. Where it is cheap, Node's own sockets on loopback show what is expected.
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { describe, expect, it, onTestFinished } from "vitest";
import type { TcpSocket } from "../../../src/tcp/types.ts";
import { stoppedTimers } from "../../support/fakes/stopped-timers.ts";
import { icmpError, segmentOf } from "../../support/tcp/frames.ts";
import { connected, errorOf, FAMILIES, FAR, fastTime, NEAR, pair, readAll, seededBytes, turns } from "../../support/tcp/wire.ts";

type Ends = { client: TcpSocket; server: TcpSocket };

async function connectedByNode(allowHalfOpen: boolean): Promise<Ends> {
  const listener = createServer({ allowHalfOpen }).listen(0, "127.0.0.1");
  await once(listener, "listening");
  const client = connect({ host: "127.0.0.1", port: (listener.address() as AddressInfo).port, allowHalfOpen });
  const [[server]] = await Promise.all([once(listener, "connection"), once(client, "connect")]);
  listener.close();
  onTestFinished(() => void server.destroy());
  return { client: client as unknown as TcpSocket, server };
}

/** Resolves when the socket has closed. */
function eventsOf(socket: TcpSocket): Promise<string[]> {
  const events: string[] = [];
  socket.on("data", (chunk) => events.push(`data ${chunk}`));
  socket.on("end", () => events.push("end"));
  socket.on("error", (error: NodeJS.ErrnoException) => events.push(`error ${error.code} ${error.syscall}`));
  return new Promise((resolve) => {
    socket.on("close", (hadError: boolean) => resolve([...events, `close ${hadError} ${socket.bytesRead} ${socket.readyState}`]));
  });
}

const SCENES: { name: string; allowHalfOpen: boolean; play(ends: Ends): void }[] = [
  { name: "an end", allowHalfOpen: false, play: ({ client }) => client.end("hello") },
  {
    name: "an answer after the peer's end",
    allowHalfOpen: true,
    play: ({ client, server }) => {
      server.on("end", () => server.end("answer"));
      client.end("question");
    },
  },
  {
    name: "a write and then destroy",
    allowHalfOpen: false,
    play: ({ client }) => {
      client.write("last");
      client.destroy();
    },
  },
  {
    name: "destroySoon",
    allowHalfOpen: false,
    play: ({ client }) => {
      client.write("last");
      client.destroySoon();
    },
  },
  { name: "a reset", allowHalfOpen: false, play: ({ client }) => client.resetAndDestroy() },
  {
    name: "writes to a destroyed peer",
    allowHalfOpen: true,
    play: ({ client, server }) => {
      const write = (): unknown => server.write("x", (error) => error || setImmediate(write));
      server.on("end", write);
      client.destroy();
    },
  },
];

it.each(SCENES)("has the events of Node's sockets for $name", async ({ allowHalfOpen, play }) => {
  const record = (ends: Ends): Promise<string[][]> => {
    const events = Promise.all([eventsOf(ends.client), eventsOf(ends.server)]);
    play(ends);
    return events;
  };
  const expected = await record(await connectedByNode(allowHalfOpen));
  expect(await record(await connected(pair({ timers: stoppedTimers }), FAR[4], { allowHalfOpen }))).toEqual(expected);
});

describe.each(FAMILIES)("IPv%i", (family) => {
  const address = FAR[family];

  it("names both ends, and counts bytes", async () => {
    const { client, server } = await connected(pair(), address);
    expect(client).toMatchObject({ localAddress: NEAR[family], remoteAddress: address, remoteFamily: `IPv${family}`, pending: false });
    expect(server.address()).toEqual({ address, family: `IPv${family}`, port: client.remotePort });
    expect(server.remotePort).toBe(client.localPort);
    client.end("größe");
    await readAll(server);
    expect([client.bytesWritten, server.bytesRead]).toEqual([7, 7]);
  });

  it("fails at once on a reset or a missing route", async () => {
    const { near } = pair({ timers: stoppedTimers });
    const message = `connect ECONNREFUSED ${address}:80`;
    expect(await errorOf(near.connect({ address, port: 80 }))).toMatchObject({ message, syscall: "connect", address, port: 80 });
    const elsewhere = family === 4 ? "10.8.0.1" : "fd00:8::1";
    expect(await errorOf(near.connect({ address: elsewhere, port: 80 }))).toMatchObject({ code: "ENETUNREACH" });
  });

  it.each([
    { code: "ECONNREFUSED", 4: 3, 6: 4 },
    { code: "EHOSTUNREACH", 4: 13, 6: 1 },
    { code: "ENETUNREACH", 4: 0, 6: 0 },
  ])("fails at once with $code on an ICMP error", async (refusal) => {
    const wire = pair({ timers: stoppedTimers });
    const { toFar } = wire;
    wire.toFar = (frame) => (segmentOf(frame) ? wire.toNear(icmpError(frame, family === 4 ? 3 : 1, refusal[family])) : toFar(frame));
    expect(await errorOf(wire.near.connect({ address, port: 80 }))).toMatchObject({ code: refusal.code, address, port: 80 });
  });

  it("ignores an ICMP error with another sequence number", async () => {
    const wire = pair({ timers: stoppedTimers });
    const { toFar } = wire;
    wire.toFar = (frame) => {
      const forged = Buffer.from(frame);
      const segment = segmentOf(forged);
      if (segment !== undefined) segment[4] = segment[4]! ^ 0x40;
      if (segment !== undefined) wire.toNear(icmpError(forged, family === 4 ? 3 : 1, 1));
      toFar(frame);
    };
    await connected(wire, address);
  });

  it("reports a missing neighbour", async () => {
    const { near } = pair(fastTime(100));
    expect(await errorOf(near.connect({ address: `${address}9`, port: 80 }))).toMatchObject({ code: "EHOSTUNREACH" });
  });

  it("connects to its own address", async () => {
    const { near } = pair();
    near.listen({ port: 80 }).on("connection", (socket) => socket.end("self"));
    expect(String(await readAll(near.connect({ address: NEAR[family], port: 80 })))).toBe("self");
  });
});

it("tries the addresses of a name in order, and keeps early writes", async () => {
  const lookup = async (name: string): Promise<string[]> => (name === "db" ? ["10.8.0.1", NEAR[4], FAR[6], FAR[4]] : []);
  const { near, far } = pair({ lookup });
  far.listen({ port: 5432, allowHalfOpen: true }).on("connection", (socket) => socket.pipe(socket));
  // As the client of PostgreSQL does.
  const socket = near.socket().setNoDelay(true).connect(5432, "db").end("early");
  await once(socket, "ready");
  expect(socket.remoteAddress).toBe(FAR[6]);
  expect(String(await readAll(socket))).toBe("early");
  expect(await errorOf(near.connect({ address: "other", port: 1 }))).toMatchObject({ code: "ENOTFOUND", hostname: "other" });
  const failure = new Error("no answer");
  expect(await errorOf(near.connect({ address: "db", port: 1, lookup: () => Promise.reject(failure) }))).toBe(failure);
});

it("ends a connect on its time limit or its signal", async () => {
  const wire = pair();
  wire.toFar = () => {};
  const target = { address: FAR[4], port: 80 };
  expect(await errorOf(wire.near.connect({ ...target, timeoutMs: 5 }))).toMatchObject({ code: "ETIMEDOUT", ...target });
  for (const signal of [AbortSignal.abort(), AbortSignal.timeout(5)]) {
    expect(await errorOf(wire.near.connect({ ...target, signal }))).toMatchObject({ name: "AbortError", code: "ABORT_ERR" });
  }
  await turns();
  expect(wire.near.usage.connections).toBe(0);
  expect(() => wire.near.connect({ ...target, port: 65536 })).toThrow("invalid port 65536");
});

it("emits timeout when idle, and stays open", async () => {
  const { client, server } = await connected(pair());
  await once(client.setTimeout(5), "timeout");
  server.write("x");
  await once(client, "timeout");
  expect(client.readyState).toBe("open");
});

it("gives up on a silent peer, and notices one with keep-alive probes", async () => {
  const wire = pair(fastTime(1000));
  const { client } = await connected(wire);
  wire.toFar = () => {};
  client.write("x");
  expect(await errorOf(client)).toMatchObject({ code: "ETIMEDOUT" });

  const probed = pair(fastTime(100));
  const ends = await connected(probed);
  ends.client.setKeepAlive(true, 1000);
  const { toFar } = probed;
  let probes = 0;
  // More than fit into the time after which unanswered probes end the connection.
  probed.toFar = (frame) => void (++probes <= 15 && toFar(frame));
  expect(await errorOf(ends.client)).toMatchObject({ code: "ETIMEDOUT" });
  expect(probes).toBeGreaterThan(15);
});

it("holds a writer back while nobody reads", async () => {
  const { client, server } = await connected(pair());
  const data = seededBytes(1, 6e6);
  expect(client.write(data)).toBe(false);
  await turns(200);
  expect(client.writableLength).toBe(data.length);
  expect(server.readableLength).toBeLessThan(2e5);
  const received = readAll(server);
  await once(client, "drain");
  client.end();
  expect((await received).equals(data)).toBe(true);
});

it("keeps unread data beyond TIME-WAIT", async () => {
  const wire = pair(fastTime(100));
  const { client, server } = await connected(wire);
  client.end();
  await readAll(server);
  const data = seededBytes(2, 5e5);
  await once(server.end(data), "close");
  // A later connection's TIME-WAIT shows that the time has passed.
  const later = await connected(wire, FAR[4], { allowHalfOpen: false });
  await once(later.client.end(), "close");
  await expect.poll(() => wire.near.usage.connections).toBe(1);
  expect((await readAll(client)).equals(data)).toBe(true);
});

it("forgets a connection in TIME-WAIT whose data is never read", async () => {
  const wire = pair({ timers: stoppedTimers });
  const { client, server } = await connected(wire);
  client.end();
  await readAll(server);
  await once(server.end(Buffer.alloc(5e5)), "close");
  await wire.far.drained();
  await turns();
  client.destroy();
  await turns();
  expect(wire.near.usage.connections).toBe(0);
});

describe("a server", () => {
  it("lets a program add listeners after awaiting a connection that is reset at once", async () => {
    const wire = pair();
    await connected(wire);
    const listener = wire.far.listen({ port: 80 });
    const client = wire.near.connect({ address: FAR[4], port: 80 });
    const { toFar } = wire;
    const frames: Buffer[] = [];
    client.on("connect", () => {
      wire.toFar = (frame) => void frames.push(frame);
    });
    await once(client, "connect");
    client.resetAndDestroy();
    await turns();
    frames.forEach(toFar);
    const [socket] = await once(listener, "connection");
    expect(await errorOf(socket)).toMatchObject({ code: "ECONNRESET" });
  });

  it("refuses a port in use, and frees its own when it closes", async () => {
    const { near, far } = pair();
    const server = far.listen({ port: 80 });
    expect(await errorOf(far.listen({ port: 80 }))).toMatchObject({ code: "EADDRINUSE", syscall: "listen", port: 80 });
    const client = near.connect({ address: FAR[4], port: 80 });
    await once(server, "connection");
    let isClosed = false;
    server.close(() => {
      isClosed = true;
    });
    expect(await errorOf(near.connect({ address: FAR[4], port: 80 }))).toMatchObject({ code: "ECONNREFUSED" });
    expect([isClosed, server.address()]).toEqual([false, null]);
    client.end();
    await once(server, "close");
    await once(far.listen({ port: 80 }), "listening");
  });

  it("bounds incomplete handshakes, and accepts all of a burst", async () => {
    const wire = pair(fastTime(10));
    await connected(wire);
    const { toNear } = wire;
    wire.toNear = () => {};
    wire.far.listen({ port: 80, backlog: 20 });
    const clients = Array.from({ length: 60 }, () => wire.near.connect({ address: FAR[4], port: 80 }));
    await turns();
    expect(wire.far.usage.connections).toBe(1 + 20);
    wire.toNear = toNear;
    await Promise.all(clients.map((client) => once(client, "connect")));
  });
});
