// Refused connections, from and to sandboxes with limits. The host reads them after each batch, and lists them for the sandbox's user. Each
// sandbox has a limit for both directions, so a flood costs no more than ICMP errors do.
//
import {
  REFUSAL_ADDRESS, REFUSAL_DESTINATION_PORT, REFUSAL_IS_AUDIT, REFUSAL_IS_CALLER, REFUSAL_LENGTH, REFUSAL_PORT, REFUSAL_PROTOCOL,
} from "../shared/abi";
import { AUDITED_PEERS, AUDITED_PEERS_LENGTH, REFUSALS, REFUSALS_LENGTH } from "../shared/layout";
import { ICMP_ERRORS_PER_SECOND } from "../shared/limits";
import { IP_PROTOCOL_TCP } from "../shared/protocol";
import * as clock from "../core/clock";
import { deservesError } from "../core/icmp-error";
import { mix64 } from "../core/mix";
import { Packet } from "../core/packet";
import { DESTINATION, highOf, lowOf, SOURCE } from "../core/rewrite";
import * as transport from "../core/transport";
import * as ports from "../tables/port";
import * as tcp from "../wire/tcp";

let noted: u32 = 0;

/** Records an IP packet whose sender was notified. `destination`: a port, 0 if the protocol has none. */
export function note(packet: Packet, protocol: u32, destination: u32): void {
  write(packet, packet.port, false, protocol, destination);
}

/** Records a packet to the sandbox behind `receiver`, if it opens a connection. Late segments of old connections don't count. */
export function noteCaller(packet: Packet, receiver: u32): void {
  const ip = <usize>packet.offset + packet.l3;
  if (!deservesError(packet, 0) || !transport.read(ip, packet.length - packet.l3)) return;
  const protocol = transport.protocol();
  if (protocol == <u32>IP_PROTOCOL_TCP && (packet.l4 == 0 || (tcp.flags(<usize>packet.offset + packet.l4) & tcp.SYN) == 0)) return;
  if (!ports.takeCallerAllowance(receiver, ICMP_ERRORS_PER_SECOND)) return;
  write(packet, receiver, true, protocol, transport.hasPorts(protocol) ? transport.destination() : 0);
}

/**
 * Records a packet that has passed, although an audited list lacks it. That leaves the sandbox its allowance of ICMP errors. Repeated
 * connections only get half of each second's records, so calls to a busy server don't hide a rare one.
 */
export function noteAudited(packet: Packet, port: u32, isCaller: bool, protocol: u32, destination: u32): void {
  const ip = <usize>packet.offset + packet.l3;
  const other = isCaller ? SOURCE : DESTINATION;
  const call = <u64>port << 32 | <u64>isCaller << 24 | <u64>protocol << 16 | destination;
  const hash = mix64(mix64(lowOf(ip, other), highOf(ip, other)), mix64(call, clock.seconds()));
  const slot = <usize>AUDITED_PEERS + (<usize>(hash >> 32) & (AUDITED_PEERS_LENGTH - 4));
  const isRepeated = load<u32>(slot) == <u32>hash;
  if (!ports.takeCallerAllowance(port, isRepeated ? ICMP_ERRORS_PER_SECOND / 2 : ICMP_ERRORS_PER_SECOND)) return;
  store<u32>(slot, <u32>hash);
  write(packet, port, isCaller, protocol, destination, true);
}

function write(packet: Packet, port: u32, isCaller: bool, protocol: u32, destination: u32, isAudit: bool = false): void {
  if (noted == REFUSALS_LENGTH / REFUSAL_LENGTH) return;
  const record = <usize>REFUSALS + <usize>(noted * REFUSAL_LENGTH);
  const ip = <usize>packet.offset + packet.l3;
  const other = isCaller ? SOURCE : DESTINATION;
  store<u64>(record, lowOf(ip, other), REFUSAL_ADDRESS);
  store<u64>(record, highOf(ip, other), REFUSAL_ADDRESS + 8);
  store<u16>(record, <u16>port, REFUSAL_PORT);
  store<u16>(record, <u16>destination, REFUSAL_DESTINATION_PORT);
  store<u8>(record, <u8>protocol, REFUSAL_PROTOCOL);
  store<u8>(record, <u8>isCaller, REFUSAL_IS_CALLER);
  store<u8>(record, <u8>isAudit, REFUSAL_IS_AUDIT);
  noted++;
}

export function count(): u32 {
  return noted;
}

export function clear(): void {
  noted = 0;
}
