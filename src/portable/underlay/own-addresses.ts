// How a portable host finds its addresses for other hosts: those of the machine's NICs, or one on the loopback link if the other hosts are
// there.
import { invalidArgument } from "../../base/errors.ts";
import { managerAt } from "../../cluster/manager-place.ts";
import type { UnderlayOptions } from "../../daemon/underlay.ts";
import { present, sourceTowards, withOtherFamily } from "../../host/addresses.ts";
import { isAnswered } from "../../trust/is-answered.ts";
import { isOnLoopback, type LoopbackLink, realPlace } from "./loopback.ts";
import { nicAddresses } from "./nics.ts";

/** `mtuBytes`: from the settings, because Node doesn't tell a NIC's. */
export function ownInterfaces(link: LoopbackLink, mtuBytes: number): UnderlayOptions["interfaces"] {
  const has = async (address: string): Promise<boolean> =>
    isOnLoopback(address) ? await link.has(address) : (await present([address], nicAddresses)).length > 0;
  return {
    async present(addresses) {
      const found = await Promise.all(addresses.map(has));
      return addresses.filter((_, at) => found[at]);
    },
    sourceTowards: (others) => (others.some(isOnLoopback) ? link.join() : sourceTowards(others, nicAddresses)),
    withOtherFamily: (address) => withOtherFamily(address, nicAddresses),
    isAnswered: (from, place, trust) => isAnswered({ ...(!isOnLoopback(from) && { from }), ...trust, ...managerAt(realPlace(place), 0) }),
    async underlayMtu(addresses) {
      for (const address of addresses) {
        if (await has(address)) continue;
        const others = (await nicAddresses()).filter(({ interfaceName, lasting }) => lasting && interfaceName !== "lo");
        const choice = others.map((one) => one.address).join(", ") || "only loopback addresses";
        throw invalidArgument(`underlay address ${address} isn't an address of this host: it has ${choice}`);
      }
      return mtuBytes;
    },
  };
}
