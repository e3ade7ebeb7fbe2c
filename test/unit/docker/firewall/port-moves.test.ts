// Which ports the host's firewalls would close if a container's network changed. nightly/docker-converting-ports.test.ts has real ones.

import { describe, expect, it } from "vitest";
import { labelRestrictions } from "../../../../src/controller/plan/port-restrictions.ts";
import { type NetworkState, plannedState, portMoves } from "../../../../src/docker/firewall/port-moves.ts";
import type { Bindings, Inspected } from "../../../../src/docker/mirror/answers.ts";
import { DEFAULT_SETTINGS, type DockerSettings } from "../../../../src/docker/mirror/settings.ts";
import type { Entrance } from "../../../../src/nat/callers.ts";
import { closings } from "../../../../src/nat/closings.ts";
import { parseFilter } from "../../../../src/nat/iptables.ts";
import { nftRules } from "../../../../src/nat/walker/from-nft.ts";
import type { BaseChain } from "../../../../src/nat/walker/rule.ts";
import { UFW_DOCKER } from "../../../support/firewalls/ufw-docker.ts";

const DOCKER = ["FORWARD -j DOCKER-USER", "FORWARD -j DOCKER-FORWARD"];
const UFW = ["FORWARD -j ufw-before-forward", "ufw-before-forward -j ufw-user-forward", "INPUT -j ufw-user-input"];
const LAN: Entrance = { interfaceName: "eth0", cidr: "192.168.1.10/24", isUplink: true };
const IPV6: Entrance = { ...LAN, cidr: "2001:db8::10/64" };
const VPN: Entrance = { interfaceName: "tailscale0", cidr: "100.64.0.5/32", isUplink: false };
const ALLOW = ["ufw allow 8080/tcp"];
const DELIBERATE = ["on purpose"];

const network = (driver: string, options: Record<string, string> = {}, more: Partial<NetworkState> = {}): NetworkState => ({
  ...plannedState({
    name: "shop",
    driver,
    options,
    internal: false,
    ipv4: true,
    ipv6: false,
    spansHosts: false,
    subnets: ["172.18.0.0/16"],
  }),
  ...more,
});
const BRIDGE = network("bridge");
const WEFT = network("weft");
const GATEWAY = network("weft", { "weft.gateway": "true" });

interface Situation {
  readonly rules?: readonly string[];
  readonly rules6?: readonly string[];
  readonly input?: BaseChain;
  readonly forward?: BaseChain;
  readonly before?: NetworkState;
  readonly after?: NetworkState;
  /** A second network of the container, which stays. */
  readonly beside?: NetworkState;
  readonly ports?: Bindings;
  readonly ingress?: string;
  /** The label `weft.domain`. */
  readonly domain?: string;
  readonly entrances?: readonly Entrance[];
  readonly settings?: Partial<DockerSettings>;
  readonly addsChains?: boolean;
}

function tableOf(rules: readonly string[]): ReturnType<typeof parseFilter> {
  const chains = new Set(rules.flatMap((rule) => [rule.split(" ")[0]!, /-j ((?:DOCKER|ufw|ts-)\S*)/.exec(rule)?.[1] ?? "INPUT"]));
  const declared = Array.from(chains, (name) => `:${name} ${["INPUT", "FORWARD"].includes(name) ? "DROP" : "-"}`);
  return parseFilter([...declared, ...rules.map((rule) => `-A ${rule}`)].join("\n"));
}

const nft = (table: string, name: string, ...rules: string[]): BaseChain => ({
  table,
  name,
  policy: "drop",
  rules: async () => nftRules(rules.join("\n")),
});

/** The commands that open the ports. By default, a project with ufw moves from Docker's bridge to `weft.gateway`. */
async function advice(situation: Situation): Promise<string[]> {
  const { rules = [...DOCKER, ...UFW], rules6, before = BRIDGE, after = GATEWAY, beside, ingress = "", addsChains = true } = situation;
  const others = beside === undefined ? [] : [beside];
  const container: Inspected = {
    ...{ Id: "1", Name: "/shop-app-1", Image: "", Config: { Hostname: "", Labels: null } },
    HostConfig: { PortBindings: situation.ports ?? { "80/tcp": [{ HostPort: "8080" }] } },
    NetworkSettings: { Networks: { shop: { IPAddress: "172.18.0.2" }, ...(beside && { [beside.name]: {} }) } },
  };
  const dockerd = { settings: { ...DEFAULT_SETTINGS, ...situation.settings }, version: "29.0.0" };
  const restrictions = labelRestrictions({ engine: "docker", labels: { "weft.domain": situation.domain ?? "" }, exposed: [] });
  const moves = portMoves(container, { before: [before, ...others], after: [after, ...others], ingress, restrictions }, dockerd);
  const surveys = ([4, 6] as const).flatMap((family) => {
    const own = family === 4 ? rules : rules6;
    return own?.length ? { variant: { family, backend: "nft" } as const, table: tableOf(own), options: {} } : [];
  });
  const chains = { input: [situation.input ?? []].flat(), forward: [situation.forward ?? []].flat() };
  const found = await closings({ surveys, chains, addsChains }, situation.entrances ?? [LAN], moves);
  return [...new Set(found.flatMap(({ commands }) => (commands.length > 0 ? commands : DELIBERATE)))];
}

const withUfw = (...rules: string[]): string[] => [...DOCKER, ...UFW, ...rules];
const allow = (match: string): string => `ufw-user-input ${match} -j ACCEPT`;
const PORT = "-p tcp -m tcp --dport 8080";

describe("with ufw", () => {
  it.each<[string, Situation, string[]]>([
    ["weft.gateway", {}, ALLOW],
    ["plain converting", { after: WEFT }, []],
    ["going back", { before: GATEWAY, after: BRIDGE, rules: withUfw(allow(PORT)) }, []],
    ["a rule for the port", { rules: withUfw(allow(PORT)) }, []],
    ["a port that was closed before", { before: GATEWAY }, []],
    ["a port at the loopback", { ports: { "80/tcp": [{ HostIp: "127.0.0.1", HostPort: "8080" }] } }, []],
    ["a port at the LAN's address", { ports: { "80/tcp": [{ HostIp: "192.168.1.10", HostPort: "8080" }] } }, ALLOW],
    ["a default address on the loopback", { settings: { binding: "127.0.0.1" } }, []],
    ["a domain with a login", { domain: "a.example.com,auth=http://login/" }, []],
    ["such a domain at another port", { domain: "a.example.com,port=81,auth=http://login/" }, ALLOW],
    ["a private name", { domain: "a.internal" }, ALLOW],
    ["a private name, and a rule that admits the LAN", { domain: "a.internal", rules: withUfw(allow("-s 192.168.1.0/24")) }, []],
    ["a port that Docker chooses", { ports: { "80/tcp": [{ HostPort: "" }] } }, []],
    ["a network that becomes internal", { after: { ...WEFT, internal: true } }, []],
    ["a second network on Docker's bridge", { beside: { ...BRIDGE, name: "proxy", interfaceName: "br-proxy" } }, ALLOW],
    ["a second network that has the option already", { beside: { ...GATEWAY, name: "vpn", interfaceName: "br-vpn" } }, []],
    ["a rule that only admits the LAN to all ports", { rules: withUfw(allow("-s 192.168.1.0/24")) }, ALLOW],
    ["a rule that only admits a VPN to all ports", { rules: withUfw(allow("-i tailscale0")), entrances: [LAN, VPN] }, ALLOW],
    ["a rule that admits all but a VPN", { rules: withUfw(allow("-i eth0")), entrances: [LAN, VPN] }, ALLOW],
    ["a rule that admits the only interface", { rules: withUfw(allow("-i eth0")) }, []],
    [
      "a VPN's rule for marked packets",
      { rules: ["FORWARD -j ts-forward", "ts-forward -m mark --mark 0x40000 -j ACCEPT", ...withUfw()] },
      ALLOW,
    ],
    ["a rule that limits the port", { rules: withUfw(allow("-s 192.168.1.0/24"), allow(`-s 192.168.1.0/24 ${PORT}`)) }, DELIBERATE],
    ["a rule that denies the port", { rules: withUfw(`ufw-user-input ${PORT} -j DROP`) }, DELIBERATE],
    [
      "ufw's own rule against logging a port, as for Samba",
      { rules: withUfw(`INPUT ${PORT} -j ufw-skip-to-policy-input`, "ufw-skip-to-policy-input -j DROP") },
      ALLOW,
    ],
    ["a rule that denies a whole interface", { rules: withUfw("ufw-user-input -i eth0 -j DROP") }, ["ufw prepend allow 8080/tcp"]],
    ["ufw-docker, which has only admitted the LAN", { rules: withUfw(...UFW_DOCKER.state) }, ALLOW],
    ["ufw-docker on a public server", { rules: withUfw(...UFW_DOCKER.state), entrances: [{ ...LAN, cidr: "203.0.113.5/24" }] }, []],
    ["DOCKER-USER with one client", { rules: withUfw("DOCKER-USER ! -s 203.0.113.7/32 -i eth0 -j DROP") }, ALLOW],
    ["DOCKER-USER without clients", { rules: withUfw("DOCKER-USER -i eth0 -j DROP") }, []],
  ])("%s", async (_, situation, expected) => {
    expect(await advice(situation)).toEqual(expected);
  });

  it.each<[string, string[]]>([
    ["db", []],
    ["none", []],
    ["internet:443", []],
    ["internet:80/udp", []],
    ["172.19.0.0/16", []],
    ["internet:80", ALLOW],
    ["192.168.1.7", ALLOW],
    ["203.0.113.0/24", ALLOW],
  ])("only asks for the clients of weft.ingress: %s", async (list, expected) => {
    const entrances = [LAN, { interfaceName: "br-0123456789ab", cidr: "172.19.0.1/16", isUplink: false }];
    expect(await advice({ entrances, ingress: list })).toEqual(expected);
    expect(await advice({ entrances, after: network("weft", { "weft.ingress": list }) })).toEqual(expected);
  });

  it("joins the closed ports of a range, and tells UDP from TCP", async () => {
    const ports = Object.fromEntries([5000, 5001, 5002, 5003].map((port) => [`${port}/udp`, [{ HostPort: String(port) }]]));
    const rules = withUfw(allow("-p udp -m udp --dport 5002"), allow("-p tcp -m tcp --dport 5000"));
    expect(await advice({ ports, rules })).toEqual(["ufw allow 5000:5001/udp", "ufw allow 5003/udp"]);
  });

  it("ignores what Docker has written for a bridge whose name stays", async () => {
    const [before, after] = [BRIDGE, GATEWAY].map((one) => ({ ...one, interfaceName: "br-shop" })) as [NetworkState, NetworkState];
    const since28 = withUfw("DOCKER-FORWARD -j DOCKER", "DOCKER ! -i br-shop -o br-shop -j DROP");
    const until27 = ["FORWARD -j DOCKER-ISOLATION-STAGE-1", "FORWARD -o br-shop -j DOCKER", ...UFW];
    for (const rules of [since28, until27]) {
      expect(await advice({ before, after, rules })).toEqual(ALLOW);
      expect(await advice({ before, after, rules: [...rules, allow(PORT)] })).toEqual([]);
    }
  });

  it("names the subnet where no rule of INPUT would help", async () => {
    const route = ["ufw route allow to 172.18.0.0/16 port 80 proto tcp"];
    const routed = "ufw-user-forward -d 172.18.0.0/16 -p tcp -m tcp --dport 80 -j ACCEPT";
    // With its nftables backend, Docker has no rules here.
    expect(await advice({ before: WEFT, after: BRIDGE, rules: [...UFW, allow(PORT)] })).toEqual(route);
    expect(await advice({ before: WEFT, after: BRIDGE, rules: [...UFW, allow(PORT), routed] })).toEqual([]);
    expect(await advice({ after: WEFT, addsChains: false })).toEqual(route);
  });
});

describe("with iptables", () => {
  const rejecting = [...DOCKER, "INPUT -j REJECT", "FORWARD -j REJECT"];
  const opening = "-I INPUT -p tcp --dport 8080 -j ACCEPT";

  it("only minds a final REJECT in INPUT if FORWARD has one too", async () => {
    expect(await advice({ rules: rejecting })).toEqual([`iptables ${opening}`]);
    expect(await advice({ rules: rejecting.slice(0, -1) })).toEqual([]);
  });

  it("judges IPv6 by itself, if the host has it", async () => {
    const dual = { before: { ...BRIDGE, ipv6: true }, after: { ...GATEWAY, ipv6: true }, rules6: rejecting };
    const opened = [`INPUT ${PORT} -j ACCEPT`, ...rejecting];
    expect(await advice({ ...dual, rules: opened, entrances: [LAN, IPV6] })).toEqual([`ip6tables ${opening}`]);
    expect(await advice({ ...dual, rules: opened })).toEqual([]);
    const limited = [`INPUT -s 192.168.1.0/24 ${PORT} -j ACCEPT`, ...rejecting];
    expect(await advice({ ...dual, rules: limited, entrances: [LAN, IPV6] })).toEqual(DELIBERATE);
  });

  it("exempts IPv6 clients from DOCKER-USER once docker-proxy no longer relays them", async () => {
    const rules6 = [...DOCKER, `INPUT ${PORT} -j ACCEPT`, "DOCKER-USER -i eth0 -j DROP"];
    expect(await advice({ before: WEFT, after: { ...WEFT, ipv6: true }, rules6, entrances: [LAN, IPV6] })).toEqual([
      "ip6tables -I DOCKER-USER 1 -p tcp -m conntrack --ctstate DNAT --ctorigdstport 8080 -j RETURN",
    ]);
  });
});

describe("with nftables", () => {
  it("finds a pattern that the interface of a cluster's network doesn't match", async () => {
    const after = plannedState({ ...WEFT, spansHosts: true, subnets: [] });
    const rule = "ct status dnat meta l4proto tcp ct original proto-dst 8080 accept";
    const forward = (...rules: string[]): BaseChain => nft("inet mine", "forward", ...rules, 'oifname "br-*" accept');
    expect(await advice({ rules: [], after: WEFT, forward: forward() })).toEqual([]);
    expect(await advice({ rules: [], after, forward: forward() })).toEqual([`nft insert rule inet mine forward ${rule}`]);
    expect(await advice({ rules: [], after, forward: forward(rule) })).toEqual([]);
  });

  it("opens firewalld for docker-proxy, or for translated connections if it is strict", async () => {
    const proxied = { rules: [], settings: { hasFirewall: false } };
    const [open, strict] = [nft("inet firewalld", "filter_FORWARD", "ct status dnat accept"), nft("inet firewalld", "filter_FORWARD")];
    expect(await advice({ rules: [], forward: open })).toEqual([]);
    expect(
      await advice({ ...proxied, before: GATEWAY, after: BRIDGE, forward: open, input: nft("inet firewalld", "filter_INPUT") }),
    ).toEqual(["firewall-cmd --permanent --add-port=8080/tcp && firewall-cmd --reload"]);
    const option = "--add-forward-port=port=8080:proto=tcp:toport=80:toaddr=172.18.0.2";
    expect(await advice({ ...proxied, forward: strict })).toEqual([`firewall-cmd ${option} && firewall-cmd --permanent ${option}`]);
  });
});
