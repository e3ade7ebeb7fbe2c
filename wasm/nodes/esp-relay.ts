// esp-relay: passes datagrams of ESP on between two hosts that don't reach each other. They stay as they are, since only these two have the
// key.
//
// in   esp-decrypt: datagrams whose SPI is in tables/relay. `flow` is where the receive buffer begins
// out  runs to where this host's own ESP for the receiver goes. Datagrams that the kernel has joined (UDP_GRO) leave as one message
// not  here: which hosts may use this relay, which the control plane decides. A datagram must come from where this host sends the sender's
//      ESP, so nobody else can use a session
//
// When a NAT gives the sender another port, its datagrams are dropped until the relay itself hears from it. Datagrams that arrive over IPv4
// and leave over IPv6 get 20 bytes longer, which may be too long for the interface.
//
// @ts-nocheck: AssemblyScript's decorators
import { EVENT_RELAYED, RX_SENDER_ADDRESS, RX_SENDER_PORT, RX_TOS } from "../shared/abi";
import { COUNTER_RELAYED, DROP_ESP_NO_SA, DROP_NO_UNDERLAY, DROP_RELAY_LIMIT, DROP_RELAY_SOURCE } from "../shared/counters";
import { NODE_ESP_RELAY } from "../shared/nodes";
import * as esp from "../wire/esp";
import { add, drop, txUnderlay } from "../core/counters";
import { Packet } from "../core/packet";
import * as runs from "../core/runs";
import * as trace from "../core/trace";
import { clear, packetAt, waiting } from "../core/vector";
import { remoteOf, SecurityAssociation } from "../esp/sa";
import * as share from "../state/relay-share";
import * as ports from "../tables/port";
import * as relays from "../tables/relay";
import * as sad from "../tables/sad";
import * as spd from "../tables/spd";
import * as vteps from "../tables/vtep";

/** What datagrams with the same SPI in one receive buffer have in common. */
let spi: u32 = 0;
let buffer: u32 = 0;
let relay: u32 = 0;
let sender: u32 = 0;
let receiver: u32 = 0;
let refusal: u32 = 0; // the reason to drop all of them, or 0

export function espRelay(): void {
  const n = waiting(NODE_ESP_RELAY);
  spi = 0;
  for (let i: u32 = 0; i < n; i++) {
    const packet = packetAt(NODE_ESP_RELAY, i);
    if (esp.spi(packet.offset) != spi || packet.flow != buffer) examine(packet);
    packet.vtep = <u16>sender;
    packet.toVtep = <u16>receiver;
    if (refusal != 0) drop(packet, refusal);
    else if (!share.takes(sender, receiver, packet.length)) drop(packet, DROP_RELAY_LIMIT);
    else pass(packet);
  }
  clear(NODE_ESP_RELAY);
}

function examine(packet: Packet): void {
  spi = esp.spi(packet.offset);
  buffer = packet.flow;
  relay = relays.bySpi(spi);
  sender = vteps.find(relays.senderOf(relay));
  receiver = vteps.find(relays.receiverOf(relay));
  const outbound = spd.outbound(receiver);
  if (!isAt(sad.at(spd.outbound(sender)), buffer)) refusal = DROP_RELAY_SOURCE;
  else if (!sad.isSet(outbound)) refusal = DROP_ESP_NO_SA;
  else refusal = ports.isEsp(sad.at(outbound).port) ? 0 : DROP_NO_UNDERLAY;
}

function pass(packet: Packet): void {
  const sa = sad.at(spd.outbound(receiver));
  const run = runs.select(receiver, runs.SEALED, sa.port, remoteOf(sa), sa.udpPort, load<u8>(<usize>buffer + RX_TOS));
  // The kernel puts joined datagrams next to each other, so no copy is needed.
  if (packet.offset == run.end) runs.add(run, 1, packet.offset, packet.length, 0, 0);
  else runs.addWhole(run, packet.offset, packet.length);
  const entry = relays.at(relay);
  entry.packets++;
  entry.bytes += packet.length;
  add(COUNTER_RELAYED, 1);
  txUnderlay(sa.port);
  trace.mark(packet, EVENT_RELAYED, sender, receiver, 0);
}

/** Reports whether the association, if there is one, sends to the source of the datagrams in the buffer. */
@inline function isAt(sa: SecurityAssociation, buffer: usize): bool {
  return sa.used != 0 && sa.udpPort == load<u16>(buffer + RX_SENDER_PORT) &&
    sa.remoteLow == load<u64>(buffer + RX_SENDER_ADDRESS) && sa.remoteHigh == load<u64>(buffer + RX_SENDER_ADDRESS, 8);
}
