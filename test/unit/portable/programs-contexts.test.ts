// Which store of an AsyncLocalStorage a program's callbacks see. Apps keep their current user there.
// @needs tcp
import { AsyncLocalStorage } from "node:async_hooks";
import { type EventEmitter, once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { describe, expect, it, vi } from "vitest";
import { jobOwner } from "../../../src/base/jobs.ts";
import type { TcpSocket } from "../../../src/tcp/types.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { temporaryFolder } from "../../support/folders.ts";
import { host } from "../../support/portable/hosts.ts";
import { echo, idle, localClient, localServer, twoPrograms } from "../../support/portable/local-ports.ts";

const authority = new TestAuthority(temporaryFolder(), "authority");
const files = authority.sign("db", "DNS:db");
const identity = { cert: readFileSync(files.cert), key: readFileSync(files.key) };
const ca = readFileSync(authority.cert);

const USERS = ["alice", "bob", "carol"];
const RESET = { from: [{ name: "app" }], to: [{ name: "db" }], reset: true };
/** More than the buffers of both ends take. */
const LARGE = Buffer.alloc(16 << 20);

const users = new AsyncLocalStorage<unknown>();

/** Resolves to the store that a callback sees. */
const storeIn = (call: (callback: () => void) => void): Promise<unknown> => new Promise((seen) => call(() => seen(users.getStore())));
const storeAt = (emitter: EventEmitter, event: string): Promise<unknown> => storeIn((callback) => emitter.once(event, callback));
const storesAt = (emitter: EventEmitter, ...events: string[]): Promise<unknown[]> =>
  Promise.all(events.map((event) => storeAt(emitter, event)));
const asEachUser = <T>(work: () => Promise<T>): Promise<T[]> => Promise.all(USERS.map((user) => users.run(user, work)));

describe("a socket", () => {
  it("has its events in the context of connect", async () => {
    const { app, db } = await twoPrograms();
    db.listen(7, (socket) => socket.end("x"));
    const events = ["lookup", "connect", "data", "end", "close"];
    const seen = await asEachUser(() => {
      const socket = users.run("creator", () => app.socket());
      return storesAt(socket.connect(7, "db"), ...events);
    });
    expect(seen).toEqual(USERS.map((user) => events.map(() => user)));
    expect(await asEachUser(() => storeAt(app.connect(8, "db"), "error"))).toEqual(USERS);
  });

  it("keeps that context, whoever writes to it or ends it", async () => {
    const { api, app, db } = await twoPrograms();
    db.listen(7, echo);
    const open = (): Promise<TcpSocket> => users.run("alice", () => idle(app.connect(7, "db")));
    async function expectOwn(socket: TcpSocket, event: string, cause: () => unknown): Promise<void> {
      const seen = storeAt(socket, event);
      await users.run("bob", cause);
      expect(await seen).toBe("alice");
    }
    const [first, second] = [await open(), await open()];
    await expectOwn(first, "data", () => first.write("x"));
    await expectOwn(first, "close", () => first.destroy());
    await expectOwn(second, "error", async () => (await api.fault.add(RESET)).heal());
    await expectOwn(await open(), "close", () => app.close());
  });

  it("calls back a write that has to wait in the writer's context", async () => {
    const { app, db } = await twoPrograms();
    db.listen(7, (socket) => socket.on("error", () => {}).resume());
    const socket = users.run("alice", () => app.connect(7, "db"));
    await once(socket, "connect");
    const write = (): Promise<unknown> => storeIn((callback) => socket.write(LARGE, callback));
    expect(await users.run("bob", write)).toBe("bob");
    const cancelled = users.run("carol", write);
    socket.destroy();
    expect(await cancelled).toBe("carol");
  });
});

describe("a server", () => {
  it("has its events and those of its sockets in the context of listen", async () => {
    const { app, db } = await twoPrograms();
    const server = users.run("listen", () => db.listen(7));
    server.maxConnections = 1;
    const ofServer = storesAt(server, "connection", "drop", "close");
    const client = users.run("alice", () => app.connect(7, "db"));
    const [socket] = await once(server, "connection");
    const ofSocket = storesAt(socket, "data", "close");
    await users.run("bob", () => once(app.connect(7, "db").resume(), "close"));
    users.run("alice", () => client.write("x"));
    await once(socket, "data");
    await users.run("carol", () => db.close());
    expect(await ofServer).toEqual(["listen", "listen", "listen"]);
    expect(await ofSocket).toEqual(["listen", "listen"]);
  });

  it("doesn't pass on what a listener has entered to the next connection", async () => {
    const { app, db } = await twoPrograms();
    db.listen(7, (socket) => {
      socket.end(String(users.getStore()));
      users.enterWith("alice");
    });
    for (const _ of USERS) expect(String(await app.connect(7, "db").toArray())).toBe("undefined");
  });

  it.each(["http", "https"])("shows no user to anonymous %s requests", async (scheme) => {
    const { app, db } = await twoPrograms();
    const respond: http.RequestListener = ({ url }, response) => {
      const answer = (): void => void response.end(String(users.getStore()));
      if (url === "/") answer();
      else users.run(url!.slice(1), answer);
    };
    db.listen(80, http.createServer(respond));
    db.listen(443, https.createServer(identity, respond));
    app.httpsAgent.options.ca = ca;
    const ask = async (user: string): Promise<string> => await (await app.fetch(`${scheme}://db/${user}`)).text();
    for (const user of USERS) {
      const answers = await users.run("client", () => Promise.all([ask(user), ask(""), ask("")]));
      expect(answers).toEqual([user, "undefined", "undefined"]);
    }
  });
});

describe.each(["http", "https"] as const)("an agent for %s", (scheme) => {
  it.each(["was idle", "was waited for"])("moves a socket that %s into its next request's context", async (how) => {
    const { app, db } = await twoPrograms();
    const respond: http.RequestListener = ({ url }, response) => {
      if (url === "/") response.end();
      else accepted[0]!.resetAndDestroy();
    };
    const accepted: TcpSocket[] = [];
    const server = scheme === "http" ? http.createServer(respond) : https.createServer(identity, respond);
    db.listen(8000, server).on("connection", (socket) => accepted.push(socket));
    const agent = Object.assign(app[`${scheme}Agent`], { maxSockets: 1 });
    const get = (path: string): http.ClientRequest => ({ http, https })[scheme].get({ host: "db", port: 8000, path, agent, ca });
    const first = users.run("alice", () => get("/")).on("response", (response) => response.resume());
    const ofFirst = storeAt(first, "response");
    if (how === "was idle") await once(agent, "free");
    const second = users.run("bob", () => get("/reset"));
    expect(await storesAt(second, "error", "close")).toEqual(["bob", "bob"]);
    expect([await ofFirst, accepted.length]).toEqual(["alice", 1]);
  });
});

it("calls onError in the context of forward or serve", async () => {
  const { app, db } = await twoPrograms();
  const { server, port } = await localServer();
  await once(server.close(), "close");
  const seen: unknown[] = [];
  const onError = (): void => void seen.push(users.getStore());
  const forwarded = await users.run("forward", () => app.forward("db:8", { onError }));
  await users.run("serve", () => db.serve(7, port, { onError }));
  await users.run("alice", () => once(localClient(forwarded), "error"));
  await users.run("bob", () => once(app.connect(7, "db"), "error"));
  expect(seen).toEqual(["forward", "serve"]);
});

it("passes frames in the context of openFrames", async () => {
  const { api, app } = await twoPrograms();
  await api.sandbox.create({ name: "machine", attachments: [{ network: "lab" }], machine: {} });
  const frames = await users.run("alice", () => api.openFrames("machine"));
  const seen = storesAt(frames, "data", "close");
  const sender = await api.openFrames(app.name);
  const { mac } = (await api.sandbox.inspect({ sandbox: app.name })).sandbox!.endpoints[0]!.endpoint!;
  const broadcast = Buffer.from(`ffffffffffff${mac.replaceAll(":", "")}88b5${"00".repeat(46)}`, "hex");
  users.run("bob", () => sender.write(broadcast));
  await once(frames, "data");
  await users.run("bob", () => api.openFrames("machine"));
  expect(await seen).toEqual(["alice", "alice"]);
});

it("doesn't run an app's listeners as a host's jobs", async () => {
  const { api, app, db } = await twoPrograms();
  db.listen(7, echo);
  const socket = await idle(app.connect(7, "db"));
  const owner = new Promise((seen) => socket.on("error", () => seen(jobOwner.getStore())));
  await api.fault.add(RESET);
  expect(await owner).toBeUndefined();
});

it("keeps no store of the calls that started a host, its programs and their traffic", async () => {
  setFlagsFromString("--expose-gc");
  const collectGarbage: () => void = runInNewContext("gc");
  const stores = new Map<string, WeakRef<object>>();
  function asUser<T>(name: string, work: () => Promise<T>): Promise<T> {
    const store = {};
    stores.set(name, new WeakRef(store));
    return users.run(store, work);
  }
  const api = await asUser("startHost", () => host());
  await asUser("a call", () => api.network.create({ name: "lab", internal: true }));
  const app = await asUser("createProgram", () => api.createProgram({ name: "app", network: "lab" }));
  const db = await api.createProgram({ name: "db", network: "lab" });
  db.listen(7, (socket) => socket.end());
  await asUser("connect", () => once(app.connect(7, "db").resume(), "close"));
  const kept = (): string[] => [...stores].filter(([, store]) => store.deref() !== undefined).map(([name]) => name);
  await vi.waitFor(() => {
    collectGarbage();
    expect(kept()).toEqual([]);
  });
});
