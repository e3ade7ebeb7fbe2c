// Composes the frame of a trace probe: an ICMP or ICMPv6 echo request as the sandbox's own kernel would send it. It is injected at the
// port, so it has the port's source MAC. An answer reaches the sandbox, whose kernel drops it because it sent no request.
import { invalidArgument } from "../../base/errors.ts";
import { completeFrame, ICMP } from "../../net/packets.ts";
import { ECHO_REQUEST } from "../../net/responder.ts";
import { isIpv6 } from "../../net/text.ts";
import { addressBytes, macBytes } from "../address-codec.ts";
import type { EchoProbe } from "../datapath-api.ts";

/** The identifier 0, the sequence number 1, and the data. */
const ECHO = Buffer.from("\0\0\0\x01weft trace");

export function echoFrame(probe: EchoProbe): Uint8Array<ArrayBuffer> {
  const ipv6 = isIpv6(probe.source);
  if (ipv6 !== isIpv6(probe.destination)) {
    throw invalidArgument(`a probe can't go from ${probe.source} to ${probe.destination}: one is IPv4, the other IPv6`);
  }
  const family = ipv6 ? 6 : 4;
  const header = {
    sourceMac: macBytes(probe.sourceMac),
    destinationMac: macBytes(probe.destinationMac),
    source: addressBytes(probe.source).subarray(ipv6 ? 0 : 12),
    destination: addressBytes(probe.destination).subarray(ipv6 ? 0 : 12),
    protocol: ICMP[family],
  };
  // A copy, because the frame goes to another thread, and small Buffers share their memory.
  return new Uint8Array(completeFrame(header, Buffer.of(ECHO_REQUEST[family], 0, 0, 0, ...ECHO)));
}
