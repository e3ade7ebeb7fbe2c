// Tests whether others can reach a host that is about to join. The manager sends a word to the host's port, over TCP and over UDP, while
// the host listens there. It only sends to the address that the request came from, so nobody can make it contact a third host.
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { networkInterfaces } from "node:os";
import { setTimeout as wait } from "node:timers/promises";
import { systemTimers, within } from "../../base/clock.ts";
import { addressInUse } from "../../base/errors.ts";
import { parseAddress } from "../../net/address.ts";
import { containsAddress, tryParseInterfaceAddress } from "../../net/prefix.ts";
import { bracketed, isIpv6, withoutPort } from "../../net/text.ts";

const TCP_MS = 1500;
/** On a bad link, every third datagram may be lost even though nothing is blocked. */
const DATAGRAMS = 10;
const DATAGRAM_INTERVAL_MS = 30;
/** How long the last word may take to arrive after the manager has reported that it was sent. */
const ARRIVAL_MS = 500;
/** pasta, which connects a daemon without root, only notices new ports once a second. */
const FORWARDER_MS = 1500;
const ATTEMPTS = 2;

const MAPPED = /^::ffff:(?=\d+\.)/i;

/** "10.0.0.1:5000", "[::1]:5000" and "::ffff:10.0.0.1:5000" without the port, in the form of Node's sockets. */
export const addressOfPeer = (peer: string): string => withoutPort(peer).replace(MAPPED, "");

/** Sends the word to the address over TCP and UDP. Resolves when that is done, whether or not it arrived. */
export async function sendProbe(address: string, port: number, word: Uint8Array): Promise<void> {
  await Promise.all([byTcp(address, port, word), byUdp(address, port, word)]);
}

async function byTcp(host: string, port: number, word: Uint8Array): Promise<void> {
  const socket = connect({ host, port });
  socket.on("error", () => {});
  const isOver = new Promise<void>((done) => void socket.once("close", () => done())); // events.once() would throw the socket's error
  socket.once("connect", () => socket.end(word));
  await within(systemTimers, TCP_MS, isOver);
  socket.destroy();
}

async function byUdp(address: string, port: number, word: Uint8Array): Promise<void> {
  const socket = createSocket(isIpv6(address) ? "udp6" : "udp4");
  socket.on("error", () => {});
  for (let sent = 0; sent < DATAGRAMS; sent++) {
    await new Promise<void>((done) => void socket.send(word, port, address, () => done()));
    await wait(DATAGRAM_INTERVAL_MS);
  }
  socket.close();
}

/** Reports whether this host has the address. */
async function isOwn(address: string): Promise<boolean> {
  const socket = createSocket(isIpv6(address) ? "udp6" : "udp4");
  try {
    socket.bind({ address, port: 0 });
    await once(socket, "listening");
    return true;
  } catch {
    return false;
  } finally {
    socket.close();
  }
}

/**
 * The IPv6 addresses that an interface has next to one of these, in the same subnet. For outgoing connections, the host uses a temporary
 * one (RFC 8981), but others know the permanent one.
 */
function besides(addresses: readonly string[]): string[] {
  return Object.values(networkInterfaces()).flatMap((all = []) => {
    const own = all.filter(({ address }) => addresses.includes(address)).flatMap(({ cidr }) => tryParseInterfaceAddress(cidr ?? "") ?? []);
    return all
      .filter(({ family, address }) => family === "IPv6" && !addresses.includes(address))
      .map(({ address }) => address)
      .filter((address) => own.some(({ prefix }) => containsAddress(prefix, parseAddress(address))));
  });
}

export interface Probe {
  /** Of this host, with its cluster port. */
  readonly addresses: readonly string[];
  readonly port: number;
  /** The port that should lead there through a NAT. Undefined: the user hasn't said that one does. */
  readonly publicPort?: number | undefined;
  readonly word: Uint8Array;
  readonly manager: string;
  /** Has the manager connect to this port, and returns the address at which it sees this host. */
  readonly ask: (port: number) => Promise<string>;
  /** Collects the addresses that the manager connected from. */
  readonly callers?: Set<string>;
  /** Whether nothing has to arrive, because this host accepts no connections. */
  readonly isRoaming?: boolean;
  /** Whether this host leaves `port` to others on its machine. Only roaming hosts do. */
  readonly hasFreePorts?: boolean;
}

export interface Probed {
  /** The address at which the manager sees this host. */
  readonly seen: string;
  /** Whether there is a NAT in front of this host. */
  readonly isTranslated: boolean;
  /** What is closed, in full sentences. */
  readonly shut: readonly string[];
  /** The protocols that `shut` is about. Absent: it has another reason, or none. */
  readonly closed?: readonly ("TCP" | "UDP")[];
}

/** Listens on the host's own ports while a manager connects to them. */
export async function whatIsShut(probe: Probe): Promise<Probed> {
  const { addresses, port, publicPort, word, manager, ask, callers = new Set(), isRoaming, hasFreePorts } = probe;
  const heard = new Set<"TCP" | "UDP">();
  const hear = (how: "TCP" | "UDP", bytes: Uint8Array, from: string): void => {
    if (!Buffer.from(word).equals(bytes)) return;
    heard.add(how);
    callers.add(from.replace(MAPPED, ""));
  };
  const shut = (how: "TCP" | "UDP", seen: string): string =>
    `${how} port ${port} of this host is closed to manager ${manager}: allow ${how} to ${bracketed(seen)}:${port}`;
  const shutOutside = (how: "TCP" | "UDP", seen: string): string =>
    `inbound ${how} port ${publicPort ?? port} of this host's public address ${seen} is closed to manager ${manager}: allow it in the security group or firewall, or forward it on the router to port ${port} of ${addresses[0]}`;
  const own = [...addresses, ...besides(addresses)];
  const opened: (() => void)[] = [];
  const open = async (address: string): Promise<void> => {
    const server = createServer((socket) => {
      const { remoteAddress = "" } = socket;
      socket.on("error", () => {}).on("data", (bytes: Buffer) => hear("TCP", bytes, remoteAddress));
    });
    opened.push(() => server.close());
    server.listen({ host: address, port, ipv6Only: isIpv6(address) });
    await once(server, "listening");
    const socket = createSocket(isIpv6(address) ? { type: "udp6", ipv6Only: true } : { type: "udp4" });
    opened.push(() => socket.close());
    socket.on("message", (bytes, from) => hear("UDP", bytes, from.address)).bind({ address, port });
    await once(socket, "listening");
  };
  try {
    for (const address of hasFreePorts ? [] : own) {
      await open(address).catch((error: NodeJS.ErrnoException) => {
        // A new IPv6 address can't be used while duplicate address detection runs (RFC 4862), so no call comes from there either.
        if (addresses.includes(address) || error.code !== "EADDRNOTAVAIL") throw error;
      });
    }
    for (let attempt = 1, asked = publicPort ?? port; ; attempt++) {
      const seen = await ask(asked);
      const isTranslated = !own.includes(seen);
      if (isTranslated && (await isOwn(seen))) {
        const text = `manager ${manager} sees this host at ${seen}, not at ${addresses.join(" or ")}: set that address with --advertise-address`;
        return { seen, isTranslated: false, shut: [text] };
      }
      if (isRoaming) return { seen, isTranslated, shut: [] };
      if (!isTranslated) asked = port;
      for (let waited = 0; heard.size < 2 && waited < ARRIVAL_MS; waited += 20) await wait(20);
      // Most NATs let nothing in, and their hosts shouldn't wait for that.
      if (heard.size < 2 && attempt < ATTEMPTS && (!isTranslated || publicPort !== undefined)) await wait(FORWARDER_MS);
      else {
        const closed = (["TCP", "UDP"] as const).filter((how) => !heard.has(how));
        return { seen, isTranslated, closed, shut: closed.map((how) => (isTranslated ? shutOutside : shut)(how, seen)) };
      }
    }
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EADDRINUSE") throw error;
    throw addressInUse(
      `the cluster's port ${port} is in use by another program on this host: stop that program, or set another port with cluster.port`,
    );
  } finally {
    for (const close of opened) close();
  }
}
