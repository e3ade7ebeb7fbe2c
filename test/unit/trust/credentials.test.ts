// Who is let in, and as whom: gRPC servers and clients on loopback with certificates of one cluster and of another.
// @needs openssl ipv6

import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import { type AddressInfo, createServer as createTcpServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import tls, { type ConnectionOptions, connect, createServer } from "node:tls";
import { promisify } from "node:util";
import { type ChannelCredentials, Client, Server, type ServerUnaryCall, type sendUnaryData } from "@grpc/grpc-js";
import { afterAll, afterEach, describe, expect, it, onTestFinished } from "vitest";
import { type Authority, createAuthority, createNodeKey, fingerprint, issueCertificate, succeed } from "../../../src/trust/authority.ts";
import { callerOf, channelCredentials, type Identity, serverCredentials } from "../../../src/trust/credentials.ts";

const WHO = { path: "/test.Test/Who", requestStream: false, responseStream: false } as const;
/** Before each message of gRPC. */
const FRAME_BYTES = 5;
const asIs = (bytes: Buffer): Buffer => bytes;

function identity(authority: Authority, node: string, isManager = false): Identity {
  const { privateKey, publicKey } = createNodeKey();
  return { authority: authority.certificate, certificate: issueCertificate(authority, { publicKey, node, isManager }), key: privateKey };
}

const cluster = createAuthority("weft");
const other = createAuthority("weft"); // of the same name
const manager = identity(cluster, "m1", true);
const worker = identity(cluster, "w1");
const stranger = identity(other, "w1", true);

const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-credentials-`));
const authorityFile = join(folder, "authority.pem");
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const closers: (() => void)[] = [];
afterEach(() => {
  for (const close of closers.splice(0)) close();
});

/** Starts a server that answers each call with the caller's fingerprint. */
async function serve(current: () => Identity, address = "127.0.0.1:0"): Promise<string> {
  const server = new Server();
  closers.push(() => server.forceShutdown());
  const definition = { ...WHO, requestSerialize: asIs, requestDeserialize: asIs, responseSerialize: asIs, responseDeserialize: asIs };
  const who = (call: ServerUnaryCall<Buffer, Buffer>, answer: sendUnaryData<Buffer>) => answer(null, Buffer.from(String(callerOf(call))));
  server.addService({ who: definition }, { who });
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync(address, serverCredentials(current), (error, bound) => (error === null ? resolve(bound) : reject(error)));
  });
  return address.replace(/\d+$/, String(port));
}

function client(target: string, credentials: ChannelCredentials): () => Promise<string> {
  const caller = new Client(target, credentials);
  closers.push(() => caller.close());
  return () =>
    new Promise((resolve, reject) => {
      const deadline = Date.now() + 10_000;
      caller.makeUnaryRequest(WHO.path, asIs, asIs, Buffer.alloc(0), { deadline }, (error, answer) =>
        error === null ? resolve(String(answer)) : reject(error),
      );
    });
}

describe.each(["127.0.0.1:0", "[::1]:0"])("a manager that listens on %s", (address) => {
  const ask = async (credentials: ChannelCredentials) => client(await serve(() => manager, address), credentials)();

  it("knows a caller by its certificate", async () => {
    expect(await ask(channelCredentials(worker, "manager"))).toBe(fingerprint(worker.certificate));
  });

  it("lets a host in that has none yet", async () => {
    expect(await ask(channelCredentials({ authority: cluster.certificate }, "manager"))).toBe("null");
  });

  it("is told from other hosts of the cluster", async () => {
    expect(await ask(channelCredentials(worker, { node: "m1" }))).toBe(fingerprint(worker.certificate));
    await expect(ask(channelCredentials(worker, { node: "w1" }))).rejects.toThrow("node m1 answers there, not w1");
  });

  it("takes a certificate of another cluster for none", async () => {
    expect(await ask(channelCredentials({ ...stranger, authority: cluster.certificate }, "manager"))).toBe("null");
  });
});

describe("a server", () => {
  /** What a plain TLS client sees of the server. */
  async function meet(target: string, options: ConnectionOptions = {}) {
    const port = Number(target.split(":").at(-1));
    const socket = connect({
      host: "127.0.0.1",
      port,
      ca: cluster.certificate,
      servername: "manager.weft",
      ALPNProtocols: ["h2"],
      ...options,
    });
    closers.push(() => socket.destroy());
    await once(socket, "secureConnect");
    return socket;
  }
  const shown = async (target: string) => fingerprint((await meet(target)).getPeerX509Certificate()!.raw);

  it("shows a renewed certificate to new connections, and keeps the old ones", async () => {
    let current = manager;
    const target = await serve(() => current);
    const early = await meet(target);
    const call = client(target, channelCredentials(worker, "manager"));
    await call();
    current = identity(cluster, "m1", true);
    expect(await shown(target)).toBe(fingerprint(current.certificate));
    expect(await call()).toBe(fingerprint(worker.certificate));
    expect(early.destroyed).toBe(false);
  });

  it("trusts an authority as soon as its identity contains it", async () => {
    let current = manager;
    const target = await serve(() => current);
    const both = cluster.certificate + other.certificate;
    const call = () => client(target, channelCredentials({ ...stranger, authority: both }, "manager"))();
    expect(await call()).toBe("null");
    current = { ...manager, authority: both };
    expect(await call()).toBe(fingerprint(stranger.certificate));
    current = manager;
    expect(await call()).toBe("null");
  });

  // The client sends a key share for its first group. If the server lacks that group, it asks again with a HelloRetryRequest.
  it.each([
    { groups: "X25519", hellos: 1 },
    { groups: "ffdhe8192:X25519", hellos: 2 },
  ])("is verified by openssl with the groups $groups", async ({ groups, hellos }) => {
    // The default groups depend on Node's version and on the machine's openssl.cnf.
    const { DEFAULT_ECDH_CURVE } = tls;
    tls.DEFAULT_ECDH_CURVE = "X25519";
    onTestFinished(() => {
      tls.DEFAULT_ECDH_CURVE = DEFAULT_ECDH_CURVE;
    });
    const target = await serve(() => manager);
    writeFileSync(authorityFile, cluster.certificate);
    const checks = ["-CAfile", authorityFile, "-verify_hostname", "manager.weft", "-servername", "manager.weft", "-alpn", "h2"];
    const run = promisify(execFile)("openssl", [
      "s_client",
      "-connect",
      target,
      "-verify_return_error",
      "-msg",
      "-groups",
      groups,
      ...checks,
    ]);
    run.child.stdin!.end();
    const { stdout } = await run;
    expect(stdout).toContain("Verify return code: 0 (ok)");
    expect(stdout.match(/ClientHello/g)).toHaveLength(hellos);
    expect(stdout).toContain("New, TLSv1.3");
    expect(stdout).toContain("ALPN protocol: h2");
  });

  it("refuses TLS 1.2", async () => {
    const target = await serve(() => manager);
    await expect(meet(target, { maxVersion: "TLSv1.2" })).rejects.toThrow(/alert protocol version/);
    expect((await meet(target)).getProtocol()).toBe("TLSv1.3");
  });

  it("resumes no session, so that each connection proves who it is", async () => {
    const target = await serve(() => manager);
    const first = await meet(target, { cert: worker.certificate, key: worker.key });
    const [session] = await Promise.race([once(first, "session"), once(first, "data").then(() => [first.getSession()])]);
    const second = await meet(target, { session });
    expect(second.isSessionReused()).toBe(false);
  });

  it("goes on after an identity that can't be read", async () => {
    let current = manager;
    const target = await serve(() => current);
    current = { ...manager, key: "rubbish" };
    await expect(meet(target)).rejects.toThrow();
    current = manager;
    expect(await shown(target)).toBe(fingerprint(manager.certificate));
  });
});

/** Calls as gRPC does, but without the name of the server, which all clients of Weft send. */
async function askUnnamed(target: string, { certificate, key }: Identity): Promise<string> {
  const port = Number(target.split(":").at(-1));
  const socket = connect({ host: "127.0.0.1", port, cert: certificate, key, rejectUnauthorized: false, ALPNProtocols: ["h2"] });
  const session = connectHttp2(`https://${target}`, { createConnection: () => socket });
  closers.push(() => session.destroy());
  const headers = { ":method": "POST", ":path": WHO.path, "content-type": "application/grpc", te: "trailers" };
  const request = session.request(headers).end(Buffer.alloc(FRAME_BYTES));
  return Buffer.concat(await request.toArray())
    .subarray(FRAME_BYTES)
    .toString();
}

describe("after the authority was replaced", () => {
  const next = succeed(cluster);
  const renewed = (node: string, isManager = false): Identity => {
    const { authority, certificate, key } = identity(next, node, isManager);
    return { authority, certificate: certificate + next.crossSigned, key };
  };
  const both = cluster.certificate + next.certificate;

  it.each([
    ["a host that was off", worker, { ...renewed("m1", true), authority: both }],
    ["a host with its new certificate, before the manager has its own", { ...renewed("w1"), authority: both }, manager],
    ["a host with its new certificate at the end", renewed("w1"), renewed("m1", true)],
  ])("%s and the manager know each other", async (_who, host, server) => {
    const call = client(await serve(() => server), channelCredentials(host, "manager"));
    expect(await call()).toBe(fingerprint(host.certificate));
  });

  it("nobody is known by a certificate of the former one, whether it names the server or not", async () => {
    let current = { ...manager, authority: both };
    const target = await serve(() => current);
    const formerly = client(target, channelCredentials(worker, "manager"));
    expect(await formerly()).toBe(fingerprint(worker.certificate));
    current = renewed("m1", true);
    const former = { ...worker, certificate: worker.certificate + next.crossSigned, authority: both };
    expect(await client(target, channelCredentials(former, "manager"))()).toBe("null");
    expect(await askUnnamed(target, worker)).toBe("null");
  });

  it("a server with a certificate of the former one is refused", async () => {
    const target = await serve(() => ({ ...manager, authority: both }));
    await expect(client(target, channelCredentials(renewed("w1"), "manager"))()).rejects.toThrow("certificate is from another cluster");
  });
});

describe("a client", () => {
  it("tells managers from workers", async () => {
    const target = await serve(() => worker);
    expect(await client(target, channelCredentials(manager, "node"))()).toBe(fingerprint(manager.certificate));
    await expect(client(target, channelCredentials(manager, "manager"))()).rejects.toThrow(
      "certificate of node w1 isn't that of a manager",
    );
    expect(await client(await serve(() => manager), channelCredentials(worker, "node"))()).toBe(fingerprint(worker.certificate));
  });

  it("refuses a server of another cluster", async () => {
    await expect(client(await serve(() => stranger), channelCredentials(worker, "manager"))()).rejects.toThrow(
      "certificate is from another cluster",
    );
  });

  it("refuses a server that knows only TLS 1.2", async () => {
    const server = createServer({ cert: manager.certificate, key: manager.key, maxVersion: "TLSv1.2", ALPNProtocols: ["h2"] });
    closers.push(() => server.close());
    await once(server.listen(0, "127.0.0.1"), "listening");
    const target = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    await expect(client(target, channelCredentials(worker, "manager"))()).rejects.toThrow(/protocol version/);
  });

  it("gives a server up that accepts connections and is silent, or hangs up", async () => {
    for (const [answer, limitMs, message] of [
      [() => {}, 100, "didn't answer within 100 ms"],
      [(socket: Socket) => socket.destroy(), 10_000, "before secure TLS connection was established"],
    ] as const) {
      const sockets: Socket[] = [];
      const server = createTcpServer((socket) => answer(socket) ?? sockets.push(socket));
      closers.push(() => {
        server.close();
        for (const socket of sockets) socket.destroy();
      });
      await once(server.listen(0, "127.0.0.1"), "listening");
      const target = `127.0.0.1:${(server.address() as AddressInfo).port}`;
      await expect(client(target, channelCredentials(worker, "manager", limitMs))()).rejects.toThrow(message);
    }
  });

  it("doesn't connect again after it has failed and was closed", async () => {
    const clients: number[] = [];
    const server = createTcpServer((socket) => {
      clients.push(socket.remotePort!);
      socket.destroy();
    }).listen(0, "127.0.0.1");
    closers.push(() => server.close());
    await once(server, "listening");
    const target = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    const options = { "grpc.use_local_subchannel_pool": 1, "grpc.initial_reconnect_backoff_ms": 100 };
    const caller = new Client(target, channelCredentials(worker, "manager"), options);
    await new Promise((failed) => caller.makeUnaryRequest(WHO.path, asIs, asIs, Buffer.alloc(0), failed));
    caller.close();
    const before = clients.length;
    await wait(500); // nothing may happen
    expect(clients).toHaveLength(before);
  });

  it("shows its renewed certificate when it connects again", async () => {
    let current = worker;
    const target = await serve(() => manager);
    const call = client(
      target,
      channelCredentials(() => current, "manager"),
    );
    expect(await call()).toBe(fingerprint(worker.certificate));
    current = identity(cluster, "w1");
    expect(await call()).toBe(fingerprint(worker.certificate));
    closers.shift()!(); // ends the server, and so the connection
    await serve(() => manager, target);
    // The client may learn of the end only by its next call.
    await expect.poll(() => call().catch(String)).toBe(fingerprint(current.certificate));
  });
});
