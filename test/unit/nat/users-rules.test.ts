// Which firewall rules count as a user's rules for a bridge or a container. test/nightly/docker-converting-firewall.test.ts has real ones.
import { expect, it } from "vitest";
import { chainsWith, forAddress, forInterface } from "../../../src/nat/users-rules.ts";
import { firewallsOf } from "../../../src/nat/walker/firewalls.ts";

const BRIDGE = "br-0123456789ab";

/** `chains`: the rules by the chain's name. The first is the base chain. */
function naming(table: string, hook: string, chains: Readonly<Record<string, string>>, matches = forInterface(BRIDGE)): Promise<string[]> {
  const [base] = Object.keys(chains);
  const listing = `table ${table} {\n\tchain ${base} {\n\t\ttype filter hook ${hook} priority filter; policy accept;\n\t}\n}\n`;
  const list = async (what: string): Promise<string> => (what === "chains" ? listing : (chains[what.split(" ").at(-1)!] ?? ""));
  return chainsWith(matches, firewallsOf(list));
}

it.each([
  [
    "ip filter",
    "input",
    { INPUT: "jump ufw-user-input", "ufw-user-input": `iifname "${BRIDGE}" tcp dport 11434 accept` },
    "ufw-user-input",
  ],
  ["ip6 filter", "forward", { FORWARD: "jump DOCKER-USER", "DOCKER-USER": `oifname "${BRIDGE}" return` }, "DOCKER-USER"],
  ["ip filter", "forward", { FORWARD: `iifname "${BRIDGE}" ip daddr 192.168.0.0/16 drop` }, "FORWARD"],
  ["inet mine", "forward", { forward: `iifname { "eth0", "${BRIDGE}" } accept` }, "forward"],
])("finds a rule in the table %s, at the hook %s", async (table, hook, chains, chain) => {
  expect(await naming(table, hook, chains)).toEqual([`chain ${chain} of the nftables table ${table}`]);
});

it.each([
  [
    "Docker 26's in FORWARD",
    "ip filter",
    { FORWARD: `iifname "${BRIDGE}" oifname != "${BRIDGE}" accept\noifname "${BRIDGE}" jump DOCKER` },
  ],
  ["Docker 26's for enable_icc", "ip filter", { FORWARD: `iifname "${BRIDGE}" oifname "${BRIDGE}" drop` }],
  ["Docker's own chains", "ip filter", { FORWARD: "jump DOCKER-FORWARD", "DOCKER-FORWARD": `iifname "${BRIDGE}" accept` }],
  ["Docker's nftables backend", "ip docker-bridges", { "filter-FORWARD": `iifname "${BRIDGE}" accept` }],
  ["Docker's zone in firewalld", "inet firewalld", { filter_FORWARD: `iifname "${BRIDGE}" goto filter_FWD_docker` }],
  ["Weft's own chains", "ip filter", { FORWARD: "jump WEFT-FORWARD", "WEFT-FORWARD": `iifname "${BRIDGE}" accept` }],
  ["a rule for all bridges, or another", "inet mine", { forward: 'iifname "br-*" drop\niifname "br-ba9876543210" drop' }],
])("ignores %s", async (_, table, chains) => {
  expect(await naming(table, "forward", chains)).toEqual([]);
});

it.each([
  ["172.19.0.2", "ip daddr 172.19.0.2 tcp dport 80 accept", 1],
  ["172.19.0.2", "ip saddr { 10.0.0.1, 172.19.0.2 } drop", 1],
  ["fd00::2", "ip6 daddr fd00::2 accept", 1],
  ["172.19.0.2", "ip daddr 172.19.0.20 accept", 0],
  ["172.19.0.2", "ip saddr 172.19.0.0/16 accept", 0],
])("looks for the address %s in `%s`", async (address, rule, count) => {
  expect(await naming("inet mine", "forward", { forward: rule }, forAddress(address))).toHaveLength(count);
});
