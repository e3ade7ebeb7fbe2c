// How rules of INPUT are copied for a published port, and when that port counts as closed. e2e/ufw.test.ts has the real programs.
import { expect, it } from "vitest";
import { closedPorts } from "../../../src/nat/closed-ports.ts";
import { inputMirror, WIDENED } from "../../../src/nat/input-mirror.ts";
import { type FilterTable, parseFilter } from "../../../src/nat/iptables.ts";
import { layoutOf } from "../../../src/nat/iptables-rules.ts";
import type { NatPlan, Publication } from "../../../src/nat/types.ts";
import { sentence } from "../../support/diagnostics.ts";

const port: Publication = {
  ...{ protocol: "tcp", family: 4, hostAddress: "0.0.0.0", hostPort: 443, count: 1 },
  ...{ interfaceName: "br-a", mode: "nat", target: "10.1.0.2", targetPort: 8443 },
};
const DROPS = `-m comment --comment ${WIDENED} -j DROP`;
const TO_443 = "-p tcp -m conntrack --ctorigdstport 443";

const table = (...rules: string[]): FilterTable =>
  parseFilter([":INPUT ACCEPT", ":FORWARD ACCEPT", ":own -", ...rules.map((rule) => `-A ${rule}`)].join("\n"));

it.each([
  ["-p tcp -m state --state NEW -m tcp --dport 443 -j ACCEPT", [`${TO_443} -j ACCEPT`]],
  ["-p tcp -m tcp --dport 8443 -j ACCEPT", []],
  ["-p udp -m udp --dport 443 -j ACCEPT", []],
  ["-i lo -j ACCEPT", []],
  ["-m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT", []],
  ["-m conntrack --ctstate DNAT -j ACCEPT", []],
  ["! -d 192.0.2.1/32 ! -i eth0 -j DROP", ["! -i eth0 -m conntrack ! --ctorigdst 192.0.2.1/32 -j DROP"]],
  ["-p tcp -m multiport --dports 443,500:600 -j ACCEPT", [`${TO_443} -j ACCEPT`, "-p tcp -m conntrack --ctorigdstport 500:600 -j ACCEPT"]],
  [
    "-p tcp -m multiport ! --dports 22,80 -j REJECT --reject-with tcp-reset",
    ["-p tcp -m conntrack ! --ctorigdstport 22 -m conntrack ! --ctorigdstport 80 -j REJECT --reject-with tcp-reset"],
  ],
  ['-s 10.0.0.0/8 -m comment --comment "not -j ACCEPT" -j DROP', ["-s 10.0.0.0/8 -j DROP"]],
  ["-m set --match-set banned src -j DROP", ["-m set --match-set banned src -j DROP"]],
  ["-p tcp -m set --match-set ports dst -j DROP", [`-p tcp ${DROPS}`]],
  ["-m set --match-set ports src,dst -j ACCEPT", []],
  ["-m socket -j ACCEPT", []],
  ["-m socket -j RETURN", [DROPS]],
  ["-j NFQUEUE --queue-num 1", [DROPS]],
  ['-j LOG --log-prefix "in "', []],
])("copies `%s`", (rule, copies) => {
  expect(inputMirror(table(`INPUT ${rule}`), [port]).get("WEFT-INPUT") ?? []).toEqual(copies);
});

it("only keeps the drops of a chain that a packet may not reach", () => {
  const chains = inputMirror(table("INPUT -m socket -j own", "own -s 10.0.0.1/32 -j DROP", "own -j ACCEPT"), [port]);
  expect(Object.fromEntries(chains)).toEqual({ "WEFT-INPUT": ["-j WEFT-1-own"], "WEFT-1-own": ["-s 10.0.0.1/32 -j DROP"] });
});

const OPENS = "iptables -I INPUT -p tcp --dport 443 -j ACCEPT";
it.each([
  ["INPUT -j REJECT", OPENS],
  ["INPUT -i tailscale0 -j ACCEPT", OPENS],
  ["FORWARD -p tcp -m tcp --dport 443 -j ACCEPT", OPENS],
  ["INPUT -s 10.0.0.0/8 -p tcp -m tcp --dport 443 -j ACCEPT", undefined],
  ["INPUT -p tcp -m tcp --dport 443 -j DROP", undefined],
  ["FORWARD -o br-a -p tcp -m tcp --dport 8000:9000 -j ACCEPT", undefined],
  ["FORWARD -o br-a -j DROP", undefined],
  ["INPUT -m socket -j DROP", "iptables -I FORWARD -o br-a -p tcp -m conntrack --ctstate DNAT --ctorigdstport 443 -j ACCEPT"],
])("with `%s` and a final REJECT, advises %s", async (rule, command) => {
  const ipv4 = { subnet: "10.1.0.0/24", mode: "nat" as const, masquerade: true, source: null };
  const publications = [port, { ...port, hostAddress: "127.0.0.1", hostPort: 81 }, { ...port, hostPort: 82, isOfDocker: true as const }];
  const plan: NatPlan = { networks: [{ interfaceName: "br-a", internal: false, ipv4, ipv6: null }], publications, relays: [] };
  const before = table("FORWARD -j DOCKER-USER", "FORWARD -j DOCKER-FORWARD", rule, "FORWARD -j REJECT");
  const { chains, forward } = layoutOf(plan, 4, before);
  const after = new Map([
    ...before,
    ...[...chains, ["FORWARD", forward] as const].map(([name, rules]) => [name, { policy: "-", rules }] as const),
  ]);
  const found = (await closedPorts(plan.networks, publications, new Map([[{ family: 4, backend: "nft" }, after]]))).filter(
    ({ isQuiet }) => !isQuiet,
  );
  expect(found.map(({ warning }) => /`(.*)`/.exec(sentence(warning)!)?.[1])).toEqual(command === undefined ? [] : [command]);
});
