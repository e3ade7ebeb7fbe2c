// The ruleset as a function: what stands in it for which plan, and that nft takes every one (`nft -c`, in a namespace of its own).
import { spawnSync } from "node:child_process";
import { describe, expect, it } from "vitest";
import { versionNumber } from "../../../src/base/versions.ts";
import { NO_RULES, replacement, rulesOf } from "../../../src/nat/rules.ts";
import type { NatNetwork, NatPlan, Opened, Publication } from "../../../src/nat/types.ts";

const NONE: Opened = { ipv4: [], ipv6: [], bridges: [] };
const ruleset = (plan: NatPlan, opened: Opened, linux?: number): string => replacement(rulesOf(plan, opened, linux));

function network(interfaceName: string, changes: Partial<NatNetwork> = {}): NatNetwork {
  const family = (subnet: string) => ({ subnet, mode: "nat" as const, masquerade: true, source: null });
  return { interfaceName, internal: false, ipv4: family("10.1.0.0/24"), ipv6: family("fd00:1::/64"), ...changes };
}

function publication(changes: Partial<Publication>): Publication {
  return {
    ...{ protocol: "tcp", family: 4, hostAddress: "0.0.0.0", hostPort: 8080, count: 1, interfaceName: "br-a", mode: "nat" },
    ...{ target: "10.1.0.2", targetPort: 80 },
    ...changes,
  };
}

const plan = (networks: NatNetwork[], publications: Publication[] = []): NatPlan => ({ networks, publications, relays: [] });

/** Elements of a set or map. */
function elements(text: string, name: string): string[] {
  const lines = text.split("\n");
  const from = lines.findIndex((line) => /^ {2}(set|map) /.test(line) && line.includes(` weft_${name} {`));
  const block = lines.slice(from, lines.indexOf("  }", from)).join("\n");
  return /elements = \{ (.*) \}/.exec(block)?.[1]?.split(", ") ?? [];
}

function checkedByNft(text: string): void {
  const { status, stderr } = spawnSync("unshare", ["--net", "nft", "-c", "-f", "-"], { input: text, encoding: "utf8" });
  expect(stderr).toBe("");
  expect(status).toBe(0);
}

describe("the ruleset", () => {
  it("is none without networks", () => {
    expect(ruleset(plan([]), NONE)).toBe(NO_RULES);
    checkedByNft(NO_RULES);
  });

  it("does not depend on the order of what it is made from", () => {
    const [a, b] = [network("br-a"), network("br-b", { ipv4: null })];
    const [p, q] = [publication({}), publication({ hostPort: 99 })];
    expect(ruleset(plan([a, b], [p, q]), NONE)).toBe(ruleset(plan([b, a], [q, p]), NONE));
  });

  it("replaces our table alone, in one transaction", () => {
    const text = ruleset(plan([network("br-a")]), NONE);
    expect(text.startsWith("table inet weft\ndelete table inet weft\ntable inet weft {\n")).toBe(true);
    expect(text.match(/^(table|delete|flush|add)/gm)).toEqual(["table", "delete", "table"]);
    checkedByNft(text);
  });

  it("lets the host's other networks into one whose user has chosen an open mode, but not into a pod network", () => {
    const ipv4 = { subnet: "10.2.0.0/24", mode: "nat-unprotected", masquerade: true, source: null } as const;
    const pods = network("br-pods", { ipv4, ipv6: null, keepsCallers: true });
    const open = network("br-open", { ipv4: { ...ipv4, subnet: "10.3.0.0/24" }, ipv6: null });
    expect(ruleset(plan([network("br-a"), pods]), NONE)).toContain("iifname @weft_bridges drop");
    const text = ruleset(plan([network("br-a"), pods, open]), NONE);
    expect(text).toMatch(/chain weft_across \{\s+oifname @weft_keeping drop\s+ip saddr \. iifname != @weft_subnets4 drop/);
    expect(elements(text, "subnets4")).toEqual(['10.1.0.0/24 . "br-a"', '10.3.0.0/24 . "br-open"', '10.2.0.0/24 . "br-pods"']);
    checkedByNft(text);
  });

  it("drops link-local clients at an engine's ports, unless they may be relayed", () => {
    const shared = { family: 6, hostAddress: "::", target: "fd00:1::2", isShared: true } as const;
    const ports = [publication({ ...shared, count: 2 }), publication({ ...shared, hostPort: 99, relaysLinkLocal: true })];
    const text = ruleset(plan([network("br-a")], ports), NONE);
    expect(elements(text, "unrelayed6")).toEqual(["6 . ::/0 . 8080-8081"]);
    checkedByNft(text);
  });

  it("puts networks into the sets that their modes mean", () => {
    const family = (subnet: string, mode: "nat" | "routed" | "nat-unprotected", masquerade = true, source: string | null = null) => ({
      ...{ subnet, mode, masquerade, source },
    });
    const text = ruleset(
      plan([
        network("br-a"),
        network("br-b", { internal: true, ipv4: family("10.2.0.0/24", "nat"), ipv6: null }),
        network("br-c", { ipv4: family("10.3.0.0/24", "routed"), ipv6: family("fd00:3::/64", "nat-unprotected") }),
        network("br-d", { ipv4: family("10.4.0.0/24", "nat", false), ipv6: family("fd00:4::/64", "nat", true, "2001:db8::9") }),
      ]),
      NONE,
    );
    expect(elements(text, "bridges")).toEqual(['"br-a"', '"br-b"', '"br-c"', '"br-d"']);
    expect(elements(text, "internal")).toEqual(['"br-b"']);
    expect(elements(text, "masquerade4")).toEqual(["10.1.0.0/24"]);
    expect(elements(text, "masquerade6")).toEqual(["fd00:1::/64", "fd00:3::/64"]);
    expect(elements(text, "hairpin4")).toEqual(['10.1.0.0/24 . "br-a"', '10.4.0.0/24 . "br-d"']);
    expect(elements(text, "routed4")).toEqual(['"br-c"']);
    expect(elements(text, "unprotected6")).toEqual(['"br-c"']);
    expect(text).toContain("ip6 saddr fd00:4::/64 snat ip6 to 2001:db8::9");
    checkedByNft(text);
  });

  it("drops only what enters by an interface that was opened, and lets bridged frames of others pass", () => {
    const text = ruleset(plan([network("br-a")]), { ipv4: ["wan", "br0"], ipv6: ["wan"], bridges: ["br0", "virbr0"] });
    expect(elements(text, "uplinks4")).toEqual(['"br0"', '"wan"']);
    expect(elements(text, "uplinks6")).toEqual(['"wan"']);
    expect(elements(text, "bridged")).toEqual(['"br0" . "br0"', '"virbr0" . "virbr0"']);
    expect(text).not.toContain("meta nfproto ipv6 drop");
    checkedByNft(text);
    const all = ruleset(plan([network("br-a")]), { ipv4: [], ipv6: "all", bridges: ["br0"] });
    expect(elements(all, "uplinks6")).toEqual([]);
    expect(all).toContain("meta nfproto ipv6 drop");
    checkedByNft(all);
  });

  it("names the other hosts, also where this one has no networks", () => {
    const tunnels = [
      { address: "192.0.2.2", port: 4789 },
      { address: "2001:db8::2", port: 8472 },
    ];
    const text = ruleset({ ...plan([]), tunnels, calls: [{ address: "192.0.2.2", port: 7946 }], callPort: 7947 }, NONE);
    expect([4, 6].map((digit) => elements(text, `tunnels${digit}`))).toEqual([["192.0.2.2 . 4789"], ["2001:db8::2 . 8472"]]);
    expect(elements(text, "calls4")).toEqual(["192.0.2.2 . 7946"]);
    expect(text).toContain("tcp dport 7947 fib daddr type local drop");
    checkedByNft(text);
  });

  it("suit nft also if sandboxes have addresses inside others: a link-local subnet, and a macvlan's address in a bridge's subnet", () => {
    const local = { subnet: "fe80:1::/64", mode: "nat" as const, masquerade: true, source: null };
    const text = ruleset({ ...plan([network("br-a", { ipv6: local })]), sources: ["10.1.0.9", "10.2.0.9"] }, NONE);
    checkedByNft(text);
    expect(elements(text, "sources4")).toEqual(["0.0.0.0", "10.1.0.0/24", "10.2.0.9"]);
    expect(elements(text, "sources6")).toEqual(["::", "fe80::/10"]);
  });

  it("suit nft also if the ingress network, whose subnet another host has chosen, overlaps a network of this one", () => {
    const family = (subnet: string) => ({ subnet, mode: "nat" as const, masquerade: false, source: null });
    const ingress = network("weft_ingress", { spansHosts: true, ipv4: family("10.1.0.128/25"), ipv6: family("fd00:1::/80") });
    checkedByNft(ruleset(plan([network("br-a"), ingress]), NONE));
  });

  it("uses what the kernel has: the interface of origin at postrouting, maps as sets", () => {
    const rules = (linux: number): string[] =>
      [...ruleset(plan([network("br-a")]), NONE, linux).matchAll(/chain weft_late|iifname @weft_bridges goto weft_masked/g)].map(String);
    expect(["4.18", "5.4", "5.5", "6.4", "6.5"].map(versionNumber).map(rules)).toEqual([
      [],
      [],
      ["iifname @weft_bridges goto weft_masked"],
      ["iifname @weft_bridges goto weft_masked"],
      ["chain weft_late", "iifname @weft_bridges goto weft_masked"],
    ]);
    checkedByNft(ruleset(plan([network("br-a")]), NONE, 4018));
  });

  it("publishes by elements: one for a range that keeps its numbers", () => {
    const text = ruleset(
      plan(
        [network("br-a")],
        [
          publication({}),
          publication({ family: 6, hostAddress: "::", target: "fd00:1::2" }),
          publication({ hostAddress: "127.0.0.1", hostPort: 53, targetPort: 53, protocol: "udp" }),
          publication({ hostPort: 10_000, targetPort: 10_000, count: 10_000, protocol: "udp" }),
          publication({ hostPort: 9000, targetPort: 90, count: 3 }),
          publication({ hostPort: 7000, targetPort: 70, count: 2, mode: "routed" }),
        ],
      ),
      NONE,
    );
    expect(elements(text, "ranges4")).toEqual(["17 . 0.0.0.0/0 . 10000-19999 : 10.1.0.2"]);
    expect(elements(text, "at4")).toEqual(["17 . 127.0.0.1 . 53 : 10.1.0.2 . 53"]);
    expect(elements(text, "anywhere4")).toEqual([
      "6 . 8080 : 10.1.0.2 . 80",
      "6 . 9000 : 10.1.0.2 . 90",
      "6 . 9001 : 10.1.0.2 . 91",
      "6 . 9002 : 10.1.0.2 . 92",
    ]);
    expect(elements(text, "anywhere6")).toEqual(["6 . 8080 : fd00:1::2 . 80"]);
    expect(elements(text, "open4")).toEqual(["10.1.0.2 . 6 . 70-71"]);
    checkedByNft(text);
  });

  it("opens each port of a sandbox once, however often it is published", () => {
    const routed = (hostPort: number, targetPort: number, count: number, changes: Partial<Publication> = {}): Publication =>
      publication({ hostPort, targetPort, count, mode: "routed", ...changes });
    const text = ruleset(
      plan(
        [network("br-a")],
        [
          ...[routed(8080, 80, 1), routed(9080, 80, 2), routed(0, 85, 6), routed(7000, 82, 5), routed(0, 91, 1), routed(0, 65535, 1)],
          ...[routed(0, 65530, 6), routed(0, 80, 1, { protocol: "udp" }), routed(0, 80, 1, { target: "10.1.0.3" })],
        ],
      ),
      NONE,
    );
    expect(elements(text, "open4").sort()).toEqual([
      "10.1.0.2 . 17 . 80",
      "10.1.0.2 . 6 . 65530-65535",
      "10.1.0.2 . 6 . 80-81",
      "10.1.0.2 . 6 . 82-90",
      "10.1.0.2 . 6 . 91",
      "10.1.0.3 . 6 . 80",
    ]);
    checkedByNft(text);
  });

  it("has as many rules for a thousand ports as for one", () => {
    const many = Array.from({ length: 1000 }, (_, index) => publication({ hostPort: 2000 + index }));
    const rules = (text: string): number => text.match(/accept$|drop$|masquerade$|dnat /gm)!.length;
    const text = ruleset(plan([network("br-a")], many), NONE);
    expect(rules(text)).toBe(rules(ruleset(plan([network("br-a")], many.slice(0, 1)), NONE)));
    checkedByNft(text);
  });
});
