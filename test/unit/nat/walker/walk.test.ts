// What the walker's callers say about the same rules. test/kernel/nat/walker/walk.test.ts compares its verdicts with the kernel's.
import { expect, it } from "vitest";
import { shutPortFinder } from "../../../../src/daemon/cluster-ports.ts";
import { foreignBlocks } from "../../../../src/nat/foreign-rules.ts";
import { parseFilter } from "../../../../src/nat/iptables.ts";
import { shutPort } from "../../../../src/nat/shut-port.ts";
import { type Firewalls, firewallsOf } from "../../../../src/nat/walker/firewalls.ts";
import { firstPacket, numberIs } from "../../../../src/nat/walker/packet.ts";
import { UNLESS_UNDERSTOOD, walk } from "../../../../src/nat/walker/walk.ts";
import { sentences } from "../../../support/diagnostics.ts";

/** One chain with these rules at each hook. */
function nft(policy: string, ...rules: readonly string[]): Firewalls {
  const chains = ["input", "forward"].map((hook) => `\tchain ${hook} {\n\t\ttype filter hook ${hook} priority 0; policy ${policy};\n\t}\n`);
  return firewallsOf(async (what) => (what === "chains" ? `table inet fw {\n${chains.join("")}}\n` : rules.join("\n")));
}

function legacy(policy: string, ...rules: readonly string[]): Firewalls {
  const lines = ["INPUT", "FORWARD"].flatMap((chain) => [`:${chain} ${policy}`, ...rules.map((rule) => `-A ${chain} ${rule}`)]);
  return firewallsOf(async () => "", new Map([[{ family: 4, backend: "legacy" }, parseFilter(lines.join("\n"))]]));
}

async function aboutNetwork(firewalls: Firewalls): Promise<string> {
  const ipv4 = { subnet: "10.1.0.0/24", mode: "nat", masquerade: true, source: null } as const;
  const [found] = await foreignBlocks([{ interfaceName: "br-a", internal: false, ipv4, ipv6: null }], firewalls);
  if (found === undefined) return "open";
  return sentences([found.warning]).join().includes(UNLESS_UNDERSTOOD) ? "perhaps closed" : "closed";
}

const aboutPort = async (firewalls: Firewalls): Promise<string> =>
  (await shutPort({ from: "10.1.0.0", to: "192.0.2.1", port: 4789 }, firewalls)) === null ? "open" : "closed";

it.each([
  ["a legacy policy", legacy("DROP"), "closed", "closed"],
  ["a legacy range of sources", legacy("DROP", "-m iprange --src-range 10.0.0.0-10.9.0.0 -j ACCEPT"), "open", "open"],
  ["a legacy mark", legacy("DROP", "-m mark --mark 0x7 -j ACCEPT"), "perhaps closed", "open"],
  ["a legacy queue", legacy("DROP", "-j NFQUEUE --queue-num 0"), "perhaps closed", "open"],
  ["a mark", nft("drop", "meta mark 0x00000007 accept"), "perhaps closed", "open"],
  ["a mark that only drops", nft("drop", "meta mark 0x00000007 drop"), "closed", "closed"],
  ["a queue", nft("drop", "queue flags bypass to 0"), "perhaps closed", "open"],
  ["a rule that logs and accepts", nft("drop", 'log prefix "drop " accept'), "open", "open"],
  ["a rule that logs and drops", nft("accept", 'log prefix "accept " drop'), "closed", "closed"],
  ["a map of states", nft("drop", "ct state vmap { invalid : drop, new : accept }"), "open", "open"],
  ["both protocols", nft("drop", "meta l4proto { tcp, udp } accept"), "open", "open"],
  ["a negated address of the other family", nft("accept", "ip6 saddr != 2001:db8::/32 drop"), "open", "open"],
  ["a reject for the other family", nft("accept", "reject with icmpv6 port-unreachable"), "open", "open"],
  ["a reject for TCP", nft("accept", "reject with tcp reset"), "closed", "open"],
  ["a chain within a rule", nft("accept", "\t\tmeta mark 0x00000007 jump {", "\t\t\tdrop", "\t\t}"), "open", "open"],
])("judges %s", async (_name, firewalls, network, port) => {
  expect(await aboutNetwork(firewalls)).toBe(network);
  expect(await aboutPort(firewalls)).toBe(port);
});

it("names the rule that decides, and not one that only may", async () => {
  const [chain] = await nft("accept", "meta mark 0x00000007 drop", "tcp dport 80 accept", "reject")("input");
  const to = (port: number) => walk(chain!, { ...firstPacket(4, "tcp"), port: numberIs(port) });
  expect(await to(22)).toMatchObject({ verdict: "drop", path: [{ at: 2 }] });
  expect(await to(80)).toMatchObject({ verdict: "unknown", path: [{ at: 1 }] });
});

it("finds the cluster's ports that legacy iptables closes, until its rules change", async () => {
  const rules = [":INPUT DROP", "-A INPUT -p udp -j ACCEPT"];
  const iptables = { hasLegacy: (family: number) => family === 4, read: async () => parseFilter(rules.join("\n")) };
  const find = shutPortFinder({ generation: async () => 1, list: async () => "" }, 7000, 4790, iptables);
  expect(sentences(await find(["192.0.2.1"], []))).toEqual([
    expect.stringContaining("`iptables-legacy -I INPUT -p tcp --dport 7000 -j ACCEPT`"),
  ]);
  rules.push("-A INPUT -p tcp -m tcp --dport 7000 -j ACCEPT");
  expect(await find(["192.0.2.1"], [])).toEqual([]);
});
