// The kinds of routers that people have before their laptops, as RFC 4787 describes what differs between them: which port a laptop's datagrams get
// outside, and who may answer there. Each is a few rules for the kernel's NAT. Debian's client for STUN (stun.ts) tells them apart by itself.
//
// The router has the laptop at its interface in0, and the others at out0.

export interface NatKind {
  /** Completes the phrase "a router ...". */
  readonly of: string;
  /** Absent: it doesn't translate addresses. */
  readonly masquerade?: string;
  /** The senders that reach the laptop's port without having received anything from it, as an nftables expression. Absent: none. */
  readonly admits?: "address" | "anybody";
  /** What else it blocks, as rules for outgoing packets. */
  readonly forbids?: readonly string[];
  /** How Debian's `stun` describes it, and the description with a server on UDP port 4500 if that differs. */
  readonly stun: string;
  readonly stunAtEspPort?: string;
}

export const NAT_KINDS = {
  changes: {
    of: "that gives a laptop another port for each destination, as those of many companies and mobile networks",
    masquerade: "to :20000-60000 fully-random",
    stun: "Dependent Mapping, random port",
  },
  keeps: {
    of: "that keeps the laptop's port, and lets only those in to whom it has sent, as Linux does at home",
    masquerade: "",
    stun: "Independent Mapping, Port Dependent Filter, preserves ports",
  },
  anyport: {
    of: "that keeps the port, and lets all ports of a known address in",
    masquerade: "",
    admits: "address",
    stun: "Independent Mapping, Address Dependent Filter, preserves ports",
  },
  anybody: {
    of: "that keeps the port, and lets everybody in there",
    masquerade: "",
    admits: "anybody",
    stun: "Independent Mapping, Independent Filter, preserves ports",
  },
  firewall: {
    of: "that translates nothing, and lets only answers in",
    stun: "Firewall",
  },
  shut: {
    of: "that lets no UDP out to port 4500",
    masquerade: "",
    forbids: ["udp dport 4500 drop"],
    stun: "Independent Mapping, Port Dependent Filter, preserves ports",
    stunAtEspPort: "Blocked or could not reach STUN server",
  },
} as const satisfies Readonly<Record<string, NatKind>>;

export type NatKindName = keyof typeof NAT_KINDS;

/** How long the kernel remembers a UDP connection that was answered. */
const KNOWN = "timeout 120s";

/** nft input that turns a host into such a router for the laptop with this address. Any earlier connections are forgotten. */
export function rulesOf(name: NatKindName, laptop: string): string {
  const kind: NatKind = NAT_KINDS[name];
  const key = kind.admits === "address" ? "ipv4_addr . inet_service" : "inet_service";
  const [there, here] = kind.admits === "address" ? ["ip daddr . udp sport", "ip saddr . udp dport"] : ["udp sport", "udp dport"];
  return [
    ...[
      "add table ip nat",
      "delete table ip nat",
      "add table ip nat",
      "add table inet guard",
      "delete table inet guard",
      "add table inet guard",
    ],
    // A router that answers strangers itself remembers them. It must then use another port when the laptop sends to them.
    "add chain inet guard input { type filter hook input priority 0; }",
    'add rule inet guard input iifname "out0" ct state new drop',
    "add chain inet guard forward { type filter hook forward priority 0; }",
    'add rule inet guard forward iifname "out0" ct state new ct status & dnat != dnat drop',
    ...(kind.forbids ?? []).map((rule) => `add rule inet guard forward iifname "in0" ${rule}`),
    "add chain ip nat post { type nat hook postrouting priority 100; }",
    ...(kind.masquerade === undefined
      ? []
      : [
          `add rule ip nat post oifname "out0" meta l4proto { tcp, udp } masquerade ${kind.masquerade}`,
          'add rule ip nat post oifname "out0" masquerade',
        ]),
    ...(kind.admits === undefined
      ? []
      : [
          `add set ip nat known { type ${key}; flags dynamic, timeout; }`,
          "add chain ip nat forward { type filter hook forward priority 10; }",
          `add rule ip nat forward iifname "in0" meta l4proto udp update @known { ${there} ${KNOWN} }`,
          "add chain ip nat pre { type nat hook prerouting priority -100; }",
          `add rule ip nat pre iifname "out0" meta l4proto udp ${here} @known dnat to ${laptop}`,
        ]),
    "",
  ].join("\n");
}
