// The server of `weft map`: who gets the page, and who the connections.
// @needs map-page ipv6
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, it, onTestFinished } from "vitest";
import { browserOf } from "../../../src/map/browser.ts";
import { type MapServer, serveMap } from "../../../src/map/serve.ts";
import { cli } from "../../support/cli.ts";
import { type ServedApi, serveApi } from "../../support/fakes/api.ts";

const PAGE = "<style>b{}</style><script>1</script>";

let server: MapServer;
let secret: string;
let authorization: string;
/** Streams that are open. */
let watching = 0;
beforeAll(async () => {
  server = await serveMap({
    port: 0,
    page: PAGE,
    async *lines(signal) {
      watching += 1;
      yield { host: "db-1" };
      if (!signal.aborted) await once(signal, "abort");
      watching -= 1;
    },
  });
  secret = new URL(server.url).hash.slice(1);
  authorization = `Bearer ${secret}`;
});
afterAll(() => server.close());

interface Answer {
  readonly status: number;
  readonly text: string;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
}

/** Asks the server of this test. A stream is ended at its first line. */
async function ask(path: string, headers: Record<string, string> = {}, method = "GET", address = "127.0.0.1"): Promise<Answer> {
  const { port } = server;
  const sent = request({ host: address, port, path, method, headers, agent: false }).end();
  const [response] = await once(sent, "response");
  let text = "";
  for await (const part of response) {
    text += part;
    if (path === "/connections" && response.statusCode === 200) break;
  }
  return { status: response.statusCode, text, headers: response.headers };
}

it("has a secret of 128 bits that the browser keeps to itself", () => {
  expect(Buffer.from(secret, "base64url")).toHaveLength(16);
  expect(server.url).toBe(`http://127.0.0.1:${server.port}/#${secret}`);
});

it("gives the page to anyone, which has no data, and lets it run its own script only", async () => {
  const { status, text, headers } = await ask("/");
  expect({ status, text }).toEqual({ status: 200, text: PAGE });
  const policy = headers["content-security-policy"];
  expect(policy).toContain("default-src 'none'; script-src 'sha256-a4ayc/80/OGda4BO/1o/V0etpOqiLx1JwB5S3beHW0s='; style-src 'sha256-");
  expect(policy).toContain("frame-ancestors 'none'");
  expect(headers["access-control-allow-origin"]).toBeUndefined();
});

it.each(["127.0.0.1", "::1"])("gives the connections to whoever has the secret, at %s", async (address) => {
  const { status, text } = await ask("/connections", { authorization }, "GET", address);
  expect({ status, text }).toEqual({ status: 200, text: '{"host":"db-1"}\n' });
});

it("stops watching when the page is closed", async () => {
  await expect.poll(() => watching).toBe(0);
});

it.each([
  ["no secret", {}, 401, "open the address that `weft map` printed"],
  ["another secret", { authorization: "Bearer AAAAAAAAAAAAAAAAAAAAAA" }, 401, "an earlier command"],
  ["another name of the server", { host: "weft.example:9470" }, 403, "127.0.0.1, localhost and [::1]"],
  ["a name that begins like one of loopback", { host: "127.0.0.1.example" }, 403, "127.0.0.1, localhost and [::1]"],
  ["another origin", { origin: "http://shop.example" }, 403, "other websites"],
  ["another port of loopback as origin", { origin: "http://127.0.0.1:1" }, 403, "other websites"],
  ["no origin, from another website", { "sec-fetch-site": "cross-site" }, 403, "other websites"],
])("refuses a request with %s", async (_, headers, status, text) => {
  const answer = await ask("/connections", { ...(status === 401 ? {} : { authorization }), ...headers } as Record<string, string>);
  expect(answer).toMatchObject({ status, text: expect.stringContaining(text) });
});

it.each(["POST", "PUT", "DELETE", "OPTIONS"])("refuses %s, because nothing can be changed", async (method) => {
  expect(await ask("/connections", { authorization }, method)).toMatchObject({ status: 405 });
});

it("answers by a forwarded port too", async () => {
  const headers = { authorization, host: "localhost:18080", origin: "http://localhost:18080", "sec-fetch-site": "same-origin" };
  expect(await ask("/connections", headers)).toMatchObject({ status: 200 });
});

// Only Linux tells whose connection it is. The other systems get a private file.
if (process.platform === "linux")
  it("leads the user's browser to the map once, and no other user's", async () => {
    const { pathname } = new URL(server.linkFor(process.getuid!()));
    expect(await ask(pathname)).toMatchObject({ status: 302, headers: { location: `/#${secret}` } });
    expect(await ask(pathname)).toMatchObject({ status: 404 });
    const other = new URL(server.linkFor(process.getuid!() + 1)).pathname;
    expect(await ask(other)).toMatchObject({ status: 403 });
    expect(await ask(other)).toMatchObject({ status: 404 });
  });

it.each([
  ["no display", {}, 1000, undefined],
  ["a display", { DISPLAY: ":0" }, 1000, 1000],
  ["root, for whom browsers don't run", { DISPLAY: ":0" }, 0, undefined],
  ["sudo", { WAYLAND_DISPLAY: "wayland-0", SUDO_USER: "ada", SUDO_UID: "1000" }, 0, 1000],
])("opens a browser as the user who has it: %s", (_, env, uid, expected) => {
  expect(browserOf(env, uid, "linux")?.uid).toBe(expected);
});

it("on macOS, gives the browser a private file that leads to the map", async () => {
  const bin = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-`));
  onTestFinished(() => rmSync(bin, { recursive: true }));
  writeFileSync(join(bin, "open"), '#!/bin/sh\necho "$*" >"$0.new" && /bin/mv "$0.new" "$0.got"\n', { mode: 0o755 });
  const forget = browserOf({ PATH: bin }, 501, "darwin")!.open(server);
  await expect.poll(() => existsSync(join(bin, "open.got"))).toBe(true);
  const path = readFileSync(join(bin, "open.got"), "utf8").trim();
  expect(path).not.toContain(secret);
  expect(readFileSync(path, "utf8")).toContain(`content="0; url=${server.url}"`);
  expect(statSync(dirname(path)).mode & 0o077).toBe(0);
  forget();
  expect(existsSync(dirname(path))).toBe(false);
});

it("names the port that is taken", async () => {
  const taken = serveMap({ port: server.port, page: PAGE, async *lines() {} });
  await expect(taken).rejects.toThrow(
    `port ${server.port} on 127.0.0.1 is already in use, maybe by another \`weft map\`: choose another with --port`,
  );
});

it("is what `weft map` starts, until it is interrupted", async () => {
  const api: ServedApi = await serveApi();
  const stop = new AbortController();
  try {
    await api.controller.networks.create({ name: "lab", ipam: [{ subnet: "10.1.0.0/24" }] });
    await api.controller.sandboxes.create({ name: "web", networks: [{ network: "lab" }] });
    api.datapath.readings = [{ atMs: 1, connections: [], drops: [], missedConnections: 0, missedDrops: 0 }];
    let address = "";
    const running = cli(["map", "--port", "0", "--no-open"], {
      socketPath: api.socketPath,
      interrupted: stop.signal,
      onOutput: (text) => {
        address ||= /http:\S+/.exec(text)?.[0] ?? "";
      },
    });
    await expect.poll(() => address).not.toBe("");
    const { origin, hash } = new URL(address);
    const { body } = await fetch(`${origin}/connections`, { headers: { authorization: `Bearer ${hash.slice(1)}` } });
    let text = "";
    for await (const part of body!.pipeThrough(new TextDecoderStream())) {
      text += part;
      if (text.includes("web")) break;
    }
    const [first, second, third, fourth] = text
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    expect(first).toEqual({ host: "node-a" });
    expect(second).toEqual({ faults: [] });
    expect(third.history.rows).toEqual([]);
    expect(fourth.reading.ends).toMatchObject([{ name: "web", networkName: "lab", address: "10.1.0.2" }, { kind: "gateway" }]);
    stop.abort();
    expect(await running).toMatchObject({ code: 0, stdout: `${address}\n` });
  } finally {
    await api.close();
  }
});

it("needs a daemon", async () => {
  expect(await cli(["map"], { socketPath: "/nonexistent/weft.sock" })).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("is it running?"),
  });
});

it("prints its address as --format says, and no more with --quiet", async () => {
  const api: ServedApi = await serveApi();
  const stop = new AbortController();
  try {
    const { stdout, stderr } = await cli(["map", "--port", "0", "--no-open", "--quiet", "--format", "json"], {
      socketPath: api.socketPath,
      interrupted: stop.signal,
      onOutput: () => stop.abort(),
    });
    expect([JSON.parse(stdout), stderr]).toEqual([{ URL: expect.stringMatching(/^http:.*#/) }, ""]);
  } finally {
    await api.close();
  }
});
