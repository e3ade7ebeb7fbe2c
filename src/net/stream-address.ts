// Addresses that stand for the TCP streams to other hosts of the cluster. The engine and the search for paths treat a stream like any other
// destination of ESP. They are in 100:0:0:1::/64, which is reserved for placeholders (RFC 9780), so no packet goes there.
import { ESP_UDP_PORT } from "../../wasm/shared/protocol.ts";
import { formatAddress } from "./address.ts";
import type { SocketAddress } from "./socket-address.ts";

const PREFIX = 0x0100_0000_0000_0001_ffff_ffffn << 32n;
/** With the ones, the canonical form of each address starts like this, whatever its last groups are. */
const PREFIX_TEXT = "100::1:ffff:ffff:";

/** This host's end of all streams. No host has the number 0. */
export const OWN_STREAM_ADDRESS = formatAddress({ family: 6, value: PREFIX });

/** `member`: the other host's number in the cluster. It is in the address's last four bytes. */
export function streamAddress(member: number): SocketAddress {
  return { address: formatAddress({ family: 6, value: PREFIX + BigInt(member) }), port: ESP_UDP_PORT };
}

export const isStreamAddress = (address: string): boolean => address.startsWith(PREFIX_TEXT);

/**
 * Why ESP uses TCP. `blocked`: UDP has lost several rounds of pings. `untested`: it hasn't had that many. `unheard`: it can't be tested,
 * because the peer has to send first, and hasn't. `recovering`: it answers again, but not for long enough yet. `narrow`: it answers, but
 * loses large packets.
 */
export type TcpCause = "blocked" | "untested" | "unheard" | "recovering" | "narrow";
