// Clients that take some seconds to give a virtual machine its addresses, because they first look whether another station has them.
import { afterEach, beforeEach, expect, it } from "vitest";
import { SERVICE_IPV4, SERVICE_RESOLVER_IPV6 } from "../../src/net/service-addresses.ts";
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

const DHCPCD = `
dhcpcd -q --waitip=46 eth0
`;
const NETWORKD = `
mkdir -p /run/systemd/network
printf '[Match]\\nName=eth0\\n[Network]\\nDHCP=yes\\n[DHCPv4]\\nUseDomains=yes\\nUseMTU=yes\\n' > /run/systemd/network/eth0.network
echo 0123456789abcdef0123456789abcdef > /etc/machine-id
/lib/systemd/systemd-networkd 2> /run/log &
until grep -q 'DHCPv4 address' /run/log && grep -q 'DHCPv6 address' /run/log; do sleep 0.1; done
until grep -q ^DNS=.*${SERVICE_RESOLVER_IPV6} /run/systemd/netif/links/*; do sleep 0.1; done
`;
const SERVERS = [SERVICE_IPV4, `${SERVICE_RESOLVER_IPV6}`];

/** Prints the interface's addresses, the default routes, the way to the DNS server, and which of the addresses don't answer. */
const show = (...addresses: readonly string[]): string => `
for address in ${addresses.join(" ")}; do ping -q -c 1 -W 5 $address > /dev/null || echo "no answer from $address"; done
ip -br address show dev eth0
ip route show default; ip -6 route show default
ip route get ${SERVICE_IPV4}
`;

/** The DNS server is on the link, although networkd has another route to it by the gateway. */
function expectAddresses(output: string): void {
  expect(output).not.toContain("no answer");
  expect(output).toMatch(/\b10\.2\.0\.5\/24\b/);
  expect(output).toMatch(/\bfd00:2::5\/128\b/);
  expect(output).toMatch(new RegExp(`^${SERVICE_IPV4} dev eth0 src 10.2.0.5`, "m"));
}

it("dhcpcd", async () => {
  await link.open();
  const output = await link.run(`${DHCPCD}${show(...BEYOND, ...SERVERS)}cat /etc/resolv.conf`);
  expectAddresses(output);
  expect(output).toMatch(/^search shop.example corp.example$/m);
  for (const server of SERVERS) expect(output).toContain(`nameserver ${server}\n`);
});

it("systemd-networkd", async () => {
  await link.open();
  const state = "cat /sys/class/net/eth0/mtu; grep -h -e ^DNS -e ^DOMAINS /run/systemd/netif/links/*";
  const output = await link.run(`${NETWORKD}${show(...BEYOND, ...SERVERS)}${state}`);
  expectAddresses(output);
  expect(output).toMatch(/^1450$/m);
  expect(output).toMatch(new RegExp(`^DNS=${SERVICE_IPV4} ${SERVICE_RESOLVER_IPV6}`, "m"));
  expect(output).toMatch(/^DOMAINS=shop.example/m);
});

it.each([
  ["dhcpcd", DHCPCD],
  ["systemd-networkd", NETWORKD],
])("%s, by a card without a default route", async (_, start) => {
  await link.open({ routerIpv4: null, routerIpv6: null });
  const output = await link.run(start + show("10.2.0.1", ...SERVERS));
  expectAddresses(output);
  expect(output).not.toMatch(/^default/m);
});
