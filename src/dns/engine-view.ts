// Applies what Docker knows about a container (records/engine-names.ts), so that its names mean the same as with Docker's own resolver.

import { memo } from "../base/memo.ts";
import type { EngineView, Neighbour } from "../records/engine-names.ts";
import type { SandboxRecord } from "../records/records.ts";
import type { Withheld } from "./names.ts";
import { isResolver } from "./upstream.ts";
import { type Host, type Member, type NetworkNames, networkNames, withLinks } from "./zone.ts";

const memberOf = ({ id, hostname, project: _, ...endpoint }: Neighbour): Member => ({
  endpoint: { ...endpoint, interfaceName: null },
  sandbox: { id, hostname, exposed: [], ports: [], sysctls: {}, engine: "docker" },
});

/**
 * The names of Weft's `networks` together with Docker's, in the order of the search. The name of a local container, even a stopped one,
 * doesn't lead to another host's. It leads to a VIP if all running containers with that name are members of the service.
 */
export function withEngineNames(view: EngineView | undefined, networks: readonly NetworkNames[]): readonly NetworkNames[] {
  if (view === undefined) return networks;
  const zones = zonesOf(view);
  const get = (name: string): readonly Host[] | undefined => {
    const vips = networks.flatMap(({ hosts }) => hosts.get(name)?.filter(({ members }) => members !== undefined) ?? []);
    const members = vips.flatMap((vip) => vip.members!.map(({ container }) => container));
    const local = zones.flatMap(({ hosts }) => hosts.get(name) ?? []);
    return local.length > 0 && local.every(({ container }) => members.includes(container)) ? vips : undefined;
  };
  const isLocal = (name: string): boolean =>
    zones.some(({ hosts }) => hosts.get(name) !== undefined) ||
    view.networks.some(({ stopped }) => stopped?.some((one) => one.toLowerCase() === name));
  const withoutOthers = (names: NetworkNames): NetworkNames => {
    const here = (name: string): readonly Host[] | undefined => {
      const all = names.hosts.get(name);
      const kept = all?.some(({ isElsewhere }) => isElsewhere) && isLocal(name) ? all.filter(({ isElsewhere }) => !isElsewhere) : all;
      return kept?.length === 0 ? undefined : kept;
    };
    return { ...names, hosts: { get: here } };
  };
  return [{ network: "", hosts: { get }, addresses: new Map() }, ...zones, ...networks.map(withoutOthers)];
}

/** Reports whether a container on these networks has the name, running or not. Until Docker has told, any name without dots may be one. */
export const isOnNetworks = ({ networks }: EngineView, name: string): boolean =>
  networks.some(({ name: network, allNames }) => {
    const ending = `.${network.toLowerCase()}`;
    const own = name.endsWith(ending) ? name.slice(0, -ending.length) : name;
    return allNames === undefined ? !own.includes(".") : allNames.some((one) => one.toLowerCase() === own);
  });

export const withoutContainer = (view: EngineView, { container, names }: Withheld): EngineView => ({
  ...view,
  networks: view.networks.map((one) => ({
    ...one,
    neighbours: one.neighbours.filter(({ name }) => name !== container),
    ...(one.stopped && { stopped: one.stopped.filter((name) => !names.includes(name)) }),
  })),
});

const zonesOf = memo((view: EngineView): readonly NetworkNames[] =>
  view.networks.map((one) => withLinks(networkNames(one, one.neighbours.map(memberOf)), one.links)),
);

/** The sandbox with the container's `--dns`. `--dns 127.0.0.12` means Weft, which asks the host's servers. */
export function withEngineDns(sandbox: SandboxRecord, view: EngineView | undefined): SandboxRecord {
  if (view === undefined) return sandbox;
  const { dns } = view;
  return { ...sandbox, dns: dns.servers.some(isResolver) ? { ...dns, servers: [] } : dns };
}
