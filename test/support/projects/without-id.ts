// Builds the inputs of the rules for projects without an id, so that a row of a table only names what matters to it.

import type { ProjectOnHost, ServiceCopy } from "../../../src/projects/data/hosts.ts";
import type { Ownership } from "../../../src/projects/data-records.ts";

export type Services = Readonly<Record<string, Partial<ServiceCopy>>>;

/** Services that have run, and have no labels. */
export const DB: Partial<ServiceCopy> = { hasData: true, copies: "none" };
export const APP: Partial<ServiceCopy> = { hasData: false, copies: "none" };

export const SHOP: readonly string[] = ["shop.example.com"];
export const STAGING: readonly string[] = ["staging.example.com"];

/** The project on a host that may deploy. Hosts have joined in the order of the alphabet. */
export function server(node: string, services: Services, rest: Partial<ProjectOnHost> = {}): ProjectOnHost {
  const copies = new Map<string, ServiceCopy>();
  for (const [name, copy] of Object.entries(services)) copies.set(name, { name, role: undefined, isRunning: true, arrival: "", ...copy });
  return {
    node,
    name: node,
    number: node.charCodeAt(0),
    mayDeploy: true,
    isOutdated: false,
    upAt: "",
    copies,
    local: [],
    uses: [],
    own: [],
    domains: [],
    sites: [],
    ...rest,
  };
}

/** The project on host l, which may not deploy. */
export const laptop = (services: Services, rest: Partial<ProjectOnHost> = {}): ProjectOnHost =>
  server("l", services, { mayDeploy: false, ...rest });

/** The stored entry of service `db`, whose owner has had a container. */
export const dbOn = (owner: string, rest: Partial<Ownership> = {}): Ownership => ({
  name: "db",
  owner,
  hasData: true,
  copies: "none",
  domains: [],
  had: [{ node: owner, arrival: "" }],
  ...rest,
});
