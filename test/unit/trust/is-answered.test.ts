// Who counts as another host of the cluster when a host asks from one of its addresses.
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { createServer } from "node:tls";
import { expect, it, onTestFinished } from "vitest";
import { type Authority, createAuthority, createNodeKey, issueCertificate } from "../../../src/trust/authority.ts";
import { isAnswered } from "../../../src/trust/is-answered.ts";

function node(authority: Authority, name: string): { key: string; cert: string } {
  const { privateKey, publicKey } = createNodeKey();
  return { key: privateKey, cert: issueCertificate(authority, { publicKey, node: name, isManager: false }) };
}

const authority = createAuthority("cluster");
const self = node(authority, "self");

it.each([
  ["another host of the cluster", node(authority, "other"), true],
  ["the host itself", self, false],
  ["a host of another cluster", node(createAuthority("strangers"), "other"), false],
])("an answer by %s", async (_, identity, counts) => {
  const server = createServer(identity, (socket) => socket.on("error", () => {})).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  expect(await isAnswered({ from: "127.0.0.1", host: "127.0.0.1", port, authority: authority.certificate, own: self.cert })).toBe(counts);
});
