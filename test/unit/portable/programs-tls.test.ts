// TLS between programs of an embedded host. test/portable has the rest, but no certificates.
// @needs tcp
import { readFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import https from "node:https";
import tls from "node:tls";
import { expect, it } from "vitest";
import { TestAuthority } from "../../support/certificates.ts";
import { temporaryFolder } from "../../support/folders.ts";
import { host } from "../../support/portable/hosts.ts";
import { readAll } from "../../support/tcp/wire.ts";

const respond: RequestListener = (request, response) => void response.end(`hello ${request.socket.remoteAddress}`);

it("speaks TLS, checks certificates, and tells a server its client's address", async () => {
  const api = await host();
  await api.network.create({ name: "lab", internal: true });
  const app = await api.createProgram({ name: "app", network: "lab" });
  const db = await api.createProgram({ name: "db", network: "lab" });
  const authority = new TestAuthority(temporaryFolder(), "authority");
  const files = authority.sign("db", "DNS:db");
  const identity = { cert: readFileSync(files.cert), key: readFileSync(files.key) };
  const ca = readFileSync(authority.cert);
  db.listen(443, https.createServer(identity, respond));
  db.listen(
    853,
    tls.createServer(identity, (socket) => socket.end("secret")),
  );
  await expect(app.fetch("https://db/")).rejects.toMatchObject({ cause: { code: "UNABLE_TO_VERIFY_LEAF_SIGNATURE" } });
  app.httpsAgent.options.ca = ca;
  expect(await (await app.fetch("https://db/")).text()).toBe(`hello ${app.addresses[0]}`);
  expect(String(await readAll(app.connectTls({ host: "db", port: 853, ca })))).toBe("secret");
  expect(String(await readAll(tls.connect({ socket: app.connect(853, "db"), servername: "db", ca })))).toBe("secret");
});
