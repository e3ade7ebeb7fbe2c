// Published ports as other programs on the host see them. To find out whether a port is free, the daemon binds it. It then holds a single
// port with a socket as long as it is published, so no program can bind the port and then receive nothing. Ranges aren't held, because they
// would need a descriptor for each port: the kernel's lists of sockets are checked when a range is published. Ports of podman's containers
// aren't held either, because podman does that itself, after the network is created.
//
// Held sockets receive no traffic, because the rules redirect it earlier, even for loopback addresses. The exception is IPv6 ports of a
// sandbox that only has IPv4, which rules can't translate. Their sockets relay the traffic, and every port of a range has one. Link-local
// clients are relayed too (link-local.ts). The addon owns all of these sockets (native/src/relay), and relays in a separate thread.

import { readdirSync, readlinkSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { addressInUse, exhausted, unavailable, WeftError } from "../base/errors.ts";
import { readText } from "../base/read-text.ts";
import { someOf } from "../base/text.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { addressBytes, parseAddress } from "../net/address.ts";
import type { PortRange } from "../net/port-spec.ts";
import { commonSubnets } from "../net/prefix.ts";
import type { SocketAddress } from "../net/socket-address.ts";
import { ANYWHERE, bracketed, isIpv6 } from "../net/text.ts";
import type { Native } from "../ports/native.ts";
import { descriptorLimit } from "../system/limits.ts";
import { difference } from "./change-set.ts";
import { gatesAt } from "./gates.ts";
import { LINK_LOCAL } from "./link-local.ts";
import { byProgram, sockets } from "./listeners.ts";
import { translates } from "./rules.ts";
import type { Gate, HostPort, Publication, RelayedPorts, SandboxAddress } from "./types.ts";

export type PortHolder = Pick<Native, "holdPort" | "leadPort" | "releasePort" | "limitRelays">;

interface Held {
  readonly port: HostPort;
  /** The addon's number for the socket. */
  readonly handle: number;
}

/** A published port that can't be held, usually because another program uses it. */
export interface Lost extends HostPort {
  readonly reason: string;
}

/** A port that should be held. */
interface Wanted {
  readonly port: HostPort;
  readonly place: SocketAddress | null;
  /** The sandbox's addresses that it is relayed to. */
  readonly addresses: readonly SandboxAddress[];
  readonly admitted?: readonly string[] | undefined;
  /** Whether rules take the port's clients, even if another program has bound it. */
  readonly isTranslated?: true;
}

const SCTP_TRACKING = "/proc/sys/net/netfilter/nf_conntrack_sctp_timeout_established";
const DEFAULT_EPHEMERAL: PortRange = { first: 32768, last: 60999 };
/** TCP connections and UDP clients that can be relayed at the same time, if the limit of descriptors allows it. */
const RELAYED_MAX = 1024;
/** As long as in Docker's proxy. */
const UDP_IDLE_MS = 90_000;

const keyOf = ({ protocol, hostAddress, hostPort }: HostPort): string => `${protocol} ${hostAddress} ${hostPort}`;
const shown = ({ protocol, hostAddress, hostPort }: HostPort): string => `${bracketed(hostAddress)}:${hostPort}/${protocol}`;

export class HostPorts {
  readonly #native: PortHolder;
  readonly #held = new Map<string, Held>();
  /** Keys of held ports, by port number. */
  readonly #byNumber = new Map<number, Set<string>>();
  readonly #mostHeld: number;
  readonly #wantedOf: (port: Publication) => Wanted[];
  /** The arguments of the last call of `follow`, and the ports that should be held for it. */
  #followed: { readonly publications: readonly Publication[]; readonly relays: readonly RelayedPorts[] } = { publications: [], relays: [] };
  readonly #wanted = new Map<string, Wanted>();
  /** Keys of ports taken or released since the last change, so that they differ from #wanted. */
  readonly #unsettled = new Set<string>();
  /** Keys of wanted ports that couldn't be held. Every change retries them. */
  readonly #lost = new Set<string>();
  /** Those of them that another program has. */
  readonly #taken = new Set<string>();
  /** Relays apply them too, because they start before the rules are set. */
  #gates: readonly Gate[] = [];
  #lastEphemeral = 0;

  /**
   * `files` is how many files the daemon may open. Held ports may use half of them, and relayed connections a quarter. `areOutside`: the
   * ports are in a different namespace from the rules, so all of them are relayed.
   */
  constructor(native: PortHolder, files = descriptorLimit(), areOutside = false) {
    this.#native = native;
    this.#wantedOf = areOutside ? singly : single;
    this.#mostHeld = Math.floor(files / 2);
    native.limitRelays(Math.min(RELAYED_MAX, Math.floor(files / 8)), UDP_IDLE_MS);
  }

  /** Throws ADDRESS_IN_USE if another program uses one of the ports. A single port is held from then on. */
  reserve(wish: HostPort): void {
    if (wish.protocol === "sctp") requireSctp();
    else this.#take(wish);
  }

  /** Checks a port like `reserve`, but releases it at once, because its owner may be about to bind it. */
  probe(wish: HostPort): void {
    const key = keyOf(wish);
    const wasHeld = this.#held.has(key);
    this.reserve(wish);
    const held = this.#held.get(key);
    if (held !== undefined && !wasHeld) this.#release(key, held);
  }

  #take(wish: HostPort): void {
    this.#giveUp(wish);
    const isHeld = wish.count === 1 && !wish.isShared;
    if (!isHeld) refuseUsed(wish, (hostPort) => this.#held.has(keyOf({ ...wish, hostAddress: "::", hostPort })));
    if (!isHeld || this.#held.has(keyOf(wish))) return;
    try {
      this.#hold(wish);
    } catch (error) {
      if (error instanceof WeftError) throw error;
      const { code, message } = error as NodeJS.ErrnoException;
      // A host without IPv6 has no such port, so no program can use it.
      if (wish.hostAddress === "::" && code === "EAFNOSUPPORT") return;
      const what = `failed to bind host port ${shown(wish)}`;
      if (code === "EADDRINUSE") throw addressInUse(`${what}: ${byProgram(wish.hostPort)}`);
      if (code === "EADDRNOTAVAIL") {
        const allow = `sysctl net.ipv${isIpv6(wish.hostAddress) ? 6 : 4}.ip_nonlocal_bind=1`;
        throw addressInUse(
          `${what}: cannot assign requested address: use an address of this host. Behind a NAT, as in a cloud, use its private address or none: traffic to the public address arrives there. If the host gets this address later, as a standby, run \`${allow}\``,
        );
      }
      throw unavailable(`${what}: ${message}`);
    }
  }

  /**
   * Holds exactly these ports, and starts relays where they are needed. Returns the ports that can't be held and weren't returned by an
   * earlier call.
   */
  follow(publications: readonly Publication[], relays: readonly RelayedPorts[], gates: readonly Gate[] = []): Lost[] {
    const published = difference(this.#followed.publications, publications);
    const relayed = difference(this.#followed.relays, relays);
    this.#followed = { publications, relays };
    const changed = new Set([...this.#unsettled, ...this.#lost, ...this.#followGates(gates)]);
    for (const { port } of [...published.gone.flatMap(this.#wantedOf), ...relayed.gone.flatMap(singly)]) {
      this.#wanted.delete(keyOf(port));
      changed.add(keyOf(port));
    }
    for (const one of [...published.come.flatMap(this.#wantedOf), ...relayed.come.flatMap(singly)]) {
      this.#wanted.set(keyOf(one.port), one);
      changed.add(keyOf(one.port));
    }
    for (const key of changed) {
      if (this.#wanted.has(key)) continue;
      this.#lost.delete(key);
      this.#taken.delete(key);
      const held = this.#held.get(key);
      if (held !== undefined) this.#release(key, held);
    }
    const lost = [...changed].flatMap((key) => {
      const wanted = this.#wanted.get(key);
      return wanted === undefined ? [] : this.#settle(key, wanted);
    });
    this.#unsettled.clear();
    return lost;
  }

  /** Returns the keys of the ports whose gates have changed. */
  #followGates(gates: readonly Gate[]): string[] {
    const before = this.#gates;
    this.#gates = gates;
    if (isDeepStrictEqual(before, gates)) return [];
    const changed = [...this.#held].filter(([, { port }]) => !isDeepStrictEqual(gatesAt(before, port), gatesAt(gates, port)));
    return changed.map(([key]) => key);
  }

  /** Warns of the published ports that a program has taken while no daemon held them. */
  get warning(): Diagnostic | null {
    const ports = [...new Set([...this.#taken].flatMap((key) => this.#wanted.get(key)?.port.hostPort ?? []))].sort((a, b) => a - b);
    if (ports.length === 0) return null;
    const advice = remedy`${command(`ss -lntup sport = :${ports[0]}`)} shows it. Give one of them another port; the front door has the settings door.httpPort and door.httpsPort`;
    return diagnostic(
      "port-hides-program",
    )`Weft publishes port ${someOf(ports.map(String))}, so the program that listens there gets no clients: ${advice}`;
  }

  /** Holds those that are free again. */
  retry(): void {
    for (const key of [...this.#taken]) if (this.#wanted.has(key)) this.#settle(key, this.#wanted.get(key)!);
  }

  #settle(key: string, { port, place, addresses, admitted, isTranslated }: Wanted): Lost[] {
    const isKnown = this.#lost.has(key);
    // At the limit, each change would otherwise fail again for thousands of ports.
    if (isKnown && this.#held.size >= this.#mostHeld) return [];
    this.#taken.delete(key);
    try {
      if (!this.#held.has(key)) this.#hold(port);
      const kept = addresses.map(({ address }) => address);
      const lists = [...(admitted === undefined ? [] : [admitted]), ...gatesAt(this.#gates, port).map((gate) => gate.admitted)];
      const clients = lists.length === 0 ? undefined : lists.reduce(commonSubnets);
      this.#native.leadPort(this.#held.get(key)!.handle, place?.address ?? null, place?.port ?? 0, kept, clients);
      this.#lost.delete(key);
      return [];
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      // A host without IPv6 has no such port, so no program can use it.
      if (port.hostAddress === "::" && code === "EAFNOSUPPORT") return [];
      this.#lost.add(key);
      if (code === "EADDRINUSE" && isTranslated) this.#taken.add(key);
      return isKnown ? [] : [{ ...port, reason: message }];
    }
  }

  /**
   * Candidates for ports that the user didn't choose. A search continues where the last one ended, so a released port isn't reused
   * immediately.
   */
  *ephemeral(): Iterable<number> {
    const { first, last } = ephemeralRange();
    const reserved = reservedPorts();
    const count = last - first + 1;
    const from = this.#lastEphemeral >= first && this.#lastEphemeral < last ? this.#lastEphemeral + 1 - first : 0;
    for (let n = 0; n < count; n++) {
      const port = first + ((from + n) % count);
      if (reserved.some((range) => port >= range.first && port <= range.last)) continue;
      this.#lastEphemeral = port;
      yield port;
    }
  }

  close(): void {
    for (const [key, held] of this.#held) this.#release(key, held);
  }

  /** Releases held ports that overlap with these. The caller has checked that no sandbox publishes them. */
  #giveUp(wish: HostPort): void {
    const last = wish.hostPort + wish.count - 1;
    const numbers =
      wish.count > this.#byNumber.size
        ? [...this.#byNumber.keys()].filter((port) => wish.hostPort <= port && port <= last)
        : Array.from({ length: wish.count }, (_, n) => wish.hostPort + n);
    for (const key of numbers.flatMap((port) => [...(this.#byNumber.get(port) ?? [])])) {
      const one = this.#held.get(key)!;
      const { protocol, hostAddress } = one.port;
      const overlaps = [hostAddress, wish.hostAddress].some((address) => ANYWHERE.includes(address)) || hostAddress === wish.hostAddress;
      if (key === keyOf(wish) && wish.count === 1) continue;
      if (protocol !== wish.protocol || !overlaps || isIpv6(hostAddress) !== isIpv6(wish.hostAddress)) continue;
      this.#release(key, one);
    }
  }

  #hold(wish: HostPort): void {
    const { protocol, hostAddress, hostPort } = wish;
    if (protocol === "sctp") return;
    if (this.#held.size >= this.#mostHeld) {
      throw exhausted(
        `failed to bind host port ${shown(wish)}: the daemon already reserves ${this.#held.size} ports, half of its open file limit: ` +
          "publish a port range on a range of host ports (10000-19999:10000-19999), which needs no reservations, or raise the daemon's limit (LimitNOFILE)",
      );
    }
    const handle = this.#native.holdPort(protocol, hostAddress, hostPort);
    const key = keyOf(wish);
    this.#unsettled.add(key);
    this.#held.set(key, { port: wish, handle });
    this.#byNumber.getOrInsert(hostPort, new Set()).add(key);
  }

  #release(key: string, { handle, port: { hostPort } }: Held): void {
    this.#native.releasePort(handle);
    this.#held.delete(key);
    this.#unsettled.add(key);
    const others = this.#byNumber.get(hostPort);
    others?.delete(key);
    if (others?.size === 0) this.#byNumber.delete(hostPort);
  }
}

/** Ranges aren't held. If nothing is translated, the host's port remains free for its programs. */
function single(port: Publication): Wanted[] {
  if (port.count > 1 || port.isShared || port.protocol === "sctp" || !translates(port)) return [];
  if (!port.relaysLinkLocal) return [{ port, place: null, addresses: [], isTranslated: true }];
  const place = { address: port.target, port: port.targetPort };
  return [{ port, place, addresses: port.addresses ?? [], admitted: [LINK_LOCAL], isTranslated: true }];
}

const singly = ({ protocol, hostAddress, hostPort, count, target, targetPort, addresses = [], admitted }: RelayedPorts): Wanted[] =>
  Array.from({ length: count }, (_, n) => ({
    port: { protocol, hostAddress, hostPort: hostPort + n, count: 1 },
    place: { address: target, port: targetPort + n },
    addresses,
    admitted,
  }));

function requireSctp(): void {
  if (readText(SCTP_TRACKING) === null)
    throw unavailable("SCTP ports can't be published, because this kernel doesn't track SCTP connections (CONFIG_NF_CT_PROTO_SCTP)");
}

/**
 * Throws if a program uses one of the ports. Reads the lists in /proc/net once, however long the range is. `ours` reports whether we hold a
 * port of [::].
 */
function refuseUsed(wish: HostPort, ours: (hostPort: number) => boolean): void {
  const { protocol, hostAddress, hostPort, count } = wish;
  const wantsIpv6 = isIpv6(hostAddress);
  const any = (hex: string): boolean => /^0+$/.test(hex);
  const mine = hexOf(hostAddress);
  let found: ReadonlySet<string> | undefined;
  const engineSockets = (): ReadonlySet<string> => {
    found ??= socketsOfEngines();
    return found;
  };
  for (const file of wantsIpv6 ? [`${protocol}6`] : [protocol, `${protocol}6`]) {
    for (const { address, port, inode } of sockets(file, protocol)) {
      if (port < hostPort || port >= hostPort + count) continue;
      // A socket on [::] usually accepts IPv4 as well, which the lists don't show. Ours don't.
      if (!wantsIpv6 && address.length > mine.length && ours(port)) continue;
      const overlaps = any(address) || (address.length === mine.length && (any(mine) || address === mine));
      if (overlaps && !(wish.isShared && engineSockets().has(inode)))
        throw addressInUse(`failed to bind host port ${shown({ ...wish, hostPort: port })}: ${byProgram(port)}`);
    }
  }
}

/**
 * From version 5.2 on, podman binds a container's ports before it asks for the networks, and its conmon keeps them while the container
 * runs. NixOS starts podman through a wrapper.
 */
const ENGINE_PROGRAMS = ["podman", ".podman-wrapped", "conmon"];

/** The inodes of sockets that container engines have. They are read together, because a range has one for each port. */
function socketsOfEngines(): Set<string> {
  const inodes = new Set<string>();
  for (const pid of readdirSync("/proc")) {
    if (!/^\d+$/.test(pid) || !ENGINE_PROGRAMS.includes(readText(`/proc/${pid}/comm`)?.trim() ?? "")) continue;
    for (const fd of filesOf(pid)) {
      const inode = /^socket:\[(\d+)\]$/.exec(fd)?.[1];
      if (inode !== undefined) inodes.add(inode);
    }
  }
  return inodes;
}

/** The process's open files. Empty if it has ended. */
function filesOf(pid: string): string[] {
  const folder = `/proc/${pid}/fd`;
  try {
    return readdirSync(folder).flatMap((fd) => {
      try {
        return readlinkSync(`${folder}/${fd}`);
      } catch {
        return []; // it has been closed
      }
    });
  } catch {
    return [];
  }
}

const hexOf = (address: string): string => Buffer.from(addressBytes(parseAddress(address))).toString("hex");

/** The ports that the kernel assigns to programs that don't choose one: net.ipv4.ip_local_port_range. */
function ephemeralRange(): PortRange {
  const [first, last] = (readText("/proc/sys/net/ipv4/ip_local_port_range") ?? "").trim().split(/\s+/).map(Number);
  return first && last && first <= last ? { first, last } : DEFAULT_EPHEMERAL;
}

/** net.ipv4.ip_local_reserved_ports: "8080,9000-9100". */
function reservedPorts(): PortRange[] {
  return (readText("/proc/sys/net/ipv4/ip_local_reserved_ports") ?? "")
    .trim()
    .split(",")
    .filter((part) => part !== "")
    .map((part) => part.split("-").map(Number))
    .map(([first = 0, last = first]) => ({ first, last }));
}
