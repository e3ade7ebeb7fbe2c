// What Node's own tests expect of sockets, of TLS and of the servers that are given to `listen`.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import net, { type LookupFunction } from "node:net";
import tls from "node:tls";
import { promisify } from "node:util";
import { describe, expect, it, onTestFinished } from "vitest";
import { type Calls, callsOf } from "../../../src/portable/programs/calls.ts";
import { Multihomed } from "../../../src/tcp/multihomed.ts";
import type { Stack } from "../../../src/tcp/stack.ts";
import type { TcpSocket } from "../../../src/tcp/types.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { temporaryFolder } from "../../support/folders.ts";
import { errorOf, FAMILIES, FAR, NEAR, readAll, turns } from "../../support/tcp/wire.ts";

const authority = new TestAuthority(temporaryFolder(), "authority");
const files = authority.sign("db", "DNS:db");
const identity = { cert: readFileSync(files.cert), key: readFileSync(files.key) };
const ca = readFileSync(authority.cert);

/** A second address of `app`. */
const OTHER = { 4: "10.9.0.11", 6: "fd00:9::11" } as const;

interface Lab {
  readonly app: Calls;
  readonly db: Calls;
  /** The frames that `app` has sent. */
  readonly sent: Buffer[];
  closeApp(): void;
}

function lab(): Lab {
  const stacks: Stack[] = [];
  const sent: Buffer[] = [];
  function program(index: number, ipv4: string[], ipv6: string[]): { calls: Calls; close(): void } {
    const sockets = new Multihomed();
    onTestFinished(() => sockets.close());
    const send = (frame: Buffer): void => {
      if (index === 0) sent.push(frame);
      stacks[1 - index]!.receive(frame);
    };
    const addresses = [...ipv4.map((one) => `${one}/24`), ...ipv6.map((one) => `${one}/64`)];
    stacks.push(sockets.add({ mac: `02:00:00:00:00:0${index + 1}`, mtuBytes: 1500, addresses, routes: [], send }));
    const names: Record<string, string[]> = { db: [FAR[4], FAR[6]], localhost: [...ipv4, ...ipv6] };
    return { calls: callsOf(sockets, async (name) => names[name] ?? []), close: () => sockets.close() };
  }
  const app = program(0, [NEAR[4], OTHER[4]], [NEAR[6], OTHER[6]]);
  const db = program(1, [FAR[4]], [FAR[6]]);
  return { app: app.calls, db: db.calls, sent, closeApp: app.close };
}

const tellPeer = (socket: TcpSocket): void => void socket.end(`${socket.remoteAddress} ${socket.remotePort}`);
const answer = async (socket: TcpSocket | tls.TLSSocket): Promise<string> => String(await readAll(socket));
/** Unlike `once`, this doesn't mind an error. */
const closed = (socket: NodeJS.EventEmitter): Promise<boolean> => new Promise((resolve) => socket.once("close", resolve));
const countOf = (server: net.Server): Promise<number> => promisify(server.getConnections).call(server);

describe("one of Node's servers", () => {
  it("has a port, and says so on a later tick", async () => {
    const server = http.createServer();
    lab().db.listen(80, server);
    await once(server, "listening");
    expect([server.listening, server.address()]).toEqual([true, { address: "::", family: "IPv6", port: 80 }]);
    await server[Symbol.asyncDispose]();
    expect([server.listening, server.address()]).toEqual([false, null]);
    await expect(promisify(server.close).call(server)).rejects.toMatchObject({ code: "ERR_SERVER_NOT_RUNNING" });
  });

  it("gets the error for a port in use, unless only its listener handles that", async () => {
    const { db } = lab();
    db.listen(80);
    const server = net.createServer();
    db.listen(80, server);
    expect(await errorOf(server)).toMatchObject({ code: "EADDRINUSE" });
    expect(await errorOf(db.listen(80, server))).toMatchObject({ code: "EADDRINUSE" });
    db.listen(81, server);
    await once(server, "listening");
    await once(server.close(), "close");
  });

  it("closes once, after its last response", async () => {
    const { app, db } = lab();
    const events: string[] = [];
    const server = http.createServer().on("close", () => events.push("close"));
    db.listen(80, server);
    app.connect(80, "db").resume().write("GET / HTTP/1.1\r\nHost: db\r\nConnection: close\r\n\r\n");
    const [, response] = await once(server, "request");
    server.close();
    await turns();
    response.end(() => events.push("response"));
    await once(server, "close");
    await turns();
    expect(events).toEqual(["response", "close"]);
  });

  describe.each([
    { protocol: "HTTP", event: "request", header: "" },
    { protocol: "HTTP", event: "checkContinue", header: "Expect: 100-continue\r\n" },
    { protocol: "HTTPS", event: "request", header: "" },
  ])("keeps the body of a paused request that it answers early ($protocol, $event)", ({ protocol, event, header }) => {
    const isSecure = protocol === "HTTPS";
    const REQUEST = `POST / HTTP/1.1\r\nHost: db\r\n${header}Transfer-Encoding: chunked\r\n\r\n3\r\none\r\n3\r\ntwo\r\n0\r\n\r\n`;

    function bodyAt(server: http.Server): Promise<string> {
      return new Promise((resolve) => {
        server.on(event, (request: http.IncomingMessage, response: http.ServerResponse) => {
          let body = "";
          request.on("data", (chunk) => {
            body += chunk;
          });
          request.pause();
          response.end(() => setImmediate(() => request.resume()));
          request.on("end", () => resolve(body));
        });
      });
    }

    it("as on a port of the machine", async () => {
      const server = isSecure ? https.createServer(identity) : http.createServer();
      await once(server.listen(0, "127.0.0.1"), "listening");
      const place = { host: "127.0.0.1", port: (server.address() as net.AddressInfo).port };
      const client = isSecure ? tls.connect({ ...place, servername: "db", ca }) : net.connect(place);
      onTestFinished(() => void server.close().closeAllConnections());
      client.on("error", () => {}).write(REQUEST);
      expect(await bodyAt(server)).toBe("onetwo");
    });

    it("on a program's port", async () => {
      const { app, db } = lab();
      const server = isSecure ? https.createServer(identity) : http.createServer();
      db.listen(80, server);
      const client = isSecure ? app.connectTls({ host: "db", port: 80, ca }) : app.connect(80, "db");
      client.write(REQUEST);
      expect(await bodyAt(server)).toBe("onetwo");
    });
  });

  it("discards the body of a request that it answers without reading", async () => {
    const { app, db } = lab();
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    db.listen(
      80,
      http.createServer((request, response) => request.on("end", resolve) && response.end()),
    );
    app.connect(80, "db").write("POST / HTTP/1.1\r\nHost: db\r\nContent-Length: 3\r\n\r\none");
    await ended;
  });

  it("counts its connections, and drops those beyond maxConnections", async () => {
    const { app, db } = lab();
    const server = net.createServer();
    server.maxConnections = 1;
    db.listen(7, server);
    app.connect(7, "db");
    const [first] = await once(server, "connection");
    const second = app.connect(7, "db");
    const [[ends]] = await Promise.all([once(server, "drop"), once(second, "close")]);
    expect(ends).toMatchObject({ localPort: 7, remoteAddress: NEAR[4], remotePort: second.localPort });
    expect(await countOf(server)).toBe(1);
    first.destroy();
    expect(await countOf(server)).toBe(0);
    app.connect(7, "db");
    await once(server, "connection");
  });

  it("applies its options to its sockets", async () => {
    const { app, db } = lab();
    const server = net.createServer({ pauseOnConnect: true, highWaterMark: 99, allowHalfOpen: true });
    db.listen(7, server);
    app.connect(7, "db").end("unread");
    const [socket] = await once(server, "connection");
    await turns();
    expect(socket).toMatchObject({ bytesRead: 0, readableHighWaterMark: 99, allowHalfOpen: true });
    expect(socket.server).toBe(server);
    expect(await answer(socket)).toBe("unread");
  });

  it("serves several ports, until the last closes", async () => {
    const { app, db } = lab();
    const server = net.createServer((socket) => socket.end("up"));
    const first = db.listen(7, server);
    const second = db.listen(8, server);
    await once(first.close(), "close");
    expect(await answer(app.connect(8, "db"))).toBe("up");
    second.close();
    await once(server, "close");
  });
});

describe.each(FAMILIES)("with IPv%i", (family) => {
  const otherFamily = family === 4 ? 6 : 4;

  it("chooses the family and the local end", async () => {
    const { app, db } = lab();
    db.listen(7, tellPeer);
    expect(await answer(app.connect({ host: "db", port: 7, family, localPort: 99 }))).toBe(`${NEAR[family]} 99`);
    expect(await answer(app.connect({ host: "db", port: 7, localAddress: OTHER[family], localPort: 98 }))).toBe(`${OTHER[family]} 98`);
    expect(await errorOf(app.connect({ host: "db", port: 7, localAddress: FAR[family] }))).toMatchObject({ code: "EADDRNOTAVAIL" });
    app.listen(97);
    expect(await errorOf(app.connect({ host: "db", port: 7, family, localPort: 97 }))).toMatchObject({ code: "EADDRINUSE" });
  });

  it("listens at one address, or in one family", async () => {
    const { app, db } = lab();
    expect(app.listen({ port: 7, host: OTHER[family] }, tellPeer).address()).toMatchObject({ address: OTHER[family] });
    app.listen({ port: 8, host: family === 4 ? "0.0.0.0" : "::", ipv6Only: true }, tellPeer);
    await Promise.all([answer(db.connect(7, OTHER[family])), answer(db.connect(8, NEAR[family]))]);
    expect(await errorOf(db.connect(7, NEAR[family]))).toMatchObject({ code: "ECONNREFUSED" });
    expect(await errorOf(db.connect(8, NEAR[otherFamily]))).toMatchObject({ code: "ECONNREFUSED" });
    expect(await errorOf(app.listen({ port: 9, host: FAR[family] }))).toMatchObject({ code: "EADDRNOTAVAIL" });
  });

  it("obeys block lists", async () => {
    const { app, db } = lab();
    const blockList = new net.BlockList();
    for (const address of [NEAR[family], FAR[family]]) blockList.addAddress(address, `ipv${family}`);
    db.listen({ port: 7, blockList }, tellPeer);
    expect(await errorOf(app.connect({ host: "db", port: 7, family, blockList }))).toMatchObject({ code: "ERR_IP_BLOCKED" });
    expect(await answer(app.connect(7, FAR[family]))).toBe("");
    expect(await answer(app.connect({ host: "db", port: 7, blockList }))).toContain(NEAR[otherFamily]);
  });
});

it("admits only the program itself at localhost, which is the default destination", async () => {
  const { app, db } = lab();
  await once(db.listen({ port: 7, host: "localhost" }, tellPeer), "listening");
  expect(await answer(db.connect(7))).toContain(FAR[4]);
  expect(await errorOf(app.connect(7, FAR[4]))).toMatchObject({ code: "ECONNREFUSED" });
});

describe("the option lookup", () => {
  it("can refuse a name for every client, before anything is sent", async () => {
    const { app, sent } = lab();
    const refusal = new Error("not this one");
    const lookup: LookupFunction = (_name, _options, done) => done(refusal, []);
    const options = { host: "db", port: 80, lookup };
    const clients = [
      app.connect(options),
      app.connectTls(options),
      app.socket().connect(options),
      app.socket({ lookup }).connect(80, "db"),
      http.get({ ...options, agent: app.httpAgent }),
      https.get({ ...options, agent: app.httpsAgent }),
    ];
    for (const error of await Promise.all(clients.map(errorOf))) expect(error).toBe(refusal);
    expect(sent).toEqual([]);
  });

  it("chooses the address, with either form of answer", async () => {
    const { app, db } = lab();
    db.listen(7, tellPeer);
    const connect = (lookup: LookupFunction): TcpSocket => app.connect({ host: "other", port: 7, lookup });
    expect(await answer(connect((_name, _options, done) => done(null, FAR[6], 6)))).toContain(NEAR[6]);
    expect(await answer(connect((_name, _options, done) => done(null, [{ address: FAR[4], family: 4 }])))).toContain(NEAR[4]);
    expect(await errorOf(connect((_name, _options, done) => done(null, "db", 4)))).toMatchObject({ code: "ERR_INVALID_IP_ADDRESS" });
  });
});

describe("a socket", () => {
  it("connects again after a refusal, and after an end", async () => {
    const { app, db } = lab();
    const socket = app.connect(7, "db").on("error", () => {});
    expect(await closed(socket)).toBe(true);
    db.listen(7, (accepted) => accepted.pipe(accepted));
    for (const text of ["first", "second"]) {
      const [received] = await Promise.all([answer(socket.connect(7, "db").end(text)), closed(socket)]);
      expect([received, socket.bytesRead, socket.bytesWritten]).toEqual([text, text.length, text.length]);
    }
  });

  it("fails to connect again after its program has closed, without blocking the event loop", async () => {
    const { app, closeApp } = lab();
    const socket = app.connect(7, "db").on("error", () => {});
    closeApp();
    await closed(socket);
    const failure = errorOf(socket.connect(7, "db"));
    await new Promise(process.nextTick);
    expect(socket.connecting).toBe(true);
    expect(await failure).toMatchObject({ code: "ECONNABORTED" });
  });

  it("counts and fails what is written before there is a connection", async () => {
    const socket = lab().app.connect(7, "db");
    const written = new Promise((resolve) => socket.write("abc", resolve));
    expect(socket.bufferSize).toBe(3);
    socket.destroy();
    expect(await written).toMatchObject({ code: "ERR_SOCKET_CLOSED_BEFORE_CONNECTION" });
  });

  it("completes an early write only after it has connected", async () => {
    const { app, db } = lab();
    db.listen(7);
    const events: string[] = [];
    const socket = app.connect(7, "db", () => events.push("connect"));
    await new Promise((resolve) => socket.write("abc", () => resolve(events.push("written"))));
    expect(events).toEqual(["connect", "written"]);
  });

  it("reaches its own server at the address that the server reports", async () => {
    const { db } = lab();
    const { address, port } = db.listen(0, tellPeer).address()!;
    expect(await answer(db.connect(port, address))).toContain(FAR[6]);
  });

  it("comes from an agent that is given a port and a host", async () => {
    const { app, db } = lab();
    db.listen(7, tellPeer);
    expect(await answer(Reflect.apply(app.httpAgent.createConnection, app.httpAgent, [7, "db"]))).toContain(NEAR[4]);
  });

  it("reads into a given buffer, and keeps the rest while it is paused", async () => {
    const { app, db } = lab();
    db.listen(7, (accepted) => accepted.end("abcde"));
    const parts: string[] = [];
    const buffer = Buffer.alloc(2);
    const callback = (count: number): boolean => parts.push(buffer.toString("utf8", 0, count)) > 1;
    const socket = app.connect({ host: "db", port: 7, onread: { buffer, callback } });
    await once(socket, "pause");
    await turns();
    expect([parts, socket.readableEnded]).toEqual([["ab"], false]);
    await once(socket.resume(), "end");
    expect(parts).toEqual(["ab", "cd", "e"]);
  });

  it.each([
    { port: undefined },
    { port: 65536 },
    { port: true },
    { localAddress: "db" },
    { localPort: "1" },
    { lookup: "db" },
    { autoSelectFamily: "yes" },
    { autoSelectFamilyAttemptTimeout: -1 },
    { objectMode: true },
    { timeout: -1 },
  ])("throws Node's code for %o", (wrong) => {
    const codeOf = (connect: (options: never) => unknown): unknown => {
      try {
        return connect({ host: "localhost", port: 7, ...wrong } as never);
      } catch (error) {
        return (error as NodeJS.ErrnoException).code;
      }
    };
    expect(codeOf(lab().app.connect)).toBe(codeOf(net.connect));
  });

  it("refuses what only the machine has", () => {
    const { app } = lab();
    expect(() => app.connect({ port: 7, path: "db.sock" } as never)).toThrow("invalid path 'db.sock': programs only have TCP ports");
    expect(() => app.socket({ fd: 0 } as never)).toThrow("invalid fd 0");
    expect(() => app.listen({ port: 7, path: "db.sock" } as never)).toThrow("invalid path");
  });
});

describe("TLS", () => {
  it("connects with Node's events and callback", async () => {
    const { app, db } = lab();
    db.listen(
      443,
      tls.createServer(identity, (socket) => socket.pipe(socket)),
    );
    const events: string[] = [];
    const secure = app.connectTls(443, "db", { ca }, () => events.push("callback"));
    for (const event of ["connect", "ready"]) secure.on(event, () => events.push(event));
    expect(secure.readyState).toBe("opening");
    expect(await answer(secure.end("early"))).toBe("early");
    expect(events).toEqual(["connect", "ready", "callback"]);
    expect(() => secure.connect(443, "db")).toThrow("call connectTls for a new one");
  });

  it("uses the connection that a request brings along", async () => {
    const { app, db } = lab();
    db.listen(
      8443,
      https.createServer(identity, (_, response) => response.end("tunnelled")),
    );
    const options = { host: "db", ca, agent: app.httpsAgent, socket: app.connect(8443, "db") };
    const [response] = await once(https.get(options), "response");
    expect(await answer(response)).toBe("tunnelled");
  });

  it("reports a refusal once, and says so when it closes", async () => {
    const errors: Error[] = [];
    const secure = lab().app.connectTls({ host: "db", port: 443 });
    expect(await closed(secure.on("error", (error) => errors.push(error)))).toBe(true);
    await turns();
    expect(errors).toMatchObject([{ code: "ECONNREFUSED" }]);
  });

  it("reports a reset once with connectTls, and on both sockets with tls.connect, as the manual says", async () => {
    const { app, db } = lab();
    const listener = db.listen(443, tls.createServer(identity));
    async function eventsOfReset(secure: tls.TLSSocket, events: unknown[]): Promise<unknown[]> {
      secure.on("error", ({ code }: NodeJS.ErrnoException) => events.push(`TLS ${code}`)).resume();
      const [[accepted]] = await Promise.all([once(listener, "connection"), once(secure, "secureConnect")]);
      accepted.resetAndDestroy();
      events.push(await closed(secure));
      return events;
    }
    expect(await eventsOfReset(app.connectTls({ host: "db", port: 443, ca }), [])).toEqual(["TLS ECONNRESET", true]);
    const events: unknown[] = [];
    const socket = app.connect(443, "db").on("error", ({ code }: NodeJS.ErrnoException) => events.push(`TCP ${code}`));
    await eventsOfReset(tls.connect({ socket, servername: "db", ca }), events);
    expect(events).toEqual(["TCP ECONNRESET", "TLS ECONNRESET", false]);
  });

  it("sends nothing if its options are wrong", async () => {
    const { app, sent } = lab();
    const options = { host: FAR[4], port: 443, key: "not a key" };
    expect(() => app.connectTls(options)).toThrow();
    expect(() => app.httpsAgent.createConnection(options)).toThrow();
    await turns();
    expect(sent).toEqual([]);
  });

  it("gives a server's listeners for connection a socket", async () => {
    const { app, db } = lab();
    const server = tls.createServer(identity);
    db.listen(443, server);
    app.connect(443, "db");
    const [socket] = await once(server, "connection");
    expect(socket.remoteAddress).toBe(NEAR[4]);
    await once(socket.setNoDelay().setKeepAlive(true).setTimeout(1), "timeout");
  });
});
