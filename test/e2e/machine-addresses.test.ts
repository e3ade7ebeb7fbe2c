// A virtual machine gets its addresses, by clients that take less than a second: the kernel, busybox's udhcpc and dhclient. The slow ones are
// in machine-clients.test.ts.
import { afterEach, beforeEach, expect, it } from "vitest";
import { SERVICE_IPV4, SERVICE_IPV6, SERVICE_RESOLVER_IPV6 } from "../../src/net/service-addresses.ts";
import { eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { BEYOND, MachineLink } from "../support/machines/machine-link.ts";

let lab: Lab;
let link: MachineLink;

beforeEach(async () => {
  lab = new Lab();
  link = await MachineLink.create(lab);
});
afterEach(async () => {
  expect(link.warnings).toEqual([]);
  await lab.dispose();
});

const routes = (): Promise<string> => link.guest.must(["ip", "-6", "route", "show", "default"]);

it("the kernel has IPv6's routes and MTU from advertisements, and follows changes", async () => {
  await link.open();
  await link.guest.ip("link set eth0 up");
  await eventually("a default route", async () => (await routes()).includes(`via ${SERVICE_IPV6} dev eth0 proto ra`));
  expect(await link.guest.must(["ip", "-6", "route"])).toMatch(/^fd00:2::\/64 dev eth0 proto kernel/m);
  expect(await link.guest.must(["cat", "/proc/sys/net/ipv6/conf/eth0/mtu"])).toBe("1450\n");
  // The client has no address but its link-local one before it asks DHCPv6.
  expect(await link.guest.must(["ip", "-6", "address", "show", "dev", "eth0", "scope", "global"])).toBe("");

  await link.open({ routerIpv6: { address: "fe80::1", mac: "02:42:0a:02:00:01" } });
  await eventually("another route", async () => /^default via fe80::1 dev eth0 .*\n$/.test(await routes()));
  expect(await link.guest.must(["ip", "neighbor", "show", "fe80::1"])).toMatch(/lladdr 02:42:0a:02:00:01 router/);
  await link.open({ routerIpv6: null });
  await eventually("no route", async () => (await routes()) === "");
});

it("udhcpc has the address and all options", async () => {
  await link.open();
  const output = await link.run(`
cat > /run/bound <<'END'
#!/bin/sh
[ "$1" = bound ] || exit 0
for name in ip mask router dns hostname domain search mtu lease serverid staticroutes; do eval "echo $name=\\$$name"; done
END
chmod +x /run/bound
ip link set eth0 up
busybox udhcpc -f -n -q -i eth0 -s /run/bound -O search -O mtu -O staticroutes 2>&1`);
  expect(output.split("\n").filter((line) => line.includes("="))).toEqual([
    ...["ip=10.2.0.5", "mask=24", "router=10.2.0.1", `dns=${SERVICE_IPV4}`, "hostname=db", "domain=shop.example"],
    ...["search=shop.example corp.example", "mtu=1450", "lease=3600", `serverid=${SERVICE_IPV4}`],
    `staticroutes=${SERVICE_IPV4}/32 0.0.0.0 0.0.0.0/0 10.2.0.1`,
  ]);
});

it("dhclient has addresses of both families, and all is reachable by them", async () => {
  await link.open();
  const output = await link.run(`
dhclient -1 -4 eth0
until ip -6 route show default | grep -q via; do sleep 0.05; done
cat /etc/resolv.conf
dhclient -1 -6 -pf /run/dhclient6.pid eth0
cat /etc/resolv.conf; hostname; cat /sys/class/net/eth0/mtu; ip -4 route
for address in ${BEYOND.join(" ")} ${SERVICE_IPV4} ${SERVICE_RESOLVER_IPV6}; do ping -q -c 1 -W 5 $address | grep received; done`);
  const [ipv4, ipv6] = [`nameserver ${SERVICE_IPV4}`, `nameserver ${SERVICE_RESOLVER_IPV6}`];
  expect(output.split("\n").map((line) => line.trim().replace(/, time .*/, ""))).toEqual([
    ...["domain shop.example", "search shop.example. corp.example.", ipv4],
    ...["search shop.example. corp.example.", ipv6],
    ...["db", "1450", "default via 10.2.0.1 dev eth0", "10.2.0.0/24 dev eth0 proto kernel scope link src 10.2.0.5"],
    `${SERVICE_IPV4} dev eth0 scope link`,
    ...Array(4).fill("1 packets transmitted, 1 received, 0% packet loss"),
    "",
  ]);
});
