// Keeps the routes through this host's HTTP proxy (src/trust/dialer.ts) across restarts. Without them, each connection would first wait for
// the direct path and for ports that the proxy refuses, until failure detection and handshakes have given up and back off.
import { isDeepStrictEqual } from "node:util";
import type { ProxyRoute } from "../../trust/dialer.ts";
import type { Replica } from "../replica.ts";
import type { AgentOptions } from "./options.ts";
import type { OwnKeys } from "./own-keys.ts";

/** Call this before the first connection. Returns the function that ends it. */
export function keepProxyRoutes({ wire, log }: AgentOptions, keys: OwnKeys, replica: Replica): () => void {
  let latest: readonly ProxyRoute[] = keys.membership.self.proxyRoutes ?? [];
  const store = (routes: readonly ProxyRoute[]): void => {
    // A host that has just joined has no rows yet.
    const proxyRoutes = routes.filter(({ node }) => replica.store === "" || replica.nodes.has(node));
    if (isDeepStrictEqual(proxyRoutes, latest)) return;
    latest = proxyRoutes;
    keys
      .change(({ self, secrets }) => ({ self: { ...self, proxyRoutes }, secrets }))
      .catch((error: Error) => log.warn({ err: error }, "cannot store the routes through the proxy"));
  };
  return wire.proxy?.watch(latest, store) ?? (() => {});
}
