// The frames that ask a LAN whether an address is in use, and their answers: ARP probes (RFC 5227 section 2.1.1) and duplicate address
// detection (RFC 4862 section 5.4). Neither has a source address, so they change no station's neighbour cache.
import { type Address, addressBytes, formatAddress } from "../../net/address.ts";
import { macBytes, macFromNumber } from "../../net/mac.ts";
import { isUnspecified, questionFrame, readNeighbourMessage } from "../../net/neighbour-messages.ts";
import { familyOf, packetOf, readAddress, withVlan } from "../../net/packets.ts";

/** `from`: the MAC that gets the answer. `vid` 0: untagged. */
export function probeFrame(address: Address, from: string, vid: number): Buffer {
  const target = addressBytes(address);
  return withVlan(questionFrame(macBytes(from), Buffer.alloc(target.length), target), vid);
}

export interface Claim {
  readonly address: string;
  readonly mac: string;
  /** Whether the station doesn't have the address yet, but probes for it too. */
  readonly isProbe: boolean;
}

/** `frame`: without a VLAN tag. Null: it claims no address. */
export function readClaim(frame: Buffer): Claim | null {
  const message = readNeighbourMessage(frame, packetOf(frame));
  if (message === undefined) return null;
  const { isQuestion, sender, senderMac, target } = message;
  const isProbe = isUnspecified(sender);
  if (isQuestion ? familyOf(target) === 6 : isProbe) return null;
  return { address: formatAddress(readAddress(isProbe ? target : sender)), mac: macFromNumber(senderMac.readUIntBE(0, 6)), isProbe };
}
