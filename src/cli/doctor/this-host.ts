// The real host for the checks. It reads files, asks the kernel, and only sends packets to peers and DNS servers.
import { randomBytes } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { accessSync, constants, existsSync, readdirSync, readFileSync, readlinkSync, statSync } from "node:fs";
import { statfs } from "node:fs/promises";
import { request } from "node:http";
import { createConnection } from "node:net";
import { dirname, join, resolve } from "node:path";
import { json } from "node:stream/consumers";
import { systemTimers, within } from "../../base/clock.ts";
import { responseTo } from "../../base/http-response.ts";
import { ROOT } from "../../base/paths.ts";
import { hostExchange } from "../../dns/transport.ts";
import { hostIptables } from "../../nat/iptables.ts";
import { Nft } from "../../nat/nft.ts";
import { sampleRulesets } from "../../nat/sample-rules.ts";
import { shutPort } from "../../nat/shut-port.ts";
import { type Firewalls, firewallsOf, readLegacyTables, readOnce } from "../../nat/walker/firewalls.ts";
import { interfaceWith } from "../../net/own-addresses.ts";
import { isIpv6 } from "../../net/text.ts";
import { isDockerRunning, whyDockerIsHidden } from "../../netns/dockerd.ts";
import { checkPrivileges, checkTun, probes, underlayMtu } from "../../netns/host.ts";
import { readSystemDns } from "../../system/resolvers.ts";
import type { HostAccess, Space } from "./check.ts";

const DNS_TRIES = 2;
const DNS_TIMEOUT_MS = 2000;
/** A datagram or its ICMP error may be lost. */
const PROBES = 3;
const PROBE_INTERVAL_MS = 300;
/** The kernel repeats the first packet after one second and after three. */
const CONNECT_MS = 3500;
/** The first port of traceroute, which nothing listens on. */
const CLOSED_PORT = 33434;
/** Linux sends another ICMP error after a second. */
const REFUSED_MS = 1100;

export const thisHost = (): HostAccess => ({
  isRoot: process.getuid?.() === 0,
  pingGroups: process.env.WEFT_PING_GROUPS,
  nowMs: Date.now(),
  installedMs: statSync(join(ROOT, "package.json")).mtimeMs,
  read: (path) => orElse(null, () => readFileSync(path, "utf8")),
  link: (path) => orElse(null, () => readlinkSync(path)),
  names: (path) => orElse([], () => readdirSync(path)),
  space,
  checkPrivileges,
  checkTun,
  underlayMtu,
  whyNoNftables: () => new Nft(probes()).whyUnusable(),
  whyNoBridgeRules: () => new Nft(probes()).whyNoBridgeRules(),
  whyRulesRejected: () => new Nft(probes()).whyRejected(sampleRulesets()),
  shutPort: portFinder(),
  clockIsSynchronised: () => probes().clockIsSynchronised(),
  askDns,
  systemDnsServers,
  sendProbe,
  refusedLengths,
  connect,
  isDockerRunning,
  whyDockerIsHidden,
  askSocket,
  echo: (address, lengths, timeoutMs) => probes().echo(address, lengths, timeoutMs),
});

async function askSocket(socketPath: string, method: string, path: string): Promise<unknown> {
  const signal = AbortSignal.timeout(CONNECT_MS);
  return await json(await responseTo(request({ socketPath, method, path, signal, agent: false })));
}

function orElse<T>(fallback: T, read: () => T): T {
  try {
    return read();
  } catch {
    return fallback;
  }
}

async function space(folder: string): Promise<Space> {
  let path = folder;
  while (!existsSync(path)) path = dirname(path);
  const { bavail, bsize, files, ffree } = await statfs(path);
  // Some file systems, such as btrfs, don't count files.
  return { refusal: refusalOf(path), freeBytes: bavail * bsize, freeFiles: files === 0 ? null : ffree };
}

function refusalOf(path: string): string | null {
  try {
    accessSync(path, constants.W_OK);
    return null;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code ?? (error as Error).message;
  }
}

/** Lists each chain only once, because all peers are checked against the same chains. */
function portFinder(): HostAccess["shutPort"] {
  const list = readOnce((what) => new Nft(probes()).list(what));
  let firewalls: Firewalls | undefined;
  return async (datagram) => {
    firewalls ??= firewallsOf(list, await readLegacyTables(hostIptables));
    // Without nftables there are no rules.
    return shutPort({ ...datagram, interfaceName: interfaceWith(datagram.to) }, firewalls).catch(() => null);
  };
}

/** Asks for the root servers, which every resolver knows. */
async function askDns(address: string): Promise<void> {
  for (let left = DNS_TRIES; ; left--) {
    // Header with "recursion desired" and one question: the root's name, type NS, class IN (RFC 1035 section 4.1).
    const query = Uint8Array.of(...randomBytes(2), 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0, 1);
    const isAnswer = (bytes: Uint8Array): boolean => bytes[0] === query[0] && bytes[1] === query[1];
    try {
      await hostExchange({ address, namespacePath: null }, query, false, DNS_TIMEOUT_MS, isAnswer, new AbortController().signal);
      return;
    } catch (error) {
      if (left === 1) throw error;
    }
  }
}

/** The kernel only reports ICMP errors to connected sockets. */
function sendProbe(address: string, port: number, datagram: Uint8Array): Promise<string | null> {
  const socket = createSocket(isIpv6(address) ? "udp6" : "udp4");
  let timer: NodeJS.Timeout | undefined;
  return new Promise<string | null>((done) => {
    const failed = (error: Error): void => done((error as NodeJS.ErrnoException).code ?? error.message);
    const send = (left: number): void => {
      if (left === 0) return void done(null);
      socket.send(datagram, (error) => error && failed(error));
      timer = setTimeout(() => send(left - 1), PROBE_INTERVAL_MS);
    };
    socket.on("error", failed);
    socket.connect(port, address, (error?: Error) => (error === undefined ? send(PROBES) : failed(error)));
  }).finally(() => {
    clearTimeout(timer);
    socket.close();
  });
}

async function refusedLengths(address: string, lengths: readonly number[]): Promise<number[]> {
  const headerBytes = (isIpv6(address) ? 40 : 20) + 8;
  const sockets = lengths.map(() => createSocket(isIpv6(address) ? "udp6" : "udp4"));
  const refused: number[] = [];
  try {
    for (const socket of sockets) {
      socket.connect(CLOSED_PORT, address);
      await once(socket, "connect");
    }
    const first = new Promise<void>((done) => {
      for (const [at, socket] of sockets.entries()) {
        socket.on("error", ({ code }: NodeJS.ErrnoException) => {
          if (code === "ECONNREFUSED") refused.push(lengths[at]!);
          if (refused.includes(lengths[0]!)) done();
        });
        socket.send(new Uint8Array(lengths[at]! - headerBytes), () => {});
      }
    });
    await within(systemTimers, REFUSED_MS, first);
  } catch {
    // There is no route, which the pings report.
  }
  for (const socket of sockets) socket.close();
  return refused;
}

function connect(address: string, port: number): Promise<string | null> {
  const socket = createConnection({ host: address, port });
  const timer = setTimeout(() => socket.destroy(Object.assign(new Error("no answer"), { code: "ETIMEDOUT" })), CONNECT_MS);
  return new Promise<string | null>((done) => {
    socket.on("connect", () => done(null));
    socket.on("error", (error: NodeJS.ErrnoException) => done(error.code ?? error.message));
  }).finally(() => {
    clearTimeout(timer);
    socket.destroy();
  });
}

async function systemDnsServers(resolvConf: string): Promise<readonly string[] | "unknown" | null> {
  if (readSystemDns === null || resolve(resolvConf) !== resolve("/etc/resolv.conf")) return null;
  const system = await readSystemDns().catch(() => null);
  // askDns only knows the standard port.
  return system === null || system.servers.port !== undefined ? "unknown" : system.servers.addresses;
}
