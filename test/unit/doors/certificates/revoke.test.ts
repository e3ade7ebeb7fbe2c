// Which answers of a CA end a revocation. The answers are Boulder's and pebble's. test/nightly/cluster-theft-domains.test.ts has a real CA.
// @needs openssl
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, it, onTestFinished } from "vitest";
import { revokeCertificate } from "../../../../src/doors/certificates/revoke.ts";
import { FAR_HOST, FakeProxy } from "../../../support/fakes/http-proxy.ts";

const folder = mkdtempSync(join(tmpdir(), "weft-revoke-"));
afterAll(() => rmSync(folder, { recursive: true }));
const [root, keyPath] = [join(folder, "ca.pem"), join(folder, "ca.key")];
const newKey = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", keyPath];
execFileSync(
  "openssl",
  ["req", "-x509", ...newKey, "-subj", "/O=acme", "-addext", `subjectAltName=IP:127.0.0.1,DNS:${FAR_HOST}`, "-out", root],
  {
    stdio: "ignore",
  },
);
const pair = { certificate: readFileSync(root, "utf8"), key: readFileSync(keyPath, "utf8") };

type Answer = readonly [status: number, problem?: string];

/** The CA gives these answers in turn, and then repeats the last. */
async function revokeAt(host: string, ...answers: Answer[]): Promise<string | null> {
  const server = createServer({ cert: pair.certificate, key: pair.key }, ({ method }, response) => {
    if (method === "GET") return void response.end(JSON.stringify({ newNonce: `${url}/nonce`, revokeCert: `${url}/revoke` }));
    const [status, problem] = answers.length > 1 ? answers.shift()! : answers[0]!;
    response.writeHead(status).end(problem && JSON.stringify({ type: `urn:ietf:params:acme:error:${problem}`, detail: problem }));
  }).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const url: string = `https://${host}:${(server.address() as AddressInfo).port}`;
  return await revokeCertificate({ directory: `${url}/dir`, root, signal: new AbortController().signal }, pair);
}

const revokeWith = (...answers: Answer[]): Promise<string | null> => revokeAt("127.0.0.1", ...answers);

it("revokes through an HTTP proxy", async () => {
  await FakeProxy.start();
  expect(await revokeAt(FAR_HOST, [200])).toBeNull();
});

it("names a proxy that refuses the CA", async () => {
  const proxy = await FakeProxy.start();
  proxy.refuse = () => 403;
  await expect(revokeAt(FAR_HOST, [200])).rejects.toThrow(`The proxy ${proxy.url} refuses to connect`);
});

it("counts a certificate as revoked, also after a refused nonce or a lost answer", async () => {
  expect(await revokeWith([400, "badNonce"], [200])).toBeNull();
  expect(await revokeWith([400, "alreadyRevoked"])).toBeNull();
});

it.each([
  [404, "malformed"],
  [403, "unauthorized"],
  [400, "badRevocationReason"],
])("returns the refusal %i %s", async (status, problem) => {
  expect(await revokeWith([status, problem])).toBe(problem);
});

it("rejects after any other answer, so that it is tried again", async () => {
  const answers: Answer[] = [[429, "rateLimited"], [500, "serverInternal"], [400, "badNonce"], [503], [403], [302]];
  for (const answer of answers) await expect(revokeWith(answer)).rejects.toThrow(answer[1] ?? `status ${answer[0]}`);
});
