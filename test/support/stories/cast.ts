// The names in stories, and the objects with which stories begin.
import type { CreateNetworkRequest } from "../../../src/controller/types.ts";

export const SERVICES = ["s1", "s2"];
export const ROLES = ["x", "y"];
export const SITES = ["example.com", "example.org"];

/** One network of each kind. */
export const NETWORKS = {
  web: { name: "web", ipam: [{ subnet: "10.1.0.0/24" }], labels: { zone: "x" } },
  app: { name: "app", ipam: [{ subnet: "10.2.0.0/24" }] },
  lan: { name: "lan", driver: "ipvlan", ipam: [{ subnet: "10.6.0.0/24" }], options: { parent: "eth0" } },
  wire: { name: "wire", driver: "macvlan", ipam: [{ subnet: "10.5.0.0/24" }], options: { parent: "eth0" } },
  far: { name: "far", driver: "overlay", ipam: [{ subnet: "10.9.0.0/24" }], options: { encrypted: "false" } },
  safe: { name: "safe", driver: "overlay", ipam: [{ subnet: "10.8.0.0/24" }], options: { encrypted: "" } },
  pods: { name: "pods", driver: "routed", ipam: [{ subnet: "10.7.0.0/24" }], options: { "weft.range.ipv4": "28" } },
} satisfies Record<string, CreateNetworkRequest>;

/** The part of a request that names networks. */
export const on = (...names: readonly string[]): { networks: { network: string }[] } => ({
  networks: names.map((network) => ({ network })),
});

/** A health check in which each result decides. */
export const HEALTH = { protocol: "tcp", port: 80, intervalMs: 400, timeoutMs: 100, failures: 1, successes: 1 } as const;
