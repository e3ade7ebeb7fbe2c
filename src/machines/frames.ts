// The frames with which a host answers machines: UDP, ICMP and router advertisements.
import { completeFrame, composeDatagram, DONT_FRAGMENT, familyOf, ICMP, UDP } from "../net/packets.ts";
import { SERVICE } from "./lease.ts";

/** Where an answer goes. */
export interface Addressing {
  readonly mac: Uint8Array;
  /** Absent: the service interface's. */
  readonly sourceMac?: Uint8Array;
  readonly source: Uint8Array;
  readonly destination: Uint8Array;
}

function frameOf({ mac, sourceMac = SERVICE.mac, source, destination }: Addressing, protocol: number, payload: Buffer): Buffer {
  // A hop limit of 255 proves that no router forwarded the packet (RFC 4861 section 6.1.2).
  const hopLimit = protocol === ICMP[6] ? 255 : 64;
  return completeFrame({ sourceMac, destinationMac: mac, source, destination, protocol, hopLimit, fragmentWord: DONT_FRAGMENT }, payload);
}

export const datagramFrame = (addressing: Addressing, sourcePort: number, destinationPort: number, data: Uint8Array): Buffer =>
  frameOf(addressing, UDP, composeDatagram(sourcePort, destinationPort, data));

/** `message` starts with type and code; its checksum is computed here. */
export const icmpFrame = (addressing: Addressing, message: Buffer): Buffer =>
  frameOf(addressing, ICMP[familyOf(addressing.source)], message);
