// Node's HTTP and TLS, as clients and servers, between two stacks.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import tls from "node:tls";
import { gzipSync } from "node:zlib";
import { expect, it } from "vitest";
import { type Dial, fetchThrough, httpAgent, httpsAgent, serve } from "../../../src/tcp/http.ts";
import { connectTls } from "../../../src/tcp/tls.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { temporaryFolder } from "../../support/folders.ts";
import { errorOf, FAR, pair, readAll, seededBytes, turns } from "../../support/tcp/wire.ts";

const authority = new TestAuthority(temporaryFolder(), "authority");
const files = authority.sign("web", "DNS:web");
const identity = { cert: readFileSync(files.cert), key: readFileSync(files.key) };
const ca = readFileSync(authority.cert);

const respond: http.RequestListener = (request, response) => {
  if (request.url === "/echo") request.pipe(response);
  else if (request.url === "/moved") response.writeHead(302, { location: "/zipped" }).end();
  else if (request.url === "/zipped") response.writeHead(200, { "content-encoding": "gzip" }).end(gzipSync("unpacked"));
  else if (request.url === "/endless") response.write("start");
  else if (request.url === "/cut") response.write("start", () => response.destroy());
  else response.setHeader("set-cookie", ["a=1", "b=2"]).end(`${request.socket.remoteAddress} ${request.socket.remotePort}`);
};

function site() {
  const { near, far } = pair({ lookup: async () => [FAR[4]] });
  const listener = far.listen({ port: 80 });
  const server = http.createServer(respond);
  serve(listener, server);
  serve(far.listen({ port: 443 }), https.createServer(identity, respond));
  const dial: Dial = (address, port) => near.connect({ address, port });
  const agents = { http: httpAgent(dial), https: httpsAgent(dial, { ca }) };
  return { far, listener, server, dial, agents, fetch: fetchThrough(agents) };
}

it("reuses an agent's connection, which the server closes with its listener", async () => {
  const { agents, listener } = site();
  const get = async (): Promise<string> =>
    String(await readAll((await once(http.get("http://web/", { agent: agents.http }), "response"))[0]));
  const first = await get();
  expect(first).toMatch(/^10\.9\.0\.1 \d+$/);
  expect(await get()).toBe(first);
  await once(listener.close(), "close");
  await turns();
  expect(await errorOf(http.get("http://web/", { agent: agents.http }))).toMatchObject({ code: "ECONNREFUSED" });
});

it("runs TLS both ways, and checks the name", async () => {
  const { far, dial } = site();
  serve(
    far.listen({ port: 993 }),
    tls.createServer(identity, (socket) => socket.pipe(socket)),
  );
  const data = seededBytes(1, 1e6);
  expect((await readAll(connectTls(dial("web", 993), { host: "web", ca }).end(data))).equals(data)).toBe(true);
  expect(await errorOf(connectTls(dial("web", 993), { host: "other", ca }))).toMatchObject({ code: "ERR_TLS_CERT_ALTNAME_INVALID" });
  expect(await errorOf(connectTls(dial("web", 994), { host: "web", ca }))).toMatchObject({ code: "ECONNREFUSED" });
});

it("keeps TLS data for a late reader after both sides have ended", async () => {
  const { far, dial } = site();
  const server = tls.createServer(identity, (socket) => socket.resume().end("late"));
  serve(far.listen({ port: 993 }), server);
  const socket = dial("web", 993);
  const secure = connectTls(socket, { host: "web", ca }).end("early");
  await once(socket, "close");
  await turns();
  expect(String(await readAll(secure))).toBe("late");
});

it.each(["http", "https"])("fetches with %s", async (scheme) => {
  const { fetch } = site();
  const url = `${scheme}://web`;
  expect((await fetch(url)).headers.getSetCookie()).toEqual(["a=1", "b=2"]);
  expect(await (await fetch(`${url}/moved`)).text()).toBe("unpacked");
  expect((await fetch(url, { method: "HEAD" })).status).toBe(200);
  const data = seededBytes(2, 2e6);
  for (const body of [data, new Blob([data]).stream()]) {
    const response = await fetch(`${url}/echo`, { method: "DELETE", body, duplex: "half" } as RequestInit);
    expect(Buffer.from(await response.arrayBuffer()).equals(data)).toBe(true);
  }
  await expect(fetch(`${url}:81`)).rejects.toMatchObject({ cause: { code: "ECONNREFUSED" } });
  await expect(fetch(`${url}/cut`).then((response) => response.text())).rejects.toThrow();
});

it("closes the connection of an aborted fetch", async () => {
  const { fetch, server } = site();
  const controller = new AbortController();
  const [response, [socket]] = await Promise.all([fetch("http://web/endless", controller), once(server, "connection")]);
  controller.abort();
  await Promise.all([expect(response.text()).rejects.toMatchObject({ name: "AbortError" }), once(socket, "close")]);
});

it("fetches from an IPv6 address", async () => {
  expect(await (await site().fetch(`http://[${FAR[6]}]/`)).text()).toMatch(/^fd00:9::1 /);
});
