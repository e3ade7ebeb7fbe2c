// Reads the kernel's list of TCP sockets, /proc/net/tcp and tcp6:
//
//   sl  local_address rem_address   st ...
//    0: 0100007F:1F90 00000000:0000 0A ...        the words of an address are in host byte order, all numbers in hexadecimal
import { endianness } from "node:os";
import { formatAddress, unmapped } from "../net/address.ts";

export interface TcpConnection {
  readonly local: string;
  readonly localPort: number;
  readonly remote: string;
  readonly remotePort: number;
  /** Whether the other side opened it, if a socket still listens there. */
  readonly isCallers: boolean;
  /** Set if this side has repeated its SYN, and still has no answer. */
  readonly isUnanswered?: true;
}

const OPEN = "01";
const SYN_SENT = "02";
const TIME_WAIT = "06";
const LISTENS = "0A";
const LINE = /^\s*\d+: ([0-9A-F]+):([0-9A-F]{4}) ([0-9A-F]+):([0-9A-F]{4}) ([0-9A-F]{2}) (?:\S+ \S+ ([0-9A-F]+))?/;

/** Leaves out connections that are over. `onlyOpen`: also those that one side has ended, or whose first SYN is on its way. */
export function readTcpTable(text: string, onlyOpen = false): TcpConnection[] {
  const sockets = text.split("\n").flatMap((line) => {
    const [, local, localPort, remote, remotePort, state, retransmits = "0"] = LINE.exec(line) ?? [];
    if (local === undefined || remote === undefined) return [];
    const isUnanswered = state === SYN_SENT && Number(`0x${retransmits}`) > 0;
    return [{ local, localPort: Number(`0x${localPort}`), remote, remotePort: Number(`0x${remotePort}`), state, isUnanswered }];
  });
  const listening = new Set(sockets.filter(({ state }) => state === LISTENS).map(({ localPort }) => localPort));
  return sockets
    .filter(({ state, isUnanswered }) => (onlyOpen ? state === OPEN || isUnanswered : state !== LISTENS && state !== TIME_WAIT))
    .map(({ local, localPort, remote, remotePort, isUnanswered }) => ({
      ...{ local: addressText(local), localPort, remote: addressText(remote), remotePort },
      isCallers: listening.has(localPort),
      ...(isUnanswered && { isUnanswered }),
    }));
}

function addressText(digits: string): string {
  const bytes = Buffer.from(digits, "hex");
  if (endianness() === "LE") bytes.swap32();
  return formatAddress(unmapped({ family: bytes.length === 4 ? 4 : 6, value: BigInt(`0x${bytes.toString("hex")}`) }));
}
