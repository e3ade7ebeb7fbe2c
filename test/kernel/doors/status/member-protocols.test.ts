// Members whose protocol differs from their domain's, with real connections on the loopback.
import { EventEmitter, once } from "node:events";
import { createServer as createPlain } from "node:http";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { createServer as createSecure } from "node:tls";
import { expect, it, onTestFinished } from "vitest";
import { type Asked, MemberProtocols } from "../../../../src/doors/status/member-protocols.ts";
import { parseDomains } from "../../../../src/net/domain.ts";
import type { Connector } from "../../../../src/netns/health-probe.ts";
import { native } from "../../../../src/ports/native.ts";
import type { ServiceRecord } from "../../../../src/records/records.ts";
import { createPlaceholder } from "../../../../src/trust/site-authority.ts";

/** A member that speaks plain HTTP until it is ready, and a function that reports whether Weft warns of it. */
function lateMember(isReady: () => boolean, nowMs: () => number): Promise<() => boolean> {
  const { certificate, key } = createPlaceholder();
  const plain = createPlain((_, answer) => answer.writeHead(404).end());
  const secure = createSecure({ cert: certificate, key });
  return memberWith((socket) => (isReady() ? secure : plain).emit("connection", socket), "git.example.com,https", nowMs);
}

async function memberWith(
  serve: (socket: Socket) => void,
  domain: string,
  nowMs: () => number,
  connector: Connector = native(),
  patienceMs?: number,
): Promise<() => boolean> {
  const server = createServer((socket) => serve(socket.on("error", () => {}))).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const domains = parseDomains(`${domain},port=${port}`);
  const service = { name: "proxy", labels: {}, ports: [], domains } as unknown as ServiceRecord;
  const member: Asked = { id: "1", name: "proxy-1", namespacePath: "/proc/self/ns/net", address: "127.0.0.1", isServing: true };
  const members = new MemberProtocols(connector, nowMs, patienceMs);
  return () => {
    members.follow([[service, [member]]]);
    return members.mismatch(service, member.id, port, () => []) !== null;
  };
}

it("doesn't warn of a member that is ready for TLS a moment after it listens", async () => {
  let connections = 0;
  const isWarned = await lateMember(
    () => ++connections > 3,
    () => 0,
  );
  const seen = new Set<boolean>();
  await expect.poll(() => seen.add(isWarned()) && connections, { timeout: 30_000 }).toBe(4);
  expect([...seen]).toEqual([false]);
});

it("withdraws the warning about a member that took longer", async () => {
  let isReady = false;
  let nowMs = 0;
  const isWarned = await lateMember(
    () => isReady,
    () => nowMs,
  );
  await expect.poll(isWarned, { timeout: 30_000 }).toBe(true);
  isReady = true;
  nowMs += 10_000;
  await expect.poll(isWarned, { timeout: 30_000 }).toBe(false);
});

it.each(["git.example.com", "git.example.com,https"])("warns of an SSH server behind %s", async (domain) => {
  const greet = (socket: Socket): void => void socket.resume().write("SSH-2.0-OpenSSH_10.0\r\n");
  await expect.poll(await memberWith(greet, domain, () => 0), { timeout: 30_000 }).toBe(true);
});

it("warns of an SSH server whose greeting is there before Weft asks", async () => {
  const greetings = new EventEmitter();
  const greet = (socket: Socket): void => void socket.resume().write("SSH-2.0-OpenSSH_10.0\r\n", () => greetings.emit("sent"));
  const connectTcp: Connector["connectTcp"] = async (...args) =>
    (await Promise.all([native().connectTcp(...args), once(greetings, "sent")]))[0];
  await expect.poll(await memberWith(greet, "git.example.com,https", () => 0, { connectTcp }), { timeout: 30_000 }).toBe(true);
});

it("warns of a server that closes each connection without an answer, as Redis does", async () => {
  const close = (socket: Socket): void => void socket.once("data", () => socket.end());
  await expect.poll(await memberWith(close, "git.example.com", () => 0), { timeout: 30_000 }).toBe(true);
});

it("warns of a server that never answers, until it does", async () => {
  let isHung = true;
  let nowMs = 0;
  const web = createPlain((_, answer) => answer.end());
  const serve = (socket: Socket): void => {
    if (isHung) socket.once("data", (request) => String(request).startsWith("HEAD ") || socket.end());
    else web.emit("connection", socket);
  };
  const isWarned = await memberWith(serve, "git.example.com", () => nowMs, native(), 200);
  await expect.poll(isWarned, { timeout: 30_000 }).toBe(true);
  isHung = false;
  const isWarnedLater = (): boolean => {
    nowMs += 10_000;
    return isWarned();
  };
  await expect.poll(isWarnedLater, { timeout: 30_000 }).toBe(false);
});

it.each([
  ["only answers a GET of the domain's path, as nginx can", /^GET \/api /, "HTTP/1.1 200 OK\r\n\r\n"],
  ["has a header that only Node rejects", /^HEAD /, "HTTP/1.1 200 OK\r\nBad Header: 1\r\n\r\n"],
])("doesn't warn of a web server that %s", async (_, wanted, answer) => {
  let closed = 0;
  const serve = (socket: Socket): void =>
    void socket.on("close", () => closed++).once("data", (request) => (wanted.test(String(request)) ? socket.write(answer) : socket.end()));
  const isWarned = await memberWith(serve, "git.example.com/api", () => 0);
  isWarned();
  // It is asked twice, and the second socket closes with the verdict.
  await expect.poll(() => closed, { timeout: 30_000 }).toBe(2);
  expect(isWarned()).toBe(false);
});
