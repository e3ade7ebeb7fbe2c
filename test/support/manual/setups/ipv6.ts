// Checks what docs/ipv6.md promises, with Debian 13's Docker 26. The router is the IPv6 internet, and knows no route to containers.
import { expect } from "vitest";
import type { StockMachine } from "../../stock/stock-machine.ts";
import { exampleOf } from "../pages.ts";
import { WAITING } from "./preparations.ts";
import type { Action, Example } from "./setup.ts";

const HOST = "2001:db8::1";
const ROUTER = "2001:db8::fe";
const LISTED = "2001:db8:7::7";
const NAMED = "2001:db8:7::8";
const ROUTED_PREFIX = "2001:db8:1::/64";

/** Answers with the client's address. */
const SERVER = `for (const port of [443, 8000])
  require("node:http").createServer((request, response) => response.end(request.socket.remoteAddress)).listen(port, "::")`;
const CGI = `mkdir /www/cgi-bin && cd /www/cgi-bin && printf "#!/bin/sh\\necho; env | grep REMOTE_ADDR" > who && chmod +x who`;

const withIpv6: Action = async ([a]) => {
  await a.lan.router.ip(`address add ${ROUTER}/64 dev switch nodad
    address add ${LISTED}/128 dev lo
    address add ${NAMED}/128 dev lo`);
  await a.must(`sudo ip address add ${HOST}/64 dev eth0 nodad && sudo ip route add default via ${ROUTER}`);
};

const inWeb = async (a: StockMachine, command: string): Promise<string> => (await a.type(`docker exec shop-web-1 ${command}`)).output;
const callFromWeb = (a: StockMachine, place: string): Promise<string> => inWeb(a, `wget -qO- -T 2 'http://${place}/'`);

async function visit(a: StockMachine, ...argv: readonly string[]): Promise<string> {
  const curl = ["curl", "-sS", "--max-time", "3", "--cacert", a.lan.issuer];
  const { stdout, stderr } = await a.lan.router.execute([...curl, ...argv]);
  return (stdout + stderr).trim();
}

const expectSite = (a: StockMachine): Promise<void> =>
  expect.poll(() => visit(a, "--connect-to", `::[${HOST}]:`, "https://shop.example.com/"), WAITING).toBe("hello");

async function recreate(a: StockMachine, file: string): Promise<void> {
  await a.write("compose.yaml", file);
  await a.must("weft project apply --yes");
}

async function expectBothFamilies(a: StockMachine): Promise<void> {
  await expectSite(a);
  await a.must(`docker exec shop-web-1 sh -c '${CGI}'`);
  expect(await visit(a, `http://[${HOST}]:8080/cgi-bin/who`)).toBe(`REMOTE_ADDR=[${ROUTER}]`);
  expect(await a.lan.visit(`http://${a.address}:8080/`)).toBe("hello 200");
  expect(await callFromWeb(a, `[${LISTED}]:8000`)).toBe(HOST);
  expect(await callFromWeb(a, "api.example.com:443")).toBe(HOST);
  expect(await callFromWeb(a, `[${NAMED}]:8000`)).toContain("can't connect");
  expect(await a.must("docker run --rm --network shop_default busybox ping -6 -c 1 web")).toContain("fd12:3456:789a:1:");
}

async function expectNoNat(a: StockMachine, file: string): Promise<void> {
  const option = 'com.docker.network.bridge.gateway_mode_ipv6: routed, weft.gateway: "true"';
  await a.lan.router.ip(`route add ${ROUTED_PREFIX} via ${HOST}`);
  await recreate(a, file.replace("fd12:3456:789a:1::/64", ROUTED_PREFIX).replace('weft.gateway: "true"', option));
  const own = await a.must("docker inspect --format '{{.NetworkSettings.Networks.shop_default.GlobalIPv6Address}}' shop-web-1");
  await expect.poll(() => callFromWeb(a, `[${LISTED}]:8000`), WAITING).toBe(own);
  await inWeb(a, "httpd -h /www -p 81");
  expect(await visit(a, `http://[${own}]:80/`)).toBe("hello");
  expect(await visit(a, `http://[${own}]:81/`)).toMatch(/^curl: /);
}

async function expectOnlyIpv4Inside(a: StockMachine, file: string): Promise<void> {
  await recreate(a, file.replace(/ {4}enable_ipv6.*/s, ""));
  await expectSite(a);
  expect(await visit(a, `http://[${HOST}]:8080/`)).toBe("hello");
}

export const IPV6: Example = {
  asUser: true,
  before: {
    "docker compose up -d": ([a]) => a.installDocker(),
    "The host must have IPv6 too": withIpv6,
    "an AAAA record is enough": ([a]) => a.lan.point("shop.example.com", HOST),
  },
  async after([a]) {
    await a.lan.point("api.example.com", NAMED);
    a.lan.lab.background(a.lan.router, [process.execPath, "-e", SERVER]);
    const file = exampleOf("ipv6.md")[0]!.text;
    await expectBothFamilies(a);
    await expectNoNat(a, file);
    await expectOnlyIpv4Inside(a, file);
  },
};
