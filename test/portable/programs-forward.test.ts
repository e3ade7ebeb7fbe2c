// A program's `forward` and `serve`, with the machine's real sockets at both ends.
// @needs tcp ipv6
import { once } from "node:events";
import type { Socket } from "node:net";
import { setTimeout as wait } from "node:timers/promises";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { answerOf, echo, endOf, idle, localClient, localServer, twoPrograms } from "../support/portable/local-ports.ts";
import { readAll, seededBytes } from "../support/tcp/wire.ts";

const QUIET = { onError(): void {} };

async function path(accept: (socket: Socket) => void = echo) {
  const programs = await twoPrograms();
  const local = await localServer(accept);
  await programs.db.serve(7, local.port);
  return { ...programs, local, port: await programs.app.forward("db:7") };
}

async function freePort(): Promise<number> {
  const { server, port } = await localServer();
  await once(server.close(), "close");
  return port;
}

describe("data", () => {
  it("arrives intact, from both addresses of localhost and to both IP versions", async () => {
    const { app, db, port } = await path();
    const data = seededBytes(1, 3e6);
    for (const address of ["127.0.0.1", "::1"]) expect((await readAll(localClient(port, address).end(data))).equals(data)).toBe(true);
    for (const target of [`${db.addresses[0]}:7`, `[${db.addresses[1]}]:7`])
      expect(await answerOf(localClient(await app.forward(target)))).toBe("hello");
  });

  it("reaches a local server that only has IPv6", async () => {
    const { app, db } = await twoPrograms();
    const { port } = await localServer(echo, 0, "::1");
    for (const server of [port, `${port}`, `localhost:${port}`, `[::1]:${port}`])
      expect(await answerOf(app.connect(await db.serve(0, server), "db"))).toBe("hello");
  });

  it("still flows from the client after the server has ended its side", async () => {
    const { local, port } = await path((socket) => socket.end("bye"));
    const accepted = once(local.server, "connection");
    const client = localClient(port);
    expect(await endOf(client)).toBe("FIN");
    client.end("late");
    expect(String(await readAll((await accepted)[0]))).toBe("late");
  });

  it("waits for a server that doesn't read", async () => {
    const { local, port } = await path(() => {});
    const accepted = once(local.server, "connection");
    const client = localClient(port);
    const chunk = Buffer.alloc(1 << 20);
    const mostChunks = 100;
    let chunks = 0;
    for (let hasDrained = true; hasDrained && chunks < mostChunks; chunks++) {
      const written = new Promise<boolean>((resolve) => client.write(chunk, () => resolve(true)));
      hasDrained = await Promise.race([written, wait(500, false)]);
    }
    expect(chunks).toBeLessThan(mostChunks);
    client.end();
    expect((await readAll((await accepted)[0])).length).toBe(chunks * chunk.length);
  });

  it("never looks complete if one end is reset", async () => {
    const { local, port } = await path();
    for (const resets of ["client", "server"]) {
      const accepted = once(local.server, "connection");
      const client = await idle(localClient(port));
      const server: Socket = (await accepted)[0];
      (resets === "client" ? client : server).resetAndDestroy();
      expect(await endOf(resets === "client" ? server : client)).toBe("ECONNRESET");
    }
  });
});

describe("a forwarded port", () => {
  it("can be fixed, and must be free at both addresses", async () => {
    const { app } = await path();
    const port = await freePort();
    const { server } = await localServer(echo, port, "::1");
    await expect(app.forward("db:7", { port })).rejects.toMatchObject({ code: "ADDRESS_IN_USE" });
    await once(server.close(), "close");
    expect(await app.forward("db:7", { port })).toBe(port);
    expect(await answerOf(localClient(port))).toBe("hello");
    await expect(app.forward("db:7", { port })).rejects.toThrow(`cannot listen on port ${port} of localhost, because it is in use`);
  });

  it("resets clients and tells why until its target exists", async () => {
    const { api, app } = await twoPrograms();
    const codes: unknown[] = [];
    const port = await app.forward("late:7", { onError: ({ code }) => codes.push(code) });
    expect(await endOf(localClient(port))).toBe("ECONNRESET");
    const late = await api.createProgram({ name: "late", network: "lab" });
    expect(await endOf(localClient(port))).toBe("ECONNRESET");
    late.listen({ port: 7, allowHalfOpen: true }, echo);
    expect(await answerOf(localClient(port))).toBe("hello");
    expect(codes).toEqual(["ENOTFOUND", "ECONNREFUSED"]);
  });

  it("obeys the program's allowlist, and warns once", async () => {
    const { api } = await path();
    const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
    onTestFinished(() => warn.mockRestore());
    const limited = await api.createProgram({ network: "lab", egress: ["db:8"] });
    const port = await limited.forward("db:7");
    for (let count = 0; count < 2; count++) expect(await endOf(localClient(port))).toBe("ECONNRESET");
    expect(warn.mock.calls).toEqual([
      [expect.stringMatching(/^forward\("db:7"\) has reset a client: connect EHOSTUNREACH/), "WeftWarning"],
    ]);
  });

  it.each(["signal", "program", "sandbox", "host"] as const)("ends with its %s, and so do its connections", async (owner) => {
    const { api, app } = await path();
    const controller = new AbortController();
    const port = await app.forward("db:7", { signal: controller.signal });
    const ended = endOf(await idle(localClient(port)));
    const ends = {
      signal: () => controller.abort(),
      program: () => app.close(),
      sandbox: () => api.sandbox.remove({ sandbox: "app", force: true }),
      host: () => api.close(),
    };
    await ends[owner]();
    expect(await ended).toMatch(owner === "host" ? /ECONNRESET|FIN/ : /ECONNRESET/);
    for (const address of ["127.0.0.1", "::1"]) expect(await endOf(localClient(port, address))).toBe("ECONNREFUSED");
    const error = owner === "signal" ? /aborted/ : /the program is closed/;
    await expect(app.forward("db:7", { signal: controller.signal })).rejects.toThrow(error);
    await expect(app.serve(7, port, { signal: controller.signal })).rejects.toThrow(error);
  });

  it("isn't left open if the program closes meanwhile", async () => {
    const { app } = await twoPrograms();
    const port = await freePort();
    const calls = [app.forward("db:7", { port }), app.serve(7, port)].map((call) => expect(call).rejects.toThrow(/program is closed/));
    await Promise.all([app.close(), ...calls]);
    expect(await endOf(localClient(port))).toBe("ECONNREFUSED");
  });
});

describe("a client whose target can't be reached yet", () => {
  const BETWEEN = { from: [{ name: "app" }], to: [{ name: "db" }], both: true };
  /** Long enough to count as waiting. */
  const WAITS_MS = 400;

  /** The server answers "done" to each complete request. */
  async function recorded() {
    const requests: string[] = [];
    const answer = async (socket: Socket): Promise<void> => {
      requests.push(String(await readAll(socket)).slice(0, 20));
      socket.end("done");
    };
    return { ...(await path((socket) => void answer(socket.on("error", () => {})))), requests };
  }

  it.each([
    { address: "127.0.0.1", bytes: 10 },
    { address: "::1", bytes: 10 },
    { address: "127.0.0.1", bytes: 2e6 },
  ])("delivers nothing after it has given up, with $bytes bytes from $address", async ({ address, bytes }) => {
    const { api, local, port, requests } = await recorded();
    // Names and MAC addresses are known from here on, so both clients send their SYNs at once.
    await answerOf(localClient(port), "first");
    const accepted = vi.fn();
    local.server.on("connection", accepted);
    const cut = await api.fault.add({ ...BETWEEN, cut: true });
    const client = localClient(port, address);
    client.write("x".repeat(bytes));
    // This one only half-closes. It repeats its SYN right after the first one would.
    const later = answerOf(localClient(port, address), "later");
    await wait(WAITS_MS);
    client.destroy();
    await wait(WAITS_MS);
    await cut.heal();
    expect(await later).toBe("done");
    expect(requests).toEqual(["first", "later"]);
    expect(accepted).toHaveBeenCalledOnce();
  });

  it("gets its answer over a slow path if it only half-closes", async () => {
    const { api, port } = await recorded();
    await api.fault.add({ ...BETWEEN, delayMs: WAITS_MS });
    expect(await answerOf(localClient(port))).toBe("done");
  });

  it("delivers what it has sent over a slow path if it never waited for an answer", async () => {
    const { api, app, requests } = await recorded();
    await api.fault.add({ ...BETWEEN, delayMs: WAITS_MS });
    const client = localClient(await app.forward("db:7", { allowOtherUsers: true }));
    client.write("note", () => client.destroy());
    await expect.poll(() => requests, { timeout: 20_000 }).toEqual(["note"]);
  });
});

describe("a served port", () => {
  it("resets clients while the local server is down, and ends with its signal", async () => {
    const { app, db } = await twoPrograms();
    const port = await freePort();
    const controller = new AbortController();
    const errors: string[] = [];
    await db.serve(7, port, { signal: controller.signal, onError: ({ message }) => errors.push(message) });
    await expect(db.serve(7, port)).rejects.toMatchObject({ code: "ADDRESS_IN_USE" });
    expect(await endOf(app.connect(7, "db"))).toBe("ECONNRESET");
    expect(errors).toEqual([`connect ECONNREFUSED 127.0.0.1:${port}`]);
    await localServer(echo, port);
    const ended = endOf(await idle(app.connect(7, "db")));
    controller.abort();
    expect(await ended).toBe("ECONNRESET");
    expect(await endOf(app.connect(7, "db"))).toBe("ECONNREFUSED");
  });

  it.each(["tcp", "http"])("is a member that is only healthy while the local server is up (%s)", async (protocol) => {
    const { api, app } = await twoPrograms();
    const health = { protocol, port: 80, intervalMs: 100, failures: 1, successes: 1 };
    await api.service.create({ name: "web", networks: [{ network: "lab" }], health });
    const port = await freePort();
    await (await api.createProgram({ service: "web" })).serve(80, port, QUIET);
    const members = async (): Promise<string> => JSON.stringify((await api.service.inspect({ service: "web" })).service!.members);
    const down = `its local server is down: connect ECONNREFUSED 127.0.0.1:${port}`;
    const soon = { timeout: 20_000 };
    await expect.poll(members, soon).toContain(down);
    const { server } = await localServer((socket) => socket.on("error", () => {}).end("HTTP/1.0 200 OK\r\n\r\n"), port);
    await expect.poll(() => answerOf(app.connect(80, "web")), soon).toMatch(/200 OK/);
    server.close();
    await expect.poll(() => endOf(app.connect(80, "web")), soon).toBe("ECONNREFUSED");
    // The first check that fails may have met the server while it closed, and has another reason.
    await expect.poll(members, soon).toContain(down);
  });
});

it("refuses invalid arguments", async () => {
  const { app } = await twoPrograms();
  const refuses = (call: Promise<number>, message: RegExp): Promise<void> =>
    expect(call).rejects.toMatchObject({ code: "INVALID_ARGUMENT", message: expect.stringMatching(message) });
  for (const target of ["db", "db:0", "db:65536", ":7", "fd00::2:7", "[db]:7", "10.0.0.300:7", "tcp://db:7", "db:53/udp", 7, undefined])
    await refuses(app.forward(target as string), /^invalid target .*"db:5432"/);
  for (const server of [0, 1.5, 65536, "localhost", null]) await refuses(app.serve(7, server as number), /^invalid server .*its port/);
  for (const server of ["db:7", "10.0.0.1:7", "0.0.0.0:7"]) await refuses(app.serve(7, server), /must be on this machine/);
  await refuses(app.serve(-1, 7), /^invalid port -1/);
  await refuses(app.serve(7, 7, { port: 7 } as never), /^unknown option port/);
  await refuses(app.forward("db:7", 7 as never), /^invalid options 7/);
  await refuses(app.forward("db:7", { host: "0.0.0.0" } as never), /^unknown option host/);
  await refuses(app.forward("db:7", { port: 65536 }), /^invalid port 65536/);
  await refuses(app.forward("db:7", { allowOtherUsers: "false" as never }), /^invalid allowOtherUsers 'false'/);
  await refuses(app.forward("db:7", { signal: {} as never }), /^invalid signal/);
  await refuses(app.forward("db:7", { onError: 1 as never }), /^invalid onError/);
});
