// Keeps a Compose project's names to itself, on networks that it shares with others.
//
//   a service of the client's project, or an alias of one of its containers   only the project's containers answer, on any host
//   the same, while none of them runs                                         no such name: neither another project nor a server answers
//   NAME.NETWORK                                                              the same. For containers from before version 0.8.0, others
//                                                                             answer if the project isn't there
//   the alias of a link, and all other names                                  as for any other sandbox
//
// Replicas on this host hide those on others, as any local container does (engine-view.ts). So a client keeps its own host's database or
// cache when the project also starts elsewhere, and it isn't affected when another host fails. Only a service balances over hosts, because
// it knows which members are healthy or draining.
//
// The project's names are computed like those of a network with no other members, so distances, VIPs and Docker's names apply as usual.
import { memo } from "../base/memo.ts";
import type { EngineView } from "../records/engine-names.ts";
import type { NetworkRecord } from "../records/records.ts";
import { type Host, type Member, type NamedService, type NetworkNames, networkNames, tasksOf, type Zone } from "./zone.ts";

/** A project's part of a network. */
export interface ProjectZone extends Zone {
  /** The names and aliases of its containers there, in lower case. */
  readonly declared: ReadonlySet<string>;
}

const keyOf = ({ key, sandbox }: Member): string => key ?? sandbox.id;

/** Compose may have connected the container without its aliases. */
function withServiceName(member: Member): Member {
  const { endpoint, composeName } = member;
  if (composeName === undefined || endpoint.aliases.includes(composeName)) return member;
  return { ...member, endpoint: { ...endpoint, aliases: [...endpoint.aliases, composeName], addedAlias: composeName } };
}

export function projectZone(
  project: string,
  network: Pick<NetworkRecord, "name" | "composeName">,
  members: readonly Member[],
  services: readonly NamedService[] = [],
): ProjectZone {
  const own = members.filter((member) => member.project === project).map(withServiceName);
  const projects = new Map(members.map((member) => [keyOf(member), member.project]));
  const kept = services.filter(({ service, serving, all = serving, hasLaptop }) => {
    if (service.project === project || all.some((key) => projects.get(key) === project)) return true;
    // Nothing says for which project a placeholder or a laptop stands in.
    const hasStandIns = service.sleep !== undefined || hasLaptop === true;
    return hasStandIns && service.project === undefined && all.every((key) => projects.get(key) === undefined);
  });
  const served = new Set(kept.flatMap(({ serving, all = serving }) => all));
  const standIns = members.filter((member) => member.project === undefined && served.has(keyOf(member)));
  const declared = new Set(own.flatMap(({ endpoint }) => [endpoint.name, ...endpoint.aliases]).map((name) => name.toLowerCase()));
  return { ...networkNames(network, [...own, ...standIns], kept), declared };
}

/** What Docker knows of the project's running containers. A stopped one doesn't hide its replicas on other hosts. */
export const projectEngine = memo(
  (view: EngineView, project: string): EngineView => ({
    ...view,
    networks: view.networks.map(({ name, neighbours }) => ({
      ...{ name, links: [] },
      neighbours: neighbours.filter((one) => one.project === project),
    })),
  }),
);

export interface ProjectNames {
  /** All of them, in lower case. */
  names(): string[];
  isDeclared(name: string): boolean;
  /** Reports whether it is declared, and Docker's resolver would also answer with containers outside the project. */
  isContested(name: string): boolean;
  /** Returns "db" for db.NETWORK, if that is declared. Any other name is returned as it is. */
  unqualified(name: string): string;
  /** Reports whether the project's containers get another answer than the network's other members might. */
  isSpecial(name: string): boolean;
}

export interface ProjectParts {
  readonly project: string;
  /** The names of its services, on any network. */
  readonly services: ReadonlySet<string>;
  /** The client's networks, and the project's parts of them. */
  readonly zones: readonly Zone[];
  readonly own: readonly ProjectZone[];
  readonly linkAliases: readonly string[];
  /** What the client's networks are called in Weft and in Docker, in lower case. */
  readonly networkNames: readonly string[];
  /** The names with which Docker would lead to a spare copy of a service (src/projects/data/answering.ts), in lower case. */
  readonly withheld?: ReadonlySet<string>;
}

const taskNamesOf = memo((names: ReadonlySet<string>): ReadonlySet<string> => new Set([...names].map(tasksOf)));

export function projectNames(parts: ProjectParts): ProjectNames {
  const { project, services, zones, own, linkAliases, withheld = new Set() } = parts;
  const plain = [services, withheld, ...own.map(({ declared }) => declared)];
  const sets = [...plain, ...plain.map(taskNamesOf)];
  const isDeclared = (name: string): boolean =>
    sets.some((set) => set.has(name)) && !linkAliases.some((alias) => alias.toLowerCase() === name);
  const hostsIn = (some: readonly Zone[], name: string): Host[] => some.flatMap(({ hosts }) => hosts.get(name) ?? []);
  const others = (name: string): Host[] =>
    hostsIn(zones, name)
      .flatMap((host) => [host, ...(host.replaced ?? [])])
      .filter((host) => host.project !== project);
  return {
    names: () => [...new Set(sets.flatMap((set) => [...set]))].filter(isDeclared),
    isDeclared,
    isContested: (name) => withheld.has(name) || (isDeclared(name) && others(name).some(({ dockerNames }) => dockerNames?.includes(name))),
    unqualified(name) {
      const starts = parts.networkNames.flatMap((network) => (name.endsWith(`.${network}`) ? name.slice(0, -network.length - 1) : []));
      return [name, ...starts].find(isDeclared) ?? name;
    },
    isSpecial: (name) => withheld.has(name) || others(name).length > 0 || hostsIn(zones, name).length !== hostsIn(own, name).length,
  };
}

const isSameNetwork = (one: NetworkNames, other: NetworkNames): boolean =>
  (one.engineName ?? one.network) === (other.engineName ?? other.network);

/** Combines the client's view of everything with its view of the project. Both lists have the same networks in the same order. */
export function withProject(
  all: readonly NetworkNames[],
  own: readonly NetworkNames[],
  names: ProjectNames,
  hasOlderRules: boolean,
): NetworkNames[] {
  return all.map((network, at) => {
    const get = (name: string): readonly Host[] | undefined => {
      if (!names.isDeclared(name)) return network.hosts.get(name);
      const found = own[at]!.hosts.get(name);
      return names.isContested(name) ? found?.map(({ dockerNames: _, ...host }) => host) : found;
    };
    if (!hasOlderRules) return { ...network, hosts: { get } };
    // Docker's names of a network are a list entry of their own, which lacks the containers of other hosts.
    const isThere = (name: string): boolean => own.some((one) => isSameNetwork(one, network) && one.hosts.get(name) !== undefined);
    const qualified = (name: string): readonly Host[] | undefined => get(name) ?? (isThere(name) ? undefined : network.hosts.get(name));
    return { ...network, hosts: { get }, qualified: { get: qualified } };
  });
}
