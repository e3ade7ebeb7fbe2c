import { expect, it } from "vitest";
import { shutPort } from "../../../src/nat/shut-port.ts";
import { type Firewalls, firewallsOf } from "../../../src/nat/walker/firewalls.ts";
import { nftForFile } from "../../support/firewalls/nft.ts";

const nft = nftForFile();
const listed = (): Firewalls => firewallsOf(async (what) => nft(`list ${what}`));

const PACKETS = [
  { from: "192.0.2.2", to: "192.0.2.1", port: 4789 },
  { from: "2001:db8::2", to: "2001:db8::1", port: 4789 },
];
const look = () => Promise.all(PACKETS.map((packet) => shutPort(packet, listed())));

const drops = "type filter hook input priority 0; policy drop; ct state established,related accept; iif lo accept; tcp dport 22 accept;";
const accepts = "type filter hook input priority 0; policy accept;";
const inet = (rules: string, more = ""): string => `table inet fw { set good { type ipv4_addr; }; ${more} chain in { ${rules} }; }`;

const RETURNS = "chain more { ip saddr @good return; ip6 saddr != ::1 return; drop; };";

const OPEN: [string, string][] = [
  ["no firewall", ""],
  ["the port", inet(`${drops} udp dport 4789 accept;`)],
  ["a range and a list", inet(`${drops} udp dport { 53, 4000-5000 } accept;`)],
  ["all of UDP", inet(`${drops} meta l4proto udp accept;`)],
  ["the peers' networks", inet(`${drops} ip saddr 192.0.2.0/24 accept; ip6 saddr 2001:db8::/32 accept;`)],
  ["an interface, which may be the one", inet(`${drops} iifname "eth1" accept;`)],
  ["untracked packets", inet(`${drops} ct state untracked udp dport 4789 accept;`)],
  ["what isn't known", inet(`${drops} meta mark 0x7 accept;`)],
  ["a verdict map that may lead anywhere", inet(`${drops} udp dport vmap { 4789 : accept };`)],
  [
    "other ports and protocols that are dropped",
    inet(`${accepts} udp dport 53 drop; tcp dport 4789 drop; ct state invalid drop; iif lo drop;`),
  ],
  ["some peers that are dropped", inet(`${accepts} ip saddr @good drop; ip saddr 198.51.100.0/24 drop; meta mark 7 drop;`)],
  ["a set that leads out of the chain", inet(`${drops} jump more; accept;`, RETURNS)],
  ["Weft's own table", "table inet weft { chain in { type filter hook input priority 0; policy drop; }; }"],
];
it.each(OPEN)("lets in: %s", async (_, rules) => {
  nft(`flush ruleset\n${rules}`);
  expect(await look()).toEqual([null, null]);
});

const UFW = `chain ufw-user-input { tcp dport 22 counter accept; }
  chain ufw-not-local { fib daddr type local counter return; fib daddr type multicast counter return; limit rate 3/minute burst 10 packets counter drop; }
  chain ufw-before-input { iifname "lo" counter accept; ct state related,established counter accept; ct state invalid counter drop
    icmp type echo-request counter accept; udp sport 67 udp dport 68 counter accept; counter jump ufw-not-local
    ip daddr 224.0.0.251 udp dport 5353 counter accept; counter jump ufw-user-input; };`;
const FIREWALLD = `table inet firewalld { chain filter_IN_public { tcp dport 22 accept; meta l4proto { icmp, ipv6-icmp } accept; reject with icmpx admin-prohibited; }
  chain filter_INPUT_ZONES { iifname "eth0" goto filter_IN_public; goto filter_IN_public; }
  chain filter_INPUT { type filter hook input priority 10; policy accept; ct state { established, related } accept; ct status dnat accept
    iifname "lo" accept; ct state invalid drop; jump filter_INPUT_ZONES; reject with icmpx admin-prohibited; }; }`;
const insert = "nft insert rule inet fw in udp dport 4789 accept";
const SHUT: [string, string, (string | undefined)[]][] = [
  ["a policy", inet(drops), [insert, insert]],
  [
    "a verdict map of states",
    inet(`type filter hook input priority 0; policy drop; ct state vmap { established : accept, invalid : drop };`),
    [insert, insert],
  ],
  ["a policy, to which a set leads back", inet(`${drops} jump more;`, RETURNS), [insert, insert]],
  ["a policy, beside Docker's bridges", inet(`${drops} iifname { "docker0", "br-0123456789ab" } accept;`), [insert, insert]],
  ["a last rule", inet(`${accepts} udp dport 53 accept; counter reject;`), [insert, insert]],
  ["the port", inet(`${accepts} udp dport 4789 drop;`), [insert, insert]],
  ["one family", inet(`${accepts} meta nfproto ipv6 drop;`), [undefined, insert]],
  ["iptables", `table ip filter { chain INPUT { ${drops} }; }`, ["iptables -I INPUT -p udp --dport 4789 -j ACCEPT", undefined]],
  [
    "ufw",
    `table ip filter { ${UFW} chain INPUT { type filter hook input priority 0; policy drop; counter jump ufw-before-input; }; }`,
    ["ufw allow 4789/udp", undefined],
  ],
  ["firewalld", FIREWALLD, Array(2).fill("firewall-cmd --permanent --add-port=4789/udp && firewall-cmd --reload")],
];
it.each(SHUT)("is closed by %s", async (_, rules, commands) => {
  nft(`flush ruleset\n${rules}`);
  expect((await look()).map((found) => found?.command)).toEqual(commands);
  const command = commands.find((one) => one !== undefined)!;
  if (!command.startsWith("nft ")) return;
  nft(command.slice("nft ".length));
  expect(await look()).toEqual([null, null]);
});

it("tells TCP from UDP, and counts a port as open for an unknown host if it is open for some", async () => {
  for (const { from, to } of PACKETS) {
    nft(`flush ruleset\n${inet(`${drops} udp dport 7946 accept; meta l4proto udp accept;`)}`);
    const packet = { to, port: 7946, protocol: "tcp", only: from } as const;
    nft((await shutPort(packet, listed()))!.command.slice("nft ".length));
    expect(await shutPort(packet, listed())).toBeNull();
    expect(await shutPort({ ...packet, from }, listed())).toBeNull();
    expect(await shutPort({ ...packet, from: `${from}0` }, listed())).not.toBeNull();
  }
});

it("only counts the rules for the interface where the packet arrives", async () => {
  nft(`flush ruleset\n${inet(`${drops} iifname "tailscale0" accept;`)}`);
  for (const packet of PACKETS) {
    expect(await shutPort({ ...packet, interfaceName: "eth0" }, listed())).toMatchObject({ command: insert });
    expect(await shutPort({ ...packet, interfaceName: "tailscale0" }, listed())).toBeNull();
  }
});

const zoneChains = (name: string): string =>
  `chain filter_IN_${name}_allow { }; chain filter_IN_${name} { jump filter_IN_${name}_allow; };`;
/** From firewalld 2.0 on, the rule that rejects is outside the zone's chain. */
const ZONES = `table inet firewalld { ${["public", "internal", "work", "policy_late"].map(zoneChains).join(" ")}
  chain filter_INPUT { type filter hook input priority 10; policy accept
    ip saddr 198.51.100.0/24 jump filter_IN_work; ip saddr 198.51.100.0/24 reject
    iifname "eth1" jump filter_IN_internal; iifname "eth1" jump filter_IN_policy_late; iifname "eth1" reject
    jump filter_IN_public; reject; }; }`;

it.each([
  ["public", { interfaceName: "eth0" }],
  ["internal", { interfaceName: "eth1" }],
  ["work", { interfaceName: "eth1", from: "198.51.100.2" }],
])("names firewalld's zone %s for %j", async (zone, arrival) => {
  nft(`flush ruleset\n${ZONES}`);
  const shut = await shutPort({ to: "192.0.2.1", port: 4500, ...arrival }, listed());
  expect(shut?.command).toBe(`firewall-cmd --permanent --zone=${zone} --add-port=4500/udp && firewall-cmd --reload`);
});
