// A packet socket on a host interface that is the parent of macvlan networks. One socket serves all VLANs, because the kernel gives each
// packet socket on an interface a copy of every frame.
//
// The sandboxes' MACs are registered with the parent's NIC (PACKET_MR_UNICAST). A card has filters for a few dozen MACs, and the
// kernel makes it promiscuous when they are used up. All multicast frames are received (PACKET_MR_ALLMULTI), because only a sandbox's
// kernel knows which groups it listens to. The card is made promiscuous on request in passthru mode, and for networks on a VLAN if the card
// filters VLANs, because registering a VLAN would need a device for it. All of these settings belong to the socket and end with it, even
// after kill -9.
import { type LinkInfo, native } from "./native.ts";
import { portError } from "./port.ts";

/** Large enough for a burst of super-frames. The kernel doubles it for its own bookkeeping. */
const BUFFER_BYTES = 8 * 1024 * 1024;

const REMEDIES: Readonly<Record<string, string>> = {
  ENODEV: "does the interface exist? List all interfaces with `ip link`",
  EPERM: "the daemon needs root, or CAP_NET_RAW and CAP_NET_ADMIN",
};

/** Which frames a socket receives. */
export interface Listening {
  readonly macs: ReadonlySet<string>;
  /** Frames to the interface's own MAC are received if they are ARP, or if their IP destination ends with one of these four bytes. */
  readonly tails: ReadonlySet<number>;
  /** The interface's own MAC, if the socket also receives the multicast that the kernel's macvlan interfaces send by it. */
  readonly siblingsOf?: string | undefined;
  /** All frames, whatever their destination. */
  readonly everything: boolean;
  /** Whether the card passes on all frames. */
  readonly promiscuous: boolean;
}

export const DEAF: Listening = { macs: new Set(), tails: new Set(), everything: false, promiscuous: false };

/** Reports whether the socket's interface drops frames of VLANs unless it is promiscuous. */
export const filtersVlans = (fd: number): boolean => native().filtersVlans(fd);

/** Opens a socket on the interface that receives multicast frames, but no unicast frames. */
export async function openPacketPort(interfaceName: string): Promise<number> {
  const options = { namespace: null, name: interfaceName, receiveBufferBytes: BUFFER_BYTES, sendBufferBytes: BUFFER_BYTES };
  try {
    return await native().openPacket(options);
  } catch (error) {
    throw portError(`cannot open a packet socket on interface ${interfaceName}`, error, REMEDIES);
  }
}

/** Opens the socket by which untagged frames also reach the kernel's macvlan interfaces on the parent. */
export const openSiblings = (interfaceName: string): Promise<number> => native().openSiblings(interfaceName, BUFFER_BYTES);

/** Lets those interfaces reach exactly these MACs. Returns the MACs that another interface has. */
export const setSiblings = (interfaceName: string, sender: number, macs: ReadonlySet<string>): Promise<string[]> =>
  native().setSiblings(interfaceName, sender, [...macs], true);

/** The interfaces that can be parents. */
export const hostLinks = (): Promise<LinkInfo[]> => native().links(null);

/** Changes which frames a socket receives, from `now` to `wanted`. */
export function listenPacketPort(fd: number, now: Listening, wanted: Listening): void {
  native().listenPacket(fd, {
    macs: [...wanted.macs],
    tails: [...wanted.tails],
    add: [...wanted.macs.difference(now.macs)],
    remove: [...now.macs.difference(wanted.macs)],
    ...(wanted.siblingsOf === undefined ? {} : { siblingsOf: wanted.siblingsOf }),
    everything: wanted.everything,
    promiscuous: wanted.promiscuous,
    wasPromiscuous: now.promiscuous,
  });
}

/** Reports whether the socket still has its interface. */
export const hasInterface = (fd: number): boolean => native().packetHasInterface(fd);
