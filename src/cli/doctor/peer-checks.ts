// Checks of the paths to peers. They need a daemon, which names the peers, and send a few small packets and some of the largest size to
// each.
//
// VXLAN has no answers. So a peer's firewall is found from here only if it rejects packets; a firewall that drops them silently is found by
// `weft doctor` on the peer, which reads the rules there. That is only for static peers: between the hosts of a cluster, the daemon knows
// which UDP ports are in use and whether they work, and its diagnostics say so.

import { ESP_UDP_PORT } from "../../../wasm/shared/protocol.ts";
import { systemTimers, within } from "../../base/clock.ts";
import { WeftError } from "../../base/errors.ts";
import { secondPortNumber } from "../../net/second-port.ts";
import { bracketed, isIpv6 } from "../../net/text.ts";
import { innerLength, outerLength } from "../../net/tunnel-length.ts";
import { leastLength, type SendLengths, udpLimit } from "../../net/udp-limit.ts";
import type { EchoOutcome } from "../../ports/native.ts";
import { silentPeer } from "../keys.ts";
import { type Answers, type Check, type Examined, type Finding, type HostAccess, note, type Overlay, problem, problemOf } from "./check.ts";
import { toClosedPort } from "./large-udp.ts";

/** A VXLAN header without a VNI and an empty Ethernet header. Receivers drop it (RFC 7348 section 5); Weft as `vxlan-flags`. */
const EMPTY_VXLAN = new Uint8Array(8 + 14);
/** Keeps a NAT mapping alive, and is otherwise ignored (RFC 3948 section 2.3). */
const NAT_KEEPALIVE = Uint8Array.of(0xff);

/** After three seconds, the kernel reports that no host on the link has the address. */
const REACHED_MS = 3500;
const SEARCH_MS = 500;
/** How many lengths are tried at the same time. Two rounds find the path's MTU to within a few bytes. */
const SEARCHED = 16;
/** The test of large UDP packets takes about four seconds if they are lost. After this time, only the pings count. */
const UDP_MS = 7500;
/** How many hosts get that test. */
const UDP_PEERS = 32;
/** IPv6 needs this MTU (RFC 8200 section 5). */
const MTU_MIN_IPV6 = 1280;
/** An idle peer with the right keys sends something within a minute. */
const FIRST_HEARD_MS = 60_000;

const WIDEN = "for more throughput, raise the MTU on the path";

export const PEER_CHECKS: readonly Check[] = [
  { name: "port of this host", run: ofStaticPeers(ownPort) },
  { name: "ports of peers", run: ofStaticPeers(ports) },
  { name: "second ports", run: ofPeers(secondPorts) },
  { name: "cluster's port", run: ofPeers(clusterPorts) },
  { name: "paths to peers", run: ofPeers(paths) },
  { name: "keys of peers", run: ofPeers(keys) },
];

type PeerCheck = (answers: Answers, host: HostAccess) => Promise<readonly Finding[] | null>;

function ofPeers(check: PeerCheck): Check["run"] {
  return async ({ daemon, host }: Examined) =>
    daemon instanceof WeftError || daemon.peers.length + daemon.hosts.length === 0 ? null : await check(daemon, host);
}

/** Hides the hosts of the cluster from the check. */
function ofStaticPeers(check: PeerCheck): Check["run"] {
  return ofPeers(async (answers, host) => {
    const isStatic = ({ address }: { readonly address: string }): boolean => !answers.hosts.some((one) => one.address === address);
    const peers = answers.peers.filter(isStatic);
    const overlays = answers.overlays.map((overlay) => ({ ...overlay, peers: overlay.peers.filter(isStatic) }));
    const keyed = answers.keyed.filter(({ node }) => node === "");
    return peers.length === 0 ? null : await check({ ...answers, peers, overlays, keyed }, host);
  });
}

// ── ports ──

interface Door {
  readonly address: string;
  readonly port: number;
  readonly datagram: Uint8Array;
}

async function ports(answers: Answers, host: HostAccess): Promise<Finding[]> {
  const doors = new Map(doorsOf(answers, host.nowMs).map((door) => [`${door.address} ${door.port}`, door]));
  const found = await Promise.all(
    [...doors.values()].map(async (door) => shut(answers, door, await host.sendProbe(door.address, door.port, door.datagram))),
  );
  return found.flat();
}

/** The peers that get unencrypted VXLAN. Before there are overlays, these are the peers without a key. */
function plainPeers(answers: Answers): readonly { readonly address: string; readonly port: number }[] {
  const { peers, overlays, keyed } = answers;
  const keyless = peers.filter((peer) => !keyed.some(({ address }) => address === peer.address));
  const plain = overlays.length === 0 ? keyless : overlays.filter(({ encrypted }) => !encrypted).flatMap((overlay) => overlay.peers);
  return plain.filter(({ address }) => !isBehindNat(answers, address));
}

/**
 * A NAT only lets in packets for the daemon's own socket, and the peer's address may be just an identifier. Only `keys` can check such a
 * peer.
 */
const isBehindNat = ({ keyed }: Answers, address: string): boolean =>
  keyed.some((peer) => peer.address === address && peer.espRemote !== "" && peer.espRemote !== espDoor(address));

const espDoor = (address: string): string => `${bracketed(address)}:${ESP_UDP_PORT}`;

/** The ESP port isn't checked: both hosts send from it, so a firewall treats the peer's packets as answers. */
async function ownPort(answers: Answers, host: HostAccess): Promise<Finding[] | null> {
  const { underlay, vxlanPort: port } = answers.info;
  if (!host.isRoot) return null;
  const datagrams = [...new Set(plainPeers(answers).map(({ address }) => address))].flatMap((from) =>
    underlay.filter(({ address }) => isIpv6(address) === isIpv6(from)).map(({ address: to }) => ({ from, to, port, only: from })),
  );
  const found = new Map<string, Finding>();
  for (const datagram of datagrams) {
    const shut = await host.shutPort(datagram);
    if (shut === null || found.has(shut.command)) continue;
    const text = `a firewall on this host drops packets from peer ${datagram.from} to UDP port ${port}: ${shut.by}`;
    found.set(shut.command, problem(text, `open the port with \`${shut.command}\``));
  }
  return [...found.values()];
}

/**
 * The ports where peers receive overlay traffic. ESP's is only tried to explain a silence, because a stateful firewall may reject the probe
 * and let the traffic in.
 */
function doorsOf(answers: Answers, nowMs: number): Door[] {
  const direct = answers.keyed.filter((peer) => peer.espRemote === espDoor(peer.address) && silentPeer(peer, nowMs) !== null);
  return [
    ...plainPeers(answers).map(({ address, port }) => ({ address, port, datagram: EMPTY_VXLAN })),
    ...direct.map(({ address }) => ({ address, port: ESP_UDP_PORT, datagram: NAT_KEEPALIVE })),
  ];
}

function shut({ info }: Answers, { address, port }: Door, reason: string | null): Finding[] {
  const where = `UDP port ${port} of peer ${address}`;
  // VXLAN has no authentication, so its port must not be open to all.
  const own = info.underlay.flatMap((one) => (isIpv6(one.address) === isIpv6(address) ? one.address : []));
  const source = port === ESP_UDP_PORT ? "" : `-s ${own.join(",") || "ADDRESS"} `;
  const rule = `${isIpv6(address) ? "ip6tables" : "iptables"} -I INPUT ${source}-p udp --dport ${port} -j ACCEPT`;
  if (reason === "ECONNREFUSED") {
    const remedy = `run \`weft doctor\` on that host; if its daemon is serving with this underlay address, a firewall rejects the packets: \`${rule}\``;
    return [problem(`${where} is closed, so overlays don't reach that host`, remedy)];
  }
  if (reason === "EPERM")
    return [problem(`this host's own firewall drops packets to ${where}`, "look at the output chains in `nft list ruleset`")];
  if (reason !== "EHOSTUNREACH" && reason !== "EACCES") return []; // the check of paths reports other errors
  return [
    problem(
      `a firewall rejects packets to ${where}, so overlays don't reach that host`,
      `open the port there, or on the path: \`${rule}\``,
    ),
  ];
}

/** The daemon has asked the hosts to which it sends TCP (wasm/tables/second-port.ts). Only a cluster's plain networks use the port. */
async function secondPorts({ info, peers, hosts, hasPlainNetwork }: Answers): Promise<Finding[] | null> {
  const silent = hosts.filter(({ address }) => info.secondPortUnanswered.includes(address));
  if (silent.length === 0 || !hasPlainNetwork) return null;
  return silent.map(({ name, address }) => {
    const port = secondPortNumber(peers.find((peer) => peer.address === address)?.port ?? info.vxlanPort);
    return note(
      `host ${name} (${address}) doesn't answer on UDP port ${port}, so TCP throughput to it may be halved`,
      `allow UDP ${port} from the cluster's hosts in its firewall and security group; it also needs this version of Weft, with \`datapath.secondPort\``,
    );
  });
}

/** The hosts of a cluster that this host can't talk to. A host that is down doesn't answer at all, which `weft node ls` shows. */
async function clusterPorts({ hosts }: Answers, host: HostAccess): Promise<Finding[] | null> {
  if (hosts.length === 0) return null;
  const found = await Promise.all(
    hosts.map(async ({ name, address, clusterPort: port, isElsewhere, isOptional, proxy }) => {
      // The daemon doesn't take the direct path, so only its view counts.
      if (proxy !== undefined && isOptional) return [];
      const reason = await host.connect(address, port);
      if (reason === null) return [];
      const closed = `TCP port ${port} of host ${name} (${address}) can't be reached (${reason})`;
      if (proxy !== undefined) {
        const silent = `host ${name} (${address}) answers neither directly (${reason}) nor through the proxy ${proxy}`;
        return [problem(silent, "check that its daemon is running, and that the proxy connects this host to a manager")];
      }
      if (isOptional)
        return [note(`${closed}, but this host works without it`, "open it if traffic to that host is relayed, and too slow")];
      const rule = `${isIpv6(address) ? "ip6tables" : "iptables"} -I INPUT -p tcp --dport ${port} -j ACCEPT`;
      const text = `${closed}, so the two hosts can't exchange cluster updates`;
      const remedy = isElsewhere
        ? "allow the port inbound in its security group or forward it on its router, and allow it outbound on this host"
        : `open the port there or on the path: \`${rule}\``;
      return [problem(text, `check that its daemon is running; if it is, ${remedy}`)];
    }),
  );
  return found.flat();
}

// ── paths ──

/** The largest packets sent to a peer. */
interface Load {
  readonly address: string;
  readonly bytes: number;
  readonly overlay: Overlay;
  /** Whether the peer is a host of the cluster, and so has the same networks as this host. */
  readonly isMember: boolean;
}

/**
 * Encrypted traffic tests its own path, and the daemon's diagnostics have the result. So encrypted overlays only keep the static peers that
 * ignore those probes.
 */
function overlaysToProbe({ overlays, keyed }: Answers): Overlay[] {
  const ignoring = new Set(keyed.flatMap(({ address, node, ignoresProbes }) => (node === "" && ignoresProbes ? address : [])));
  return overlays.map((overlay) =>
    overlay.encrypted ? { ...overlay, peers: overlay.peers.filter(({ address }) => ignoring.has(address)) } : overlay,
  );
}

async function paths(answers: Answers, host: HostAccess): Promise<Finding[] | null> {
  const addresses = answers.info.underlay.map(({ address }) => address);
  const mtuBytes = await host.underlayMtu(addresses).catch(() => null);
  if (mtuBytes === null || !host.isRoot) return null; // the check of the underlay reports the first
  const overlays = overlaysToProbe(answers);
  const [plain, encrypted] = [false, true].map((kind) =>
    heaviest({ ...answers, overlays: overlays.filter((overlay) => overlay.encrypted === kind) }, mtuBytes),
  ) as [Map<string, Load>, Map<string, Load>];
  const loads = heaviest({ ...answers, overlays }, mtuBytes);
  // A host behind an HTTP proxy may have no route to the others.
  const optional = new Set(answers.hosts.flatMap(({ address, isOptional }) => (isOptional ? address : [])));
  const peers = new Set(answers.peers.map(({ address }) => address).filter((address) => !isBehindNat(answers, address))).difference(
    optional,
  );
  const found = [...peers].map(async (address, at) => {
    const kinds = at < UDP_PEERS ? [plain, encrypted].flatMap((kind) => kind.get(address) ?? []) : [];
    const ofUdp = within(systemTimers, UDP_MS, checkUdp(kinds, answers, host)).catch(() => null);
    const [ofPings, ofLargeUdp] = await Promise.all([checkPath(address, loads.get(address), host), ofUdp]);
    return ofPings.length > 0 ? ofPings : (ofLargeUdp ?? []);
  });
  return (await Promise.all(found)).flat();
}

/** `loads`: those of one peer, with and without encryption. */
async function checkUdp(loads: readonly Load[], { hosts, keyed, sendLengths }: Answers, host: HostAccess): Promise<Finding[]> {
  const address = loads[0]?.address ?? "";
  const name = hosts.find((one) => one.address === address)?.name;
  const isRaw = keyed.some((peer) => peer.address === address && peer.espTransport === "raw");
  const ofUdp = loads.filter(({ overlay }) => !(overlay.encrypted && isRaw));
  const limitOf = ({ bytes }: Load): Promise<number | null> => {
    const toMember: SendLengths = async (lengths) => (await sendLengths?.(name!, lengths)) ?? [];
    return udpLimit(address, bytes, name === undefined ? toClosedPort(host, address) : toMember);
  };
  // A static peer's closed port is the same for both kinds, and the peer answers only a few packets a second.
  const [longest] = ofUdp.toSorted((one, other) => other.bytes - one.bytes);
  const common = name === undefined && longest !== undefined ? limitOf(longest) : null;
  const limits = await Promise.all(ofUdp.map((load) => common ?? limitOf(load)));
  return ofUdp.flatMap((load, at) => {
    const limit = limits[at] ?? load.bytes;
    if (limit >= load.bytes) return [];
    const { inner, remedy } = narrower(load, limit);
    const lost = `UDP packets of ${limit} bytes reach peer ${address}, but those of ${load.bytes}, which network ${load.overlay.name} sends, don't`;
    const isTooSmall = losesIpv6(load.overlay, inner);
    // The daemon measures the paths to the hosts of its cluster.
    if (load.isMember && !isTooSmall) return note(`${lost}, so Weft sends smaller ones`, WIDEN);
    return problem(
      `${lost}, so large transfers hang`,
      `let them pass the routers on the path, or ${remedy}${isTooSmall ? " and without IPv6" : ""}`,
    );
  });
}

function heaviest({ info, keyed, overlays, hosts }: Answers, underlayMtuBytes: number): Map<string, Load> {
  const loads = new Map<string, Load>();
  const hasIpv6 = info.underlay.some(({ address }) => isIpv6(address));
  for (const overlay of overlays) {
    for (const { address } of overlay.peers) {
      const ipv6 = isIpv6(address);
      const isRaw = overlay.encrypted && keyed.some((peer) => peer.address === address && peer.espTransport === "raw");
      // The driver leaves room for the longest headers, which are those of IPv6.
      const tunnel = { ipv6: hasIpv6, encrypted: overlay.encrypted };
      const inner = overlay.mtuBytes ?? innerLength(underlayMtuBytes, tunnel);
      const bytes = outerLength(inner, { ...tunnel, ipv6 }) - (isRaw ? 8 : 0);
      if (bytes > (loads.get(address)?.bytes ?? 0))
        loads.set(address, { address, bytes, overlay, isMember: hosts.some((one) => one.address === address) });
    }
  }
  return loads;
}

async function checkPath(address: string, load: Load | undefined, host: HostAccess): Promise<Finding[]> {
  const least = leastLength(address);
  const [reached, { answered, pathMtuBytes, reporter }] = await Promise.all([
    attempt(host, address, [least], REACHED_MS),
    // With less time than the small packet, a peer that answers late would seem to lose large ones.
    attempt(host, address, [load?.bytes ?? least], REACHED_MS),
  ]);
  // Firewalls that reject pings may still let overlay traffic through.
  const isFiltered = reached.error === "EPERM" || reached.error === "EACCES" || reached.reporter === address;
  if (reached.error !== null && !isFiltered) return unreachable(address, reached);
  if (load === undefined || answered.length > 0) return [];
  if (pathMtuBytes !== null)
    return narrow(load, pathMtuBytes, reporter === null ? "this host's interface" : `router ${reporter}`, reporter !== null);
  // If a host answers no pings, that says nothing about its path.
  if (reached.answered.length === 0) return [];
  return narrow(load, await longest(host, address, least, load.bytes), null, false);
}

async function attempt(host: HostAccess, address: string, lengths: number[], timeoutMs: number): Promise<EchoOutcome> {
  try {
    return await host.echo(address, lengths, timeoutMs);
  } catch (error) {
    const { code = "" } = error as NodeJS.ErrnoException;
    return { answered: [], pathMtuBytes: null, error: code, reporter: null };
  }
}

/** Ethernet with and without jumbo frames, PPPoE, clouds, WireGuard, and the minimum of IPv6. Most links have one of these. */
const COMMON_MTUS = [9000, 8951, 8896, 1500, 1492, 1460, 1450, 1420, 1400, 1280];

/** Returns the length of the longest packet that gets an answer. `from` does, `to` doesn't. */
async function longest(host: HostAccess, address: string, from: number, to: number): Promise<number> {
  let [most, least] = [from, to];
  for (let round = 0; round < 2 && least - most > 1; round++) {
    const step = Math.max(1, (least - most) / SEARCHED);
    const steps = Array.from({ length: SEARCHED - 1 }, (_, at) => Math.floor(most + step * (at + 1)));
    const lengths = [...steps, ...COMMON_MTUS].filter((length) => length > most && length < least);
    const { answered } = await attempt(host, address, [...new Set(lengths)], SEARCH_MS);
    most = Math.max(most, ...answered);
    least = Math.min(least, ...lengths.filter((length) => length > most));
  }
  return most;
}

function unreachable(address: string, { error, reporter }: EchoOutcome): Finding[] {
  const by = reporter === null ? "" : `, reported by ${reporter}`;
  const remedy = `check that the host is up, and the route to it: \`ip route get ${address}\``;
  return [problem(`peer ${address} can't be reached (${error}${by})`, remedy)];
}

/** Weft's own networks carry TCP, whose MSS is lowered to fit. */
const losesIpv6 = ({ enableIpv6, isOwn }: Overlay, mtuBytes: number): boolean => enableIpv6 && !isOwn && mtuBytes < MTU_MIN_IPV6;

/** The MTU with which the network fits the path, and how to set it. */
function narrower({ address, overlay, isMember }: Load, mtuBytes: number): { inner: number; remedy: string } {
  const inner = innerLength(mtuBytes, { ipv6: isIpv6(address), encrypted: overlay.encrypted });
  const remedy = `recreate network ${overlay.name}${isMember ? "" : " on all its hosts"} with \`--opt com.docker.network.driver.mtu=${inner}\``;
  return { inner, remedy: overlay.isOwn ? "raise the MTU on the path" : remedy };
}

/** `by`: what reports the MTU; null: nothing does, and longer packets disappear. `isLearned`: whether the engine learns it by itself. */
function narrow(load: Load, mtuBytes: number, by: string | null, isLearned: boolean): Finding[] {
  const { address, bytes, overlay, isMember } = load;
  const { inner, remedy } = narrower(load, mtuBytes);
  const path = `the path MTU to peer ${address} is ${mtuBytes} bytes, but network ${overlay.name} sends packets of up to ${bytes}`;
  if (losesIpv6(overlay, inner))
    return [
      problem(
        `${path}: large IPv6 packets are lost, because IPv6 needs an MTU of ${MTU_MIN_IPV6}`,
        "raise the MTU on the path, or use IPv4",
      ),
    ];
  if (!isLearned && isMember) return [note(`${path}: Weft sends smaller ones if these are lost`, WIDEN)];
  if (by === null) return [problem(`${path}, and no router reports it, so large transfers hang`, remedy)];
  // The engine only receives reports from routers.
  if (!isLearned) return [problem(`${path}: ${by} refuses larger packets, so large transfers hang`, remedy)];
  return [note(`${path}: ${by} reports it, so Weft sends smaller packets after the first losses`, `to avoid the losses, ${remedy}`)];
}

// ── keys ──

async function keys({ info, peers, keyed }: Answers, host: HostAccess): Promise<Finding[] | null> {
  if (keyed.length === 0) return null;
  return keyed.flatMap((peer) => {
    const reason = silentPeer(peer, host.nowMs);
    if (reason === null) return [];
    const since = [info.status!.startedAt, ...peers.filter(({ address }) => address === peer.address).map(({ createdAt }) => createdAt)];
    const isNew = !peer.heard && host.nowMs - Math.max(...since.map((time) => Date.parse(time))) < FIRST_HEARD_MS;
    if (isNew)
      return [note(`peer ${peer.address} hasn't sent anything yet, which can take a minute`, "run `weft doctor` again after that")];
    return [problemOf(reason)];
  });
}
