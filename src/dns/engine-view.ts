// Applies what Docker knows about a container (records/engine-names.ts), so that its names mean the same as with Docker's own resolver.
import type { EngineView, Neighbour } from "../records/engine-names.ts";
import type { SandboxRecord } from "../records/records.ts";
import { isResolver } from "./upstream.ts";
import { type Member, type NetworkNames, networkNames, withLinks } from "./zone.ts";

const zones = new WeakMap<EngineView, readonly NetworkNames[]>();

const memberOf = ({ id, hostname, ...endpoint }: Neighbour): Member => ({
  endpoint: { ...endpoint, interfaceName: null },
  sandbox: { id, hostname, exposed: [], ports: [], sysctls: {} },
});

/** They are searched before Weft's, so a name that Docker gives a local container doesn't lead to another host's. */
export function engineZones(view: EngineView | undefined): readonly NetworkNames[] {
  if (view === undefined) return [];
  const found = zones.get(view) ?? view.networks.map((one) => withLinks(networkNames(one, one.neighbours.map(memberOf)), one.links));
  zones.set(view, found);
  return found;
}

/** The sandbox with the container's `--dns`. `--dns 127.0.0.12` means Weft, which asks the host's servers. */
export function withEngineDns(sandbox: SandboxRecord, view: EngineView | undefined): SandboxRecord {
  if (view === undefined) return sandbox;
  const { dns } = view;
  return { ...sandbox, dns: dns.servers.some(isResolver) ? { ...dns, servers: [] } : dns };
}
