// Random rule sets for nft and iptables, about the packets of test/kernel/nat/walker/walk.test.ts. Some conditions are deliberately beyond
// what Weft understands.
import type { Random } from "../random.ts";

export type Hook = "input" | "forward";
export type Family = 4 | 6;

/** A chain only jumps to later ones, because the kernel refuses loops. */
const CHAINS = ["base", "first", "second", "third"];
export const PORTS = [22, 80, 443, 4789];
export const SOURCES = { 4: ["192.0.2.2", "192.0.2.130"], 6: ["2001:db8::2", "2001:db8::8002"] } as const;
export const DESTINATIONS = {
  input: { 4: "192.0.2.1", 6: "2001:db8::1" },
  forward: { 4: "198.51.100.7", 6: "2001:db8:1::7" },
} as const;
const PREFIXES = { 4: ["192.0.2.0/25", "192.0.2.130", "198.51.100.0/24"], 6: ["2001:db8::/113", "2001:db8::8002", "2001:db8:1::/64"] };
const RANGES = { 4: "192.0.2.1-192.0.2.9", 6: "2001:db8::1-2001:db8::9" };

function nftCondition(random: Random): string {
  const not = random.chance(0.3) ? "!= " : "";
  const family = random.pick([4, 6] as const);
  const ip = family === 4 ? "ip" : "ip6";
  return random.pick([
    `${random.pick(["iifname", "oifname"])} ${not}${random.pick(['"in0"', '"out*"', '"lo"', '{ "in0", "wg0" }'])}`,
    `${ip} ${random.pick(["saddr", "daddr"])} ${not}${random.pick([...PREFIXES[family], RANGES[family], `@some${family}`])}`,
    `${random.pick(["tcp", "udp", "th"])} dport ${not}${random.pick(["22", "80-443", "{ 22, 4000-5000 }"])}`,
    `meta l4proto ${not}${random.pick(["tcp", "udp", "{ icmp, udp }"])}`,
    `meta nfproto ${not}ipv${family}`,
    `ct state ${not}${random.pick(["new", "established,related", "new,invalid", "{ new, untracked }"])}`,
    `fib daddr type ${not}local`,
    random.pick(["meta mark 7", "meta length > 20", "tcp dport > 100", "icmp type echo-request", "tcp flags syn", "ip ttl != 9"]),
    random.pick(["ip saddr . th dport { 192.0.2.2 . 80 }", "ct original ip saddr 192.0.2.2", "ip saddr & 0.0.0.128 == 0.0.0.128"]),
  ]);
}

function nftRule(random: Random, later: readonly string[]): string {
  const verdicts = ["accept", "drop", "return", ...later.flatMap((chain) => [`jump ${chain}`, `goto ${chain}`])];
  const verdict = (): string => random.pick(verdicts);
  if (random.chance(0.1)) return `th dport vmap { 22 : ${verdict()}, 400-500 : ${verdict()} }`;
  // nft refuses some pairs of conditions, such as those for two families. Any may follow these.
  const first = random.pick(["", "", 'iifname "in0"', "ct state new", "meta pkttype host", "meta mark 0"]);
  const condition = random.chance(0.9) ? nftCondition(random) : "";
  const last = random.pick([verdict(), verdict(), verdict(), "reject", "counter", `counter ${verdict()} comment "tcp dport 1 accept"`]);
  return `${first} ${condition} ${last}`;
}

const some = (random: Random, rule: () => string): string[] => Array.from({ length: 1 + random.below(5) }, rule);

/** For `nft -f`. It replaces the table `inet generated`. */
export function nftRuleSet(random: Random, hook: Hook): string {
  const header = `type filter hook ${hook} priority 0; policy ${random.pick(["accept", "drop"])}`;
  const chains = CHAINS.map((name, at) => {
    const rules = some(random, () => nftRule(random, CHAINS.slice(at + 1)));
    return [`chain ${name} {`, at === 0 ? header : "", ...rules, "}"].join("\n");
  });
  const sets = ([4, 6] as const).map((family) => `set some${family} { type ipv${family}_addr; elements = { ${SOURCES[family][0]} }; }`);
  return ["table inet generated", "delete table inet generated", "table inet generated {", ...sets, ...chains.toReversed(), "}"].join("\n");
}

function iptablesRule(random: Random, family: Family, later: readonly string[]): string {
  const not = (): string => (random.chance(0.3) ? "! " : "");
  const protocol = random.pick(["tcp", "udp"]);
  const conditions = [
    `${not()}-i ${random.pick(["in0", "in+", "lo"])}`,
    `${not()}-s ${random.pick(PREFIXES[family])}`,
    `${not()}-d ${random.pick(PREFIXES[family])}`,
    random.pick([
      `${not()}-p ${protocol}`,
      `-p ${protocol} ${not()}--dport ${random.pick(["22", "80:443"])}`,
      `-p ${protocol} -m multiport ${not()}--dports 22,4000:5000`,
      `-p tcp ${not()}--tcp-flags ${random.pick(["SYN,ACK SYN", "ALL NONE", "FIN,RST NONE", "SYN,FIN SYN,FIN"])}`,
    ]),
    `-m conntrack ${not()}--ctstate ${random.pick(["NEW", "RELATED,ESTABLISHED", "NEW,INVALID"])}`,
    `-m iprange ${not()}--src-range ${RANGES[family]}`,
    random.pick([
      "-m mark --mark 7",
      "-m length --length 20:2000",
      `-m addrtype ${not()}--dst-type LOCAL`,
      '-m comment --comment "-j DROP"',
    ]),
  ];
  const targets = [
    "-j ACCEPT",
    "-j ACCEPT",
    "-j DROP",
    "-j REJECT",
    "-j RETURN",
    "",
    ...later.flatMap((one) => [`-j ${one}`, `-g ${one}`]),
  ];
  return `${conditions.filter(() => random.chance(0.25)).join(" ")} ${random.pick(targets)}`;
}

/** For iptables-restore. */
export function iptablesRuleSet(random: Random, hook: Hook, family: Family): string {
  const names = [hook.toUpperCase(), ...CHAINS.slice(1)];
  const declared = names.map((name, at) => `:${name} ${at === 0 ? random.pick(["ACCEPT", "DROP"]) : "-"} [0:0]`);
  const rules = names.flatMap((name, at) => some(random, () => `-A ${name} ${iptablesRule(random, family, names.slice(at + 1))}`));
  return ["*filter", ...declared, ...rules, "COMMIT", ""].join("\n");
}
