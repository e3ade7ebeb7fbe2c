// The host as a router for bridge networks, with the real kernel: egress of sandboxes, and which networks are separated.
import { describe, expect, it } from "vitest";
import type { Host } from "../support/hosts.ts";
import {
  allowPeers,
  ask,
  askBriefly,
  dual,
  echo,
  HOST4,
  HOST6,
  OUTSIDE4,
  OUTSIDE6,
  PYTHON,
  useRoutedHost,
} from "../support/topologies/routed-host.ts";

const routed = useRoutedHost("file");

/** Prints port and sender of each datagram. */
const ARRIVALS = `
import select, socket
def bound(port):
    s = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM); s.bind(("::", port)); return s
ports = {bound(port): port for port in (4789, 7001, 7002, 7003)}
print("ready", flush=True)
while True:
    for s in select.select(list(ports), [], [])[0]:
        print(ports[s], s.recvfrom(99)[1][0].removeprefix("::ffff:"), flush=True)`;

const DATAGRAM = `
import socket, sys
source, to, port = sys.argv[1:]
s = socket.socket(socket.AF_INET6 if ":" in to else socket.AF_INET, socket.SOCK_DGRAM)
s.bind((source, 0)); s.sendto(b"x", (to, int(port)))`;

describe("egress", () => {
  it("has the host's address outside, for IPv4 and IPv6, and answers come back", async () => {
    const { lab, outside, daemon } = routed;
    await daemon.must("network", "create", ...dual(1), "web");
    await daemon.must("sandbox", "create", "--network", "web", "a");
    const a = await daemon.enter("a");
    await echo(lab, outside, 7000);
    expect(await ask(a, OUTSIDE4, 7000)).toBe(HOST4);
    expect(await ask(a, OUTSIDE6, 7000)).toBe(HOST6);
    expect(await a.reaches(OUTSIDE4)).toBe(true);
    expect(await a.reaches(OUTSIDE6)).toBe(true);
  });

  it("keeps the sandbox's address without masquerade, and takes the one it is told", async () => {
    const { lab, host, outside, daemon } = routed;
    await daemon.must("network", "create", "--subnet", "10.80.1.0/24", "-o", "com.docker.network.bridge.enable_ip_masquerade=false", "raw");
    await host.ip("address add 192.0.2.77/24 dev eth0");
    await daemon.must("network", "create", "--subnet", "10.80.2.0/24", "-o", "com.docker.network.host_ipv4=192.0.2.77", "fixed");
    await daemon.must("sandbox", "create", "--network", "raw,ip=10.80.1.9", "a");
    await daemon.must("sandbox", "create", "--network", "fixed", "b");
    const [a, b] = await daemon.enterAll("a", "b");
    await outside.ip(`route add 10.80.1.0/24 via ${HOST4}`);
    await echo(lab, outside, 7000);
    expect(await ask(a!, OUTSIDE4, 7000)).toBe("10.80.1.9");
    expect(await ask(b!, OUTSIDE4, 7000)).toBe("192.0.2.77");
  });

  it("keeps networks apart, internal ones whole, and the outside out", async () => {
    const { lab, host, outside, daemon } = routed;
    await daemon.must("network", "create", ...dual(1), "web");
    await daemon.must("network", "create", ...dual(2), "db");
    await daemon.must("network", "create", ...dual(3), "--internal", "inner");
    await daemon.must("network", "create", ...dual(4), "-o", "com.docker.network.bridge.enable_icc=false", "apart");
    await daemon.must("sandbox", "create", "--network", "web,ip=10.80.1.9,ip6=fd00:80:1::9", "a");
    await daemon.must("sandbox", "create", "--network", "db,ip=10.80.2.9,ip6=fd00:80:2::9", "b");
    await daemon.must("sandbox", "create", "--network", "inner", "c");
    await daemon.must("sandbox", "create", "--network", "apart,ip=10.80.4.8", "d");
    await daemon.must("sandbox", "create", "--network", "apart,ip=10.80.4.9", "e");
    const [a, b, c, d] = await daemon.enterAll("a", "b", "c", "d");
    await outside.ip(`route replace 10.80.0.0/16 via ${HOST4}\nroute replace fd00:80::/32 via ${HOST6}`);
    const one = ["-i", "0.01", "-w", "1"];
    await c!.ip("route add default via 10.80.3.1");
    // Through the gateway, which is a neighbour on the link.
    await d!.ip("route replace 10.80.4.9/32 via 10.80.4.1");
    for (const address of ["10.80.1.9", "fd00:80:1::9", "10.80.2.9", "fd00:80:2::9", "10.80.4.9"])
      expect(await host.reaches(address, one, 1), address).toBe(true);
    expect(await b!.reaches(OUTSIDE4, one, 1)).toBe(true);
    expect(await c!.reaches("10.80.3.1", one, 1)).toBe(true);
    // No answer comes to any of these, which takes two seconds to notice, so all run at the same time.
    const unheard: [Host, string][] = [
      [a!, "10.80.2.9"],
      [a!, "fd00:80:2::9"],
      [outside, "10.80.1.9"],
      [outside, "fd00:80:1::9"],
      [c!, OUTSIDE4],
      [d!, "10.80.4.9"],
    ];
    expect(await Promise.all(unheard.map(([from, address]) => from.reaches(address, one, 1)))).toEqual(unheard.map(() => false));
    // Sandboxes don't reach the host's loopback.
    await echo(lab, host, 9000);
    await a!.ip("route replace 127.0.0.1/32 via 10.80.1.1 table local\nlink set lo down");
    expect(await askBriefly(a!, "127.0.0.1", 9000)).toBe("");
  });

  it("sends no VXLAN of others to peers, and nothing with a foreign source", async () => {
    const { lab, host, outside, daemon } = routed;
    await allowPeers(daemon, HOST4, HOST6);
    const [foreign4, foreign6] = ["198.51.100.7", "2001:db8:7::7"];
    await daemon.must("network", "create", ...dual(1), "web");
    await daemon.must("sandbox", "create", "--network", "web,ip=10.80.1.9,ip6=fd00:80:1::9", "a");
    const a = await daemon.enter("a");
    await a.ip(`address add ${foreign4}/32 dev lo\naddress add ${foreign6}/128 dev lo`);
    const arrivals = lab.background(outside, [...PYTHON, ARRIVALS]);
    await arrivals.until(/ready/);
    const send = async (from: Host, port: number, sources: readonly string[], ...as: string[]): Promise<void> => {
      for (const source of sources) {
        const to = source.includes(":") ? OUTSIDE6 : OUTSIDE4;
        await from.execute([...as, ...PYTHON, DATAGRAM, source, to, String(port)]); // the kernel may refuse it
      }
    };
    const any = ["0.0.0.0", "::"];
    const user = ["setpriv", "--reuid=65534", "--clear-groups"];
    for (const peer of [OUTSIDE4, OUTSIDE6]) await daemon.must("peer", "add", peer);
    await send(a, 4789, any);
    await send(host, 4789, any, ...user);
    await send(a, 7001, [foreign4, foreign6]);
    await send(host, 7002, any, ...user);
    await arrivals.until(new RegExp(`7002 ${HOST6}`));
    // A network behind the sandbox, to which the host has a route.
    await host.ip(`route add ${foreign4}/32 via 10.80.1.9\nroute add ${foreign6}/128 via fd00:80:1::9`);
    await send(a, 7003, [foreign4, foreign6]);
    await arrivals.until(new RegExp(`7003 ${foreign6}`));
    for (const peer of [OUTSIDE4, OUTSIDE6]) await daemon.must("peer", "rm", peer);
    await send(a, 4789, any);
    await arrivals.until(new RegExp(`4789 ${HOST6}`));
    expect(arrivals.stdout.trim().split("\n")).toEqual([
      "ready",
      ...[`7002 ${HOST4}`, `7002 ${HOST6}`, `7003 ${foreign4}`, `7003 ${foreign6}`, `4789 ${HOST4}`, `4789 ${HOST6}`],
    ]);
  });

  it("takes no VXLAN with a peer's address from another program's bridge", async () => {
    const { lab, host, daemon } = routed;
    await allowPeers(daemon, HOST4, HOST6);
    const guest = await lab.host("guest");
    await lab.wire([host, "port0"], [guest, "eth0", "10.77.0.2/24", "fd77::2/64", `${OUTSIDE4}/32`, `${OUTSIDE6}/128`]);
    await host.ip(`link add guests0 type bridge\nlink set port0 master guests0\nlink set guests0 up
      address add 10.77.0.1/24 dev guests0\naddress add fd77::1/64 dev guests0 nodad`);
    await guest.ip("route add default via 10.77.0.1\nroute add default via fd77::1");
    // With its neighbours known, the guest sends its datagrams in order.
    for (const gateway of ["10.77.0.1", "fd77::1"]) expect(await guest.reaches(gateway, [], 1)).toBe(true);
    const counted = ["ip", "ip6"].map((ip) => `iifname guests0 ${ip} saddr ${ip === "ip" ? OUTSIDE4 : OUTSIDE6} udp dport 4789 counter;`);
    await host.must(["nft", `table inet seen { chain c { type filter hook input priority 0; ${counted.join(" ")} }; }`]);
    const arrived = async (): Promise<number> => {
      await guest.must([...PYTHON, DATAGRAM, OUTSIDE4, HOST4, "4789"]);
      await guest.must([...PYTHON, DATAGRAM, OUTSIDE6, HOST6, "4789"]);
      const counts = (await host.must(["nft", "list table inet seen"])).matchAll(/packets (\d+)/g);
      return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
    };
    const unguarded = await arrived();
    expect(unguarded).toBeGreaterThan(0);
    for (const peer of [OUTSIDE4, OUTSIDE6]) await daemon.must("peer", "add", peer);
    expect(await arrived()).toBe(unguarded);
    for (const peer of [OUTSIDE4, OUTSIDE6]) await daemon.must("peer", "rm", peer);
    await host.must(["nft", "delete table inet seen"]);
    await host.ip("link delete guests0\nlink delete port0");
  });

  it("leaves the host's rules as it found them, and repairs what others undo", async () => {
    const { host, daemon, before, rules } = routed;
    await daemon.must("network", "create", ...dual(1), "web");
    await daemon.must("network", "create", ...dual(2), "db");
    const rulesOfTwo = await rules();
    await daemon.killWeft();
    await host.must(["nft", "delete", "table", "inet", "weft"]);
    await daemon.start();
    expect(await rules()).toBe(rulesOfTwo);
    // The daemon sends only changes to the kernel, or the whole table if it differs from what is expected.
    await host.must(["nft", "delete", "table", "inet", "weft"]);
    await daemon.must("network", "create", ...dual(3), "more");
    await daemon.must("network", "rm", "more");
    expect(await rules()).toBe(rulesOfTwo);
    await daemon.must("network", "rm", "web");
    expect(await rules()).not.toBe(before);
    await daemon.must("network", "rm", "db");
    expect(await rules()).toBe(before);
  });
});
