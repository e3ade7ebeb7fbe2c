// The connections between hosts on a host with an HTTP proxy: which path they take, and what their errors say.
import { hash, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server } from "node:net";
import { text } from "node:stream/consumers";
import { createServer as createTlsServer } from "node:tls";
import { pino } from "pino";
import { beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { connectPeer } from "../../../../src/api/hosts/client.ts";
import { listenBetween } from "../../../../src/api/hosts/server.ts";
import { connectStream } from "../../../../src/api/hosts/stream-tls.ts";
import type { PeerAnswers } from "../../../../src/cluster/wire.ts";
import { createAuthority, createNodeKey, issueCertificate } from "../../../../src/trust/authority.ts";
import type { Identity } from "../../../../src/trust/credentials.ts";
import { hostDialer } from "../../../../src/trust/dialer.ts";
import { fetchAuthority } from "../../../../src/trust/fetch-authority.ts";
import { INTERCEPTION_ADVICE, PROXY_ADVICE } from "../../../../src/trust/http-proxy.ts";
import { FAR_HOST, FakeProxy } from "../../../support/fakes/http-proxy.ts";

const authority = createAuthority("weft");

function identityOf(node: string, by = authority): Identity {
  const { privateKey: key, publicKey } = createNodeKey();
  return { authority: by.certificate, certificate: issueCertificate(by, { publicKey, node, isManager: true }), key };
}

const member = identityOf("member");
let managers = 0;
/** Each test has another, because the dialer remembers hosts. */
let manager: string;
let port: number;
let proxy: FakeProxy;

beforeEach(async () => {
  proxy = await FakeProxy.start();
  manager = `manager-${++managers}`;
  const identity = identityOf(manager);
  const listening = await listenBetween(
    {
      addresses: ["127.0.0.1"],
      port: 0,
      identity: () => identity,
      manager: () => null,
      whyIdle: () => null,
      isMember: () => true,
      answers: {} as PeerAnswers,
      acceptStream: (_print, _kind, socket) => socket.on("error", () => {}).once("data", (bytes) => socket.end(bytes)),
    },
    pino({ level: "silent" }),
  );
  ({ port } = listening);
  return () => listening.close();
});

const greet = (at = port, host = FAR_HOST): Promise<string> =>
  fetchAuthority({
    host,
    port: at,
    authority: hash("sha256", new X509Certificate(authority.certificate).raw, "buffer"),
    signal: AbortSignal.timeout(20_000),
  });

async function ping(at = port): Promise<void> {
  using peer = connectPeer(`${FAR_HOST}:${at}`, () => member, "manager");
  await peer.ping();
}

function echo(node = manager): Promise<string> {
  const stream = connectStream(`${FAR_HOST}:${port}`, member, node, "esp");
  stream.write("hello");
  return text(stream);
}

async function portOf(server: Server): Promise<number> {
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

describe.each<[string, () => Promise<unknown>]>([
  ["the greeting", () => greet()],
  ["a call", () => ping()],
  ["a stream", async () => expect(await echo()).toBe("hello")],
])("%s", (_, open) => {
  it("uses the proxy if the direct path fails", async () => {
    await open();
    expect(proxy.requests).toEqual([`${FAR_HOST}:${port}`]);
  });

  it("leaves the proxy alone if the direct path works", async () => {
    proxy.direct = "works";
    // On a busy machine, the head start could end first.
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    onTestFinished(() => void vi.useRealTimers());
    await open();
    expect(proxy.requests).toEqual([]);
  });

  it("names the proxy and its answer, but not the password", async () => {
    vi.stubEnv("HTTPS_PROXY", proxy.url.replace("//", "//ann:made-up@"));
    proxy.refuse = () => 403;
    await expect(open()).rejects.toThrow(`The proxy ${proxy.url} refuses to connect to ${FAR_HOST}:${port} (status 403)`);
  });

  it.each(["NO_PROXY", "no_proxy"])("obeys %s", async (variable) => {
    vi.stubEnv(variable, ".test");
    await expect(open()).rejects.toThrow();
    expect(proxy.requests).toEqual([]);
  });
});

it("waits for a silent direct path only once", async () => {
  proxy.direct = "hangs";
  await greet();
  // A head start would never end.
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const again = greet();
  await vi.advanceTimersByTimeAsync(0);
  expect(await again).toBe(authority.certificate);
});

it("returns to the direct path when the proxy is gone", async () => {
  await ping();
  proxy.refuse = () => 503;
  proxy.direct = "works";
  await expect(ping()).resolves.toBeUndefined();
});

it("reaches a host at the forwarded port where it has answered before", async () => {
  const forwarder = createServer((client) => {
    const server = connect(port, "127.0.0.1").on("error", () => {});
    client.on("error", () => server.destroy());
    client.pipe(server).pipe(client);
  });
  const forwarded = await portOf(forwarder);
  proxy.refuse = (asked) => (asked === forwarded ? null : 403);
  await ping(forwarded);
  expect(await echo()).toBe("hello");
  await ping();
  expect(new Set(proxy.requests)).toEqual(new Set([`${FAR_HOST}:${forwarded}`]));
});

it("takes a stored route at once", async () => {
  proxy.direct = "hangs";
  const own = `${FAR_HOST}:7946`;
  onTestFinished(hostDialer.watch([{ place: own, target: { host: FAR_HOST, port }, node: manager }], () => {}));
  // A head start would never end.
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const stream = connectStream(own, member, manager, "esp");
  stream.write("hello");
  await vi.advanceTimersByTimeAsync(0);
  expect(await text(stream)).toBe("hello");
  expect(proxy.requests).toEqual([`${FAR_HOST}:${port}`]);
});

it("reports a route once, so that it can be stored", async () => {
  const changed = vi.fn();
  onTestFinished(hostDialer.watch([], changed));
  changed.mockClear();
  await ping();
  await echo();
  const route = { place: `${FAR_HOST}:${port}`, target: { host: FAR_HOST, port }, node: manager };
  expect(changed).toHaveBeenCalledExactlyOnceWith(expect.arrayContaining([route]));
});

describe("after a refusal", () => {
  beforeEach(async () => {
    vi.useFakeTimers({ toFake: ["performance"] });
    proxy.refuse = () => 403;
    await expect(echo()).rejects.toThrow("status 403");
    return () => void vi.useRealTimers();
  });

  it("asks the proxy less and less often", async () => {
    const asked: number[] = [];
    for (let seconds = 5; seconds <= 80; seconds += 5) {
      vi.advanceTimersByTime(5000);
      proxy.requests.length = 0;
      await expect(echo()).rejects.toThrow("status 403");
      if (proxy.requests.length > 0) asked.push(seconds);
    }
    expect(asked).toEqual([10, 30, 70]);
  });

  it("still looks for a manager, and that ends the pause", async () => {
    proxy.refuse = () => null;
    await ping();
    expect(await echo()).toBe("hello");
  });
});

it("asks again at once for a host that was only down", async () => {
  proxy.refuse = () => 503;
  await expect(echo()).rejects.toThrow("status 503");
  proxy.refuse = () => null;
  expect(await echo()).toBe("hello");
});

it("refuses another host behind the proxy", async () => {
  await expect(echo("another")).rejects.toThrow(`node ${manager} answers there`);
});

it("never asks the proxy for loopback", async () => {
  const closed = createServer();
  const at = await portOf(closed);
  closed.close();
  await expect(greet(at, "127.0.0.1")).rejects.toThrow("refuses connections");
  expect(proxy.requests).toEqual([]);
});

describe("errors", () => {
  it.each([
    [407, "wants a valid user and password (status 407): set HTTPS_PROXY"],
    [503, `can't connect to ${FAR_HOST}`],
  ])("explain status %i", async (status, reason) => {
    proxy.refuse = () => status;
    await expect(greet()).rejects.toThrow(`The proxy ${proxy.url} ${reason}`);
  });

  it("name a proxy that is down, and the variable in lower case", async () => {
    const closed = createServer();
    const url = `http://127.0.0.1:${await portOf(closed)}`;
    closed.close();
    vi.stubEnv("https_proxy", url);
    await expect(greet()).rejects.toThrow(`The proxy ${url} can't be reached (ECONNREFUSED): check https_proxy`);
  });

  it("name a proxy that may intercept TLS", async () => {
    const { certificate: cert, key } = identityOf("inspector", createAuthority("company"));
    const inspector = await portOf(createTlsServer({ cert, key }));
    await expect(greet(inspector)).rejects.toThrow(`the proxy ${proxy.url} intercepts TLS: ${INTERCEPTION_ADVICE}`);
    await expect(ping(inspector)).rejects.toThrow(INTERCEPTION_ADVICE);
  });

  it.each([
    ["proxy.test:3128", "proxy.test:3128"],
    ["ann:made-up@proxy.test:3128", "proxy.test:3128"],
    ["socks5://ann:made-up@proxy.test", "socks5://proxy.test"],
    ["http://ann:12/34@proxy.test", "http://proxy.test"],
    ["http://ann:100%@proxy.test", "http://proxy.test"],
  ])("name the malformed value %s without its password", async (value, shown) => {
    vi.stubEnv("HTTPS_PROXY", value);
    await expect(greet()).rejects.toThrow(`The variable HTTPS_PROXY (${shown}) isn't the URL of an HTTP proxy`);
  });

  it("say that NO_PROXY excludes the manager", async () => {
    vi.stubEnv("NO_PROXY", "*");
    await expect(greet()).rejects.toThrow(`NO_PROXY keeps Weft from trying the proxy ${proxy.url}`);
  });

  it("say that the daemon lacks the variable", async () => {
    vi.stubEnv("HTTPS_PROXY", "");
    await expect(greet()).rejects.toThrow(PROXY_ADVICE);
  });
});
