// Members whose protocol differs from their domain's, with real connections on the loopback.
import { once } from "node:events";
import { createServer as createPlain } from "node:http";
import { type AddressInfo, createServer } from "node:net";
import { createServer as createSecure } from "node:tls";
import { expect, it, onTestFinished } from "vitest";
import { type Asked, TlsMembers } from "../../../../src/doors/status/tls-members.ts";
import { parseDomains } from "../../../../src/net/domain.ts";
import { native } from "../../../../src/ports/native.ts";
import type { ServiceRecord } from "../../../../src/records/records.ts";
import { createPlaceholder } from "../../../../src/trust/site-authority.ts";

/** A member that speaks plain HTTP until it is ready, and a function that reports whether Weft warns of it. */
async function lateMember(isReady: () => boolean, nowMs: () => number): Promise<() => boolean> {
  const { certificate, key } = createPlaceholder();
  const [plain, secure] = [createPlain((_, answer) => answer.writeHead(404).end()), createSecure({ cert: certificate, key })];
  const server = createServer((socket) => (isReady() ? secure : plain).emit("connection", socket)).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const domains = parseDomains(`git.example.com,https,port=${port}`);
  const service = { name: "proxy", labels: {}, ports: [], domains } as unknown as ServiceRecord;
  const member: Asked = { id: "1", name: "proxy-1", namespacePath: "/proc/self/ns/net", address: "127.0.0.1", isServing: true };
  const members = new TlsMembers(native(), nowMs);
  return () => {
    members.follow([[service, [member]]]);
    return members.mismatch(service, member.id, port) !== null;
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
  let [isReady, nowMs] = [false, 0];
  const isWarned = await lateMember(
    () => isReady,
    () => nowMs,
  );
  await expect.poll(isWarned, { timeout: 30_000 }).toBe(true);
  isReady = true;
  nowMs += 10_000;
  await expect.poll(isWarned, { timeout: 30_000 }).toBe(false);
});
