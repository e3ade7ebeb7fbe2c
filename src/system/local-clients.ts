// Finds out whose process has the client's end of a TCP connection over loopback. Only Linux tells that, in /proc/net/tcp and tcp6.
import { readFile } from "node:fs/promises";
import type { Socket } from "node:net";
import { addressBytes, parseAddress } from "../net/address.ts";
import { IS_LINUX } from "./name.ts";

type List = "tcp" | "tcp6";

/** By list: the read that is under way, and the one that starts after it. */
const reads = new Map<List, { current: Promise<unknown>; next?: Promise<string> }>();

/** Returns the list as it is after this call. The kernel walks all its connections for that, so simultaneous callers share a read. */
function read(list: List): Promise<string> {
  const state = reads.getOrInsertComputed(list, () => ({ current: Promise.resolve() }));
  state.next ??= state.current.then(() => {
    const text = readFile(`/proc/self/net/${list}`, "latin1");
    reads.set(list, { current: text.catch(() => {}) });
    return text;
  });
  return state.next;
}

const hex = (number: number, digits: number): string => number.toString(16).toUpperCase().padStart(digits, "0");

/** The lists print an address as words of four bytes, in the machine's byte order. */
function endText(list: List, address: string, port: number): string {
  const bytes = addressBytes(parseAddress(list === "tcp6" && !address.includes(":") ? `::ffff:${address}` : address));
  return `${Array.from(new Uint32Array(Uint8Array.from(bytes).buffer), (word) => hex(word, 8)).join("")}:${hex(port, 4)}`;
}

/** Undefined: the list doesn't have it. */
async function ownerIn(list: List, client: Socket): Promise<number | null | undefined> {
  const { remoteAddress, remotePort, localAddress, localPort } = client;
  if (remoteAddress === undefined || localAddress === undefined) return null;
  const ends = ` ${endText(list, remoteAddress, remotePort!)} ${endText(list, localAddress, localPort!)} `;
  const text = await read(list).catch((error: NodeJS.ErrnoException) => {
    if (list === "tcp6" && error.code === "ENOENT") return ""; // the kernel has no IPv6
    throw error;
  });
  const start = text.indexOf(ends);
  if (start < 0) return undefined;
  const [, , , , , , uid, , inode] = text.slice(start + 1, text.indexOf("\n", start)).split(/ +/);
  // A closed socket is listed for a while, without an inode and as root's.
  return inode === "0" ? null : Number(uid);
}

/**
 * Returns the uid that owns the other end of an accepted connection. Null: no process has it any more. Undefined: this system can't tell.
 * Rejects if Linux's lists can't be read.
 */
export async function ownerOfClient(client: Socket): Promise<number | null | undefined> {
  if (!IS_LINUX) return undefined;
  // Java's clients use IPv6 sockets for IPv4 too.
  const lists: readonly List[] = client.remoteFamily === "IPv6" ? ["tcp6"] : ["tcp", "tcp6"];
  // A list is read page by page, and can skip a line if another connection ends in between. So it gets a second look.
  for (const list of [...lists, ...lists]) {
    const owner = await ownerIn(list, client);
    if (owner !== undefined) return owner;
  }
  return null;
}
