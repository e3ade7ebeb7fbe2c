import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { changeSet, reduced } from "../../../src/nat/change-set.ts";
import { ordered } from "../../../src/nat/nft.ts";
import { NO_RULES, replacement, rulesOf } from "../../../src/nat/rules.ts";
import type { GatewayMode, NatNetwork, NatPlan, Opened, Publication } from "../../../src/nat/types.ts";
import { nftForFile } from "../../support/firewalls/nft.ts";

const OPENED: Opened = { ipv4: ["eth0"], ipv6: [], bridges: [] };
const nft = nftForFile();

function made(commands: string): string {
  nft(commands);
  return ordered(nft("list table inet weft\n"));
}

/**
 * Networks and ports by number, a few of them: most are there before and after. Subnets and ranges touch, and some are inside others, as those of networks
 * that other hosts have made, or of a pod that has kept its address after its node has got another range.
 */
const MODES: readonly GatewayMode[] = ["nat", "nat", "nat-unprotected", "routed"];
const planOf = fc
  .record({
    networks: fc.uniqueArray(fc.tuple(fc.nat(7), fc.nat(3), fc.boolean()), { selector: ([n]) => n, minLength: 1 }),
    ports: fc.uniqueArray(fc.tuple(fc.nat(5), fc.nat(2), fc.boolean()), { selector: ([n]) => n }),
    hosts: fc.uniqueArray(fc.nat(3)),
    strays: fc.uniqueArray(fc.tuple(fc.nat(63), fc.nat(1), fc.boolean()), { selector: ([n]) => n, maxLength: 4 }),
    clients: fc.uniqueArray(fc.constantFrom(8, 12, 16), { maxLength: 2 }),
    sources: fc.uniqueArray(fc.nat(7), { maxLength: 2 }),
  })
  .map(({ networks, ports, hosts, strays, clients, sources }): NatPlan => {
    const family = (subnet: string, mode: GatewayMode) => ({ subnet, mode, masquerade: true, source: null });
    return {
      networks: networks.map(
        ([n, mode, internal]): NatNetwork => ({
          ...{ interfaceName: `br-${n}`, internal },
          ...(n === 6
            ? { ipv4: family("10.1.0.0/20", MODES[mode]!), ipv6: family("fd00:1::/32", "nat") }
            : { ipv4: family(`10.1.${n}.0/24`, MODES[mode]!), ipv6: family(`fd00:1:${n}::/64`, "nat") }),
          ...(n >= 6 ? { transitName: `rt-${n}` } : {}),
          ...(n === 7 ? { exposed: clients.flatMap((length) => [`10.0.0.0/${length}`, `fd00::/${length}`]) } : {}),
        }),
      ),
      near: [
        ...hosts.flatMap((n) =>
          [`10.1.7.${16 * n}/28`, `fd00:1:7:${n}::/80`].map((range) => ({ range, uplink: "eth0", interfaceName: "br-7" })),
        ),
        ...strays.flatMap(([n, uplink, isShut]) =>
          [`10.1.7.${n}/32`, `fd00:1:7:${n >> 4}::${n}/128`].map((range) => {
            return { range, uplink: `eth${uplink}`, interfaceName: "br-7", isShut };
          }),
        ),
      ],
      sources: sources.flatMap((n) => [`10.1.${n}.200`, `fd00:1:${n}::200`]),
      publications: ports.flatMap(([n, target, moved]) =>
        ([4, 6] as const).map(
          (digit): Publication => ({
            ...{ family: digit, protocol: "tcp", hostAddress: digit === 4 ? "0.0.0.0" : "::", interfaceName: "br-0" },
            // Of one sandbox in routed mode, whose ports overlap there.
            mode: target === 2 ? "routed" : "nat",
            ...{ hostPort: 1000 + 10 * n, count: 10, targetPort: (moved ? 5000 : 1000) + 10 * n },
            target: digit === 4 ? `10.1.0.${2 + target}` : `fd00:1::${2 + target}`,
          }),
        ),
      ),
      tunnels: hosts.map((n) => ({ address: n === 3 ? "2001:db8::3" : `192.0.2.${n}`, port: 4789 })),
      calls: hosts.map((n) => ({ address: `192.0.2.${n}`, port: 7946 })),
      relays: [],
    };
  });

/** All of `a`, and of `b` what goes with it. */
const union = (a: NatPlan, b: NatPlan): NatPlan => ({
  networks: [...a.networks, ...b.networks.filter(({ interfaceName }) => !a.networks.some((one) => one.interfaceName === interfaceName))],
  publications: [...a.publications, ...b.publications.filter(({ hostPort }) => !a.publications.some((one) => one.hostPort === hostPort))],
  ...{ tunnels: a.tunnels ?? [], near: a.near ?? [], sources: a.sources ?? [] },
  relays: [],
});

/** Elements in an order. */
const words = (commands: string | null): string[] | null => commands?.split(/[\n,{}]\s*/).sort() ?? null;

describe("a change set", () => {
  it("comes to what the whole comes to", async () => {
    let changed = 0;
    const check = (from: NatPlan, to: NatPlan): void => {
      const [before, after] = [rulesOf(from, OPENED), rulesOf(to, OPENED)];
      const commands = changeSet(before, after);
      const [less, lessAfter] = reduced(from, to);
      expect(words(changeSet(rulesOf(less, OPENED), rulesOf(lessAfter, OPENED)))).toEqual(words(commands));
      if (commands === null) {
        for (const rules of [before, after]) nft(replacement(rules));
        return;
      }
      const whole = made(replacement(after));
      nft(replacement(before));
      expect(made(commands)).toBe(whole);
      changed++;
    };
    await fc.assert(
      fc.property(planOf, planOf, (a, b) => {
        const both = union(a, b);
        check(a, b);
        check(a, both);
        check(both, a);
      }),
      { numRuns: 12 },
    );
    // Most pairs have too little in common, and how many is chance.
    expect(changed).toBeGreaterThan(2);
    nft(NO_RULES);
  });

  it("is four elements for a network, and nothing for none", () => {
    const family = { subnet: "10.1.0.0/24", mode: "nat", masquerade: true, source: null } as const;
    const one: NatNetwork = { interfaceName: "br-a", internal: false, ipv4: family, ipv6: null };
    const two: NatNetwork = { ...one, interfaceName: "br-b", ipv4: { ...family, subnet: "10.2.0.0/24" } };
    const [a, b] = [[one], [one, two]].map((networks) => rulesOf({ networks, publications: [], relays: [] }, OPENED));
    const subnet = "10.2.0.0/24";
    const elements = ['bridges { "br-b" }', `masquerade4 { ${subnet} }`, `hairpin4 { ${subnet} . "br-b" }`, `sources4 { ${subnet} }`];
    expect(changeSet(a!, b!)).toBe(elements.map((element) => `add element inet weft weft_${element}\n`).join(""));
    expect(changeSet(b!, a!)).toBe(elements.map((element) => `delete element inet weft weft_${element}\n`).join(""));
    expect(changeSet(a!, a!)).toBe("");
    expect(changeSet(null, null)).toBe("");
  });

  it("is none where rules differ, where there is no table, and where ranges take the place of others", () => {
    const family = { subnet: "10.1.0.0/24", mode: "nat", masquerade: true, source: null } as const;
    const network: NatNetwork = { interfaceName: "br-a", internal: false, ipv4: family, ipv6: null };
    const rules = rulesOf({ networks: [network], publications: [], relays: [] }, OPENED);
    expect(changeSet(null, rules)).toBeNull();
    expect(changeSet(rules, null)).toBeNull();
    expect(changeSet(rules, rulesOf({ networks: [network], publications: [], relays: [] }, { ...OPENED, ipv6: "all" }))).toBeNull();
    const fixed = { ...network, ipv4: { ...family, source: "192.0.2.1" } };
    expect(changeSet(rules, rulesOf({ networks: [fixed], publications: [], relays: [] }, OPENED))).toBeNull();
    const other = { ...network, ipv4: { ...family, subnet: "10.1.0.0/25" } };
    expect(changeSet(rules, rulesOf({ networks: [other], publications: [], relays: [] }, OPENED))).toBeNull();
  });
});
