// Where a portable host enters a cluster. 127.0.0.1 means the loopback link, on which only hosts of this machine reach it. A host on free
// ports uses that by default, and joins hosts elsewhere as if it were behind a NAT, because they can't know its port for ESP.
import type { AllHandlers } from "../../api/server.ts";
import { invalidArgument } from "../../base/errors.ts";
import { withoutPort } from "../../net/text.ts";
import { isOnLoopback, LOCALHOST, type LoopbackLink } from "../underlay/loopback.ts";

export interface Entering {
  readonly link: LoopbackLink;
  readonly hasFreePorts: boolean;
  /** Whether the settings name its addresses. */
  readonly hasAddresses: boolean;
}

function refuseFreePorts(advertised: string): never {
  throw invalidArgument(
    `other machines can't connect to ${advertised}, because this host uses free ports: start it with the setting underlayAddresses, which gives it the standard ones`,
  );
}

export function withEntering(cluster: AllHandlers["cluster"], { link, hasFreePorts, hasAddresses }: Entering): AllHandlers["cluster"] {
  const ownAddress = async (advertised: string): Promise<string> => {
    if (hasAddresses) return advertised;
    if (advertised === LOCALHOST || (advertised === "" && hasFreePorts)) return await link.join();
    return hasFreePorts ? refuseFreePorts(advertised) : advertised;
  };
  return {
    ...cluster,
    async Init(request, context) {
      return await cluster.Init({ ...request, advertiseAddress: await ownAddress(request.advertiseAddress) }, context);
    },
    async RestoreStore(request, context) {
      return await cluster.RestoreStore({ ...request, advertiseAddress: await ownAddress(request.advertiseAddress) }, context);
    },
    async Join(request, context) {
      const { managers, advertiseAddress, roaming } = request;
      const local = managers.find((place) => isOnLoopback(withoutPort(place)));
      if (local === undefined) return await cluster.Join({ ...request, roaming: roaming || hasFreePorts }, context);
      if (hasAddresses || roaming || !["", LOCALHOST].includes(advertiseAddress)) {
        throw invalidArgument(
          `manager ${local} is on this machine's loopback link, where Weft chooses the addresses: leave out --advertise-address, --roaming and the setting underlayAddresses`,
        );
      }
      return await cluster.Join({ ...request, advertiseAddress: "" }, context);
    },
  } as AllHandlers["cluster"];
}
