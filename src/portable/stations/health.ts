// Health checks of a portable host's members. As on Linux, they come from the interface that serves the member's NIC, so no allowlist or
// policy stops them.
import { once } from "node:events";
import { parseAddress } from "../../net/address.ts";
import { SERVICE_MAC } from "../../net/service-addresses.ts";
import { type HealthProbe, probeWith } from "../../netns/health-probe.ts";
import type { MemoryNamespaces } from "./namespaces.ts";

/** It needs the TCP module. */
export function portableProbe(namespaces: MemoryNamespaces): HealthProbe {
  return probeWith(async (namespacePath, address, port, timeoutMs) => {
    const served = namespaces.interfacesIn(namespacePath).filter(({ mac, sockets }) => mac === SERVICE_MAC && sockets.handler !== null);
    const sockets = served.find((one) => one.isOnLink(parseAddress(address)))?.sockets;
    const source = sockets?.sourceFor(address);
    if (sockets === undefined || source === undefined) throw new Error(`its NIC with the address ${address} isn't ready`);
    const hasLocalServer = await namespaces.checkLocalServer(namespacePath, port, timeoutMs);
    const socket = sockets.connect(source, { address, port }, { timeoutMs });
    await once(socket, "connect");
    if (hasLocalServer) return socket;
    // The program may have begun to serve the port during the handshake. Then it resets the socket if its local server is down.
    socket.on("error", () => {});
    try {
      await namespaces.checkLocalServer(namespacePath, port, timeoutMs);
    } catch (error) {
      socket.destroy();
      throw error;
    }
    return socket;
  });
}
