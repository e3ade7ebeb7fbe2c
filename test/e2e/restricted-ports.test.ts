// Real clients at the published ports of restricted domains. test/nightly/docker-domains-side-ways.test.ts has Docker's ports.
// @needs partner:door:newest
import { join } from "node:path";
import { expect, it } from "vitest";
import type { Host } from "../support/hosts.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { dual, echo, HOST4, HOST6, OUTSIDE4, OUTSIDE6, PYTHON, useRoutedHost } from "../support/topologies/routed-host.ts";

const PATH = `${join(await unpackPartner("door", "newest"), "bin")}:${process.env.PATH}`;
const world = useRoutedHost("test", { env: { PATH } });

const [LAN4, LAN6, STRANGER4, STRANGER6] = ["192.168.1.7", "fd00:1::7", "198.51.100.7", "2001:db8:5::7"];
const PASSWORD = `password=ann:$2b$04$${"a".repeat(53)}`;

const KNOCK = `
import socket, sys
try: print(socket.create_connection((sys.argv[1], int(sys.argv[2])), 6, (sys.argv[3], 0) if sys.argv[3] else None).recv(99).decode())
except ConnectionRefusedError: print("refused")`;

/** Returns the server's answer, or "refused" after a reset. A timeout throws. */
const knock = async (from: Host, to: string, port: number, source = ""): Promise<string> =>
  (await from.must([...PYTHON, KNOCK, to, String(port), source])).trim();

/** The answers to a client on the LAN and to a stranger, in both families. */
const knockAll = (port: number, [ipv4, ipv6] = [HOST4, HOST6]): Promise<string[]> =>
  Promise.all([LAN4, LAN6, STRANGER4, STRANGER6].map((source) => knock(world.outside, source.includes(":") ? ipv6 : ipv4, port, source)));
const [OPEN, FOR_LAN, CLOSED] = [Array(4).fill("web"), ["web", "web", "refused", "refused"], Array(4).fill("refused")];

async function serve(network: readonly string[], domain: string, ...more: string[]): Promise<Host> {
  const { lab, host, outside, daemon } = world;
  for (const address of [LAN4, LAN6, STRANGER4, STRANGER6]) {
    await outside.ip(`address add ${address} dev lo`);
    await host.ip(`route add ${address} via ${address.includes(":") ? OUTSIDE6 : OUTSIDE4}`);
  }
  await daemon.must("network", "create", ...network, "web");
  await daemon.must("service", "create", "--network", "web", "--domain", domain, ...more, "shop");
  await daemon.must("sandbox", "create", "--service", "shop", "-p", "8080-8081:80-81", "a");
  const inside = await daemon.enter("a");
  await echo(lab, inside, [80, 81], "tcp", "web");
  return inside;
}

it.each([
  ["both families", dual(1)],
  ["a relay for IPv6", ["--subnet", "10.80.1.0/24"]],
])("applies from= to the ports of a sandbox and its service, with %s", async (_, network) => {
  await serve(network, "shop.example.com,port=80,from=lan", "-p", "9080:80", "-p", "0.0.0.0:9081:80");
  expect([await knockAll(8080), await knockAll(9080), await knockAll(8081)]).toEqual([FOR_LAN, FOR_LAN, OPEN]);
  expect(await knock(world.outside, HOST4, 9081, STRANGER4)).toBe("web");
  const { stdout, stderr } = await world.daemon.cli(["port", "a", "80"]);
  expect([stdout, stderr]).toEqual(["0.0.0.0:8080\n[::]:8080\n", expect.stringContaining("only admits this host and local clients")]);
});

it("only admits the host with a password, also while the daemon is down", async () => {
  const { host, outside, daemon } = world;
  await serve(dual(1), `shop.example.com,port=80,${PASSWORD}`);
  await host.ip("address add fe80::1/64 dev eth0 nodad");
  await outside.ip("address add fe80::2/64 dev eth0 nodad");
  await daemon.must("network", "create", ...dual(2), "other");
  await daemon.must("sandbox", "create", "--network", "other", "b");
  const b = await daemon.enter("b");
  for (const address of ["127.0.0.1", "::1", HOST4, HOST6]) expect(await knock(host, address, 8080)).toBe("web");
  for (const address of [HOST4, HOST6]) expect([await knock(b, address, 8080), await knock(b, address, 8081)]).toEqual(["refused", "web"]);
  expect([await knockAll(8080), await knock(outside, "fe80::1%eth0", 8080)]).toEqual([CLOSED, "refused"]);
  await daemon.killWeft();
  expect(await knockAll(8080)).toEqual(CLOSED);
  await daemon.start();
  expect([await knockAll(8080), await knock(host, HOST4, 8080)]).toEqual([CLOSED, "web"]);
});

it("restricts the sandbox's own address in routed mode", async () => {
  const modes = [4, 6].flatMap((family) => ["-o", `com.docker.network.bridge.gateway_mode_ipv${family}=routed`]);
  await world.outside.ip(`route add 10.80.1.0/24 via ${HOST4}\nroute add fd00:80:1::/64 via ${HOST6}`);
  await serve([...dual(1), ...modes], "shop.example.com,port=80,from=lan");
  const [ipv4, ipv6] = (await world.daemon.must("port", "a", "80")).split("\n").map((line) => line.replace(/^\[|\]?:80$/g, ""));
  expect([await knockAll(80, [ipv4!, ipv6!]), await knockAll(81, [ipv4!, ipv6!])]).toEqual([FOR_LAN, OPEN]);
});

const TALK = `
import socket, sys, time
s = socket.create_connection((sys.argv[1], 8082), 20, (sys.argv[2], 0))
try:
    for n in range(6000):
        s.send(b"x"); assert s.recv(1); time.sleep(0.01)
        if n == 20: print("talking", flush=True)
except ConnectionResetError: print("reset", flush=True)`;

const ECHO = `
import socket, threading
def serve(c):
    while data := c.recv(1): c.send(data)
s = socket.create_server(("::", 82), family=socket.AF_INET6, dualstack_ipv6=True); print("serving", flush=True)
while True: threading.Thread(target=serve, args=(s.accept()[0],)).start()`;

it("ends the open connections of strangers when a restriction appears, and keeps the others", async () => {
  const { lab, outside, daemon } = world;
  const inside = await serve(dual(1), "shop.example.com,port=82", "-p", "8082:82");
  await lab.background(inside, [...PYTHON, ECHO]).until(/serving/);
  const talk = (to: string, source: string) => lab.background(outside, [...PYTHON, TALK, to, source]);
  const [local, ...strangers] = [talk(HOST4, LAN4), talk(HOST4, STRANGER4), talk(HOST6, STRANGER6)];
  for (const client of [local, ...strangers]) await client.until(/talking/);
  await daemon.must("service", "update", "--domain-add", "shop.example.com/admin,port=82,from=lan", "shop");
  for (const client of strangers) await client.until(/reset/);
  expect(await outside.must(["ss", "-Htn", "state", "established", "src", LAN4])).toContain(":8082");
});
