// Takes back flows that the kernel may know (state/fast-path), before node lb treats their packets differently. This is about flows to
// services, which begin, move and end with packets. Before tables change, the control plane takes flows back.
//
// All functions report false if there is no room, which the next flush makes.
//
import { IP_PROTOCOL_UDP } from "../shared/protocol";
import { swapped } from "../core/rewrite";
import * as flows from "../state/flow";
import * as fastPath from "../state/fast-path";
import * as backends from "../tables/backend";
import * as vips from "../tables/vip";

/**
 * Takes back what a client and a member exchange directly, because the client begins a flow to the service over the same ports. `ports`: as
 * in the client's packets.
 */
export function takeBackDirect(backend: u32, clientLow: u64, clientHigh: u64, ports: u32, protocol: u32): bool {
  const member = backends.at(backend);
  if (backends.isHost(member)) return true;
  const domain = backends.domainOf(member);
  const low = member.addressLow;
  const high = member.addressHigh;
  return (
    fastPath.takeBack(domain, low, high, clientLow, clientHigh, swapped(ports), protocol) &&
    // A client's datagrams decide whether the member's answers are translated.
    (protocol != <u32>IP_PROTOCOL_UDP || fastPath.takeBack(domain, clientLow, clientHigh, low, high, ports, protocol))
  );
}

/** Takes back a flow to a service, because it gets another member, or gives way to a direct one. */
export function takeBackFlow(flow: flows.Flow): bool {
  const member = backends.at(flow.backend);
  const vip = vips.at(flow.vip);
  const low = flow.clientLow;
  const high = flow.clientHigh;
  const ports = flow.ports;
  const protocol: u32 = flow.protocol;
  const gateway = flow.host == 0 ? vip.entrance : vips.gatewayOf(flow.host);
  if (!fastPath.takeBackAt(gateway, vip.domain, low, high, vip.addressLow, vip.addressHigh, ports, protocol)) return false;
  if (flow.host == 0 && !fastPath.takeBack(vip.domain, low, high, vip.addressLow, vip.addressHigh, ports, protocol)) return false;
  return backends.isHost(member)
    ? fastPath.takeBackAt(member.mac, vip.domain, vip.addressLow, vip.addressHigh, low, high, swapped(ports), protocol)
    : fastPath.takeBack(backends.domainOf(member), member.addressLow, member.addressHigh, low, high, swapped(ports), protocol);
}

/**
 * A member can't tell apart two flows from the same client port that arrive through different hosts. Reports false if it has such a TCP
 * flow that is open and was used in the last minute. Otherwise `host` receives the member's answers from now on. flows.seek was called.
 */
export function claim(backend: u32, host: u32): bool {
  for (let rival = flows.rival(backend, host); rival !== null; rival = flows.rival(backend, host)) {
    if (flows.isInUse(rival) || !takeBackFlow(rival)) return false;
    flows.free(rival);
  }
  return true;
}
