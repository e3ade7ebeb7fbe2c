// What other kernels and cards refuse: Debian's Linux 6.1 with a virtio card, in a virtual machine. The built addon, data path and daemon run
// in it, and the other end of the cable is a namespace.
// @needs kernel
import { afterAll, beforeAll, expect, test } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { Daemon, WEFT } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";
import { BARE } from "../support/machines/guest-boot.ts";
import { KernelGuest } from "../support/machines/kernel-guest.ts";
import { SLOW_MS } from "../support/machines/system-guest.ts";
import { servers, TCP_PORT, transfer } from "../support/traffic/traffic.ts";

const MAC = "02:42:0a:00:00:05";
const TAGGED = `
import socket
s = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
s.bind(("up0", 0))
s.send(bytes.fromhex("${MAC.replaceAll(":", "")}" "020000000001" "8100" "0064" "88b5") + b"tagged")
`;
const RECEIVE = `
import socket, sys
s = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
s.bind(("::", 4789))
print("ready", flush=True)
while True:
    data = s.recv(9999)
    print(f"{chr(data[0])}{len(data)}", "mixed" if len(set(data)) > 1 else "", flush=True)
`;

const lab = new Lab();
let host: Host;
let guest: KernelGuest;

beforeAll(async () => {
  host = await lab.host("v");
  guest = await KernelGuest.start(lab, host, "up0", { ...BARE, modules: "system-modules", memoryMb: 1024 });
  await host.ip("address add 10.97.0.1/24 dev up0\naddress add fd97::1/64 dev up0 nodad");
  await guest.run("ip address add 10.97.0.2/24 dev eth0; ip address add fd97::2/64 dev eth0 nodad; ip link set eth0 up");
});
afterAll(() => lab.dispose());

const node = (script: string, ...args: readonly string[]): string => `node ${ROOT}/test/support/${script} ${args.join(" ")}`;

test("macvlan: a card that drops frames of VLANs that it was not told of lets them in", async () => {
  expect(await guest.run("ethtool -k eth0")).toContain("rx-vlan-filter: on");
  await guest.run(`${node("topologies/vlan-card.mjs", MAC)} >/run/heard 2>&1 &`);
  await guest.run("until grep -q listening /run/heard; do sleep 0.1; done");
  await host.must(["/usr/bin/python3", "-c", TAGGED]);
  expect(await guest.run("for i in $(seq 300); do grep -q tagged /run/heard && break; sleep 0.1; done; cat /run/heard")).toContain(
    "got tagged",
  );
});

test("trains of datagrams that the kernel refuses go singly, in their order, by IPv4 and IPv6", async () => {
  await guest.run("ethtool -K eth0 tx off");
  const receiver = lab.background(host, ["/usr/bin/python3", "-c", RECEIVE]);
  await receiver.until(/ready/);
  const variants = ["10.97.0.2", "00000000000000000000ffff0a610001", "fd97::2", "fd970000000000000000000000000001"];
  expect((await guest.run(node("engine/trains.mjs", ...variants))).match(/refused 0, errors {}/g)).toHaveLength(2);
  await receiver.until(/f601[\s\S]*f601/);
  const sent = ["a1000", "b1000", "c500", "d1000", "e1000", "f601"];
  expect(receiver.stdout.trim().split(/\s+/)).toEqual(["ready", ...sent, ...sent]);
  await receiver.end();
});

test("the kernel forwards known flows, between its sandboxes and to another host", { timeout: 2 * SLOW_MS }, async () => {
  const SOCKET = "/run/weft/api.sock";
  const weft = (command: string): Promise<string> => guest.run(`WEFT_SOCKET=${SOCKET} ${WEFT} ${command}`, SLOW_MS);
  const daemon = `${WEFT} daemon --state-dir /run/weft --socket ${SOCKET} --node-name old`;
  await guest.run(`mkdir -p /run/weft; ${daemon} >/run/log 2>&1 &`);
  const newer = await Daemon.start(lab, host, { nodeName: "new" });
  await newer.must("cluster", "init", "--advertise-address", "10.97.0.1");
  await newer.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "--subnet", "10.84.0.0/24", "lab");
  await newer.must("sandbox", "create", "--network", "lab,ip=10.84.0.13", "far");
  const far = await newer.enter("far");
  await servers(lab, far);

  await weft("status --wait 5m");
  expect(await weft("info")).toMatch(/^known flows +in the kernel\r?$/m);
  await weft(`cluster join --token ${await newer.must("cluster", "token", "worker", "-q")} 10.97.0.1`);
  for (const [i, name] of ["one", "two"].entries()) await weft(`sandbox create --network lab,ip=10.84.0.1${i + 1} ${name}`);
  const stream = `python3 ${ROOT}/test/support/traffic/stream.py`;
  await weft(`exec two ${stream} serve 4 ${TCP_PORT} >/run/served 2>&1 &`);
  await guest.run("until grep -q listening /run/served; do sleep 1; done", SLOW_MS);

  // Zeros aren't shown.
  const byKernel = async (): Promise<number> => Number(/kernel-forwarded +(\d+)/.exec(await weft("stats"))?.[1] ?? 0);
  let before = 0;
  for (const [variant, send] of [
    ["to a neighbour", () => weft(`exec one ${stream} send 10.84.0.12 ${TCP_PORT} 20000000`)],
    ["to another host", () => weft(`exec one ${stream} send 10.84.0.13 ${TCP_PORT} 20000000`)],
    ["from another host", () => transfer(far, "10.84.0.12", 20)],
  ] as const) {
    await send();
    const after = await byKernel();
    expect(after - before, variant).toBeGreaterThan(200);
    before = after;
  }
  // Before Linux 6.7, an interface doesn't count what bpf_redirect_peer hands to it.
  expect(Number(/eth0: *(\d+)/.exec(await weft("exec two cat /proc/net/dev"))![1])).toBeGreaterThan(40_000_000);

  // Both hosts use the other's second port.
  expect(await guest.run("ss -Hlun sport = :14789")).toContain("14789");
  expect((await newer.api.call("node", "Info", {})).secondPortUnanswered).toEqual([]);
  expect(await weft("info --format '{{len .SecondPortUnanswered}}'")).toMatch(/^0\r?$/m);
});
