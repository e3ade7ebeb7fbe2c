// What Node tells about this machine's NICs, on any system. It knows no MTUs, no routes, and not which IPv6 addresses are temporary.
import { networkInterfaces } from "node:os";
import { ignore, type Job, job } from "../../base/jobs.ts";
import { canonicalAddress } from "../../net/address.ts";
import type { AddressInfo } from "../../ports/native.ts";

const LOOK_MS = 1000;
/** The bits of `Native.watchHost` for links, addresses and routes. */
const EVERYTHING = 0b111;

export interface Nic {
  readonly name: string;
  readonly mac: string;
  readonly addresses: readonly AddressInfo[];
}

/** Only those that are up and have an address. Loopback is called "lo" on all systems. */
export function nics(): Nic[] {
  return Object.entries(networkInterfaces()).map(([given, all = []]) => {
    const name = all.some(({ internal }) => internal) ? "lo" : given;
    const addresses = all.map(({ address, cidr }) => ({
      interfaceName: name,
      address: canonicalAddress(address.replace(/%.*/, "")),
      prefixLength: Number(cidr?.split("/")[1] ?? (address.includes(":") ? 128 : 32)),
      lasting: !/^fe80:/i.test(address),
    }));
    return { name, mac: all[0]?.mac ?? "", addresses };
  });
}

export const nicAddresses = async (): Promise<AddressInfo[]> => nics().flatMap(({ addresses }) => addresses);

/** Calls `changed` within a second after each change, as when a laptop has woken up in another network. */
export function watchNics(changed: (parts: number) => void): Job {
  let before = JSON.stringify(nics());
  const look = (): void => {
    const now = JSON.stringify(nics());
    if (now !== before) changed(EVERYTHING);
    before = now;
  };
  return job("host-addresses-check", look, { everyMs: LOOK_MS, failed: ignore });
}
