// The internet and published ports of a portable daemon without any capability, in a world of two namespaces. All addresses here, those of
// clouds included, belong to the test's own servers. The guests are stacks of src/tcp, and the kernel is the other end.
// @needs namespaces
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { addressBytes, parseAddress } from "../../src/net/address.ts";
import { macBytes } from "../../src/net/mac.ts";
import { completeFrame, TCP, UDP } from "../../src/net/packets.ts";
import type { TcpSocket } from "../../src/tcp/types.ts";
import { expectRemedy, fromStatus } from "../support/diagnostics.ts";
import { temporaryFolder } from "../support/folders.ts";
import { Lab } from "../support/hosts.ts";
import { type ClosedWorld, closedWorld, fetchFrom, HOST, NEIGHBOUR, SERVER } from "../support/portable/closed-world.ts";
import { type Api, warningsOf } from "../support/portable/hosts.ts";
import { PortableDaemon, WITHOUT_CAPABILITIES } from "../support/portable/portable-daemon.ts";
import { bootTcp, routedGuest, type TcpGuest } from "../support/portable/tcp-guests.ts";
import { errorOf, FAMILIES, readAll, seededBytes } from "../support/tcp/wire.ts";

const REFUSED = "ECONNREFUSED";
/** The daemon's limit of open files, of which a sandbox gets a sixteenth. */
const FILES = 512;
const GATEWAYS = {
  lab: { 4: "10.81.0.1", 6: "fd81::1" },
  over: { 4: "10.82.0.1", 6: "fd82::1" },
  inner: { 4: "10.83.0.1", 6: "fd83::1" },
} as const;
const CLOUDS = ["169.254.169.254", "168.63.129.16", "100.100.100.200", "fd00:ec2::254", "fd20:ce::254"];
/** IPv6 addresses around 127.0.0.1, the host's own address and 169.254.169.254. */
const SPELLINGS = ["7f00:1", "c612:2", "a9fe:a9fe"].flatMap((ipv4) => [
  `::${ipv4}`,
  `64:ff9b::${ipv4}`,
  `64:ff9b:1::${ipv4}`,
  `2002:${ipv4}::1`,
  `2001:0:${ipv4}::1`,
  `2001:db8::5efe:${ipv4}`,
]);
const HARMLESS_NAT64 = "64:ff9b::cb00:7107";
const LATER = { 4: "203.0.113.8", 6: "2001:db8::8" } as const;

const lab = new Lab();
const resolvConf = join(temporaryFolder(), "resolv.conf");
let world: ClosedWorld;
let daemon: PortableDaemon;
let guests = 0;

type Network = keyof typeof GATEWAYS;
type Request = NonNullable<Parameters<Api["sandbox"]["create"]>[0]>;

const status = async () => fromStatus(await daemon.must("status", "--format", "json"));
/** The host's TCP and UDP sockets that lead to an echo server. */
const echoSockets = async (): Promise<string[]> =>
  (await world.host.must(["ss", "-Htun", "state", "established", "dport = :7"])).split("\n").filter((line) => line !== "");
const boot = async (name: string, network: Network): Promise<TcpGuest> =>
  (await bootTcp(daemon.api, name)).routeBy(GATEWAYS[network][4], GATEWAYS[network][6]);

async function guestOn(network: Network, more: Request = {}): Promise<TcpGuest & { readonly name: string }> {
  const name = `vm${++guests}`;
  await daemon.api.sandbox.create({ name, machine: {}, attachments: [{ network }], ...more });
  onTestFinished(async () => void (await daemon.api.sandbox.remove({ sandbox: name, force: true }).catch(() => {})));
  return Object.assign(await boot(name, network), { name });
}

/** Returns a connection to an echo server that has already answered. */
async function talking(guest: TcpGuest, address: string): Promise<TcpSocket> {
  const socket = guest.stack.connect({ address, port: 7 });
  socket.write("?");
  await once(socket, "data");
  return socket;
}

/** Sends a SYN to port 80 and a datagram to port 9 through the guest's router, even where no stack would. */
function sendRaw(guest: TcpGuest, router: Buffer, to: string, from: string): void {
  const ends = { source: addressBytes(parseAddress(from)), destination: addressBytes(parseAddress(to)) };
  const syn = Buffer.from("9c400050000000010000000050020400" + "00000000", "hex");
  const datagram = Buffer.concat([Buffer.from([0x9c, 0x40, 0, 9, 0, 8 + to.length, 0, 0]), Buffer.from(to)]);
  for (const [protocol, payload] of [[TCP, syn] as const, [UDP, datagram] as const]) {
    guest.send(completeFrame({ ...ends, protocol, sourceMac: macBytes(guest.mac), destinationMac: router }, payload));
  }
}

/** Returns what the servers have received of the packets that `send` causes. */
async function arrivals(guest: TcpGuest, send: (router: Buffer) => void): Promise<string[]> {
  const servers = [world.onHost, world.onOutside];
  const settle = async (): Promise<void> => {
    expect(await guest.ask(SERVER[4], 7)).toBe("?");
    await fetchFrom(world.host, "127.0.0.1", 81);
    await guest.fetch(SERVER[4], 81);
  };
  await settle();
  const starts = servers.map(({ stdout }) => stdout.length);
  send(guest.lastMac);
  await settle();
  return servers.flatMap(({ stdout }, at) => stdout.slice(starts[at]).match(/^(tcp 80|udp 9) .*/gm) ?? []).sort();
}

beforeAll(async () => {
  world = await closedWorld(lab, [...CLOUDS, ...SPELLINGS, HARMLESS_NAT64, LATER[4], LATER[6]]);
  writeFileSync(resolvConf, `nameserver ${SERVER[4]}\n`);
  const by = world.host.argv(["prlimit", `--nofile=${FILES}`, ...WITHOUT_CAPABILITIES]);
  daemon = new PortableDaemon("h", by, [
    "--set",
    `resolvConf=${resolvConf}`,
    ...FAMILIES.flatMap((family) => ["--underlay-address", HOST[family]]),
  ]);
  lab.defer(() => daemon.remove());
  const { api } = await daemon.start();
  const ipam = (number: number) => ({ enableIpv6: true, ipam: [{ subnet: `10.${number}.0.0/24` }, { subnet: `fd${number}::/64` }] });
  await api.network.create({ name: "lab", ...ipam(81) });
  await api.network.create({ name: "over", driver: "overlay", options: { "com.docker.network.driver.mtu": "1400" }, ...ipam(82) });
  await api.network.create({ name: "inner", internal: true, ...ipam(83) });
});
afterAll(() => lab.dispose());

describe.each(["lab", "over"] as const)("a guest on %s", (network) => {
  test.each(FAMILIES)("reaches servers outside by TCP and UDP over IPv%i, and learns of refusals", async (family) => {
    const guest = await guestOn(network);
    const address = SERVER[family];
    expect(await guest.fetch(address, 80)).toBe(HOST[family]);
    const sent = seededBytes(family, 1 << 20);
    const echoed = await readAll(guest.stack.connect({ address, port: 7, allowHalfOpen: true }).end(sent));
    expect(echoed.equals(sent)).toBe(true);
    for (const length of [0, 100, 4000]) expect(await guest.ask(address, 7, "x".repeat(length))).toHaveLength(length);
    expect([await guest.fetch(address, 82), await guest.ask(address, 82)]).toEqual([REFUSED, REFUSED]);
    expect(await guest.fetch(address, 13, "?")).toBe("ECONNRESET");
  });

  test("only reaches what its allowlist names, and loses its connections with the entry", async () => {
    const guest = await guestOn(network, { egress: ["echo.example:7"] });
    expect(await guest.fetch(SERVER[4], 7, "?")).not.toBe("?");
    expect((await guest.lookUp("echo.example", "A", "udp")).answers).toMatchObject([{ data: SERVER[4] }]);
    expect((await guest.lookUp("echo.example", "AAAA", "tcp")).answers).toMatchObject([{ data: SERVER[6] }]);
    expect((await guest.lookUp("other.example", "A", "udp")).answers).toEqual([]);
    expect(await guest.fetch(SERVER[4], 80)).not.toBe(HOST[4]);
    const sockets = await Promise.all(FAMILIES.map((family) => talking(guest, SERVER[family])));
    const errors = sockets.map(errorOf);
    expect(await echoSockets()).toHaveLength(2);
    await daemon.api.sandbox.update({ sandbox: guest.name, egress: ["none"] });
    // test/nightly/machines-portable.test.ts has a kernel as the guest, whose connections also end while they are idle.
    for (const socket of sockets) socket.write("?");
    expect(await Promise.all(errors)).toMatchObject([{ code: "ECONNRESET" }, { code: "ECONNRESET" }]);
    await expect.poll(echoSockets).toEqual([]);
  });

  test("is reached at a published port, and sees and judges the real client", async () => {
    const publish = [{ hostPortFirst: 8080, portFirst: 80 }];
    const guest = (await guestOn(network, { publish, ingress: [SERVER[4], SERVER[6]] })).tellAddress(80);
    for (const family of FAMILIES) {
      expect(await fetchFrom(world.outside, HOST[family], 8080, SERVER[family])).toBe(SERVER[family]);
      expect(await fetchFrom(world.host, HOST[family], 8080)).toBe(HOST[family]);
    }
    const refused = FAMILIES.map((family) => fetchFrom(world.outside, HOST[family], 8080, NEIGHBOUR[family]));
    const callers = async (): Promise<string> => JSON.stringify(await daemon.api.sandbox.listRefused({ sandbox: guest.name }));
    for (const family of FAMILIES) await expect.poll(callers, { timeout: 20_000 }).toContain(NEIGHBOUR[family]);
    await daemon.api.sandbox.remove({ sandbox: guest.name, force: true });
    expect(await Promise.all(refused)).toEqual(["ECONNRESET", "ECONNRESET"]);
  });

  test("is reached at the published port of its service", async () => {
    const publish = [{ hostPortFirst: 8082, portFirst: 80 }];
    await daemon.api.service.create({ name: network, networks: [{ network }], publish, drainMs: 0 });
    onTestFinished(async () => void (await daemon.api.service.remove({ service: network })));
    (await guestOn(network, { service: network })).tellAddress(80);
    for (const family of FAMILIES) expect(await fetchFrom(world.outside, HOST[family], 8082)).toBe(NEIGHBOUR[family]);
  });
});

test("a guest on the default bridge gets a route, and can repeat a truncated answer by TCP", async () => {
  const guest = await routedGuest(daemon.api, "plain", {});
  expect(await guest.fetch(SERVER[4], 80)).toBe(HOST[4]);
  expect(await guest.lookUp("long.example", "TXT", "udp")).toMatchObject({ flag_tc: true });
  expect((await guest.lookUp("long.example", "TXT", "tcp")).answers).toHaveLength(20);
  await daemon.must("vm", "rm", "plain");
});

test("the host, its link and its cloud are closed in every spelling", async () => {
  const guest = await guestOn("lab");
  const served = [HOST[4], HOST[6], ...CLOUDS, ...SPELLINGS];
  // The host itself reaches them all.
  const tryAll = `for (const host of process.argv.slice(1)) require("node:net").connect(80, host).resume()`;
  await world.host.must([process.execPath, "-e", tryAll, ...served]);
  for (const address of [...served, GATEWAYS.lab[4], GATEWAYS.lab[6]])
    expect([await guest.fetch(address, 80), await guest.ask(address, 9)], address).toEqual([REFUSED, REFUSED]);
  const ipv4 = ["0.0.0.0", "0.0.0.1", "127.0.0.1", "127.9.9.9", "224.0.0.1", "255.255.255.255", "198.18.0.255", "10.81.0.255"];
  const ipv6 = ["::", "::1", "::ffff:7f00:1", "::ffff:c612:2", "::ffff:cb00:7107", "::ffff:0:7f00:1", "ff02::1", "fe80::1"];
  const arrived = await arrivals(guest, (router) => {
    for (const to of [...ipv4, SERVER[4]]) sendRaw(guest, router, to, guest.address[4]);
    for (const to of ipv6) sendRaw(guest, router, to, guest.address[6]);
  });
  expect(arrived).toEqual([`tcp 80 ::ffff:${SERVER[4]}`, `udp 9 ${SERVER[4]}`]);
  expect(await guest.fetch(HARMLESS_NAT64, 80)).toBe(HOST[6]);
});

test("an address that the host gets later is closed, even on a NIC without a link, and its connections end", async () => {
  const guest = await guestOn("lab");
  const errors = (await Promise.all(FAMILIES.map((family) => talking(guest, LATER[family])))).map(errorOf);
  await world.host.ip(`address add ${LATER[4]} dev up0\naddress add ${LATER[6]} dev up0 nodad`);
  for (const family of FAMILIES) expect(await guest.fetch(LATER[family], 80)).toBe(REFUSED);
  await Promise.all(errors);
  await world.host.ip(FAMILIES.map((family) => `address del ${LATER[family]}/${family === 4 ? 32 : 128} dev up0`).join("\n"));
  await world.host.ip("link add idle0 type bridge\naddress add 198.19.0.1/24 dev idle0\naddress add 198.19.0.2/24 dev idle0");
  await world.host.ip("route add local 198.19.1.0/24 dev lo");
  for (const address of ["198.19.0.1", "198.19.0.2", "198.19.1.5"]) expect(await guest.fetch(address, 80), address).toBe(REFUSED);
  // With this setting, every address can be bound.
  await world.host.must(["sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_nonlocal_bind"]);
  expect([await guest.fetch("198.19.0.1", 80), await guest.fetch(SERVER[4], 80)]).toEqual([REFUSED, HOST[4]]);
  await world.host.must(["sh", "-c", "echo 0 > /proc/sys/net/ipv4/ip_nonlocal_bind"]);
});

test("only an entry of its own allowlist with a port opens a port of the host, and only to that sandbox", async () => {
  const { 4: ipv4, 6: ipv6 } = GATEWAYS.lab;
  const egress = [`${ipv4}:7`, `[${ipv6}]:7`, `${ipv4}:9`, `${ipv4}:80/tcp`, `${HOST[4]}:80`, `${CLOUDS[0]}:80`, `${ipv4}:4500-4789`];
  const guest = await guestOn("lab", { egress });
  for (const address of [ipv4, ipv6]) expect([await guest.fetch(address, 7, "?"), await guest.ask(address, 7)]).toEqual(["?", "?"]);
  expect(await Promise.all([ipv4, HOST[4], CLOUDS[0]!].map((one) => guest.fetch(one, 80)))).toEqual(["127.0.0.1", HOST[4], HOST[4]]);
  for (const port of [4789, 4500]) expect(await guest.ask(ipv4, port)).toBe(REFUSED);

  const thief = await guestOn("lab");
  expect(await arrivals(thief, (router) => sendRaw(thief, router, ipv4, guest.address[4]))).toEqual([]);
  expect(await arrivals(thief, (router) => sendRaw(thief, router, SERVER[4], "10.81.0.200"))).toEqual([]);
  await daemon.api.sandbox.update({ sandbox: thief.name, egress: [ipv4, HOST[4], "10.81.0.0/24:80", "0.0.0.0/0:80"] });
  for (const address of [ipv4, HOST[4], CLOUDS[0]!]) expect(await thief.fetch(address, 80)).toBe(REFUSED);

  const error = errorOf(await talking(guest, ipv4));
  await daemon.api.sandbox.update({ sandbox: guest.name, noEgress: true });
  expect(await error).toMatchObject({ code: "ECONNRESET" });
});

test("a peer's ports are closed, also for a flow that is older than the peer", async () => {
  const guest = await guestOn("lab");
  for (const address of Object.values(NEIGHBOUR)) {
    const answers: string[] = [];
    const old = guest.stack.bindUdp({ port: 0, receive: () => answers.push("answer"), error: () => answers.push("error") });
    old.send(Buffer.from("?"), { address, port: 4789 });
    await expect.poll(() => answers).toEqual(["answer"]);
    await daemon.must("peer", "add", address);
    old.send(Buffer.from("?"), { address, port: 4789 });
    await expect.poll(() => answers).toEqual(["answer", "error"]);
    expect(await Promise.all([4789, 14789, 4500, 7].map((port) => guest.ask(address, port)))).toEqual([REFUSED, REFUSED, REFUSED, "?"]);
    await daemon.api.staticPeer.remove({ address });
  }
});

test("an internal network has no way out, and networks don't reach each other", async () => {
  const inner = (await guestOn("inner", { egress: [`${GATEWAYS.inner[4]}:80`, "0.0.0.0/0", "::/0"] })).tellAddress(80);
  const outer = await guestOn("lab");
  // The outside claims the other network's addresses too.
  await world.outside.ip(FAMILIES.map((family) => `address add ${inner.address[family]} dev lo`).join("\n"));
  for (const family of FAMILIES) {
    for (const address of [SERVER[family], GATEWAYS.inner[family], outer.address[family]])
      expect([await inner.fetch(address, 80), await inner.ask(address, 7)], address).toEqual([REFUSED, REFUSED]);
    for (const address of [inner.address[family], GATEWAYS.inner[family]]) expect(await outer.fetch(address, 80)).toBe(REFUSED);
  }
  expect((await inner.lookUp("echo.example", "A", "udp")).answers).toEqual([]);
});

test("a guest that doesn't read holds the server back", async () => {
  const guest = await guestOn("lab");
  const socket = guest.stack.connect({ address: SERVER[4], port: 19 });
  await once(socket, "readable");
  const sent = async (): Promise<number> => {
    const count = (): string[] => world.onOutside.stdout.match(/(?<=^sent )\d+/gm) ?? [];
    const before = count().length;
    socket.write("?");
    await expect.poll(() => count().length).toBeGreaterThan(before);
    return Number(count().at(-1));
  };
  await expect.poll(async () => (await sent()) - (await sent()), { timeout: 20_000 }).toBe(0);
  expect(await sent()).toBeLessThan(32 << 20);
});

test("a guest can't use up the daemon's sockets, and its removal frees them", async () => {
  const other = await guestOn("lab");
  const greedy = await guestOn("lab");
  for (let flow = 0; flow < FILES / 8; flow++) expect(await greedy.ask(SERVER[4], 7)).toBe("?");
  const tries = await Promise.allSettled(Array.from({ length: FILES }, () => talking(greedy, SERVER[4])));
  expect(tries.filter(({ status }) => status === "fulfilled")).toHaveLength(FILES / 16);
  for (const one of tries) if (one.status === "fulfilled") one.value.on("error", () => {});
  expect(await echoSockets()).toHaveLength(FILES / 16);
  expect(await other.fetch(SERVER[4], 80)).toBe(HOST[4]);
  const { text } = await expectRemedy("portable-socket-limit", status, () => daemon.must("vm", "rm", greedy.name));
  expect(text).toContain(`connections of sandbox ${greedy.name} were refused, because it may have ${FILES / 16} at a time`);
  await expect.poll(echoSockets).toEqual([]);
});

test("clients that would lose their address never pass an allowlist", async () => {
  await daemon.api.network.create({ name: "four", ipam: [{ subnet: "10.84.0.0/24" }] });
  const publish = [{ hostPortFirst: 8080, portFirst: 80 }];
  const server = (await routedGuest(daemon.api, "four", { attachments: [{ network: "four" }], publish })).tellAddress(80);
  const client = await guestOn("lab", { egress: [`${GATEWAYS.lab[4]}:8080`] });
  await world.outside.ip("address add 10.84.0.1 dev lo");
  const all = (): Promise<string[]> =>
    Promise.all([
      fetchFrom(world.outside, HOST[6], 8080),
      fetchFrom(world.outside, HOST[4], 8080, "10.84.0.1"),
      fetchFrom(world.outside, HOST[4], 8080, CLOUDS[0]!),
      client.fetch(GATEWAYS.lab[4], 8080),
    ]);
  expect(await all()).toEqual(Array(4).fill("10.84.0.1"));
  await daemon.api.sandbox.update({ sandbox: "four", ingress: [SERVER[4]] });
  expect(await all()).toEqual([REFUSED, "ECONNRESET", "ECONNRESET", REFUSED]);
  expect(await fetchFrom(world.host, "127.0.0.1", 8080)).toBe("10.84.0.1");
  server.stack.close();
  await daemon.must("vm", "rm", "four");
});

test("a port is only open at its address, is refused if it needs root, and returns after kill -9", async () => {
  await expect(daemon.api.sandbox.create({ machine: {}, publish: [{ hostPortFirst: 443, portFirst: 80 }] })).rejects.toThrow(
    "failed to bind host port 0.0.0.0:443/tcp: only root may listen on it: choose a port from 1024 on",
  );
  const publish = ["127.0.0.1", "::1"].map((hostAddress) => ({ hostAddress, hostPortFirst: 8081, portFirst: 80 }));
  const { name } = await guestOn("lab", { publish });
  await daemon.end("SIGKILL");
  await daemon.start();
  const guest = (await boot(name, "lab")).tellAddress(80);
  for (const family of FAMILIES) {
    expect(await fetchFrom(world.host, family === 4 ? "127.0.0.1" : "::1", 8081)).toBe(GATEWAYS.lab[family]);
    expect(await fetchFrom(world.outside, HOST[family], 8081)).toBe(REFUSED);
    expect(await guest.fetch(SERVER[family], 80)).toBe(HOST[family]);
  }
  expect(await warningsOf(daemon.api)).toEqual([]);
});
