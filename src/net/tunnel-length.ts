// What a tunnel adds to a packet: VXLAN (RFC 7348) puts the packet's Ethernet frame into a UDP datagram, and ESP (RFC 4303, 4106) encrypts
// this datagram.

export interface Tunnel {
  /** Whether the outer IP header is IPv6. */
  readonly ipv6: boolean;
  readonly encrypted: boolean;
}

/** The UDP and VXLAN headers, and the inner Ethernet header. */
export const VXLAN_BYTES = 8 + 8 + 14;
/** What ESP in UDP adds outside the encrypted part (RFC 3948): the UDP header, SPI and sequence number, IV, and ICV. */
const ESP_IN_UDP_BYTES = 8 + 8 + 8 + 16;
/** What the encrypted part contains apart from the inner packet: VXLAN's headers, and ESP's trailer. Its length is a multiple of four. */
const ENCRYPTED_BYTES = VXLAN_BYTES + 2;

const ipHeaderBytes = (ipv6: boolean): number => (ipv6 ? 40 : 20);

/** Returns the length of the largest packet that fits into an outer packet of this length. */
export function innerLength(outerBytes: number, { ipv6, encrypted }: Tunnel): number {
  const left = outerBytes - ipHeaderBytes(ipv6);
  return encrypted ? ((left - ESP_IN_UDP_BYTES) & ~3) - ENCRYPTED_BYTES : left - VXLAN_BYTES;
}

/** Returns the length of a packet's outer packet. */
export function outerLength(innerBytes: number, { ipv6, encrypted }: Tunnel): number {
  const carried = encrypted ? ESP_IN_UDP_BYTES + ((innerBytes + ENCRYPTED_BYTES + 3) & ~3) : innerBytes + VXLAN_BYTES;
  return ipHeaderBytes(ipv6) + carried;
}
