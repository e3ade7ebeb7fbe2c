// The router of a machine on an overlay where the host has no address. On Linux, the machine's namespace does this (src/machines/host.ts):
//
//   machine ─ service interface ── this router ── egress interface ─ weft_gwbridge ─ the host's gateway
//
// The machine has the egress interface's address there. Its packets pass the engine at that interface, which applies its allowlists.

import { SERVICE } from "../../machines/lease.ts";
import type { MachineService } from "../../machines/served.ts";
import { addressBytes, isUnicast, parseAddress } from "../../net/address.ts";
import { addressAt, destinationOf, type End, type Packet, packetOf } from "../../net/packets.ts";
import { bareAddress, isIpv6 } from "../../net/text.ts";
import type { MemoryInterface } from "./interface.ts";
import type { MemoryNamespaces } from "./namespaces.ts";
import { type Handler, hasTcp } from "./sockets.ts";
import { translate } from "./translation.ts";

/** Where packets of one family go next, and the address that the machine has there. */
interface Side {
  readonly through: MemoryInterface;
  /** The frame's destination and source. */
  readonly macs: Buffer;
  readonly address: Buffer;
}

interface Way {
  readonly inside: Side;
  readonly outside: Side;
}

const bytesOf = (address: string): Buffer => Buffer.from(addressBytes(parseAddress(bareAddress(address))));
const macsOf = (to: string, from: string): Buffer => Buffer.from((to + from).replaceAll(":", ""), "hex");

function send(frame: Buffer, packet: Packet, end: End, { through, macs, address }: Side): true {
  translate(packet, end, address);
  macs.copy(frame);
  through.transmit(frame);
  return true;
}

/** Resets connections in a family that the machine doesn't have, so that clients try the other one. */
const refusing = (egress: MemoryInterface): Handler => ({
  wants: (frame) => !egress.isForOthers(frame),
  connection: async () => null,
  datagram: (_, refuse) => refuse(),
});

/** Replaces the routing in the machine's namespace. */
export function route(namespaces: MemoryNamespaces, namespacePath: string, { leases, egress }: MachineService): void {
  const interfaces = namespaces.interfacesIn(namespacePath);
  for (const one of interfaces) one.forward = null;
  const exit = interfaces.find(({ name }) => name === egress?.interfaceName);
  if (egress === null || exit === undefined || !hasTcp()) return;
  exit.sockets.handler ??= refusing(exit);
  const ways = egress.addresses.flatMap((address): Way[] => {
    const isOfFamily = (text: string | undefined): boolean => text !== undefined && isIpv6(text) === isIpv6(address);
    const [name, lease] = [...leases].find(([, { ipv4, ipv6 }]) => [ipv4, ipv6].some((one) => one && bareAddress(one) === address)) ?? [];
    const service = interfaces.find((one) => one.name === name);
    const own = exit.addresses.find((text) => isOfFamily(text) && !text.startsWith("fe80:"));
    const nextHop = exit.routes.find(({ gateway }) => isOfFamily(gateway))?.gateway;
    const gateway = namespaces.interfacesIn(null).find((one) => nextHop !== undefined && one.has(bytesOf(nextHop)));
    if (lease === undefined || service === undefined || own === undefined || gateway === undefined) return [];
    gateway.sockets.limitMtu(lease.mtuBytes);
    const inside = { through: service, macs: macsOf(lease.mac, service.mac), address: bytesOf(address) };
    return [{ inside, outside: { through: exit, macs: macsOf(gateway.mac, exit.mac), address: bytesOf(own) } }];
  });
  exit.forward = (frame) => {
    const packet = packetOf(frame);
    if (packet === undefined) return false;
    const way = ways.find(({ outside }) => outside.address.equals(addressAt(packet, "destination")));
    return way !== undefined && send(frame, packet, "destination", way.inside);
  };
  for (const service of new Set(ways.map(({ inside }) => inside.through))) {
    service.forward = (frame) => {
      const packet = SERVICE.mac.equals(frame.subarray(0, 6)) ? packetOf(frame) : undefined;
      if (packet === undefined || service.has(addressAt(packet, "destination")) || !isUnicast(destinationOf(packet))) return false;
      const way = ways.find(({ inside }) => inside.through === service && inside.address.equals(addressAt(packet, "source")));
      return way !== undefined && send(frame, packet, "source", way.outside);
    };
  }
}
