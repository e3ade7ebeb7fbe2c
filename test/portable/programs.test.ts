// Programs on embedded hosts: their sandboxes, names, allowlists and services, with TCP through the engine.
// @needs tcp
import { execFile } from "node:child_process";
import { once } from "node:events";
import http from "node:http";
import net from "node:net";
import { join } from "node:path";
import { promisify } from "node:util";
import { describe, expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import type { Program } from "../../src/portable/library/program.ts";
import type { Host } from "../../src/portable/library.ts";
import type { TcpSocket } from "../../src/tcp/types.ts";
import { temporaryFolder } from "../support/folders.ts";
import { cluster, host, machine, warningsOf } from "../support/portable/hosts.ts";
import { KILLED } from "../support/portable/programs.ts";
import { random } from "../support/random.ts";
import { errorOf, readAll, seededBytes } from "../support/tcp/wire.ts";

const ECHO = { port: 7, allowHalfOpen: true };
const echo = (socket: TcpSocket): void => void socket.on("error", () => {}).pipe(socket);

const say = async (program: Program, to: string, text: string, port = ECHO.port): Promise<string> =>
  String(await readAll(program.connect(port, to).end(text)));

/** A host with the programs app and db on the network lab. db echoes. */
async function lab(): Promise<{ api: Host; app: Program; db: Program }> {
  const api = await host();
  await api.network.create({ name: "lab", internal: true, enableIpv6: true });
  const app = await api.createProgram({ name: "app", network: "lab" });
  const db = await api.createProgram({ name: "db", network: "lab" });
  db.listen(ECHO, echo);
  return { api, app, db };
}

const sandboxNames = async (api: Host): Promise<string[]> => (await api.sandbox.list()).sandboxes.map(({ name }) => name);

describe("between two hosts", () => {
  it("connects by name as soon as the server exists, and keeps data intact in both IP versions", async () => {
    const [a, b] = await cluster("a", "b");
    await a.network.create({ name: "lab", driver: "overlay", enableIpv6: true, options: { encrypted: "" } });
    const app = await a.createProgram({ name: "app", network: "lab" });
    const db = await b.createProgram({ name: "db", network: "lab" });
    db.listen(ECHO, echo);
    const data = seededBytes(1, 3e6);
    expect(db.addresses.map(net.isIP)).toEqual([4, 6]);
    for (const to of ["db", db.addresses[1]!]) expect((await readAll(app.connect(ECHO.port, to).end(data))).equals(data)).toBe(true);
    expect([...(await warningsOf(a)), ...(await warningsOf(b))]).toEqual([]);
  });

  it("gets an error if the server's list refuses it, in both IP versions, also with a list of its own", async () => {
    const [a, b] = await cluster("a", "b");
    await a.network.create({ name: "lab", driver: "overlay", enableIpv6: true, options: { encrypted: "" } });
    const db = await b.createProgram({ name: "db", network: "lab", ingress: ["app:7"] });
    const app = await a.createProgram({ name: "app", network: "lab", egress: ["db"], ingress: ["none"] });
    db.listen(ECHO, echo);
    db.listen(8, echo);
    expect(await say(app, "db", "hello")).toBe("hello");
    const refusals = db.addresses.map((address) => expect(say(app, address, "hello", 8)).rejects.toMatchObject({ code: "EHOSTUNREACH" }));
    await Promise.all(refusals);
  });

  it("reaches a service's member as soon as it exists", async () => {
    const [a, b, c] = await cluster("a", "b", "c");
    await a.network.create({ name: "lab", driver: "overlay", options: { encrypted: "" } });
    await a.service.create({ name: "web", networks: [{ network: "lab" }] });
    const app = await c.createProgram({ name: "app", network: "lab" });
    (await b.createProgram({ service: "web" })).listen(ECHO, echo);
    expect(await say(app, "web", "hello")).toBe("hello");
  });
});

it("loses its idle connections to a program whose host is removed", async () => {
  const [a, b] = await cluster("a", "b");
  await a.network.create({ name: "lab", driver: "overlay" });
  const app = await a.createProgram({ name: "app", network: "lab" });
  (await b.createProgram({ name: "db", network: "lab" })).listen(ECHO, echo);
  const socket = app.connect(ECHO.port, "db");
  await once(socket, "connect");
  const [error] = await Promise.all([errorOf(socket), a.cluster.removeNode({ node: "b", force: true })]);
  expect(error.message).toBe("read ECONNRESET: the program at the other end is gone");
});

it("has left the cluster before its clients lose their connections, because some throw then", async () => {
  const [a, b] = await cluster("a", "b");
  await a.network.create({ name: "lab", driver: "overlay" });
  const accepted = once((await a.createProgram({ name: "db", network: "lab" })).listen(ECHO), "connection");
  const socket = (await b.createProgram({ network: "lab" })).connect(ECHO.port, "db");
  const [[server]] = await Promise.all([accepted, once(socket, "connect")]);
  const hostsAtClose = once(socket, "close").then(() => a.cluster.listNodes());
  await Promise.all([b.close(), once(server.resume(), "end")]);
  expect((await hostsAtClose).nodes.map(({ name }) => name)).toEqual(["a"]);
});

describe("as a sandbox", () => {
  it("has its name, and its connections are those that the map shows", async () => {
    const { api, app } = await lab();
    expect(await sandboxNames(api)).toEqual(["app", "db"]);
    for (const name of ["db", "DB.lab."]) expect(await say(app, name, "hello")).toBe("hello");
    const socket = app.connect(ECHO.port, "db");
    await once(socket, "connect");
    for await (const update of api.diagnostics.watchConnections()) if (/"app".*"db"/.test(JSON.stringify(update))) break;
    expect(await warningsOf(api)).toEqual([]);
  });

  it("obeys both allowlists, and loses idle connections that they no longer allow", async () => {
    const { api, app, db } = await lab();
    db.listen({ ...ECHO, port: 22 }, echo);
    const worker = await api.createProgram({ name: "worker", network: "lab", egress: ["db:7"] });
    expect(await say(worker, "db", "allowed")).toBe("allowed");
    expect((await errorOf(worker.connect(22, "db"))).message).toBe(
      `connect EHOSTUNREACH ${db.addresses[0]}:22: an allowlist, a policy, a firewall or an injected fault forbids the connection`,
    );
    expect((await errorOf(worker.connect(80, "example.org"))).message).toMatch(/ENOTFOUND example.org: .*allowlist/);
    await api.sandbox.update({ sandbox: "db", ingress: ["app", "worker"] });
    const open = app.connect(ECHO.port, "db");
    await once(open, "connect");
    const failure = errorOf(open);
    await api.sandbox.update({ sandbox: "db", ingress: ["worker"] });
    expect(await failure).toMatchObject({ code: "ECONNRESET" });
    expect(await say(worker, "db", "allowed")).toBe("allowed");
  });

  it("follows the networks that it joins and leaves, and keeps its other connections", async () => {
    const { api, app } = await lab();
    await api.network.create({ name: "back", internal: true });
    const cache = await api.createProgram({ name: "cache", network: "back" });
    cache.listen(ECHO, echo);
    app.listen(ECHO, echo);
    const toDb = app.connect(ECHO.port, "db");
    expect((await errorOf(app.connect(ECHO.port, "cache"))).message).toBe(
      "getaddrinfo ENOTFOUND cache: nothing has this name on the program's networks (lab)",
    );
    expect(await errorOf(app.connect(ECHO.port, cache.addresses[0]!))).toMatchObject({ code: "ENETUNREACH" });
    await api.endpoint.connect({ sandbox: "app", attachment: { network: "back" } });
    expect(await say(cache, "app", "in")).toBe("in");
    const toCache = app.connect(ECHO.port, "cache");
    await once(toCache, "connect");
    const failure = errorOf(toCache);
    await api.endpoint.disconnect({ sandbox: "app", network: "back" });
    expect(await failure).toMatchObject({ code: "ECONNABORTED" });
    expect(app.addresses).toHaveLength(2);
    expect(String(await readAll(toDb.end("kept")))).toBe("kept");
  });

  it("delivers its last data when it closes, and frees its name", async () => {
    const { api, app, db } = await lab();
    const received = once(db.listen(9), "connection").then(([socket]) => readAll(socket));
    const socket = app.connect(9, "db");
    await once(socket, "connect");
    const data = seededBytes(2, 2e6);
    socket.end(data);
    await app.close();
    expect((await received).equals(data)).toBe(true);
    expect(await sandboxNames(api)).toEqual(["db"]);
    expect(await errorOf(app.connect(9, "db"))).toMatchObject({ code: "ECONNABORTED" });
    await api.createProgram({ name: "app", network: "lab" });
  });

  it("closes its sockets and servers when somebody removes it", async () => {
    const { api, app } = await lab();
    const socket = app.connect(ECHO.port, "db");
    await once(socket, "connect");
    await Promise.all([once(socket, "close"), once(app.listen(80), "close"), api.sandbox.remove({ sandbox: "app" })]);
    await app.close();
  });

  it("is gone after kill -9, so that the next run can use its name", async () => {
    const stateDir = temporaryFolder();
    const script = `(async () => {
      const host = await require(${JSON.stringify(join(ROOT, "build/library.cjs"))}).startHost({ stateDir: process.argv[1] });
      await host.network.create({ name: "lab", internal: true });
      await host.sandbox.create({ name: "vm", machine: {}, attachments: [{ network: "lab" }] });
      await host.createProgram({ name: "app", network: "lab" });
      process.kill(process.pid, "SIGKILL");
    })()`;
    await expect(promisify(execFile)(process.execPath, ["-e", script, stateDir])).rejects.toMatchObject(KILLED);
    const api = await host({ stateDir });
    expect(await sandboxNames(api)).toEqual(["vm"]);
    await api.createProgram({ name: "app", network: "lab" });
  });

  it("survives damaged frames", async () => {
    const { api, app, db } = await lab();
    const guest = await machine(api, "guest", "lab");
    const { sandbox } = await api.sandbox.inspect({ sandbox: "db" });
    const macs = Buffer.from(`${sandbox!.endpoints[0]!.endpoint!.mac}${guest.mac}`.replaceAll(":", ""), "hex");
    const addresses = Buffer.from([guest.address, db.addresses[0]!].flatMap((address) => address.split(".").map(Number)));
    const dice = random(1);
    for (let sent = 0; sent < 3000; sent++) {
      const rest = seededBytes(sent % 256, 20 + dice.below(80));
      const header = Buffer.from([0x08, 0, 0x45, 0, 0, 20 + rest.length, 0, 0, 0, 0, 64, [6, 17, 1][sent % 3]!, 0, 0]);
      const frame = Buffer.concat([macs, header, addresses, rest]);
      frame.writeUInt16BE(ECHO.port, 36);
      frame[12 + dice.below(frame.length - 12)] = dice.below(256);
      guest.nic.send(frame.subarray(0, dice.chance(0.2) ? 14 + dice.below(frame.length - 14) : undefined));
    }
    expect(await guest.ping(db.addresses[0]!)).not.toBeNull();
    expect(await say(app, "db", "alive")).toBe("alive");
  });
});

describe("Node's modules", () => {
  const respond: http.RequestListener = (request, response) => void response.end(`hello ${request.socket.remoteAddress}`);

  it("serves and requests HTTP, until its server closes", async () => {
    const { app, db } = await lab();
    const server = http.createServer(respond);
    db.listen(80, server);
    const greeting = `hello ${app.addresses[0]}`;
    expect(await (await app.fetch("http://db/")).text()).toBe(greeting);
    const [response] = await once(http.get("http://db/", { agent: app.httpAgent }), "response");
    expect(String(await readAll(response))).toBe(greeting);
    expect(await promisify(server.close.bind(server))()).toBeUndefined();
    // The refusal arrives after the end of the idle connections, so fetch can't pick one of these.
    expect(await errorOf(app.connect(80, "db"))).toMatchObject({ code: "ECONNREFUSED" });
    await expect(app.fetch("http://db/")).rejects.toMatchObject({ cause: { code: "ECONNREFUSED" } });
  });

  it("takes the options and servers of node:net", async () => {
    const { app, db } = await lab();
    db.listen(
      13,
      net.createServer((socket) => socket.end("noon")),
    );
    expect(String(await readAll(app.socket().connect(13, "db")))).toBe("noon");
    const stop = new AbortController();
    const idle = app.connect({ host: "db", port: ECHO.port, timeout: 20, signal: stop.signal });
    await once(idle, "timeout");
    stop.abort();
    expect(await errorOf(idle)).toMatchObject({ name: "AbortError" });
    expect(await errorOf(app.connect(81, "db"))).toMatchObject({ code: "ECONNREFUSED", port: 81 });
    expect(await errorOf(db.listen(13))).toMatchObject({ code: "EADDRINUSE" });
    expect(await say(db, "localhost", "itself")).toBe("itself");
  });
});

it("refuses mistakes, and creates nothing for them", async () => {
  const { api, app } = await lab();
  for (const [options, message] of [
    [undefined, /invalid options undefined: write createProgram/],
    [{ networks: ["lab"] }, /unknown option networks: a program has name, network, /],
    [{ network: ["lab"] }, /invalid network of type Array: .* list several in attachments/],
    [{ network: "lab", attachments: [] }, /both network and attachments/],
    [{ network: "lba" }, /lba.*in no cluster: call cluster.join/],
    [{ network: "lab", egress: "db:7" }, /invalid egress "db:7": write a list/],
    [{ name: "app", network: "lab" }, /app/],
    [{ network: "lab", egress: ["db:http"] }, /db:http/],
  ] as const)
    await expect(api.createProgram(options as never)).rejects.toThrow(message);
  expect(await sandboxNames(api)).toEqual(["app", "db"]);
  expect(() => app.connect({ host: 5, port: 80 } as never)).toThrow(/invalid host 5/);
  expect(() => app.connect("db" as never, 80 as never)).toThrow(/write connect\(5432, "db"\)/);
  expect(() => app.listen(70_000)).toThrow(/invalid port 70000/);
  expect(() => app.listen(80, ((_request: unknown, _response: unknown) => {}) as never)).toThrow(/http.createServer/);
  await api.close();
  await expect(api.createProgram({ network: "lab" })).rejects.toThrow("the host is closed");
});
