// The sockets at which programs wait for clients, and their connections, from the kernel's lists in /proc/net.
import { readSync } from "node:fs";
import { open, readFile } from "node:fs/promises";
import { openFile } from "../base/open-file.ts";
import { readText } from "../base/read-text.ts";
import { addressBytes, formatAddress, parseAddress, unmapped } from "../net/address.ts";
import type { Protocol } from "../net/port-spec.ts";
import { CONTAINER_RESOLVER_ADDRESS, RESOLVER_ADDRESS } from "../net/resolver-addresses.ts";
import type { ListeningPort } from "./types.ts";

interface Listener {
  /** Hexadecimal, in the order of the wire. */
  readonly address: string;
  readonly port: number;
  readonly inode: string;
}

const LISTENING = "0A";
const NO_PORT = "0000";
/** Clients of UDP have sockets that look like those of servers, for a moment each. Linux gives them ports from here on. */
const EPHEMERAL_FIRST = 32_768;

export const byProgram = (port: number): string =>
  `address already in use by a program on the host: \`ss -lntup sport = :${port}\` shows it`;

/** The lists print addresses as words of four bytes in little-endian order. */
const reversed = (hex: string): string => hex.replace(/(..)(..)(..)(..)/g, "$4$3$2$1").toLowerCase();

const addressText = (hex: string): string => formatAddress(unmapped({ family: hex.length === 8 ? 4 : 6, value: BigInt(`0x${hex}`) }));

const listenersIn = (text: string, protocol: Protocol): Listener[] =>
  text
    .split("\n")
    .slice(1)
    .flatMap((line) => {
      const [, local, remote, state, , , , , , inode = ""] = line.trim().split(/\s+/);
      const waits = protocol === "tcp" ? state === LISTENING : remote?.endsWith(`:${NO_PORT}`);
      const [address, port] = local?.split(":") ?? [];
      return waits && address !== undefined && port !== undefined
        ? [{ address: reversed(address), port: Number.parseInt(port, 16), inode }]
        : [];
    });

/** The listening sockets in a process's network namespace. `file`: "tcp6". */
export function sockets(file: string, protocol: Protocol, process = "self"): Listener[] {
  return listenersIn(readText(`/proc/${process}/net/${file}`) ?? "", protocol); // the kernel may have no IPv6
}

/** The kernel answers a read with the lines that fit into a page. */
const PAGE_BYTES = 4096;
const LINE_BYTES_MAX = 256;

const endsListeners = (chunk: string, protocol: Protocol): boolean =>
  chunk.length < PAGE_BYTES - LINE_BYTES_MAX || (protocol === "tcp" && /^ *\d+: \S+ \S+ 0[^A] /m.test(chunk));

/**
 * TCP's list starts with the listening sockets. The connections after them, of which a server has very many, aren't read. Nor is a list
 * read again after its end, because the kernel would search the connections of all namespaces a second time.
 */
async function readListeners(file: string, protocol: Protocol, process = "self"): Promise<Listener[]> {
  await using list = await open(`/proc/${process}/net/${file}`).catch(() => null);
  if (list === null) return []; // the kernel has no IPv6, or the process has ended
  const page = Buffer.alloc(PAGE_BYTES);
  let text = "";
  for (let isLast = false; !isLast;) {
    const chunk = page.toString("latin1", 0, (await list.read(page, 0, PAGE_BYTES, null)).bytesRead);
    text += chunk;
    isLast = endsListeners(chunk, protocol);
  }
  return listenersIn(text, protocol);
}

export interface Listening {
  readonly address: string;
  readonly port: number;
}

/** Where programs wait in a process's network namespace, read as by `readListeners`. Null: the process has ended. */
export function listeningAt(pid: number, protocol: "tcp" | "udp"): Listening[] | null {
  const page = Buffer.alloc(PAGE_BYTES);
  const read = (file: string): Listener[] | null => {
    try {
      using list = openFile(`/proc/${pid}/net/${file}`, "r");
      for (let text = ""; ;) {
        const chunk = page.toString("latin1", 0, readSync(list.fd, page, 0, PAGE_BYTES, null));
        text += chunk;
        if (endsListeners(chunk, protocol)) return listenersIn(text, protocol);
      }
    } catch {
      return null;
    }
  };
  // The kernel may have no IPv6.
  return (
    read(protocol)
      ?.concat(read(`${protocol}6`) ?? [])
      .map(({ address, port }) => ({
        address: addressText(address),
        port,
      })) ?? null
  );
}

/** In hexadecimal. The DNS resolvers of Docker and Weft have sockets with random ports at these addresses. */
const RESOLVERS: ReadonlySet<string> = new Set(
  [RESOLVER_ADDRESS, CONTAINER_RESOLVER_ADDRESS].map((one) => Buffer.from(addressBytes(parseAddress(one))).toString("hex")),
);

/** Returns the listening ports in a process's network namespace, such as "80/tcp", except those of DNS resolvers. */
export async function portsAt(pid: number, protocol: "tcp" | "udp"): Promise<string[]> {
  const lists = await Promise.all([protocol, `${protocol}6`].map((file) => readListeners(file, protocol, String(pid))));
  return [...new Set(lists.flat().flatMap(({ address, port }) => (RESOLVERS.has(address) ? [] : `${port}/${protocol}`)))];
}

/** Lists the ports of this host at which programs wait, again and again. */
export class Listeners {
  #inodes: ReadonlySet<string> = new Set();

  /** Sorted by port. UDP sockets that may belong to clients only count from the second call on that sees them. */
  async list(): Promise<ListeningPort[]> {
    const ports = new Map<string, ListeningPort>();
    const inodes = new Set<string>();
    for (const file of ["tcp", "tcp6", "udp", "udp6"]) {
      const protocol = file.startsWith("tcp") ? "tcp" : "udp";
      for (const { address, port, inode } of await readListeners(file, protocol)) {
        inodes.add(inode);
        if (protocol === "udp" && port >= EPHEMERAL_FIRST && !this.#inodes.has(inode)) continue;
        const [family, value] = [address.length === 8 ? 4 : 6, BigInt(`0x${address}`)] as const;
        // A socket on [::] usually accepts IPv4 as well, which the lists don't show.
        const hostAddress = family === 6 && value === 0n ? null : formatAddress({ family, value });
        ports.set(`${protocol} ${hostAddress} ${port}`, { protocol, hostAddress, hostPort: port });
      }
    }
    this.#inodes = inodes;
    return [...ports.values()].sort((one, other) => one.hostPort - other.hostPort);
  }
}

/** The other ends of the TCP connections in a process's network namespace that are established, or about to be. */
export async function peersAt(pid: number): Promise<{ readonly address: string; readonly ownPort: number }[]> {
  const lists = await Promise.all(["tcp", "tcp6"].map((file) => readFile(`/proc/${pid}/net/${file}`, "latin1").catch(() => "")));
  return Array.from(lists.join("").matchAll(/^ *\d+: \w+:(\w+) (\w+):\w+ 0[12] /gm), ([, port = "", address = ""]) => ({
    address: addressText(reversed(address)),
    ownPort: Number.parseInt(port, 16),
  }));
}
