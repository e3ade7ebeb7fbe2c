// With datapath.kernel, somebody who watches connections sees right figures, although the kernel forwards nearly all packets.
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import type { Connection__Output } from "../../src/api/generated/weft/v1/Connection.ts";
import { Daemon } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { Watcher } from "../support/map/watched.ts";
import { datagramSizes, sequence, servers, TCP_PORT, UDP_PORT } from "../support/traffic/traffic.ts";

const lab = new Lab();
const ADDRESSES = { 4: "10.84.0.12", 6: "fd84::12" } as const;
const FAMILIES = [4, 6] as const;
const MEGABYTES = 50;
/** Of the digest that the server returns. */
const DIGEST_BYTES = 64;
/** Sends megabytes until its input ends, and prints how many bytes the kernel has sent, with repeated ones: tcpi_bytes_sent. */
const SENDER = `
import select, socket, struct, sys
sock = socket.create_connection((sys.argv[1], int(sys.argv[2])))
for _ in range(int(sys.argv[3])): sock.sendall(bytes(1000000))
while not select.select([sys.stdin], [], [], 0)[0]: sock.sendall(bytes(1000000))
sock.shutdown(socket.SHUT_WR)
while sock.recv(100): pass
print(*struct.unpack_from("Q", sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 256), 200))
`;
let daemon: Daemon;
let a: Host;
let b: Host;

beforeAll(async () => {
  daemon = await Daemon.start(lab, await lab.host("h"));
  await daemon.must("network", "create", "--subnet", "10.84.0.0/24", "--ipv6", "--subnet", "fd84::/64", "lab");
  await daemon.must("sandbox", "create", "--network", "lab", "a");
  await daemon.must("sandbox", "create", "--network", `lab,ip=${ADDRESSES[4]},ip6=${ADDRESSES[6]}`, "b");
  await daemon.must("sandbox", "create", "--network", "lab,ip=10.84.0.13", "c");
  const c = await daemon.enter("c");
  [a, b] = (await daemon.enterAll("a", "b")) as [Host, Host];
  await Promise.all([servers(lab, b), servers(lab, c)]);
});
afterEach(() => daemon?.law());
afterAll(() => lab.dispose());

async function watch(): Promise<Watcher> {
  const watcher = new Watcher(daemon.api);
  await watcher.until(() => (watcher.ends.size > 0 ? true : undefined));
  return watcher;
}

const findFrom = (watcher: Watcher, client: string, port: number): Connection__Output | undefined =>
  [...watcher.connections.values()].find((one) => one.serverPort === port && watcher.nameOf(one.client) === client);

/** How many packets the engine has sent during this. */
async function byEngine(during: () => Promise<unknown>): Promise<number> {
  const sent = async (): Promise<number> => Number((await daemon.figures()).counters.tx);
  const before = await sent();
  await during();
  return (await sent()) - before;
}

test.each(FAMILIES)("the bytes of a TCP connection are exact when it has ended, by IPv%i", async (family) => {
  const watcher = await watch();
  const port = family === 4 ? TCP_PORT : TCP_PORT + 10;
  let sentBytes = 0;
  const packets = await byEngine(async () => {
    sentBytes = Number(await a.must(["python3", "-c", SENDER, ADDRESSES[family], String(port), String(MEGABYTES)]));
  });
  expect(packets).toBeLessThan(100);
  expect(sentBytes).toBeGreaterThanOrEqual(MEGABYTES * 1_000_000);
  const ended = await watcher.until(() => [findFrom(watcher, "a", port)].find((one) => one?.ended));
  expect(Number(ended.clientBytes)).toBe(sentBytes);
  // Selective acknowledgements count as payload: each has 12 bytes more than other segments.
  expect(Number(ended.serverBytes) % 12).toBe(DIGEST_BYTES % 12);
  await watcher.end();
});

test("the bytes of a TCP connection are exact although the engine has judged it several times", async () => {
  const watcher = await watch();
  const sender = lab.background(a, ["python3", "-c", SENDER, "10.84.0.13", String(TCP_PORT), "1"]);
  await watcher.until(() => (Number(findFrom(watcher, "a", TCP_PORT)?.clientBytes ?? 0) > 1_000_000 ? true : undefined));
  for (let i = 0; i < 3; i++) {
    await daemon.must("sandbox", "create", "--network", "lab", "passing");
    await daemon.must("sandbox", "rm", "passing");
  }
  sender.child.stdin!.end();
  await sender.until(/^\d+$/m);
  const ended = await watcher.until(() => [findFrom(watcher, "a", TCP_PORT)].find((one) => one?.ended));
  expect(Number(ended.clientBytes)).toBe(Number(sender.stdout));
  await watcher.end();
});

test.each(FAMILIES)("the packets and bytes of datagrams are exact in both directions, by IPv%i", async (family) => {
  const watcher = await watch();
  const [first, last] = [500, 1299];
  const count = last - first + 1;
  const bytes = (count * (first + last)) / 2;
  expect(await byEngine(() => datagramSizes(a, ADDRESSES[family], first, last))).toBeLessThan(100);
  const port = family === 4 ? UDP_PORT : UDP_PORT + 10;
  const one = await watcher.until(() => [findFrom(watcher, "a", port)].find((one) => Number(one?.serverBytes) >= bytes));
  expect([one.clientPackets, one.clientBytes, one.serverPackets, one.serverBytes].map(Number)).toEqual([count, bytes, count, bytes]);
  await watcher.end();
});

test("a flow that the kernel forwarded before the watching is there, and returns to the kernel", async () => {
  const datagrams = sequence(lab, b, "10.84.0.13", 2);
  await datagrams.until(/\b500\b/);
  const watcher = await watch();
  const sentBy = () => Number(findFrom(watcher, "b", UDP_PORT)?.clientPackets ?? 0);
  const before = await watcher.until(() => sentBy() || undefined);
  expect(before).toBeLessThan(2000);
  const packets = await byEngine(() => watcher.until(() => (sentBy() > before + 1000 ? true : undefined)));
  expect(packets).toBeLessThan(100);
  expect(findFrom(watcher, "b", UDP_PORT)).toMatchObject({ ended: false });
  await datagrams.end();
  await watcher.end();
});
