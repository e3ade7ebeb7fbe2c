// Health checks of a portable host's members. As on Linux, they come from the interface that serves the member's NIC, so no allowlist or
// policy stops them.
import { once } from "node:events";
import { parseAddress } from "../../net/address.ts";
import { containsAddress, parseInterfaceAddress } from "../../net/prefix.ts";
import { type HealthProbe, probeWith } from "../../netns/health-probe.ts";
import type { MemoryInterface } from "./interface.ts";
import type { MemoryNamespaces } from "./namespaces.ts";

/** Reports whether the address is on the interface's link. */
function leadsTo({ addresses, routes }: MemoryInterface, address: string): boolean {
  const onLink = routes.filter(({ gateway }) => gateway === undefined).map(({ destination }) => destination);
  return [...addresses, ...onLink].some((text) => containsAddress(parseInterfaceAddress(text).prefix, parseAddress(address)));
}

/** It needs the TCP module. */
export function portableProbe(namespaces: MemoryNamespaces): HealthProbe {
  return probeWith(async (namespacePath, address, port, timeoutMs) => {
    const served = namespaces.interfacesIn(namespacePath).filter(({ sockets }) => sockets.handler !== null);
    const sockets = served.find((one) => leadsTo(one, address))?.sockets;
    const source = sockets?.sourceFor(address);
    if (sockets === undefined || source === undefined) throw new Error(`its NIC with the address ${address} isn't ready`);
    const socket = sockets.connect(source, { address, port }, { timeoutMs });
    await once(socket, "connect");
    return socket;
  });
}
