// The first step of joining, against real servers: a manager, a worker, another cluster, other programs, and nobody.
// @needs ipv6
import { createHash, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, createServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import { Server as GrpcServer } from "@grpc/grpc-js";
import { afterEach, describe, expect, it } from "vitest";
import { createAuthority, createNodeKey, issueCertificate } from "../../../src/trust/authority.ts";
import { type Identity, serverCredentials } from "../../../src/trust/credentials.ts";
import { fetchAuthority } from "../../../src/trust/fetch-authority.ts";

const cluster = createAuthority("weft");
const other = createAuthority("weft");
const hash = createHash("sha256").update(new X509Certificate(cluster.certificate).raw).digest();

function identity(authority = cluster, isManager = true): Identity {
  const { privateKey, publicKey } = createNodeKey();
  return {
    authority: authority.certificate,
    certificate: issueCertificate(authority, { publicKey, node: "n1", isManager }),
    key: privateKey,
  };
}

const closers: (() => void)[] = [];
afterEach(() => {
  for (const close of closers.splice(0)) close();
});

async function serve(current: Identity, host = "127.0.0.1"): Promise<number> {
  const server = new GrpcServer();
  closers.push(() => server.forceShutdown());
  const address = host.includes(":") ? `[${host}]:0` : `${host}:0`;
  return new Promise((resolve, reject) => {
    server.bindAsync(
      address,
      serverCredentials(() => current),
      (error, port) => (error === null ? resolve(port) : reject(error)),
    );
  });
}

async function listen(server: Server, host = "127.0.0.1"): Promise<number> {
  const sockets: Socket[] = [];
  server.on("connection", (socket) => sockets.push(socket));
  closers.push(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  await once(server.listen(0, host), "listening");
  return (server.address() as AddressInfo).port;
}

const greet = (port: number, host = "127.0.0.1", signal = AbortSignal.timeout(10_000)) =>
  fetchAuthority({ host, port, authority: hash, signal });

describe("fetchAuthority", () => {
  it.each(["127.0.0.1", "::1", "localhost"])("gets the authority of the manager at %s", async (host) => {
    const port = await serve(identity(), host === "localhost" ? "127.0.0.1" : host);
    expect(await greet(port, host)).toBe(cluster.certificate);
  });

  it("finds it among several", async () => {
    const both = { ...identity(), authority: other.certificate + cluster.certificate };
    expect(await greet(await serve(both))).toBe(cluster.certificate);
  });

  it("refuses another cluster", async () => {
    const port = await serve(identity(other));
    await expect(greet(port)).rejects.toThrow(`127.0.0.1:${port} belongs to a different cluster than the token: check the address`);
  });

  it("refuses a server that shows the authority without being certified by it", async () => {
    const port = await serve({ ...identity(other), authority: cluster.certificate });
    await expect(greet(port)).rejects.toThrow("belongs to a different cluster");
  });

  it("refuses a certificate that names the authority as its issuer, but has another key's signature", async () => {
    const port = await serve(identity({ certificate: cluster.certificate, key: other.key }));
    await expect(greet(port)).rejects.toThrow("belongs to a different cluster");
  });

  it("names a worker", async () => {
    const port = await serve(identity(cluster, false));
    await expect(greet(port)).rejects.toThrow(`127.0.0.1:${port} is a worker of the cluster: use the address of a manager`);
  });

  it("names a closed port, in both families", async () => {
    const port = await listen(createServer(), "::");
    closers.shift()!();
    await expect(greet(port)).rejects.toThrow(`127.0.0.1:${port} refuses connections: check the port, and that weft is running there`);
    await expect(greet(port, "::1")).rejects.toThrow(`[::1]:${port} refuses connections`);
    await expect(greet(port, "localhost")).rejects.toThrow(`localhost:${port} refuses connections`);
  });

  it.each([
    ["greets first", (socket: Socket) => socket.write("220 mail.example ESMTP\r\n")],
    ["answers in plain text", (socket: Socket) => socket.once("data", () => socket.end("HTTP/1.1 400 Bad Request\r\n\r\n"))],
    ["hangs up", (socket: Socket) => socket.once("data", () => socket.end())],
    ["resets", (socket: Socket) => socket.once("data", () => socket.resetAndDestroy())],
  ])("names a program that %s", async (_what, answer) => {
    const port = await listen(createServer(answer));
    await expect(greet(port)).rejects.toThrow(`127.0.0.1:${port} doesn't support TLS 1.3`);
  });

  it("refuses TLS 1.2", async () => {
    const { certificate, key } = identity();
    const port = await listen(createTlsServer({ cert: certificate, key, maxVersion: "TLSv1.2" }));
    await expect(greet(port)).rejects.toThrow("doesn't support TLS 1.3");
  });

  it("names a program that says nothing, when the time is over", async () => {
    const over = new AbortController();
    const port = await listen(createServer((socket) => socket.once("data", () => over.abort(new DOMException("", "TimeoutError")))));
    await expect(greet(port, "127.0.0.1", over.signal)).rejects.toThrow("accepts connections, but doesn't answer");
  });

  it("names an address that doesn't answer, when the time is over", async () => {
    const signal = AbortSignal.abort(new DOMException("", "TimeoutError"));
    const port = await listen(createServer());
    await expect(greet(port, "127.0.0.1", signal)).rejects.toThrow(
      `127.0.0.1:${port} doesn't answer: check the address, and that firewalls allow`,
    );
  });

  it("ends when it is aborted", async () => {
    const abort = new AbortController();
    const server = createServer();
    const port = await listen(server);
    const reason = new Error("stopped");
    server.once("connection", () => abort.abort(reason));
    await expect(greet(port, "127.0.0.1", abort.signal)).rejects.toBe(reason);
    await expect(greet(port, "127.0.0.1", abort.signal)).rejects.toBe(reason);
  });
});
