// Port 9480, with curl as the client.
// @needs curl
import { execFile } from "node:child_process";
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import { connect, type Socket } from "node:net";
import { text } from "node:stream/consumers";
import { runInNewContext } from "node:vm";
import { describe, expect, it } from "vitest";
import { ForwardRig, listening, nameOf, tcpServer } from "../../../support/remote/forward-rig.ts";

const mirror: RequestListener = (request, response) =>
  void text(request).then((body) => response.end(`${request.method} ${request.headers.host} ${request.url} ${body}`.trim()));

/** Starts the site web. `curl` returns "STATUS BODY", or "exit N"; PORT in its words is that of the site. */
async function site(handle: RequestListener | number = mirror) {
  const rig = await ForwardRig.start();
  const seen: string[] = [];
  const server = typeof handle === "number" ? undefined : createServer(handle).on("request", ({ url }) => seen.push(url!));
  server?.on("upgrade", ({ url }, socket) => socket.end(`HTTP/1.1 101 Switching Protocols\r\n\r\nupgraded ${seen.push(url!) && url}`));
  const sitePort = server === undefined ? (handle as number) : await listening(server);
  rig.names.push(nameOf("web", [sitePort], { aliases: ["www.example.com"] }));
  const port = await rig.web();
  const curl = (...words: readonly string[]): Promise<string> =>
    new Promise((done) => {
      const route = words.includes("--proxy") ? [] : ["--connect-to", `::127.0.0.1:${port}`];
      const own = words.map((word) => word.replace("PORT", String(sitePort)).replace("PROXY", `127.0.0.1:${port}`));
      execFile("curl", ["-qs", "-w", "\n%{http_code}", ...route, ...own], { env: { PATH: process.env.PATH } }, (error, out) => {
        const shown = out.replace(/^(.*)\n(\d+)$/s, "$2 $1").replaceAll(String(sitePort), "PORT");
        done(error ? `exit ${error.code}` : shown.replaceAll(String(port), "9480").trim());
      });
    });
  return { rig, seen, port, sitePort, curl };
}

describe("a request", () => {
  it.each([
    [["http://web.shop.localhost/a?b"], "200 GET web.shop.localhost /a?b"],
    [["http://WEB.localhost./"], "200 GET WEB.localhost. /"],
    [["http://PORT.db.shop.localhost", "-d", "posted"], "200 POST PORT.db.shop.localhost / posted"],
    [["http://web.localhost", "-d", "chunks", "-H", "Transfer-Encoding: chunked"], "200 POST web.localhost / chunks"],
    [["http://web.localhost", "-d", "later", "-H", "Expect: 100-continue", "--expect100-timeout", "99"], "200 POST web.localhost / later"],
    [["http://web.localhost", "--http1.0"], "200 GET web.localhost /"],
    [["--proxy", "PROXY", "http://web.shop:PORT/a"], "200 GET web.shop:PORT /a"],
    [["--proxy", "PROXY", "--proxytunnel", "http://web:PORT/a"], "200 GET web:PORT /a"],
    [["--proxy", "PROXY", "http://web.shop.localhost:9480"], "200 GET web.shop.localhost:9480 /"],
    [["http://localhost"], "200 Sites on shop:\nhttp://web.shop.localhost:9480\nhttp://PORT.NAME.shop.localhost:9480"],
    [["http://nosuch.shop.localhost"], "502 weft: network shop has no running sandbox or service called nosuch.shop"],
    [
      ["http://1.web.localhost"],
      "502 weft: web:1 refused the connection: check that its program runs, and listens on all addresses (0.0.0.0), not only on localhost",
    ],
    [["http://rebound.example"], "403 weft: this port only serves names such as http://NAME.shop.localhost:9480"],
    [["--proxy", "PROXY", "http://example.com"], "403 weft: this proxy only reaches network shop: add example.com to no_proxy"],
  ])("%j gets %j", async (words, answer) => {
    expect(await (await site()).curl(...words)).toBe(answer);
  });

  it("gets the answer's status, and all its cookies", async () => {
    const { curl } = await site((_, response) => response.writeHead(302, "Elsewhere", ["Set-Cookie", "a=1", "Set-Cookie", "b=2"]).end());
    expect(await curl("-i", "http://web.localhost")).toMatch(/^302 HTTP\/1.1 302 Elsewhere\r\nSet-Cookie: a=1\r\nSet-Cookie: b=2\r\n/);
  });

  it.each([
    ["no length", "HTTP/1.0 200 OK\r\n\r\nhalf"],
    ["a length", "HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\nhalf"],
    ["chunks", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n"],
  ])("whose answer has %s arrives as it is sent, and fails if ssh is lost", async (_, answer) => {
    const { rig, port } = await site(await tcpServer((socket) => socket.once("data", () => socket.write(answer))));
    const client = connect(port, "127.0.0.1").setEncoding("utf8");
    client.write("GET / HTTP/1.1\r\nHost: web.localhost\r\n\r\n");
    const reading = async (): Promise<void> => {
      for await (const part of client) if (part.includes("half")) rig.cut();
    };
    await expect(reading()).rejects.toMatchObject({ code: "ECONNRESET" });
  });

  it("gets an answer that ends with its connection", async () => {
    const { curl } = await site(await tcpServer((socket) => socket.once("data", () => socket.end("HTTP/1.0 200 OK\r\n\r\nwhole"))));
    expect(await curl("http://web.localhost")).toBe("200 whole");
  });

  it.each([
    ["http://web.localhost:PORT/docs/", "http://web.localhost:9480/docs/"],
    ["http://web.localhost:3000/", "http://web.localhost:3000/"],
    ["http://db.localhost:PORT/", "http://db.localhost:PORT/"],
  ])("that is redirected to %s gets %s", async (given, location) => {
    const { curl } = await site(({ socket }, response) =>
      response.writeHead(301, { Location: given.replace("PORT", `${socket.localPort}`) }).end(),
    );
    expect(await curl("-i", "http://web.localhost:9480/docs")).toContain(`\r\nLocation: ${location}\r\n`);
  });

  it("gets the name of a download unchanged", async () => {
    const answer = 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Disposition: attachment; filename="日ü.txt"\r\n\r\nok';
    const { curl } = await site(await tcpServer((socket) => socket.once("data", () => socket.end(answer))));
    expect(await curl("-i", "http://web.localhost")).toMatch(/^200 .*filename="日ü\.txt".*\r\n\r\nok$/s);
  });

  it.each([
    ["HTTP/1.1 200 O\x01K\r\n\r\n", /^502 weft: web:PORT sent an invalid answer/],
    ["HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nX: a\x01b\r\n\r\n", /^exit (18|56)$/],
    ["HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: other\r\n\r\n", /^502 weft: web:PORT switched to another protocol/],
  ])("fails alone if its answer is %j", async (answer, result) => {
    const { curl } = await site(await tcpServer((socket) => socket.once("data", () => socket.write(answer))));
    expect(await curl("http://web.localhost")).toMatch(result);
  });

  it("ends its connection to the site without a reset", async () => {
    let ended!: Promise<string>;
    const answer = (socket: Socket): void => {
      ended = text(socket.once("readable", () => socket.write("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")));
    };
    expect(await (await site(await tcpServer(answer))).curl("http://web.localhost")).toBe("200 ok");
    expect(await ended).toMatch(/^GET \/ /);
  });

  it("to a port without HTTP says so", async () => {
    const { curl } = await site(await tcpServer((socket) => socket.end("SSH-2.0-OpenSSH\r\n")));
    expect(await curl("http://web.localhost")).toMatch(/^502 weft: web:PORT sent no HTTP response/);
  });
});

describe("another website", () => {
  const headers = (...lines: readonly string[]): string[] => lines.flatMap((line) => ["-H", line]);
  const CROSS = "Sec-Fetch-Site: cross-site";
  const [LOCAL, PROXIED] = [["http://web.shop.localhost"], ["--proxy", "PROXY", "http://web.shop:PORT"]];

  it.each([
    ["reads", [...LOCAL, ...headers(CROSS, "Origin: https://example.com")]],
    ["posts a form", [...LOCAL, "-d", "a", ...headers(CROSS, "Origin: https://example.com", "Sec-Fetch-Dest: document")]],
    ["posts from a sandboxed frame", [...LOCAL, "-d", "a", ...headers(CROSS, "Origin: null")]],
    ["frames", [...LOCAL, ...headers(CROSS, "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: iframe")]],
    ["has a public name of the network", [...LOCAL, ...headers(CROSS, "Origin: http://web.shop")]],
    ["has a name that starts like ours", [...LOCAL, ...headers("Origin: http://localhost.example.com")]],
    ["posts through the proxy", [...PROXIED, "-d", "a", ...headers("Origin: http://example.com")]],
    ["has the network's ending", [...PROXIED, "-d", "a", ...headers("Origin: http://evil.shop")]],
    ["has an alias of the network", [...PROXIED, "-d", "a", ...headers("Origin: http://www.example.com")]],
    ["has the site's name with HTTPS", [...PROXIED, "-d", "a", ...headers("Origin: https://web.shop")]],
    ["loads a script through the proxy", [...PROXIED, ...headers("Referer: http://example.com/")]],
    ["opens a websocket", [...LOCAL, ...headers("Connection: Upgrade", "Upgrade: websocket", "Origin: https://example.com")]],
  ])("is refused if it %s", async (_, words) => {
    const { curl, seen } = await site();
    expect(await curl(...words)).toMatch(/^403 weft: other websites may only link to this site/);
    expect(seen).toEqual([]);
  });

  it.each([
    ["links", [...LOCAL, ...headers(CROSS, "Referer: https://example.com/", "Sec-Fetch-Dest: document")]],
    ["links through the proxy", [...PROXIED, ...headers("Referer: https://example.com/", "Upgrade-Insecure-Requests: 1")]],
    ["is on localhost", [...LOCAL, "-d", "a", ...headers(CROSS, "Origin: http://localhost:3000")]],
    ["is the site, which hides its address", [...LOCAL, "-d", "a", ...headers("Sec-Fetch-Site: same-origin", "Origin: null")]],
    ["is on the network", [...PROXIED, "-d", "a", ...headers("Origin: http://db.shop:8080")]],
  ])("passes if it %s", async (_, words) => {
    expect(await (await site()).curl(...words)).toMatch(/^200 /);
  });

  it.each([
    ["http://web.shop:5000", "upgraded /live"],
    ["http://example.com", "ECONNRESET"],
  ])("at %s gets %j for a websocket inside CONNECT, even in two parts", async (origin, result) => {
    const { port, sitePort, seen } = await site();
    const client = connect(port, "127.0.0.1").setNoDelay();
    client.write(`CONNECT web.shop:${sitePort} HTTP/1.1\r\n\r\nGET /live HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n`);
    await once(client, "data");
    client.write(`Host: web.shop\r\nOrigin: ${origin}\r\n\r\n`);
    expect(await text(client).catch(({ code }) => code)).toContain(result);
    expect(seen).toHaveLength(result === "ECONNRESET" ? 0 : 1);
  });
});

it("the proxy script sends only the network's names to the port", async () => {
  const script = (await (await site()).curl("http://localhost/proxy.pac")).replace(/^200 /, "");
  const dnsDomainIs = (host: string, ending: string): boolean => host.endsWith(ending);
  const proxyFor = (host: string): string => runInNewContext(`${script}; FindProxyForURL("", host)`, { dnsDomainIs, host });
  expect(["web.shop", "example.com", "workshop"].map(proxyFor)).toEqual(["PROXY 127.0.0.1:9480", "DIRECT", "DIRECT"]);
});
