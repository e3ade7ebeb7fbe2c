// Calls for multicast groups: they hand over what was heard, say where groups are wanted, and send the daemon's queries.
//
import { COUNTER_ORIGINATED } from "../shared/counters";
import { ARGUMENTS, ARGUMENTS_LENGTH } from "../shared/layout";
import { ETHERNET_HEADER_LENGTH } from "../shared/protocol";
import { classify } from "../core/classify";
import { add } from "../core/counters";
import { ORIGINATED, Packet, SIZE } from "../core/packet";
import * as floods from "../state/flood";
import * as groups from "../state/group";
import * as domains from "../tables/bridge-domain";

export function groupsHeard(): u32 {
  return groups.takeLog();
}

export function groupSet(last: u32, place: u32, isWanted: u32): void {
  groups.set(last, place, isWanted != 0);
}

export function groupsSnoop(domain: u32, isIpv6: u32): void {
  if (domains.isSet(domain)) groups.snoop(domain, isIpv6 != 0);
}

/** The frame is at ARGUMENTS. It waits like any flood, as one of port 0, which doesn't exist. */
export function groupsAsk(domain: u32, length: u32): void {
  if (!domains.isSet(domain) || length < <u32>ETHERNET_HEADER_LENGTH || length > <u32>ARGUMENTS_LENGTH / 2) return;
  const packet = changetype<Packet>(<usize>ARGUMENTS + ARGUMENTS_LENGTH / 2);
  memory.fill(changetype<usize>(packet), 0, SIZE);
  packet.offset = ARGUMENTS;
  packet.length = length;
  packet.domain = <u16>domain;
  packet.flags = ORIGINATED;
  if (classify(packet) && floods.push(packet)) add(COUNTER_ORIGINATED, 1);
}
