// Rulesets with every chain, set and kind of rule, for checking that a libnftables accepts them before a network needs them. They come from
// the functions that write the real ones, and never reach the kernel.
import { withLabels } from "./anchor.ts";
import { CLOSURES, type ClosedPort } from "./bridge-closures.ts";
import { GUARD, guardRules } from "./bridge-guard.ts";
import { replacement, rulesOf } from "./rules.ts";
import type { NatNetwork, NatPlan, Opened } from "./types.ts";

function network(n: number, source: string | null = null): NatNetwork {
  const family = (subnet: string) => ({ subnet, ranges: [subnet], mode: "nat", masquerade: true, source: null }) as const;
  return { interfaceName: `br-${n}`, internal: false, ipv4: { ...family(`10.0.${n}.0/24`), source }, ipv6: family(`fd00:${n}::/64`) };
}

const [interfaceName, address, host] = ["br-1", "10.0.1.2", "192.0.2.1"];
const peer = { address: "192.0.2.2", port: 4789 };
const port = { protocol: "tcp", hostAddress: "0.0.0.0", hostPort: 8080, count: 1 } as const;

export const SAMPLE_OPENED: Opened = { ipv4: ["eth0"], ipv6: ["eth0"], bridges: ["docker0"] };

const SAMPLE_CLOSED: ClosedPort = {
  interfaceName: "veth0",
  addresses: ["172.17.0.2/16", "fd00::2/64"],
  directions: ["egress", "ingress"],
  published: ["0.0.0.0", "::", "192.0.2.1", "2001:db8::1"].map((hostAddress) => ({ protocol: "tcp", hostAddress, hostPort: 8080 })),
};

/** A new field of plans doesn't compile without a value here. */
export const SAMPLE_PLAN: Required<Omit<NatPlan, "isStrict">> = {
  networks: [
    { ...network(1), routesBack: true, exposed: ["198.51.100.0/24"] },
    { ...network(2), transitName: "rt-2", keepsCallers: true },
    { ...network(3), spansHosts: true, isShared: true },
    { ...network(4, host), parent: "eth0", ipv6: { ...network(4).ipv6!, mode: "routed" } },
  ],
  publications: [{ ...port, family: 4, interfaceName, mode: "nat", target: address, targetPort: 80 }],
  relays: [],
  dockerGateways: [interfaceName],
  beside: [{ interfaceName, address }],
  masqueraded: [address],
  dockerBridges: ["docker0"],
  confined: [{ interfaceName: "veth0", addresses: ["172.17.0.2/16", "fd00::2/64"] }],
  dockerSources: [{ interfaceName, address }],
  stubs: [{ address: "172.18.0.2", target: address }],
  unproxied: [port],
  gates: [
    { protocol: "tcp", address: "0.0.0.0", port: 8080, count: 1, admitted: ["10.0.0.0/8", "192.168.0.0/16"] },
    { protocol: "tcp", address: "fd00:4::2", port: 80, count: 2, admitted: [], isPending: true },
    { protocol: "udp", address: "0.0.0.0", port: 5353, count: 1, admitted: [] },
  ],
  proxied: [],
  stations: [{ parent: "eth0", address: "192.0.2.3" }],
  departures: [{ from: address, as: host }],
  standIns: [{ from: address, to: "10.0.3.9", as: "248.1.0.1" }],
  programs: [{ to: "10.0.3.9", as: "248.1.0.0" }],
  detours: [{ from: address, to: peer.address, as: "10.0.3.9" }],
  near: [{ range: "10.0.2.128/25", uplink: "eth0", interfaceName: "br-2", isShut: true }],
  own: [{ address: "10.0.3.2", returns: true }],
  tunnels: [peer],
  tunnelEnds: [{ ...peer, address: host }],
  secondPort: { port: 4790, first: 4789, cookie: 1 },
  secondPorts: [peer],
  calls: [peer],
  judging: [address],
  hostAddresses: [host],
  sources: ["198.51.100.2"],
  callPort: 7946,
  source: { ipv4: host, ipv6: null },
};

/** `linux`: the kernel's version, if it isn't this host's. */
export function sampleRulesets(linux?: number): string[] {
  const plans: NatPlan[] = [SAMPLE_PLAN, { ...SAMPLE_PLAN, isStrict: true }];
  return [
    ...plans.map((plan) => replacement(withLabels(rulesOf(plan, SAMPLE_OPENED, linux)))),
    guardRules(GUARD, SAMPLE_PLAN.confined),
    guardRules(CLOSURES, [SAMPLE_CLOSED]),
  ];
}
