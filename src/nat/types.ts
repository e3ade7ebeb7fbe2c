// What the host has to do for the networks that it routes, as plain data. Drivers and the controller compute it from records, and rules.ts
// turns it into rules. It contains no names of sandboxes or networks.

import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import type { Protocol } from "../net/port-spec.ts";
import type { SecondPort } from "../net/second-port.ts";
import type { SocketAddress } from "../net/socket-address.ts";
import type { ClosedPort } from "./bridge-closures.ts";
import type { ConfinedPort } from "./bridge-guard.ts";

/**
 * How one address family of a network is connected to the outside (com.docker.network.bridge.gateway_mode_ipv4, _ipv6):
 *   nat              outgoing packets get the host's address, and published ports are translated. No other packets come in
 *   nat-unprotected  the same, but clients with a route to the sandboxes can reach all their ports
 *   routed           nothing is translated. Clients reach published ports at the sandboxes' own addresses
 *   isolated         the host has no address on the network
 */
export type GatewayMode = "nat" | "nat-unprotected" | "routed" | "isolated";

export interface NatFamily {
  /** "10.0.0.0/24" */
  readonly subnet: string;
  /** The parts of it that contain this host's sandboxes. Absent: all of it. */
  readonly ranges?: readonly string[];
  readonly mode: GatewayMode;
  /** Whether outgoing packets get another source address, in modes that translate. */
  readonly masquerade: boolean;
  /** That source address; null: the address of the outgoing interface. */
  readonly source: string | null;
}

export interface NatNetwork {
  /** The gateway's interface on the host. */
  readonly interfaceName: string;
  /** The host's interface for packets to the parts of the subnet that other hosts have. Absent: there are none. */
  readonly transitName?: string;
  /** The only interface that it exchanges packets with, apart from networks with the same one. All pass there. Absent: any interface. */
  readonly parent?: string;
  /** Whether its sandboxes reach each other through the host, so that clients of translated ports keep their address. */
  readonly keepsCallers?: boolean;
  /** Whether the host forwards its packets back into it, if they are for a subnet behind one of its sandboxes. */
  readonly routesBack?: boolean;
  /** Nothing is forwarded to or from it. */
  readonly internal: boolean;
  /** Whether other hosts are on it too. They only know this host by its own addresses. */
  readonly spansHosts?: boolean;
  /** Whether sandboxes of other hosts are also on it. They only reply, and open no connections to this host or through it. */
  readonly isShared?: boolean;
  /** The prefixes from which clients with a route can reach all ports. Absent: none. */
  readonly exposed?: readonly string[];
  readonly ipv4: NatFamily | null;
  readonly ipv6: NatFamily | null;
}

/** A property of IPv4, IPv6, or both. */
export interface Families {
  readonly ipv4: boolean;
  readonly ipv6: boolean;
}

/** The host's interfaces that forward because of our networks, except gateways. */
export interface Opened {
  readonly ipv4: readonly string[];
  /** "all" if the kernel has one switch for all interfaces, including new ones. */
  readonly ipv6: readonly string[] | "all";
  /** The kernel's bridges, if any interface is open. With br_netfilter, frames within a bridge appear among forwarded packets. */
  readonly bridges: readonly string[];
  /** Absent: all bridges and veths lead to guests. */
  readonly uplinks?: Uplinks;
}

/** The bridges and veths that lead to other machines, not only to containers and virtual machines of this host. */
export interface Uplinks {
  /** Those that contain a NIC, a bond, a VLAN or a tunnel. */
  readonly bridges: readonly string[];
  /** Whether the host has no NIC, because it is a container itself. */
  readonly areVeths: boolean;
}

/** `count` ports of the host, beginning with `hostPort`. */
export interface HostPort {
  readonly protocol: Protocol;
  /** "0.0.0.0" and "::" mean all of the host's addresses. */
  readonly hostAddress: string;
  readonly hostPort: number;
  readonly count: number;
  /** Whether the container's engine binds them too. Absent: no other program does. */
  readonly isShared?: boolean | undefined;
}

/** A sandbox's address on a network that the host routes. */
export interface SandboxAddress {
  readonly interfaceName: string;
  readonly address: string;
}

/** Published ports, which lead to as many ports of a sandbox, starting at `targetPort`. */
export interface Publication extends HostPort {
  readonly family: 4 | 6;
  /** The gateway's interface of the network through which the sandbox is reached. */
  readonly interfaceName: string;
  readonly mode: GatewayMode;
  readonly target: string;
  readonly targetPort: number;
  /** All addresses of the sandbox in this family. Connections to any of them continue. Absent: only `target`. */
  readonly addresses?: readonly SandboxAddress[];
  /** Set for the port of a sleeping container, which returns to its engine. Connections continue then. */
  readonly isLent?: true;
  /** Set for Compose's `ports:`, which Docker's bridge would open past the host's firewall. */
  readonly isOfDocker?: true;
  /** Set if IPv6 clients with a link-local address may be relayed, which gives them the host's address (link-local.ts). */
  readonly relaysLinkLocal?: true;
}

/** IPv6 ports of the host that lead to a sandbox without IPv6. Sockets relay them, because rules can't translate between families. */
export interface RelayedPorts extends HostPort {
  readonly target: string;
  readonly targetPort: number;
  /** As in `Publication`. */
  readonly addresses?: readonly SandboxAddress[];
  /** The subnets from which new clients are accepted, besides the host's own. Absent: all are. */
  readonly admitted?: readonly string[];
}

/** `count` ports that only admit some clients (gates.ts). */
export interface Gate {
  readonly protocol: Protocol;
  /** As in `HostPort`, or a sandbox's own address in routed mode. */
  readonly address: string;
  readonly port: number;
  readonly count: number;
  /** The clients' subnets, in both families. The host's own programs always pass. */
  readonly admitted: readonly string[];
  /** Set if others may be admitted in a moment. Their new connections are dropped, so that TCP retries them. */
  readonly isPending?: true;
}

/** An address of a sandbox on this host, on a network that other hosts' sandboxes share. */
export interface OwnAddress {
  readonly address: string;
  /** Whether answers to the outside come back through this host, because the sandbox has its default route there. */
  readonly returns: boolean;
}

/** The part of a network on another host, and on which of this host's interfaces packets come from there, apart from `transitName`. */
export interface NearRange {
  /** "10.244.1.0/24" */
  readonly range: string;
  readonly uplink: string;
  /** The gateway's interface of the network. */
  readonly interfaceName: string;
  /** Another firewall drops these packets. */
  readonly isShut?: boolean;
}

/** An address of a sandbox that shares the MAC of one of the host's interfaces. */
export interface Station {
  readonly parent: string;
  readonly address: string;
}

/** An address of a sandbox, and the one of the host with which its packets leave. */
export interface Departure {
  readonly from: string;
  readonly as: string;
}

/** Packets from one address to another, and what one of the two becomes. */
export interface Rewrite {
  readonly from: string;
  readonly to: string;
  readonly as: string;
}

/** The source that the host's own programs get on their way to a front door. */
export interface ProgramRewrite extends Omit<Rewrite, "from"> {
  /** The host's addresses or subnets that are replaced. Absent: all. */
  readonly from?: readonly string[];
}

/** The address that docker-proxy has for a container, and the container's real one. */
export interface Stub {
  readonly address: string;
  readonly target: string;
}

/** Docker's containers whose outbound traffic passes the host's firewall, as on Docker's bridge. */
export interface DockerSource {
  /** The gateway's interface. */
  readonly interfaceName: string;
  /** Null: all, because the network was created for Docker. */
  readonly address: string | null;
}

export interface NatPlan {
  /** The gateways that belong in firewalld's zone for Docker. Absent: there are none. */
  readonly dockerGateways?: readonly string[];
  /** The targets of Docker's ports, each with the interface of another network that its container is on. Absent: there are none. */
  readonly beside?: readonly SandboxAddress[];
  /** The targets of published ports that see clients from this host's other networks as their gateway. Absent: there are none. */
  readonly masqueraded?: readonly string[];
  /** The bridges of Docker up to version 27. Absent: there are none. */
  readonly dockerBridges?: readonly string[];
  /** Set if firewalld rejects translated connections that it doesn't know (strict-ports.ts). */
  readonly isStrict?: true;
  /** Absent: there are none. */
  readonly confined?: readonly ConfinedPort[];
  /** Absent: there are none. */
  readonly dockerSources?: readonly DockerSource[];
  /** Absent: there are none. */
  readonly stubs?: readonly Stub[];
  /** Absent: there are none. */
  readonly gates?: readonly Gate[];
  /** Ports of Docker that only this host's programs may use. Absent: there are none. */
  readonly unproxied?: readonly HostPort[];
  /** The ports at which only docker-proxy serves containers. They need no rules, but INPUT may close them. */
  readonly proxied?: readonly HostPort[];
  /** Absent: there are none. */
  readonly stations?: readonly Station[];
  /** Absent: all sandboxes leave as their networks say. */
  readonly departures?: readonly Departure[];
  /** New sources for packets to the cluster's front door. Absent: there are none. */
  readonly standIns?: readonly Rewrite[];
  /** Absent: there is no front door. */
  readonly programs?: readonly ProgramRewrite[];
  /** New destinations for packets to the front door's ports on other hosts. Absent: there are none. */
  readonly detours?: readonly Rewrite[];
  /** Absent: no such packets arrive. */
  readonly near?: readonly NearRange[];
  /** Absent: no network is shared with other hosts' sandboxes. */
  readonly own?: readonly OwnAddress[];
  /** Where other hosts receive VXLAN from this one, without duplicates. Absent: nowhere. */
  readonly tunnels?: readonly SocketAddress[];
  /** Where this host receives VXLAN. Absent: no other host sends any. */
  readonly tunnelEnds?: readonly SocketAddress[];
  /** This host's second port. Absent: it isn't in a cluster. */
  readonly secondPort?: SecondPort;
  /** The second ports of the cluster's hosts that have them, without duplicates. Absent: there are none. */
  readonly secondPorts?: readonly SocketAddress[];
  /** Where other hosts of the cluster are reached over TCP, without duplicates. Sandboxes can't connect there. Absent: there are none. */
  readonly calls?: readonly SocketAddress[];
  /** Addresses whose sandboxes identify clients by address. Absent: there are none. */
  readonly judging?: readonly string[];
  /** The addresses by which these sandboxes recognise this host's programs. Absent without `judging`. */
  readonly hostAddresses?: readonly string[];
  /** More addresses from which sandboxes can send through the host. Absent: there are none. */
  readonly sources?: readonly string[];
  /** The TCP port at which other hosts reach this one. Absent or null: it isn't in a cluster. */
  readonly callPort?: number | null;
  /** The addresses that other hosts use to reach this one. Absent: it has none. */
  readonly source?: { readonly ipv4: string | null; readonly ipv6: string | null };
  readonly networks: readonly NatNetwork[];
  readonly publications: readonly Publication[];
  readonly relays: readonly RelayedPorts[];
}

/** A port at which a program waits for clients. */
export interface ListeningPort {
  readonly protocol: Protocol;
  /** Null: all addresses. */
  readonly hostAddress: string | null;
  readonly hostPort: number;
}

/** What another firewall blocks: all traffic of these gateways, or one published port behind them. */
export interface Blocked {
  readonly interfaceNames: readonly string[];
  readonly port?: Pick<Publication, "protocol" | "hostPort">;
  readonly warning: Diagnostic;
  /** Set if only the domains behind the port show the warning: a rule closes it on purpose, or there are too many warnings. */
  readonly isQuiet?: true;
}

/** One address of a sandbox on this host. */
export interface Sender {
  readonly id: string;
  readonly name: string;
  readonly mac: string;
  readonly address: string;
  /** The addresses and subnets in its own allowlist. Those of its networks may come from other hosts, and aren't included. */
  readonly named: readonly {
    readonly prefix: string;
    readonly protocol: Protocol | "any";
    readonly first: number;
    readonly last: number;
  }[];
}

/** The host's part in routed networks. */
export interface HostNat {
  /** What the host's kernel can't do for networks, with the reasons. */
  readonly warnings: readonly Diagnostic[];
  /** Set if the kernel lacks the rules for `NatPlan.confined`. */
  readonly isUnconfined?: boolean;
  /** Set while the host leaves the published ports of the cluster's services to other hosts. */
  readonly skipsClusterPorts?: boolean;
  /** Updates `warnings` with the rules of other programs, which are otherwise only read at audits. */
  refreshWarnings?(): Promise<void>;
  /** Their warnings are among `warnings`, unless they are quiet. */
  readonly blocked?: readonly Blocked[];
  /** Makes the host carry out `plan`. If several calls come at the same time, only the last plan is applied. */
  apply(plan: NatPlan): Promise<void>;
  /** Replaces the closed ports of Docker's bridges. Reports whether the kernel has accepted the rules. */
  closeBridgePorts?(ports: readonly ClosedPort[]): Promise<boolean>;
  /** Call this after `apply` when a gateway's interface was created or recreated. */
  interfaceMade(interfaceName: string): Promise<void>;
  /**
   * Throws ADDRESS_IN_USE if another program uses one of the ports. Otherwise keeps other programs from binding them, as far as possible,
   * until a plan without them is applied. `isProbe`: it only checks them.
   */
  reserve(ports: HostPort, isProbe?: boolean): Promise<void>;
  /** Ends the connections of addresses that sandboxes release. */
  forget(addresses: readonly string[]): Promise<void>;
  /** Candidates for ports that the user didn't choose, in the order in which to try them. */
  ephemeralPorts(): Iterable<number>;
  /** The ports at which programs on the host wait for clients, this daemon included. */
  listeners(): Promise<readonly ListeningPort[]>;
}
