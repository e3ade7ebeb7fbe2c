// Remembers the addresses that a sandbox had on a network that it left, so it gets them again when it comes back. Docker always gives the
// lowest free address, so its users expect that; Weft gives addresses in turn. This is a hint in memory and no reservation: another sandbox
// may get the address first.

import { WeftError } from "../../base/errors.ts";
import { bareAddress } from "../../net/text.ts";
import type { EndpointRecord, Id } from "../../records/records.ts";
import type { AttachRequest } from "../types.ts";
import { featureState } from "./features.ts";

class LastAddresses {
  readonly #byEndpoint = new Map<string, Pick<AttachRequest, "ipv4" | "ipv6">>();

  remember({ networkId, sandboxId, ipv4, ipv6, dhcp }: EndpointRecord): void {
    if (dhcp !== undefined) return; // the address is the server's again
    this.#byEndpoint.set(`${networkId} ${sandboxId}`, {
      ...(ipv4 === null ? {} : { ipv4: bareAddress(ipv4) }),
      ...(ipv6 === null ? {} : { ipv6: bareAddress(ipv6) }),
    });
  }

  /** Forgets all addresses of a removed sandbox or network. */
  forget(id: Id): void {
    for (const key of this.#byEndpoint.keys()) if (key.split(" ").includes(id)) this.#byEndpoint.delete(key);
  }

  /** Calls `attach` with the last addresses, unless the request has some. If that is refused, calls it with the original request. */
  async reuse<T>(networkId: Id, sandboxId: Id, request: AttachRequest, attach: (request: AttachRequest) => Promise<T>): Promise<T> {
    const key = `${networkId} ${sandboxId}`;
    const last = this.#byEndpoint.get(key);
    this.#byEndpoint.delete(key);
    if (last === undefined || request.ipv4 || request.ipv6) return attach(request);
    try {
      return await attach({ ...request, ...last });
    } catch (error) {
      if (!(error instanceof WeftError)) throw error;
      return attach(request);
    }
  }
}

export const lastAddressesOf = featureState(() => new LastAddresses());
