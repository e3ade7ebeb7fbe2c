// The health check of a portable host's member whose port leads to a local server.
// @needs tcp
import { expect, it, vi } from "vitest";
import { SERVICE_MAC } from "../../../src/net/service-addresses.ts";
import { portableProbe } from "../../../src/portable/stations/health.ts";
import type { MemoryNamespaces } from "../../../src/portable/stations/namespaces.ts";
import type { MemberCheck } from "../../../src/records/domains.ts";
import { FAR, NEAR, pair } from "../../support/tcp/wire.ts";

/** Runs one TCP check of a port that accepts connections. */
function check(checkLocalServer: MemoryNamespaces["checkLocalServer"]): Promise<void> {
  const { near, far } = pair();
  far.listen({ port: 80 }).on("connection", (socket) => socket.on("error", () => {}));
  const sockets = { handler: {}, sourceFor: () => NEAR[4], connect: () => near.connect({ address: FAR[4], port: 80 }) };
  const namespaces = { interfacesIn: () => [{ mac: SERVICE_MAC, sockets, isOnLink: () => true }], checkLocalServer };
  const probe = portableProbe(namespaces as unknown as MemoryNamespaces);
  return probe("member", FAR[4], { protocol: "tcp", port: 80, timeoutMs: 10_000 } as MemberCheck);
}

it("fails if the program begins to serve the port during the handshake, and the local server is down", async () => {
  const checkLocalServer = vi.fn().mockResolvedValueOnce(false).mockRejectedValue(new Error("its local server is down"));
  await expect(check(checkLocalServer)).rejects.toThrow("its local server is down");
});

it("asks a local server that is up only once", async () => {
  const checkLocalServer = vi.fn().mockResolvedValue(true);
  await check(checkLocalServer);
  expect(checkLocalServer).toHaveBeenCalledOnce();
});
