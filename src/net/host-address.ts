// Which addresses another host can have. A host that names any other could make this one send to its own programs, or to a whole link.
import { addressRange, parseAddress } from "./address.ts";
import { isRoamingAddress } from "./roaming-address.ts";

/** Reports whether a host could be reached at the address from another one. */
export const isHostAddress = (address: string): boolean =>
  !isRoamingAddress(address) &&
  !["loopback", "linkLocal", "multicast", "broadcast", "unspecified"].includes(addressRange(parseAddress(address)));
