// Members whose protocol differs from their domain's, with real connections on the loopback.
import { once } from "node:events";
import { createServer as createPlain } from "node:http";
import { type AddressInfo, createServer } from "node:net";
import { createServer as createSecure } from "node:tls";
import { expect, it, onTestFinished } from "vitest";
import { type Asked, TlsMembers } from "../../../src/doors/tls-members.ts";
import { parseDomains } from "../../../src/net/domain.ts";
import { native } from "../../../src/ports/native.ts";
import type { ServiceRecord } from "../../../src/records/records.ts";
import { createPlaceholder } from "../../../src/trust/site-authority.ts";

it("withdraws the warning about a member that listened before it was ready for TLS", async () => {
  const { certificate, key } = createPlaceholder();
  const [plain, secure] = [createPlain((_, answer) => answer.writeHead(404).end()), createSecure({ cert: certificate, key })];
  let isReady = false;
  const server = createServer((socket) => (isReady ? secure : plain).emit("connection", socket)).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  const domains = parseDomains(`git.example.com,https,port=${port}`);
  const service = { name: "proxy", labels: {}, ports: [], domains } as unknown as ServiceRecord;
  const member: Asked = { id: "1", name: "proxy-1", namespacePath: "/proc/self/ns/net", address: "127.0.0.1", isServing: true };
  let nowMs = 0;
  const members = new TlsMembers(native(), () => nowMs);
  const isWarned = (): boolean => {
    members.follow([[service, [member]]]);
    return members.mismatch(service, member.id, port) !== null;
  };

  await expect.poll(isWarned, { timeout: 10_000 }).toBe(true);
  isReady = true;
  nowMs += 10_000;
  await expect.poll(isWarned, { timeout: 10_000 }).toBe(false);
});
