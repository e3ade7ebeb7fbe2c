// Applies what Docker knows about a container (records/engine-names.ts), so that its names mean the same as with Docker's own resolver.
import type { EngineView, Neighbour } from "../records/engine-names.ts";
import type { SandboxRecord } from "../records/records.ts";
import { isResolver } from "./upstream.ts";
import { type Host, type Member, type NetworkNames, networkNames, withLinks } from "./zone.ts";

const cached = new WeakMap<EngineView, readonly NetworkNames[]>();

const memberOf = ({ id, hostname, ...endpoint }: Neighbour): Member => ({
  endpoint: { ...endpoint, interfaceName: null },
  sandbox: { id, hostname, exposed: [], ports: [], sysctls: {}, engine: "docker" },
});

/**
 * What is searched before Weft's `networks`, so that a name that Docker gives a local container doesn't lead to another host's. It only
 * leads to a VIP if all local containers with that name are members of the service.
 */
export function engineZones(view: EngineView | undefined, networks: readonly NetworkNames[]): readonly NetworkNames[] {
  if (view === undefined) return [];
  const zones = zonesOf(view);
  const get = (name: string): readonly Host[] | undefined => {
    const vips = networks.flatMap(({ hosts }) => hosts.get(name)?.filter(({ members }) => members !== undefined) ?? []);
    const members = vips.flatMap((vip) => vip.members!.map(({ container }) => container));
    const local = zones.flatMap(({ hosts }) => hosts.get(name) ?? []);
    return local.length > 0 && local.every(({ container }) => members.includes(container)) ? vips : undefined;
  };
  return [{ network: "", hosts: { get }, addresses: new Map() }, ...zones];
}

function zonesOf(view: EngineView): readonly NetworkNames[] {
  const found = cached.get(view) ?? view.networks.map((one) => withLinks(networkNames(one, one.neighbours.map(memberOf)), one.links));
  cached.set(view, found);
  return found;
}

/** The sandbox with the container's `--dns`. `--dns 127.0.0.12` means Weft, which asks the host's servers. */
export function withEngineDns(sandbox: SandboxRecord, view: EngineView | undefined): SandboxRecord {
  if (view === undefined) return sandbox;
  const { dns } = view;
  return { ...sandbox, dns: dns.servers.some(isResolver) ? { ...dns, servers: [] } : dns };
}
