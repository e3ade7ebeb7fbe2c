// Creates the resolver of each sandbox: which names it sees, and which servers it asks for others. All resolvers share one cache.
//
// Answers are computed from records when a query arrives. The names of a network are cached until any record changes, so the commit that
// removes a sandbox also removes its names.

import { randomInt } from "node:crypto";
import type { Clock } from "../base/clock.ts";
import { bareAddress } from "../net/text.ts";
import type { EngineView } from "../records/engine-names.ts";
import { ipv6Of } from "../records/ipv6.ts";
import { composeNamesOf, shownNetworkName } from "../records/projects.ts";
import type { EndpointRecord, Id, NetworkRecord, SandboxRecord } from "../records/records.ts";
import { descriptorLimit } from "../system/limits.ts";
import { addressText } from "./allowlists.ts";
import { AnswerCache } from "./cache.ts";
import { isOnNetworks, withEngineDns, withEngineNames, withoutContainer } from "./engine-view.ts";
import type { Outlook } from "./helper/snapshot.ts";
import { LookedUpNames } from "./looked-up.ts";
import { TYPE } from "./message.ts";
import type { LookupLimits, NamedAttachment, NameRecords, WhereTo, Withheld } from "./names.ts";
import {
  type ProjectNames,
  type ProjectParts,
  type ProjectZone,
  projectEngine,
  projectNames,
  projectZone,
  withProject,
} from "./project-view.ts";
import { SharedLimit } from "./query-limits.ts";
import { type HostConf, patienceMs } from "./resolv-conf.ts";
import { hasNdots, Resolver, type ResolverOptions, type View } from "./resolver.ts";
import type { socketExchange } from "./transport.ts";
import { type Server, upstreamServers } from "./upstream.ts";
import { IO_TIMEOUT_MS, UpstreamQueries } from "./upstream-queries.ts";
import { answerTo, whereTo } from "./where-to.ts";
import { addressesOf, findHosts, type Host, hostAt, type NetworkNames, networkNames, seenFrom, withLinks, type Zone } from "./zone.ts";

export interface ResolversOptions {
  readonly exchange: ReturnType<typeof socketExchange>;
  readonly clock: Clock;
  readonly warn: ((message: string, fields: Readonly<Record<string, unknown>>) => void) | undefined;
  readonly hostConf: HostConf;
  readonly hostAddresses: () => readonly string[];
  readonly records: () => NameRecords;
  /** What a sandbox can look up; null: everything. */
  readonly limits: (id: Id) => LookupLimits | null;
  /** What Docker knows about a container in which Weft answers instead. */
  readonly engineView: (id: Id) => EngineView | undefined;
}

const NO_ADDRESSES: NetworkNames["addresses"] = new Map();

/** The sandbox's addresses on each of its networks. */
export const ownAddresses = (records: NameRecords, sandbox: SandboxRecord): Pick<EndpointRecord, "ipv4" | "ipv6">[] =>
  records.attachments(sandbox.id).map(({ endpoint }) => ({ ipv4: endpoint.ipv4, ipv6: ipv6Of(sandbox, endpoint) }));

export class Resolvers {
  readonly lookedUp = new LookedUpNames();
  readonly #options: ResolversOptions;
  readonly #cache: AnswerCache;
  readonly #upstream: UpstreamQueries;
  /** A query in progress needs one socket, or up to three if servers are silent. */
  readonly #upstreamLimit = new SharedLimit(Math.floor(descriptorLimit() / 4), IO_TIMEOUT_MS);
  readonly #zones = new Map<Id, Zone>();
  /** By the name of a Compose project: the names of its services, and its part of each network. */
  readonly #projects = new Map<string, { readonly services: ReadonlySet<string>; readonly zones: Map<Id, ProjectZone> }>();
  /** By sandbox. */
  readonly #foreignNames = new Map<Id, Set<string>>();
  #withheld: readonly Withheld[] = [];
  #zonesGeneration = -1;
  /** Names visible to all sandboxes, looked up before those of their networks. */
  readonly #added: NetworkNames[] = [];

  constructor(options: ResolversOptions) {
    const { exchange, clock, warn } = options;
    this.#options = options;
    this.#cache = new AnswerCache(clock);
    this.#upstream = new UpstreamQueries({ exchange, clock, random: (bound) => randomInt(bound), ...(warn === undefined ? {} : { warn }) });
  }

  addNames(names: NetworkNames): void {
    this.#added.push(names);
  }

  /** Clears the cache of answers, and returns how many there were. */
  flush(): number {
    const count = this.#cache.size;
    this.#cache.clear();
    this.#upstream.forget();
    return count;
  }

  /** `limits` null: it can look up everything, and opens nothing. */
  of(id: Id, limits: (() => LookupLimits | null) | null = () => this.#options.limits(id)): Resolver {
    const servers = (name?: string): Server[] => this.upstreamServers(id, name);
    const limited = limits === null ? {} : { limits };
    return new Resolver({ ...this.#common(id), view: () => this.view(id), servers, ...limited, patienceMs: () => this.#patienceMs(id) });
  }

  /** Only knows Weft's names, and those in `engine`. It asks no server. */
  local(id: Id, engine?: () => EngineView | undefined): Resolver {
    return new Resolver({ ...this.#common(id), view: () => this.view(id, engine?.()), servers: () => [], patienceMs: () => 0 });
  }

  /** Doesn't know any of Weft's names. */
  ofHost(): Resolver {
    const view: View = { sandbox: { dns: { servers: [], search: [], options: [] } }, networks: [] };
    const servers = (): Server[] => this.#options.hostConf.current.servers.map((address) => ({ address, namespacePath: null }));
    return new Resolver({
      ...this.#common(""),
      view: () => view,
      servers,
      patienceMs: () => patienceMs(this.#options.hostConf.current.options),
    });
  }

  #common(id: Id): Pick<ResolverOptions, "upstream" | "cache" | "lookedUp" | "shared" | "random"> {
    const random = (bound: number): number => randomInt(bound);
    return { upstream: this.#upstream, cache: this.#cache, lookedUp: this.lookedUp, shared: this.#upstreamLimit.of(id), random };
  }

  /** Returns the records, after it has dropped what was computed from earlier ones. */
  #current(): NameRecords {
    const records = this.#options.records();
    if (this.#zonesGeneration !== records.generation) {
      this.#zones.clear();
      this.#projects.clear();
      for (const id of this.#foreignNames.keys()) if (records.sandbox(id) === undefined) this.#foreignNames.delete(id);
      this.#withheld = records.withheld?.() ?? [];
      this.#zonesGeneration = records.generation;
    }
    return records;
  }

  #zoneOf(network: NetworkRecord): Zone {
    const records = this.#current();
    return this.#zones.getOrInsertComputed(network.id, () =>
      networkNames(network, records.members(network.id), records.services?.(network.id)),
    );
  }

  /** Null: the sandbox isn't a container of a Compose project. */
  #projectOf(id: Id, engine: EngineView | undefined): ProjectParts | null {
    const records = this.#current();
    const project = composeNamesOf(records.sandbox(id)!)?.project;
    if (project === undefined) return null;
    const known = this.#projects.get(project) ?? { services: records.declared?.(project) ?? new Set(), zones: new Map() };
    this.#projects.set(project, known);
    const named = this.#named(id);
    for (const { network } of named.filter((one) => !known.zones.has(one.network.id)))
      known.zones.set(network.id, projectZone(project, network, records.members(network.id), records.services?.(network.id)));
    const links = [...named.map(({ endpoint }) => endpoint), ...(engine?.networks ?? [])].flatMap((one) => one.links);
    return {
      ...{ project, services: known.services, linkAliases: links.map(({ alias }) => alias) },
      networkNames: [
        ...named.flatMap(({ network }) => [network.name, shownNetworkName(network)]),
        ...(engine?.networks ?? []).map(({ name }) => name),
      ].map((name) => name.toLowerCase()),
      withheld: new Set(this.#withheld.flatMap((one) => (one.project === project ? one.names.map((name) => name.toLowerCase()) : []))),
      zones: named.map(({ network }) => this.#zoneOf(network)),
      own: named.map(({ network }) => known.zones.get(network.id)!),
    };
  }

  #named(id: Id): NamedAttachment[] {
    return this.#options
      .records()
      .attachments(id)
      .filter(({ named }) => named);
  }

  /** The names of the sandbox's networks, by their ids. */
  zones(id: Id): Map<Id, Zone> {
    return new Map(this.#named(id).map(({ network }) => [network.id, this.#zoneOf(network)]));
  }

  /** What the DNS helper needs to answer for the sandbox. `inFront`: its resolver is in front of Docker's, which has this view. */
  outlook(id: Id, inFront: { readonly engine: EngineView | undefined } | null): Outlook {
    const engine = inFront === null ? this.#options.engineView(id) : inFront.engine;
    // With an allowlist, only the daemon's answer opens a site.
    const sites = this.isRestricted(id) ? undefined : this.#current().siteAddresses?.(id);
    const { networks, sandbox, project } = this.view(id, engine, sites);
    return {
      ...{ zones: this.zones(id), networks, engine, isBeforeDocker: inFront !== null },
      ...(project && { project }),
      siteNames: [...(sites?.keys() ?? [])],
      linkAliases: this.#named(id).flatMap(({ endpoint }) => endpoint.links.map(({ alias }) => alias)),
      isLimited: this.isRestricted(id),
      hasNdots: hasNdots(sandbox),
      servers: this.upstreamServers(id),
    };
  }

  view(
    id: Id,
    ofDocker = this.#options.engineView(id),
    sites?: ReadonlyMap<string, readonly string[]>,
  ): View & { readonly project?: ProjectNames } {
    const [records, view] = [this.#current(), this.#viewOfNetworks(id, ofDocker)];
    // A neighbour's alias takes precedence.
    const get = (name: string): Host[] | undefined => {
      const addresses = (sites ?? records.siteAddresses?.(id, name))?.get(name) ?? [];
      return addresses.length === 0 || findHosts(view.networks, name) !== null ? undefined : [hostAt(name, addresses)];
    };
    return { ...view, networks: [...view.networks, { network: "", hosts: { get }, addresses: NO_ADDRESSES }] };
  }

  #viewOfNetworks(id: Id, ofDocker: EngineView | undefined): ReturnType<Resolvers["view"]> {
    const [sandbox, named] = [this.#sandbox(id), this.#named(id)];
    const near = this.#withheld.filter(({ networks }) => named.some(({ network }) => networks.includes(network.id)));
    const engine = ofDocker && near.reduce(withoutContainer, ofDocker);
    // While the owner is down, Docker's resolver would answer with the spare, also for a backup job outside the project.
    const isWithheld = (name: string): boolean => near.some(({ names }) => names.some((one) => one.toLowerCase() === name));
    const networks = named.map(({ network, endpoint }) => withLinks(seenFrom(this.#zoneOf(network), endpoint), endpoint.links));
    const view = { sandbox, networks: withEngineNames(engine, [...this.#added, ...networks]), isClosed: this.#isClosed(id) };
    const parts = this.#projectOf(id, engine);
    if (parts === null) return near.length === 0 ? view : { ...view, isReserved: isWithheld };
    const project = projectNames(parts);
    const own = parts.own.map((zone, at) => seenFrom(zone, named[at]!.endpoint));
    const ofProject = withEngineNames(engine && projectEngine(engine, parts.project), [...this.#added, ...own]);
    // The service may run on a network of another driver, which Docker knows best.
    const isKept = (name: string): boolean =>
      isWithheld(name) || (sandbox.foreign?.length ? project.isContested(name) : project.isDeclared(name));
    const isReserved = (name: string): boolean => isKept(project.unqualified(name));
    const strict = withProject(view.networks, ofProject, project, false);
    if (!this.#current().hasOlderRules?.(id)) return { ...view, networks: strict, isReserved, project };
    const onFound = (name: string): void => {
      if (project.unqualified(name) === name || findHosts(strict, name) !== null) return;
      this.#foreignNames.getOrInsert(id, new Set()).add(name);
    };
    return { ...view, networks: withProject(view.networks, ofProject, project, true), isReserved: isKept, onFound, project };
  }

  /** As in NameService. */
  foreignNames(id: Id): string[] {
    return [...(this.#foreignNames.get(id) ?? [])];
  }

  /** The addresses that a name leads to in the sandbox, if it is one of Weft's. */
  addressesOf(id: Id, name: string): string[] {
    const found = this.#options.records().sandbox(id) === undefined ? null : findHosts(this.view(id).networks, name);
    return (["ipv4", "ipv6"] as const).flatMap((family) => (found === null ? [] : addressesOf(found, family).map(addressText)));
  }

  /** As in NameService, like the next two. */
  async lookUp(id: Id, names: readonly string[]): Promise<void> {
    const resolver = this.of(id);
    await Promise.all(names.flatMap((name) => [TYPE.A, TYPE.AAAA].map((type) => answerTo(resolver, name, type))));
  }

  async whereTo(id: Id, question: WhereTo): ReturnType<typeof whereTo> {
    if (this.#options.records().sandbox(id) === undefined) return null;
    // Answers from these open nothing, and keep nothing open.
    if (this.isForgeable(id)) return { addresses: [], ttlS: 0 };
    return await whereTo(this.of(id, null), question);
  }

  isForgeable(id: Id): boolean {
    return this.upstreamServers(id).some(({ isForgeable }) => isForgeable);
  }

  /** Reports whether a list may refuse the sandbox's lookups. */
  isRestricted(id: Id): boolean {
    const limits = this.#options.limits(id);
    return limits !== null && limits.isEnforced !== false;
  }

  /** Reports whether the sandbox's allowlist takes the name for a container's. */
  meansContainer(id: Id, name: string): boolean {
    return this.#options.limits(id)?.meaningOf?.(name) === "container";
  }

  isNeighbour(id: Id, name: string): boolean {
    const engine = this.#options.engineView(id);
    return (engine !== undefined && isOnNetworks(engine, name)) || this.view(id).project?.isDeclared(name) === true;
  }

  searchOf(id: Id): string[] {
    const { search } = this.#sandbox(id).dns;
    return (search.length > 0 ? search : this.#options.hostConf.current.search).map((domain) => domain.toLowerCase().replace(/\.$/, ""));
  }

  upstreamServers(id: Id, name = ""): Server[] {
    const endpoints = ownAddresses(this.#options.records(), this.#options.records().sandbox(id)!);
    const addresses = endpoints.flatMap(({ ipv4, ipv6 }) => [ipv4, ipv6].flatMap((text) => (text === null ? [] : bareAddress(text))));
    const asker = { isClosed: this.#isClosed(id), isLimited: this.#options.limits(id) !== null, addresses };
    const lan = { leased: this.#options.records().lease?.(id)?.dnsServers ?? [], hostAddresses: this.#options.hostAddresses() };
    const { addresses: ofHost, port } = this.#options.hostConf.serversFor(name);
    const servers = upstreamServers(this.#sandbox(id), { ...asker, ...lan }, ofHost);
    return port === undefined ? servers : servers.map((server) => (server.namespacePath === null ? { ...server, port } : server));
  }

  #isClosed(id: Id): boolean {
    return (
      this.#options
        .records()
        .attachments(id)
        .every(({ network }) => network.internal) && !this.#options.engineView(id)?.hasOtherEgress
    );
  }

  #patienceMs(id: Id): number {
    const { options } = this.#sandbox(id).dns;
    return patienceMs(options.length > 0 ? options : this.#options.hostConf.current.options);
  }

  /** With the DNS settings that its engine has for it. */
  #sandbox(id: Id): SandboxRecord {
    return withEngineDns(this.#options.records().sandbox(id)!, this.#options.engineView(id));
  }
}
