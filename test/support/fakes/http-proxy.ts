// An HTTP proxy on loopback for unit tests, and a name that only it can resolve. test/nightly/http-proxy.test.ts has a real one.
import dns from "node:dns";
import { once } from "node:events";
import { createServer } from "node:http";
import { type AddressInfo, connect, type LookupFunction } from "node:net";
import type { Duplex } from "node:stream";
import { onTestFinished, vi } from "vitest";

/** For this name, the proxy connects to the requested port of 127.0.0.1. */
export const FAR_HOST = "far.test";

export class FakeProxy {
  url = "";
  /** The targets of all CONNECT requests: "far.test:443". */
  readonly requests: string[] = [];
  /** Returns the status that refuses a port, or null. */
  refuse: (port: number) => number | null = () => null;
  /** What a direct connection to FAR_HOST does. */
  direct: "fails" | "hangs" | "works" = "fails";
  readonly #sockets: Duplex[] = [];

  /** Also sets HTTPS_PROXY, until the test ends. */
  static async start(): Promise<FakeProxy> {
    const proxy = new FakeProxy();
    const server = createServer().on("connect", ({ url = "" }, client) => proxy.#serve(url, client));
    await once(server.listen(0, "127.0.0.1"), "listening");
    proxy.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    for (const name of ["https_proxy", "no_proxy", "NO_PROXY"]) vi.stubEnv(name, "");
    vi.stubEnv("HTTPS_PROXY", proxy.url);
    const { lookup: realLookup } = dns;
    const fakeLookup: LookupFunction = (name, options, done) => {
      if (name !== FAR_HOST) realLookup(name, options, done);
      else if (proxy.direct === "works") realLookup("127.0.0.1", options, done);
      else if (proxy.direct === "fails") setImmediate(done, Object.assign(new Error("no such name"), { code: "ENOTFOUND" }), []);
    };
    const lookup = vi.spyOn(dns, "lookup").mockImplementation(fakeLookup as typeof dns.lookup);
    onTestFinished(() => {
      lookup.mockRestore();
      vi.unstubAllEnvs();
      server.close();
      for (const socket of proxy.#sockets) socket.destroy();
    });
    return proxy;
  }

  #serve(target: string, client: Duplex): void {
    this.requests.push(target);
    this.#sockets.push(client.on("error", () => {}));
    const port = Number(target.split(":").at(-1));
    const status = this.refuse(port);
    if (status !== null) return void client.end(`HTTP/1.1 ${status} No\r\n\r\n`);
    const server = connect(port, "127.0.0.1").on("error", () => client.destroy());
    this.#sockets.push(server);
    client.write("HTTP/1.1 200 OK\r\n\r\n");
    client.pipe(server).pipe(client);
  }
}
