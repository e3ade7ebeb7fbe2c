// Ports whose clients are dropped before the copy of INPUT sees them. nightly/docker-ufw.test.ts runs the commands.
import { describe, expect, it } from "vitest";
import { closedPorts, closedProxiedPorts } from "../../../src/nat/closed-ports.ts";
import { parseFilter } from "../../../src/nat/iptables.ts";
import { layoutOf } from "../../../src/nat/iptables-rules.ts";
import type { Blocked, Publication } from "../../../src/nat/types.ts";
import { UNLESS_UNDERSTOOD } from "../../../src/nat/walker/walk.ts";
import { expectRemedy, sentence } from "../../support/diagnostics.ts";
import { UFW_DOCKER } from "../../support/firewalls/ufw-docker.ts";

const PORT: Publication = {
  ...{ protocol: "tcp", family: 4, hostAddress: "0.0.0.0", hostPort: 9000, count: 1 },
  ...{ interfaceName: "br-0123456789ab", mode: "nat", target: "10.1.0.2", targetPort: 80 },
};
const UFW = ["FORWARD -j ufw-before-forward", "ufw-before-forward -j ufw-user-forward"];
const MATCH = "-p tcp -m conntrack --ctstate DNAT --ctorigdstport 9000";
const allow = (from = ""): string => `INPUT ${from}-p tcp -m tcp --dport 9000 -j ACCEPT`;

function blocked(rules: readonly string[], publications: readonly Publication[] = [PORT], policy = "DROP"): Promise<Blocked[]> {
  const chains = ["DOCKER-USER", "DOCKER-FORWARD", "ufw-user-forward", "ufw-docker-logging-deny", "ufw-before-forward", "own"].map(
    (name) => `:${name} -`,
  );
  const lines = ["FORWARD -j DOCKER-USER", "FORWARD -j DOCKER-FORWARD", ...rules].map((rule) => `-A ${rule}`);
  const before = parseFilter([":INPUT DROP", `:FORWARD ${policy}`, ...chains, ...lines].join("\n"));
  const ipv4 = { subnet: "10.1.0.0/24", mode: "nat", masquerade: true, source: null } as const;
  const networks = [{ interfaceName: publications[0]!.interfaceName, internal: false, ipv4, ipv6: null }];
  const layout = layoutOf({ networks, publications, relays: [] }, 4, before);
  const after = new Map(before).set("FORWARD", { policy, rules: layout.forward });
  for (const [name, own] of layout.chains) after.set(name, { policy: "-", rules: own });
  return closedPorts(networks, publications, new Map([[{ family: 4, backend: "nft" }, after]]), ["eth0"]);
}

const advice = async (...given: Parameters<typeof blocked>): Promise<(string | undefined)[]> =>
  (await blocked(...given)).map(({ warning, isQuiet }) => (isQuiet ? "quiet" : /`(.*)`/.exec(sentence(warning)!)?.[1]));

describe.each(["flags", "state"] as const)("with ufw-docker's rules by %s", (kind) => {
  const rules = [...UFW, ...UFW_DOCKER[kind]];
  const exempts = (match: string): string =>
    `sed -i '/^-A DOCKER-USER -j ufw-user-forward/a -A DOCKER-USER ${match} -j RETURN' /etc/ufw/after.rules && ufw reload`;

  it("leaves the decision to ufw's rules for the port", async () => {
    expect(await advice([...rules, allow()])).toEqual([exempts(MATCH)]);
    expect(await advice([...rules, allow("-s 198.51.100.7/32 ")])).toEqual([exempts(MATCH)]);
    expect(await advice([`DOCKER-USER ${MATCH} -j RETURN`, ...rules, allow()])).toEqual([]);
  });

  it("names both steps if ufw has no such rule, and an interface that keeps its name", async () => {
    expect(await advice(rules, [{ ...PORT, protocol: "udp", interfaceName: "br-weft-shop" }])).toEqual([
      `${exempts(`-o br-weft-shop ${MATCH.replace("tcp", "udp")}`)} && ufw allow 9000/udp`,
    ]);
  });

  it.each(["br-weft-doors", "weft_ingress"])("leaves out %s, because a domain's port moves between them", async (interfaceName) => {
    expect(await advice([...rules, allow()], [{ ...PORT, interfaceName }])).toEqual([exempts(MATCH)]);
  });

  it("doesn't warn of a port for the LAN, one with a rule for routed traffic, or Docker's `ports:`", async () => {
    expect(await advice([...rules, allow("-s 192.168.1.0/24 ")])).toEqual([]);
    expect(await advice([...rules, "ufw-user-forward -d 10.1.0.2/32 -p tcp -m tcp --dport 80 -j ACCEPT"])).toEqual([]);
    expect(await advice(rules, [{ ...PORT, isOfDocker: true }])).toEqual(["quiet"]);
  });
});

it.each([
  ["-i eth0 -j DROP", true],
  ["! -i tailscale0 -j REJECT", true],
  ["-p tcp -m tcp -j DROP", true],
  ["-m iprange --dst-range 10.0.0.0-10.9.0.0 -j DROP", true],
  ["-m physdev ! --physdev-is-bridged -m conntrack --ctstate NEW -j DROP", true],
  ["-i wg0 -j DROP", false],
  ["-i eth0 ! -s 198.51.100.7/32 -j DROP", false],
  ["-p tcp -m tcp ! --tcp-flags FIN,SYN,RST,ACK SYN -m conntrack --ctstate NEW -j DROP", false],
  ["-p tcp -m tcp --tcp-flags FIN,SYN,RST,PSH,ACK,URG NONE -j DROP", false],
])("finds that `%s` in DOCKER-USER drops clients: %s", async (rule, drops) => {
  for (const policy of ["DROP", "ACCEPT"])
    expect(await advice(["DOCKER-USER -s 203.0.113.9/32 -j DROP", `DOCKER-USER ${rule}`], [PORT], policy)).toEqual(
      drops ? [`iptables -I DOCKER-USER 2 ${MATCH} -j RETURN`] : [],
    );
});

it.each(["-s 198.51.100.0/24 -j RETURN", "-m set --match-set cdn src -j ACCEPT", "-s 10.0.0.0/8 -p tcp -m tcp --dport 80 -j RETURN"])(
  "counts a port as open to the clients of `%s`",
  async (rule) => expect(await advice([`DOCKER-USER ${rule}`, "DOCKER-USER -i eth0 -j DROP"])).toEqual([]),
);

it("advises no rule for INPUT if FORWARD drops first", async () => {
  expect(await advice([...UFW, "FORWARD -p tcp -j own", "own -j DROP"])).toEqual([`iptables -I FORWARD ${MATCH} -j ACCEPT`]);
  expect(await advice([...UFW, "ufw-user-forward -j DROP"])).toEqual(["quiet"]);
});

it("says so if a rule that Weft doesn't understand may accept the clients", async () => {
  const said = async (rules: readonly string[]): Promise<string> => sentence((await blocked(rules))[0]!.warning)!;
  expect(await said(UFW)).toContain("9000/tcp for other machines: open it");
  expect(await said(["FORWARD -m mark --mark 0x40000/0xff0000 -j ACCEPT", ...UFW])).toContain(`machines${UNLESS_UNDERSTOOD}: open it`);
  expect(await said(["FORWARD -i wg0 -m mark --mark 0x1 -j ACCEPT", ...UFW])).toContain("for other machines: open it");
});

it("keeps for domains the ports that are denied on purpose, or too many to warn of", async () => {
  expect(await advice([...UFW, "INPUT -p tcp -m tcp --dport 9000 -j DROP"])).toEqual(["quiet"]);
  expect(await advice(["DOCKER-USER -p tcp -m tcp --dport 80 -j DROP"])).toEqual(["quiet"]);
  const many = Array.from({ length: 9 }, (_, at) => ({ ...PORT, hostPort: 9000 + at }));
  expect((await advice(UFW, many)).slice(-2)).toEqual(["ufw allow 9007/tcp", "quiet"]);
});

it.each([[[]], [[allow("-s 198.51.100.7/32 ")]]])("warns if `ufw route allow` for port 80 opens port 9000 past %j", async (own) => {
  const rules = [...UFW, ...own, "ufw-user-forward -p tcp -m tcp --dport 80 -j ACCEPT"];
  expect(await blocked(rules, [{ ...PORT, hostPort: 80 }])).toEqual([]);
  const { steps } = await expectRemedy(
    "firewall-opens-port",
    async () => (await blocked(rules)).map(({ warning }) => warning),
    () => rules.push(allow()),
  );
  expect(steps.map(({ text }) => text)).toEqual(["ufw allow 9000/tcp"]);
});

it.each([
  ["0.0.0.0", "DROP", "-p tcp -m tcp --dport 22 -j ACCEPT", ["ufw allow 9000/tcp"]],
  ["0.0.0.0", "DROP", "-p udp -m udp --dport 9000 -j ACCEPT", ["ufw allow 9000/tcp"]],
  ["0.0.0.0", "DROP", "-s 203.0.113.9/32 -j DROP", ["ufw allow 9000/tcp"]],
  ["0.0.0.0", "DROP", "-p tcp -m multiport --dports 80,8000:9000 -j ACCEPT", []],
  ["0.0.0.0", "DROP", "-p tcp -m tcp --dport 9000 -j DROP", []],
  ["0.0.0.0", "DROP", "-i tailscale0 -j ACCEPT", []],
  ["0.0.0.0", "ACCEPT", "-p tcp -m tcp --dport 22 -j ACCEPT", []],
  ["127.0.0.1", "DROP", "-p tcp -m tcp --dport 22 -j ACCEPT", []],
  ["::", "DROP", "-p tcp -m tcp --dport 22 -j ACCEPT", []],
])("for docker-proxy at %s, with ufw's policy %s and `%s`, advises %j", async (hostAddress, policy, rule, commands) => {
  const chains = ["ufw-before-forward", "ufw-before-input", "ufw-user-input"].map((name) => `:${name} -`);
  const before = ["INPUT -j ufw-before-input", "ufw-before-input -i lo -j ACCEPT", "ufw-before-input -j ufw-user-input"];
  const rules = [...UFW, ...before, `ufw-user-input ${rule}`].map((one) => `-A ${one}`);
  const table = parseFilter([`:INPUT ${policy}`, ...chains, ...rules].join("\n"));
  const found = await closedProxiedPorts([{ ...PORT, hostAddress }], new Map([[{ family: 4, backend: "nft" }, table]]));
  expect(found.map(({ warning }) => /`(.*)`/.exec(sentence(warning)!)?.[1])).toEqual(commands);
});
