// The kernel only forwards to another host while the host's own rules make no difference to VXLAN. Otherwise the engine sends every datagram,
// so that the rules apply to all of them, and `weft info` says why.
import { setTimeout as pause } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { addressOf, joined } from "../support/topologies/cluster-hosts.ts";
import { sequence, servers } from "../support/traffic/traffic.ts";
import { world } from "../support/worlds/choice.ts";

const [OWN, PEER] = [addressOf(0), addressOf(1)];
const IS_IPV6 = world().underlay === "ipv6";
const SERVER = "10.84.0.12";
/** Sends copies of 50 datagrams to the other host by the second link. */
const COPY = `
import socket, sys
seen, second = (socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3)) for _ in range(2))
seen.bind(("up0", 3))
second.bind(("vpn", 0))
copies = 0
while copies < 50:
    frame, (_, _, kind, _, _) = seen.recvfrom(9999)
    if kind == socket.PACKET_OUTGOING and frame[12:14] == b"\\x08\\0" and frame[36:38] == (4789).to_bytes(2, "big"):
        second.send(bytes.fromhex(sys.argv[1].replace(":", "")) + frame[6:])
        copies += 1
`;

const lab = new Lab();
let [a, b]: Daemon[] = [];

beforeAll(async () => {
  [a, b] = (await joined(lab, 2)).daemons;
  await a!.must("network", "create", "-d", "overlay", "--opt", "encrypted=false", "--subnet", "10.84.0.0/24", "lab");
  await a!.must("sandbox", "create", "--network", "lab,ip=10.84.0.11", "client");
  await eventually("the other host knows the network", async () => (await b!.cli(["network", "inspect", "lab"])).code === 0);
  await b!.must("sandbox", "create", "--network", `lab,ip=${SERVER}`, "server");
  await servers(lab, await b!.enter("server"));
  sequence(lab, await a!.enter("client"), SERVER, 5);
  await lab.wire([a!.host, "vpn", "10.99.0.1/24"], [b!.host, "vpn", "10.99.0.2/24"]);
  for (const { host } of [a!, b!]) await host.must(["sysctl", "-w", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.vpn.rp_filter=0"]);
});
afterAll(() => lab.dispose());

const exceptions = async (): Promise<{ To: string; Reason: string }[]> => (await a!.json("info")).KnownFlowsExceptions;

/** Waits for a moment in which the kernel forwards, or doesn't although the engine does. */
async function forwardedBy(which: "kernel" | "engine"): Promise<void> {
  await eventually(`the ${which} forwards`, async () => {
    const { counters: before } = await a!.figures();
    await pause(200);
    const { counters: after } = await a!.figures();
    const more = (name: string): bigint => after[name]! - before[name]!;
    return which === "kernel" ? more("kernel-forwarded") > 10n && more("rx") < 5n : more("kernel-forwarded") === 0n && more("rx") > 10n;
  });
}

const chain = (type: string, hook: string, rule: string, priority = -150): string =>
  `nft 'add table ip mine; add chain ip mine c { type ${type} hook ${hook} priority ${priority}; }; add rule ip mine c udp dport 4789 ${rule}'`;
const NO_CHAIN = "nft delete table ip mine";
/** Flushes conntrack, because address translation only applies to new connections. */
const FORGET = `/usr/bin/python3 -c 'import socket, struct; socket.socket(16, 3, 12).send(struct.pack("IHHIII", 20, 0x102, 1, 0, 0, 0))'`;
const steer = (selector: string, route = "via 10.99.0.2"): string =>
  `ip route add ${PEER} ${route} table 100; ip rule add priority 10 ${selector} lookup 100`;
const NO_RULE = "ip rule delete priority 10; ip route flush table 100";
const OTHER_HOP = /routing rule .* another next hop, on vpn$/;

describe.skipIf(IS_IPV6)("the engine sends every datagram if the host", () => {
  test.each<[what: string, change: string, undo: string, reason: RegExp]>([
    ["routes by a mark", `${steer("fwmark 1")}; ${chain("route", "output", "meta mark set 1")}`, `${NO_CHAIN}; ${NO_RULE}`, OTHER_HOP],
    ["routes by port", steer("ipproto udp dport 4789"), NO_RULE, OTHER_HOP],
    [
      "sends to another router on the same link",
      `ip neighbor add 10.79.0.77 lladdr ff:ff:ff:ff:ff:ff dev up0; ${steer("ipproto udp dport 4789", "via 10.79.0.77")}`,
      `${NO_RULE}; ip neighbor delete 10.79.0.77 dev up0`,
      /another next hop, on up0$/,
    ],
    [
      "translates the destination",
      `${chain("nat", "output", `dnat to ${PEER}:4799`)}; ${FORGET}`,
      `${NO_CHAIN}; ${FORGET}`,
      /NAT rule .* destination of VXLAN to 10.79.0.2:4799$/,
    ],
    [
      "translates the source",
      `${chain("nat", "postrouting", "snat to 10.79.0.99")}; ${FORGET}`,
      `${NO_CHAIN}; ${FORGET}`,
      /NAT rule .* source of VXLAN to 10.79.0.99$/,
    ],
    ["sets a DSCP", chain("filter", "postrouting", "ip dscp set ef"), NO_CHAIN, /changes the DSCP/],
    ["shapes by classes", "tc qdisc add dev up0 root htb", "tc qdisc delete dev up0 root", /^up0 has a qdisc with classes/],
    [
      "routes into a tunnel",
      `ip tuntap add tun7 mode tun; ip link set tun7 up; ${steer("ipproto udp dport 4789", "dev tun7")}`,
      `${NO_RULE}; ip link delete tun7`,
      /through tun7, which isn't an Ethernet interface$/,
    ],
  ])("%s", async (_what, change, undo, reason) => {
    await forwardedBy("kernel");
    expect(await exceptions()).toEqual([]);
    await a!.host.must(["sh", "-ec", change]);
    try {
      await forwardedBy("engine");
      expect(await exceptions()).toEqual([{ To: `host ${PEER}`, Reason: expect.stringMatching(reason) }]);
      expect(await a!.must("info")).toContain(`but not to host ${PEER}: `);
    } finally {
      await a!.host.must(["sh", "-ec", undo]);
    }
  });
});

describe.skipIf(IS_IPV6)("the kernel's datagrams", () => {
  test("have the time to live that the host gives the engine's", async () => {
    await a!.host.must(["sh", "-ec", chain("filter", "postrouting", "ip ttl set 65")]);
    await b!.host.must(["sh", "-ec", `timeout 20 tcpdump -c 50 -ni up0 'src ${OWN} and udp dst port 4789 and ip[8] = 65' >/dev/null`]);
    await forwardedBy("kernel");
    const other = `timeout 20 tcpdump -c 20 -vni up0 'src ${OWN} and udp dst port 4789' | grep -B1 VXLAN | grep -c 'ttl 65'`;
    expect(await b!.host.must(["sh", "-c", other])).toBe("20\n");
    await a!.host.must(["sh", "-ec", NO_CHAIN]);
  });

  test("are only taken from the interface by which the host reaches their sender", async () => {
    // The program stays on an interface that has been an uplink.
    await b!.host.ip(`route add ${OWN} via 10.99.0.1`);
    await a!.host.ip(`route add ${PEER} via 10.99.0.2`);
    await b!.host.must(["timeout", "20", "tcpdump", "-c", "600", "-ni", "vpn", "udp dst port 4789"]);
    await b!.host.ip(`route delete ${OWN} via 10.99.0.1`);
    await a!.host.ip(`route delete ${PEER} via 10.99.0.2`);
    await b!.host.must(["timeout", "20", "tcpdump", "-c", "1000", "-ni", "up0", "udp dst port 4789"]);
    await forwardedBy("kernel");
    await b!.host.must(["sh", "-ec", chain("filter", "prerouting", 'iifname "vpn" counter drop', -400)]);
    await a!.host.must(["/usr/bin/python3", "-c", COPY, (await b!.host.link("vpn")).address]);
    expect(await b!.host.must(["nft", "list", "table", "ip", "mine"])).toContain("counter packets 50 ");
  });
});

test("`weft info` names hosts that are reached over IPv6", async () => {
  const host = await lab.host("v6");
  await lab.wire([host, "up0", "fd98::1/64"], [await lab.host("peer"), "up0", "fd98::2/64"]);
  const daemon = await Daemon.start(lab, host, { underlayAddress: "fd98::1" });
  await daemon.must("peer", "add", "fd98::2");
  await daemon.must(
    "network",
    "create",
    "-d",
    "overlay",
    "--subnet",
    "10.85.0.0/24",
    "--ip-range",
    "10.85.0.0/25",
    "-o",
    "com.docker.network.driver.overlay.vxlanid_list=4097",
    "six",
  );
  expect(await daemon.must("info")).toMatch(/^ +but not to host fd98::2: .* over IPv4$/m);
});
