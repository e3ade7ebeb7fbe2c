// Finds out whether an address is one of this machine's. Node only lists the NICs that are up and have a link, but the addresses of the
// others lead to the machine too, such as that of an unused docker0. So the kernel is asked as well, without sending anything.
import { once } from "node:events";
import { isIpv6 } from "../../net/text.ts";
import { nics } from "../underlay/nics.ts";
import { bindUdp } from "../underlay/sockets.ts";

/** Addresses for documentation. If they can be bound, any address can, as with Linux's ip_nonlocal_bind. */
const NOBODYS = { ipv4: "198.51.100.213", ipv6: "2001:db8:57ef:7::d5" } as const;
const DISCARD_PORT = 9;

/** Throws if the NICs can't be read. */
export const listedAddresses = (): Set<string> => new Set(nics().flatMap(({ addresses }) => addresses.map(({ address }) => address)));

async function canBind(address: string): Promise<boolean> {
  try {
    (await bindUdp(address, 0)).close();
    return true;
  } catch (error) {
    if (["EADDRNOTAVAIL", "EAFNOSUPPORT"].includes((error as NodeJS.ErrnoException).code ?? "")) return false;
    throw error;
  }
}

/** Reports whether the kernel would send to the address from that same address. */
async function isOwnSource(address: string): Promise<boolean> {
  const socket = await bindUdp(isIpv6(address) ? "::" : "0.0.0.0", 0);
  try {
    socket.connect(DISCARD_PORT, address);
    await once(socket, "connect");
    return socket.address().address === address;
  } finally {
    socket.close();
  }
}

/** Reports whether the kernel takes the address for its own. Rejects if that can't be found out. */
export async function isLocal(address: string): Promise<boolean> {
  if (!(await canBind(address))) return false;
  return !(await canBind(isIpv6(address) ? NOBODYS.ipv6 : NOBODYS.ipv4)) || (await isOwnSource(address));
}
