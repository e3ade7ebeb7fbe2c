// What happens to the addresses that Docker has requested. Most soon belong to endpoints. Docker's API distinguishes the others:
//
//   Docker lists it     an auxiliary address, or a container's on another driver's network: it stays reserved
//   Docker doesn't      Docker ended before it had stored Weft's answer: the address is free again
//
// New addresses are left out, because Docker may be about to store them.

import type { EngineAddress } from "../../controller/state/leases.ts";
import { canonicalAddress } from "../../net/address.ts";
import { bareAddress } from "../../net/text.ts";
import type { DockerContext } from "../host.ts";
import type { NetworkAnswer } from "../mirror/answers.ts";

/** Docker's own address management, which doesn't ask plugins. */
const OWN_IPAM = ["default", "null"];

export class DockerAddresses {
  readonly #options: DockerContext;
  /** The requests that were known at the last comparison. */
  #known: ReadonlySet<number> = new Set();

  constructor(options: DockerContext) {
    this.#options = options;
  }

  /** Call this from time to time, and never during a request from Docker. */
  async compare(): Promise<void> {
    const { host, log } = this.#options;
    const known = this.#known;
    this.#known = new Set(host.engines.leasedAddresses().map(({ question }) => question));
    const isOld = ({ question }: EngineAddress): boolean => known.has(question);
    if (!host.engines.leasedAddresses().some(isOld)) return;
    const listed = await this.#listed();
    if (listed === null) return;
    for (const { network, address, question } of host.engines.leasedAddresses().filter(isOld)) {
      // Docker may have created an endpoint for it in the meantime.
      if (!host.engines.leasedAddresses().some((one) => one.question === question)) continue;
      if (listed.has(canonical(address))) continue;
      await host.engines.returnAddress(network, address);
      log.info({ address }, "released an address that Docker requested but doesn't use");
    }
  }

  /** All addresses that Docker may have from plugins. Null: unknown. */
  async #listed(): Promise<ReadonlySet<string> | null> {
    const listed = new Set<string>();
    const networks = await this.#options.ask<readonly NetworkAnswer[]>("/networks");
    if (networks === null) return null;
    for (const { Id, IPAM } of networks) {
      if (OWN_IPAM.includes(IPAM?.Driver ?? "")) continue;
      const network = await this.#options.ask<NetworkAnswer>(`/networks/${Id}`);
      if (network === null) return null;
      const reserved = (network.IPAM?.Config ?? []).flatMap(({ AuxiliaryAddresses }) => Object.values(AuxiliaryAddresses ?? {}));
      const used = Object.values(network.Containers ?? {}).flatMap(({ IPv4Address, IPv6Address }) => [IPv4Address, IPv6Address]);
      for (const text of [...reserved, ...used]) if (text) listed.add(canonical(text));
    }
    return listed;
  }
}

const canonical = (address: string): string => canonicalAddress(bareAddress(address));
