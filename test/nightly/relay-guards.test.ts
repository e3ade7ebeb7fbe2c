// What a host that passes on datagrams of others can't do, and doesn't do: read them, or take them from elsewhere.
import { readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { afterAll, afterEach, beforeAll, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { addressOf, type ClusterHosts, joined } from "../support/topologies/cluster-hosts.ts";
import { answeredAfter, NETWORK, pathTo, type RoamingMember, roamingMembers } from "../support/topologies/roaming-pairs.ts";
import { fieldsOf, LinkCapture } from "../support/traffic/link-capture.ts";

const SENDER = ["/usr/bin/python3", fileURLToPath(new URL("../support/encryption/from-esp-port.py", import.meta.url))];
const ESP_PORT = "4500";
const FORGED = 10_000;
/** Of datagrams that no other traffic here has. */
const PAYLOAD_BYTES = 777;
const SECRET = "Nobody but the two laptops may read this line. ";

const lab = new Lab();
let cluster: ClusterHosts;
let manager: Daemon;
let members: Record<"one" | "two" | "three", RoamingMember>;

beforeAll(async () => {
  cluster = await joined(lab, 2);
  manager = cluster.daemons[0]!;
  await manager.must("network", "create", "-d", "overlay", "--opt", "encrypted", NETWORK);
  members = await roamingMembers(lab, cluster, { one: "changes", two: "changes", three: "changes" });
  await answeredAfter(members.one, members.two);
});
afterEach(async () => {
  for (const daemon of [...cluster.daemons, ...Object.values(members).map((one) => one.daemon)]) await daemon.law();
});
afterAll(() => lab.dispose());

/** Counts datagrams of a length that leave a host or cross it. */
async function counter(host: Host, payloadBytes: string): Promise<() => Promise<number>> {
  const rules = [
    ...["add table inet counts", "delete table inet counts", "add table inet counts", "add counter inet counts seen"],
    "add chain inet counts post { type filter hook postrouting priority -300; }",
    `add rule inet counts post meta l4proto udp udp length ${payloadBytes} counter name seen\n`,
  ];
  await host.must(["nft", "-f", "-"], { input: rules.join("\n") });
  return async () => Number(/packets (\d+)/.exec(await host.must(["nft", "list", "counter", "inet", "counts", "seen"]))![1]);
}

it("can read neither bytes nor addresses of what it passes on", async () => {
  const { one, two } = members;
  const ends = [await LinkCapture.start(lab, cluster.hosts[0]!, "up0"), await LinkCapture.start(lab, two.sandbox, "eth0")];
  const receiver = lab.background(two.sandbox, [
    "/usr/bin/python3",
    "-c",
    "import socket; s = socket.create_server(('', 6000)); print('listening', flush=True); c = s.accept()[0]\nwhile c.recv(65536): pass",
  ]);
  await receiver.until(/listening/);
  const send = `import socket; s = socket.create_connection(("${two.address}", 6000)); s.sendall(${JSON.stringify(SECRET)}.encode() * 100_000)`;
  await one.sandbox.must(["/usr/bin/python3", "-c", send]);
  await receiver.ended;
  const [relay, end] = await Promise.all(ends.map(async (capture) => readFileSync(await capture.stop())));
  const addresses = Buffer.from([one.address, two.address].flatMap((address) => address.split(".").map(Number)));
  for (const readable of [Buffer.from(SECRET), addresses]) {
    expect(end!.includes(readable)).toBe(true);
    expect(relay!.includes(readable)).toBe(false);
  }
  expect(relay!.length).toBeGreaterThan(SECRET.length * 100_000);
});

it("passes nothing on that comes from another place than the sender's", async () => {
  const { one, two, three } = members;
  const capture = await LinkCapture.start(
    lab,
    cluster.hosts[0]!,
    "up0",
    `src ${one.outside} and udp dst port ${ESP_PORT} and length > 900`,
  );
  expect(await one.sandbox.reaches(two.address, ["-s", "1000"])).toBe(true);
  const [[datagram] = []] = await fieldsOf(await capture.stop(), "udp", ["udp.payload"]);
  const forged = datagram!.replaceAll(":", "").slice(0, 2 * PAYLOAD_BYTES);
  const passed = await counter(two.laptop.router, String(8 + PAYLOAD_BYTES));
  const dropped = async (): Promise<number> => (await manager.drops())["relay-source"] ?? 0;
  const before = await dropped();
  await three.laptop.host.must([...SENDER, addressOf(0), ESP_PORT, String(FORGED), forged]);
  await eventually("the manager has dropped them", async () => (await dropped()) - before === FORGED);
  expect(await passed()).toBe(0);
  // It would have been passed on from the right place.
  await one.laptop.host.must([...SENDER, addressOf(0), ESP_PORT, "1", forged]);
  await eventually("it comes", async () => (await passed()) === 1);
});

it("passes nothing on as a worker, unless its settings say so", async () => {
  const { one, two } = members;
  const sent = await counter(cluster.hosts[1]!, "900-1500");
  await manager.killWeft();
  expect(await one.sandbox.reaches(two.address, ["-w", "2", "-s", "1000"])).toBe(false);
  await eventually("there is no path", async () => (await pathTo(one, two)) === "none");
  expect(await one.sandbox.reaches(two.address, ["-w", "2", "-s", "1000"])).toBe(false);
  expect(await sent()).toBe(0);
  await manager.start();
  await answeredAfter(one, two);
});

it("passes nothing on for a host that was removed", async () => {
  const { one, two } = members;
  await manager.must("node", "rm", "--force", "one");
  await eventually("it is incomplete", async () => !(await one.sandbox.reaches(two.address, ["-w", "2"], 1)));
  const sent = await counter(cluster.hosts[0]!, "900-1500");
  await one.sandbox.reaches(two.address, ["-s", "1000"]);
  await pause(1000);
  expect(await sent()).toBe(0);
});
