// Firewalls of other programs as they write them, in the kernel's own listing: who is stopped, and by which command it is opened. The
// commands that can be run here are run.
import { spawnSync } from "node:child_process";
import { expect, it } from "vitest";
import { ForeignRules, foreignBlocks } from "../../../src/nat/foreign-rules.ts";
import { parseFilter } from "../../../src/nat/iptables.ts";
import type { NatNetwork } from "../../../src/nat/types.ts";
import { type Firewalls, firewallsOf } from "../../../src/nat/walker/firewalls.ts";
import { expectRemedy, sentences } from "../../support/diagnostics.ts";
import { nftForFile } from "../../support/firewalls/nft.ts";

const nft = nftForFile();
const listed = (): Firewalls => firewallsOf(async (what) => nft(`list ${what}`));

const family = (subnet: string) => ({ subnet, mode: "nat" as const, masquerade: true, source: null });
const network = (interfaceName: string): NatNetwork => ({
  ...{ interfaceName, internal: false, ipv4: family("10.1.0.0/24"), ipv6: family("fd00:1::/64") },
});
const blocks = async (...given: Parameters<typeof foreignBlocks>): Promise<string[]> =>
  sentences((await foreignBlocks(...given)).map(({ warning }) => warning));
const look = (...names: string[]): Promise<string[]> => blocks(names.map(network), listed());

const drops = "type filter hook forward priority 0; policy drop;";
const FIREWALLS: [string, string, string | null][] = [
  ["none", "table inet weft { chain forward { type filter hook forward priority 0; policy drop; }; }", null],
  ["one that lets all pass", 'table inet fw { chain f { type filter hook forward priority 0; iifname "eth0" ct state new drop; }; }', null],
  [
    "a policy",
    `table inet fw { chain f { ${drops} ct state established,related accept; iifname "wg0" accept; tcp dport 443 accept; }; }`,
    "nft add rule inet fw f iifname br-a accept && nft add rule inet fw f oifname br-a accept",
  ],
  [
    "Docker",
    `table ip filter { chain DOCKER-USER { }; chain DOCKER { iifname "docker0" oifname != "docker0" counter accept; }
      chain FORWARD { ${drops} counter jump DOCKER-USER; counter jump DOCKER; }; }`,
    "iptables -A FORWARD -i br-a -j ACCEPT && iptables -A FORWARD -o br-a -j ACCEPT",
  ],
  [
    "Docker, opened for gateways that don't exist",
    `table ip filter { chain DOCKER-USER { oifname "weft_gwbridge" accept; oifname "br-0123456789ab" accept; }
      chain FORWARD { ${drops} counter jump DOCKER-USER; }; }`,
    "iptables -A FORWARD -i br-a -j ACCEPT && iptables -A FORWARD -o br-a -j ACCEPT",
  ],
  [
    "ufw",
    `table ip6 filter { chain ufw6-user-forward { }; chain FORWARD { ${drops} counter jump ufw6-user-forward; }; }`,
    "ufw route allow in on br-a",
  ],
  [
    "firewalld",
    `table inet firewalld { chain filter_FWD_public { reject with icmpx admin-prohibited; }
      chain filter_FWD_trusted { accept; }
      chain filter_FORWARD_ZONES { iifname "br-b" goto filter_FWD_trusted; goto filter_FWD_public; }
      chain filter_FORWARD { type filter hook forward priority 10; policy accept; ct state { established, related } accept; ct status dnat accept
        iifname "lo" accept; jump filter_FORWARD_ZONES; reject with icmpx admin-prohibited; }; }`,
    "firewall-cmd --permanent --zone=trusted --add-interface=br-a && firewall-cmd --reload",
  ],
  [
    "a policy, after a ban that has to stay in force",
    `table inet fw { chain f { ${drops} ip saddr 203.0.113.9 drop; }; }`,
    "nft add rule inet fw f iifname br-a accept && nft add rule inet fw f oifname br-a accept",
  ],
  ["an interface by its index", `table inet fw { chain f { ${drops} iif "br-a" accept; }; }`, null],
  ["an uplink by its index", `table inet fw { chain f { ${drops} oif "lo" accept; }; }`, null],
  ["a set of subnets", `table ip fw { set s { type ipv4_addr; flags interval; }; chain f { ${drops} ip saddr @s accept; }; }`, null],
  ["a set of interfaces", `table inet fw { set s { type ifname; }; chain f { ${drops} iifname @s accept; }; }`, null],
  ["a map of interfaces", `table inet fw { chain f { ${drops} iifname vmap { "br-a" : accept, "br-b" : drop }; }; }`, null],
  ["all destinations but one", `table ip fw { chain f { ${drops} ip daddr != 203.0.113.0/24 accept; }; }`, null],
  ["one family", `table inet fw { chain f { ${drops} meta nfproto ipv4 accept; }; }`, null],
  [
    "a map without the interface, and one destination",
    `table inet fw { chain f { ${drops} iifname vmap { "br-x" : accept }; ip daddr 203.0.113.0/24 accept; }; }`,
    "nft add rule inet fw f iifname br-a accept && nft add rule inet fw f oifname br-a accept",
  ],
  ["a subnet that is let out", `table ip fw { chain f { ${drops} ip saddr 10.0.0.0/8 oifname "eth0" accept; }; }`, null],
];

it.each(FIREWALLS)("%s", async (_name, rules, command) => {
  spawnSync("nsenter", [`--net=${nft.path}`, "ip", "link", "add", "br-a", "type", "bridge"]);
  nft(`flush ruleset\n${rules}`);
  const found = await look("br-a");
  expect(found.map((text) => /`(.*)`/.exec(text)![1])).toEqual(command === null ? [] : [command]);
  expect(await look()).toEqual([]);
  if (command?.startsWith("nft")) {
    for (const one of command.split(" && ")) nft(one.replace("nft ", ""));
    expect(await look("br-a")).toEqual([]);
    const [others] = await look("br-a", "br-b", "br-c");
    const [, loop] = /`(for i in br-b br-c; do .*; done)`/.exec(others!)!;
    expect(spawnSync("nsenter", [`--net=${nft.path}`, "sh", "-ec", loop!])).toMatchObject({ status: 0 });
    expect(await look("br-a", "br-b", "br-c")).toEqual([]);
  }
  if (command?.startsWith("firewall-cmd")) expect(await look("br-b")).toEqual([]);
});

const ZONES = "firewall-cmd --permanent --zone=trusted --add-source=";
it.each([
  ["one that lets gateways pass", `table inet fw { chain f { ${drops} iifname "br-*" accept; oifname "br-*" accept; }; }`, [], null],
  [
    "one that lets networks out",
    `table inet fw { chain f { ${drops} ct state established accept; iifname "br-*" accept; }; }`,
    ["eth0 br-a", "rt-a br-a"],
    "nft add rule inet fw f iifname br-a accept && nft add rule inet fw f oifname br-a accept",
  ],
  [
    "one that lets Weft's interfaces in",
    `table inet fw { chain f { ${drops} iifname { "br-a", "rt-a" } accept; }; }`,
    ["eth0 br-a"],
    "nft add rule inet fw f iifname br-a accept && nft add rule inet fw f oifname br-a accept",
  ],
  ["one that lets the subnet in", `table ip fw { chain f { ${drops} iifname "br-a" accept; ip daddr 10.1.0.0/16 accept; }; }`, [], null],
  [
    "one that stops the uplink",
    `table inet fw { chain f { type filter hook forward priority 0; iifname "eth0" drop; }; }`,
    ["eth0 br-a"],
    "nft insert",
  ],
  [
    "firewalld",
    `table inet firewalld { chain filter_FWD_public { reject with icmpx admin-prohibited; }
      chain filter_FWD_trusted { accept; }
      chain zones { ip saddr 10.9.0.0/16 goto filter_FWD_trusted; iifname "br-a" goto filter_FWD_trusted; goto filter_FWD_public; }
      chain filter_FORWARD { type filter hook forward priority 10; policy accept; ct state established accept; jump zones; }; }`,
    ["eth0 br-a", "rt-a br-a"],
    `${ZONES}10.1.0.0/24 && ${ZONES}fd00:1::/64 && firewall-cmd --reload`,
  ],
])("tell a routed network what they do to packets of other hosts: %s", async (_name, rules, shut, command) => {
  nft(`flush ruleset\n${rules}`);
  const routed = [{ ...network("br-a"), transitName: "rt-a" }];
  const near = [{ range: "10.1.0.64/26", uplink: "eth0", interfaceName: "br-a" }];
  const found = new Set<string>();
  const reasons = await blocks(routed, listed(), null, near, found);
  expect([...found].sort()).toEqual(shut);
  expect(reasons).toEqual(command === null ? [] : [expect.stringContaining(`\`${command}`)]);
  for (const one of /`(nft .*)`/.exec(reasons[0] ?? "")?.[1]?.split(" && ") ?? []) nft(one.replace("nft ", ""));
  if (command?.startsWith("nft")) expect(await blocks(routed, listed(), null, near)).toEqual([]);
});

it("name a gateway that may come, if another one is blocked, and open the firewall for both at once", async () => {
  const awaited = (...names: string[]) => blocks(names.map(network), listed(), "br-z");
  nft(`flush ruleset\ntable ip filter { chain FORWARD { ${drops} }; }`);
  const [text, ...rest] = await awaited("br-a");
  expect(rest).toEqual([]);
  const command = /`(.*)`/.exec(text!)![1]!;
  expect(command).toBe("for i in br-a br-z; do iptables -A FORWARD -i $i -j ACCEPT && iptables -A FORWARD -o $i -j ACCEPT; done");
  expect(await awaited("br-a", "br-z")).toEqual([text]);
  nft('add rule ip filter FORWARD iifname "br-a" accept');
  expect(await awaited("br-a")).toEqual([]);
});

it("aren't reported after the last network has gone, together with its rules in iptables", async () => {
  const watched = new ForeignRules({ generation: async () => 1, list: async (what) => nft(`list ${what}`) }, { monotonicMs: () => 0 });
  nft("flush ruleset");
  nft(`table inet fw { chain f { ${drops} }; }`);
  watched.noteTables(new Map([[{ backend: "nft" }, new Map()]]) as never);
  await watched.check({ networks: [network("br-a")] });
  expect(watched.blocked).toHaveLength(1);
  watched.noteTables(new Map());
  await watched.check({ networks: [] });
  expect(watched.blocked).toEqual([]);
});

it("are read again for those who ask, when they have changed, at most once a second", async () => {
  let [nowMs, generation, listings] = [0, 1, 0];
  const list = async (what: string): Promise<string> => {
    if (what === "chains") listings++;
    return nft(`list ${what}`);
  };
  let plan = { networks: [network("br-a")] };
  const watched = new ForeignRules({ generation: async () => generation, list }, { monotonicMs: () => nowMs });
  const seen = async (afterMs: number): Promise<[reasons: number, listings: number]> => {
    nowMs += afterMs;
    await Promise.all([watched.refresh(plan), watched.refresh(plan)]);
    return [watched.blocked.length, listings];
  };
  nft("flush ruleset");
  expect(await seen(0)).toEqual([0, 1]);
  nft(`table inet fw { chain f { ${drops} }; }`);
  generation++;
  expect(await seen(999)).toEqual([0, 1]);
  expect(await seen(1)).toEqual([1, 2]);
  expect(await seen(1000)).toEqual([1, 2]);
  // A new network changes our own table, and is compared with what is known of the others.
  nft('add rule inet fw f iifname "br-a" accept');
  watched.skip(generation++);
  plan = { networks: [network("br-b")] };
  expect(await seen(1)).toEqual([1, 2]);
  expect(watched.blocked[0]!.interfaceNames).toEqual(["br-b"]);
  generation++;
  plan = { networks: [network("br-a")] };
  expect(await seen(1000)).toEqual([0, 3]);
});

it.each([
  ["-A FORWARD -i docker0 ! -o docker0 -j ACCEPT", "iptables-legacy -A FORWARD -i br-a -j ACCEPT"],
  ["-A FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT", "iptables-legacy -A FORWARD -i br-a -j ACCEPT"],
  ["-A FORWARD -s 10.1.0.0/16 -j REJECT --reject-with icmp-port-unreachable", "iptables-legacy -I FORWARD -i br-a -j ACCEPT"],
  ['-A FORWARD -j OWN\n-A OWN -i br-+ -m comment --comment "-o eth0" -j ACCEPT', undefined],
])("are also read from legacy iptables: %s", async (rules, command) => {
  nft("flush ruleset");
  const table = parseFilter(`*filter\n:FORWARD DROP [0:0]\n:OWN - [0:0]\n${rules}\nCOMMIT\n`);
  const firewalls = firewallsOf(async (what) => nft(`list ${what}`), new Map([[{ family: 4, backend: "legacy" }, table]]));
  const [text = ""] = await blocks([network("br-a")], firewalls);
  expect(/`(.*) &&/.exec(text)?.[1]).toBe(command);
});

it("name the blocked gateways, and a command that opens them all", async () => {
  nft(`flush ruleset\ntable inet fw { chain f { ${drops} iifname "br-b" accept; }; }`);
  const read = () => foreignBlocks(["br-a", "br-b", "br-c"].map(network), listed());
  expect(await read()).toMatchObject([{ interfaceNames: ["br-a", "br-c"] }]);
  await expectRemedy(
    "firewall-blocks-network",
    async () => (await read()).map(({ warning }) => warning),
    ({ steps }) => spawnSync("nsenter", [`--net=${nft.path}`, "sh", "-ec", steps[0]!.text]),
  );
});
