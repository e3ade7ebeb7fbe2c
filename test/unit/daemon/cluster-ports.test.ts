import { expect, it, vi } from "vitest";
import { shutPortFinder } from "../../../src/daemon/cluster-ports.ts";
import { expectRemedy, sentences } from "../../support/diagnostics.ts";

const CHAINS = "table ip filter {\n chain INPUT {\n type filter hook input priority filter; policy drop;\n }\n}";
const RULES = "tcp dport 7000 accept\nudp dport { 4500, 7000 } accept";

it("opens VXLAN only to the hosts that send it, and reads unchanged rules once", async () => {
  const list = vi.fn(async (what: string) => (what === "chains" ? CHAINS : RULES));
  const find = shutPortFinder({ generation: async () => 1, list }, 7000, 4790);
  expect(await find(["192.0.2.1"], [])).toEqual([]);
  expect(sentences(await find(["192.0.2.1"], ["192.0.2.2"]))).toEqual([
    expect.stringContaining("(UDP 4790): run `iptables -I INPUT -s 192.0.2.2 -p udp --dport 4790 -j ACCEPT`, and save"),
  ]);
  expect(sentences(await find(["192.0.2.1"], "neighbours"))).toEqual([expect.stringMatching(/-s ADDRESS .*, where ADDRESS is each host/)]);
  expect(list).toHaveBeenCalledTimes(2);
});

/** A host whose nftables has these rules in both families. */
function behind(rules: string[]) {
  const list = async (what: string) => (what === "chains" ? CHAINS.replace("ip filter", "inet fw") : rules.join("\n"));
  return shutPortFinder({ generation: async () => rules.length, list }, 7000, 4790);
}

it("only has a note if TCP is open, until its command has run", async () => {
  const rules = ["tcp dport 7000 accept"];
  const find = behind(rules);
  const read = () => find(["192.0.2.1"], []);
  expect(await read()).toMatchObject([{ severity: "note" }]);
  await expectRemedy("firewall-blocks-udp", read, ({ steps }) =>
    rules.push(...steps[0]!.text.replaceAll("nft insert rule inet fw INPUT ", "").split(" && ")),
  );
});

it("warns if an unencrypted network needs a closed port, which TCP doesn't replace", async () => {
  expect(await behind(["tcp dport 7000 accept"])(["192.0.2.1"], ["192.0.2.2"])).toMatchObject([{ code: "firewall-blocks-cluster" }]);
});

it("finds a port that is only closed for IPv6, and names each command once", async () => {
  const addresses = ["192.0.2.1", "2001:db8::1"];
  const expected = [expect.stringContaining("(TCP 7000): run `nft insert rule inet fw INPUT tcp dport 7000 accept`, and")];
  expect(sentences(await behind(["meta l4proto udp accept", "meta nfproto ipv4 accept"])(addresses, []))).toEqual(expected);
  expect(sentences(await behind(["meta l4proto udp accept"])(addresses, []))).toEqual(expected);
});
