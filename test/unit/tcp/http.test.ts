// Node's HTTP and TLS, as clients and servers, between two stacks.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import http from "node:http";
import http2 from "node:http2";
import https from "node:https";
import type { AddressInfo, Socket } from "node:net";
import tls from "node:tls";
import { gzipSync } from "node:zlib";
import { describe, expect, it, onTestFinished } from "vitest";
import { fetchThrough } from "../../../src/tcp/fetch.ts";
import { httpAgent, httpsAgent } from "../../../src/tcp/http.ts";
import { serve } from "../../../src/tcp/serve.ts";
import { connectTls, type Dial } from "../../../src/tcp/tls.ts";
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
  else if (request.url === "/again") response.writeHead(307, { location: "/mirror" }).end();
  else if (request.url === "/mirror") request.pipe(response.setHeader("x-request", JSON.stringify([request.method, request.headers])));
  else if (request.url?.startsWith("/status/")) response.writeHead(Number(request.url.slice("/status/".length)), "As asked").end();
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
  const dial: Dial = ({ host, port }) => near.socket().connect(port!, host);
  const agents = { http: httpAgent(dial), https: httpsAgent(dial, { ca }) };
  return { far, listener, server, dial, agents, fetch: fetchThrough(dial, () => agents.https.options) };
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

it("shows a server of HTTP/2 without TLS both ends of each connection", async () => {
  const { far, dial } = site();
  const endsOf = ({ remoteAddress, remotePort, localAddress, localPort }: Socket): string =>
    `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
  const server = http2.createServer((request, response) => response.end(endsOf(request.socket)));
  const sessions: string[] = [];
  server.on("session", (session) => sessions.push(endsOf(session.socket)));
  serve(far.listen({ port: 8080 }), server);
  const ask = async (): Promise<void> => {
    const socket = dial({ host: "web", port: 8080 });
    const client = http2.connect("http://web", { createConnection: () => socket });
    const answer = String(await readAll(client.request({ ":path": "/" })));
    expect(answer).toBe(`10.9.0.1 ${socket.localPort} 10.9.0.2 8080`);
    expect(sessions).toContain(answer);
    await new Promise<void>((closed) => client.close(closed));
  };
  await Promise.all([ask(), ask()]);
});

it("runs TLS both ways, and checks the name", async () => {
  const { far, dial } = site();
  serve(
    far.listen({ port: 993 }),
    tls.createServer(identity, (socket) => socket.pipe(socket)),
  );
  const data = seededBytes(1, 1e6);
  expect((await readAll(connectTls(dial({ host: "web", port: 993 }), { host: "web", ca }).end(data))).equals(data)).toBe(true);
  expect(await errorOf(connectTls(dial({ host: "web", port: 993 }), { host: "other", ca }))).toMatchObject({
    code: "ERR_TLS_CERT_ALTNAME_INVALID",
  });
  expect(await errorOf(connectTls(dial({ host: "web", port: 994 }), { host: "web", ca }))).toMatchObject({ code: "ECONNREFUSED" });
});

it("keeps TLS data for a late reader after both sides have ended", async () => {
  const { far, dial } = site();
  const server = tls.createServer(identity, (socket) => socket.resume().end("late"));
  serve(far.listen({ port: 993 }), server);
  const socket = dial({ host: "web", port: 993 });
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

it("reports at once that no route leads to an address, through the request's error", async () => {
  const { agents } = site();
  expect(await errorOf(http.get("http://192.0.2.1/", { agent: agents.http }))).toMatchObject({ code: "ENETUNREACH" });
});

it("checks certificates for fetch with the agent's options, as they are at each connection", async () => {
  const { fetch, agents } = site();
  agents.https.options.ca = undefined;
  await expect(fetch("https://web/")).rejects.toMatchObject({ cause: { code: "UNABLE_TO_VERIFY_LEAF_SIGNATURE" } });
  agents.https.options.ca = ca;
  await expect(fetch("https://other/")).rejects.toMatchObject({ cause: { code: "ERR_TLS_CERT_ALTNAME_INVALID" } });
  expect((await fetch("https://web/")).ok).toBe(true);
});

describe("compared with Node's own fetch", () => {
  function form(): FormData {
    const data = new FormData();
    data.append('a "text"\n', "one\ntwo é");
    data.append("blob", new Blob(["three"]));
    data.append("file", new File(["two"], '"two".txt', { type: "text/plain" }));
    return data;
  }
  const streamed = (): RequestInit => ({ method: "POST", body: new Blob(["streamed"]).stream(), duplex: "half" }) as RequestInit;
  const PUT = { method: "PUT", body: "text", headers: { "x-one": "1" } };

  const CALLS: Record<string, (origin: string) => Parameters<typeof fetch>> = {
    "a URL": (origin) => [new URL("/mirror#part", origin)],
    "null as options": (origin) => [`${origin}/mirror`, null as never],
    Headers: (origin) => [`${origin}/mirror`, { headers: new Headers({ "x-one": "1" }) }],
    FormData: (origin) => [`${origin}/mirror`, { method: "POST", body: form() }],
    URLSearchParams: (origin) => [`${origin}/again`, { method: "POST", body: new URLSearchParams("a=1") }],
    "a Blob": (origin) => [`${origin}/again`, { method: "POST", body: new Blob(["blob"], { type: "a/b" }) }],
    "a Request": (origin) => [new Request(`${origin}/again`, PUT)],
    "a Request with FormData": (origin) => [new Request(`${origin}/again`, { method: "POST", body: form() })],
    "a Request with a stream": (origin) => [new Request(`${origin}/mirror`, streamed())],
    "a Request with other options": (origin) => [new Request(`${origin}/mirror`, PUT), { method: "PATCH", body: "other" }],
    "a Request as options": (origin) => [`${origin}/mirror`, new Request("http://elsewhere/", PUT)],
    "a Request that is aborted": (origin) => [new Request(origin, { signal: AbortSignal.abort() })],
    "a stream that can't be sent again": (origin) => [`${origin}/again`, streamed()],
    "a redirect that isn't followed": (origin) => [new Request(`${origin}/again`, { redirect: "manual" })],
    "a forbidden redirect": (origin) => [`${origin}/again`, { redirect: "error" }],
    "a wrong hash": (origin) => [`${origin}/zipped`, { integrity: "sha256-AAAA" }],
    "status 204": (origin) => [`${origin}/status/204`],
    "status 404": (origin) => [`${origin}/status/404`],
    "status 999": (origin) => [`${origin}/status/999`],
    "no URL": () => ["/mirror"],
  };

  it("sends a form again with the boundary of its header, which Node only does from version 26", async () => {
    const response = await site().fetch("http://web/again", { method: "POST", body: form() });
    const [, headers] = JSON.parse(response.headers.get("x-request")!);
    const received = await new Response(response.body, { headers }).formData();
    expect(await (received.get("file") as File).text()).toBe("two");
  });

  /** Leaves out what differs between servers, requests and versions of undici. */
  async function outcome(call: Promise<Response>, origin: string): Promise<unknown> {
    const first = await call.catch((error: Error) => error.name);
    if (typeof first === "string") return first;
    const response = first.clone();
    const [method, headers = {}] = JSON.parse(response.headers.get("x-request") ?? "[]");
    const isForm = headers["content-type"]?.startsWith("multipart/");
    const body = await response.text();
    return {
      isGlobal: [first instanceof Response, response.headers instanceof Headers],
      fields: [response.url.replace(origin, ""), response.redirected, response.type, response.status, response.statusText, response.ok],
      sent: [method, headers["x-one"], headers["content-type"]?.split(";")[0], headers["transfer-encoding"]],
      hasLength: Number(headers["content-length"]) === body.length,
      body: isForm ? body.split("\r\n").filter((line) => /^\w/.test(line)) : body,
    };
  }

  it.each(Object.keys(CALLS))("does the same with %s", async (name) => {
    const server = http.createServer(respond).listen(0, "127.0.0.1");
    onTestFinished(() => server.close().closeAllConnections());
    await once(server, "listening");
    const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const expected = await outcome(fetch(...CALLS[name]!(origin)), origin);
    expect(await outcome(site().fetch(...CALLS[name]!("http://web")), "http://web")).toEqual(expected);
  });
});
