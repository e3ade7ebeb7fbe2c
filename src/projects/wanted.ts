// Computes the services that claims ask for. A host does that for its own networks, and one manager for the cluster's.
//
//   no service has the name        it is created, from what its project has kept if there is any
//   labels made the service        its domains, options and networks follow the claims
//   a user made the service        it gets the domains that it lacks
//
// Each host computes the same for the cluster, to learn which service its containers join, and why they don't. Refusals are return values.

import { isDeepStrictEqual } from "node:util";
import type { WeftError } from "../base/errors.ts";
import { shellWord } from "../base/shell-word.ts";
import { compareText } from "../base/text.ts";
import { accessOf, isRestricted } from "../net/access.ts";
import { type Domain, domainSpec, domainsOver, domainText, isSamePlace } from "../net/domain.ts";
import { hasPasswords, isGuarded, isNamesake } from "../records/domains.ts";
import { DOOR } from "../records/doors.ts";
import { shownServiceName } from "../records/projects.ts";
import type { Id, ServiceRecord } from "../records/records.ts";
import { whyClosedAmong } from "./access.ts";
import { toUnguard } from "./domain-advice.ts";
import { briefHold, GRACE_MS, guards, hasDomain, isSameService, type Kept, lastingHold, referenceOf } from "./holds.ts";
import { isMadeByLabels, type Labels, labelledDomains, PUBLISH, SERVICE_LABEL } from "./labels.ts";
import { type Ask, giverOf, isMeant, type LiveService, Matcher } from "./matching.ts";
import { handOverCommand, rivalHold } from "./rivals.ts";

export interface Facts {
  readonly asks: readonly Ask[];
  readonly services: readonly LiveService[];
  readonly kept: readonly Kept[];
  /** The names of the cluster's services, including those that this host doesn't have yet. */
  readonly reserved: readonly string[];
  /** The cluster's projects whose names mean another project on this host. */
  readonly apart: readonly string[];
  readonly nowMs: number;
}

export interface WantedService {
  readonly name: string;
  readonly isShared: boolean;
  /** Null: it has to be created. */
  readonly live: LiveService | null;
  /** What it is created from. */
  readonly kept: ServiceRecord | null;
  /** The claims whose containers are its members, the newest last. */
  readonly asks: readonly Ask[];
  readonly networks: readonly Id[];
  /** The domains to add, or whose options change. */
  readonly domainAdd: readonly Domain[];
  readonly domainRemove: readonly Domain[];
  /** See `ServiceRecord`. */
  readonly given: NonNullable<ServiceRecord["givenDomains"]>;
  /** Why it mustn't have visitors, whatever its record says. Its domains then stay as they are. Null: it may. */
  readonly closed: string | null;
  /** The domains that labels ask for, each as the newest claim has it. */
  readonly asked: readonly Domain[];
  /** The labels for its options. Null: they stay as they are. */
  readonly options: Labels | null;
  /** Other services that give up domains for it. */
  readonly takes: readonly { readonly from: LiveService; readonly domains: readonly Domain[] }[];
}

export interface Wanted {
  readonly services: readonly WantedService[];
  /** Services that are in the way of their successors, or that no container has asked for in five minutes. */
  readonly retired: readonly LiveService[];
  /** Domains that no container has asked for in five minutes, of services that no claim names. */
  readonly expired: readonly { readonly from: LiveService; readonly domains: readonly Domain[] }[];
  /** Why a claim gets nothing, or only a part. */
  readonly refusals: ReadonlyMap<Ask, string>;
  /** Claims whose containers must leave their service. */
  readonly diverged: ReadonlySet<Ask>;
  /** The services with something that nobody asks for, whose time runs. */
  readonly unused: ReadonlySet<Id>;
}

const isAmong = (domains: readonly Domain[], domain: Domain): boolean => domains.some((one) => isSamePlace(one, domain));
const sharesNetwork = (ask: Ask, { networks }: Pick<LiveService, "networks">): boolean => ask.networks.some((id) => networks.includes(id));
const sideOf = ({ isShared, project }: Ask): Pick<ServiceRecord, "cluster" | "project"> => ({ cluster: isShared, project });
const byAge = (a: Ask, b: Ask): number => compareText(a.startedAt, b.startedAt) || compareText(a.host + giverOf(a), b.host + giverOf(b));

export function wanted(facts: Facts): Wanted {
  return new Planner(facts).plan();
}

class Planner {
  readonly #facts: Facts;
  readonly #refusals = new Map<Ask, string>();
  readonly #diverged = new Set<Ask>();
  readonly #unused = new Set<Id>();
  readonly #retired: LiveService[] = [];
  /** The claims for each existing service. */
  readonly #asksOf = new Map<LiveService, readonly Ask[]>();
  /** The services that get a domain in this plan, by `domainText`. */
  readonly #promised = new Map<string, { readonly name: string; readonly ask: Ask }>();

  constructor(facts: Facts) {
    this.#facts = facts;
  }

  plan(): Wanted {
    const { asks, services, kept, reserved, apart } = this.#facts;
    // Hosts that may deploy choose first, so that no other host takes a name away.
    const ordered = [...asks].sort((a, b) => Number(b.mayDeploy) - Number(a.mayDeploy) || byAge(a, b));
    const groups = new Matcher(services, kept, apart).groups(ordered, reserved);
    for (const { live, asks } of groups) if (live !== null) this.#asksOf.set(live, asks);
    const planned = groups.flatMap(({ name, isShared, live, kept, asks }) => this.#service(name, isShared, live, kept, asks) ?? []);
    const others = services.filter((one) => isMadeByLabels(one.record) && !this.#asksOf.has(one));
    const expired = others.flatMap((from) => {
      const isInTheWay = from.hosts.size === 0 && asks.some((ask) => !ask.isStopped && hasMoved(from, ask));
      if (from.hosts.size === 0) this.#unused.add(from.record.id);
      if (isInTheWay || (from.hosts.size === 0 && from.unusedMs >= GRACE_MS)) this.#retired.push(from);
      const domains = from.hosts.size === 0 ? [] : this.#unasked(from, []);
      return domains.length === 0 ? [] : { from, domains };
    });
    return { services: planned, retired: this.#retired, expired, refusals: this.#refusals, diverged: this.#diverged, unused: this.#unused };
  }

  #service(
    name: string,
    isShared: boolean,
    live: LiveService | null,
    kept: ServiceRecord | null,
    claims: readonly Ask[],
  ): WantedService | null {
    if (name === DOOR)
      return this.#refuse(claims, `service ${DOOR} is the front door itself: name another service in the label ${SERVICE_LABEL}`);
    const all = this.#withoutRivals(kept, claims);
    const isRunning = all.some(({ isStopped }) => !isStopped);
    if (live === null && !isRunning) return null;
    if (live !== null && isMadeByLabels(live.record) && live.hosts.size === 0 && !all.some((ask) => sharesNetwork(ask, live))) {
      // The next plan creates it on the networks that its containers are on now.
      this.#unused.add(live.record.id);
      if (isRunning) this.#retired.push(live);
      return null;
    }
    const before = live?.record ?? kept;
    const asks = this.#admitted(name, live, all)
      .filter((ask) => !isShared || this.#staysGuarded(name, before, ask))
      .sort(byAge);
    const leading = this.#leading(live, before, asks);
    if (live === null && !leading.some(({ isStopped }) => !isStopped)) return null;
    const isOwn = before === null || isMadeByLabels(before);
    const trusted = leading.filter(({ mayDeploy }) => mayDeploy);
    const closed = whyClosedAmong(trusted);
    if (closed !== null) this.#refuse(trusted, closed);
    const changes = closed === null ? this.#domains(name, live, before, leading, isOwn) : unchanged(live);
    // A site doesn't start with only some of its domains.
    if (live === null && leading.every((ask) => ask.mayDeploy && this.#refusals.has(ask))) return null;
    const newest = leading.findLast(({ options }) => options !== null);
    const { [PUBLISH]: _, ...plain } = newest?.options ?? {};
    const options = !isOwn || newest === undefined ? null : newest.mayDeploy ? newest.options : plain;
    const running = leading.filter(({ isStopped }) => !isStopped);
    const networks = isOwn || live === null ? [...new Set(running.flatMap(({ networks }) => networks))] : [];
    // A name alone is no reason to serve in a user's service.
    const members = asks.filter((ask) => isOwn || ask.isNamed || !this.#refusals.has(ask));
    return { name, isShared, live, kept, asks: members, networks, options, closed, asked: askedBy(trusted), ...changes };
  }

  #refuse(asks: readonly Ask[], reason: string): null {
    for (const ask of asks) if (!this.#refusals.has(ask)) this.#refusals.set(ask, reason);
    return null;
  }

  /** A copy of a project with the label `weft.service` means the same service as the original. It mustn't create that in its place. */
  #withoutRivals(record: ServiceRecord | null, asks: readonly Ask[]): readonly Ask[] {
    const kept = this.#facts.kept.find((one) => one.record === record);
    if (kept === undefined) return asks;
    return asks.filter((ask) => {
      const holds = (ask.domains ?? []).flatMap((domain) => rivalHold(kept, domain, ask) ?? []);
      if (holds.length > 0) this.#refuse([ask], holds[0]!.message);
      return holds.length === 0;
    });
  }

  /** Leaves out the claims whose containers can't be members. */
  #admitted(name: string, live: LiveService | null, asks: readonly Ask[]): Ask[] {
    const first = asks.find(({ isStopped }) => !isStopped);
    const isNear = (ask: Ask): boolean => sharesNetwork(ask, live ?? first!);
    const far = asks.filter((ask) => !isNear(ask));
    for (const ask of far)
      this.#refuse(
        [ask],
        `container ${ask.container} can't serve in service ${name}: it isn't on a network of the service. Connect it to one, as an external network in its Compose file`,
      );
    const near = asks.filter(isNear);
    // Before the service exists, the oldest claim stands for it.
    const present = live === null ? (near.find(({ mayDeploy }) => mayDeploy)?.domains ?? []) : labelledDomains(live.record);
    const agrees = ({ domains }: Ask): boolean => domains?.some((one) => isAmong(present, one)) ?? false;
    return near.filter((ask) => {
      const others = near.filter((one) => giverOf(one) === giverOf(ask) && one.host !== ask.host && agrees(one));
      const counts = (one: Ask): boolean => one.mayDeploy || (live?.hosts.has(one.host) ?? false);
      if (agrees(ask) || !ask.domains?.length || !others.some(counts)) return true;
      const [theirs, own, hosts] = [present.map(domainText), ask.domains.map(domainText), others.map(({ hostName }) => hostName).sort()];
      const toSeparate = `. If this is a staging copy, run \`weft project separate ${shellWord(ask.project)}\` on ${ask.hostName} instead`;
      this.#diverged.add(ask);
      this.#refuse(
        [ask],
        `service ${name} serves ${theirs.join(" and ")} on ${hosts.join(" and ")}, but this copy asks for ${own.join(" and ")}, so it gets no visitors: deploy the same file there${ask.composeName === undefined ? "" : toSeparate}`,
      );
      return false;
    });
  }

  /** What a user has protected on this host's own network doesn't join an open service of the cluster. Only this host can know. */
  #staysGuarded(name: string, service: ServiceRecord | null, ask: Ask): boolean {
    if (!ask.isOwn || (service !== null && isGuarded(service))) return true;
    const { kept, services } = this.#facts;
    const own = [...kept.filter(({ isShared }) => !isShared), ...services.filter(({ record }) => !record.cluster)];
    const guarded = own.find(({ record }) => isMeant(record, ask) && isGuarded(record) && !(service && isSameService(service, record)));
    if (guarded === undefined) return true;
    const [what, flag] = hasPasswords(guarded.record) ? ["password", "--password"] : ["login", "--auth"];
    this.#diverged.add(ask);
    this.#refuse(
      [ask],
      `this host has kept a ${what} for service ${name}, but the cluster's has none, so this copy gets no visitors: add one on a manager with \`weft service update ${flag}\`, or delete this host's with \`weft project rm --force ${shellWord(referenceOf(ask.project, guarded.record))}\``,
    );
    return false;
  }

  /** The claims that decide about the service. Those of hosts without `deploy` only do if it is a plain service, and no others exist. */
  #leading(live: LiveService | null, before: ServiceRecord | null, asks: readonly Ask[]): Ask[] {
    for (const ask of asks.filter(({ mayDeploy }) => !mayDeploy)) {
      const lacks =
        ask.domains?.some((one) => !isAmong(live?.record.domains ?? [], one)) || (ask.options?.[PUBLISH] && !live?.record.ports.length);
      if (lacks || (live === null && before !== null && isPublic(before))) this.#refuse([ask], mayNotDeploy(ask.hostName));
    }
    const trusted = asks.filter(({ mayDeploy }) => mayDeploy);
    if (trusted.length > 0 || (before !== null && (isPublic(before) || !isMadeByLabels(before)))) return trusted;
    // Otherwise it would be a member by the time that another host gives the service its domain.
    return asks.filter((ask) => live !== null || !this.#refusals.has(ask));
  }

  #domains(
    name: string,
    live: LiveService | null,
    before: ServiceRecord | null,
    leading: readonly Ask[],
    isOwn: boolean,
  ): Pick<WantedService, "domainAdd" | "domainRemove" | "given" | "takes"> {
    const labelled = before === null ? [] : labelledDomains(before);
    // A kept service only returns with the domains that a user has added.
    const present = (before?.domains ?? []).filter((one) => live !== null || !isAmong(labelled, one));
    const given: Record<string, readonly string[]> = { ...live?.record.givenDomains };
    const added = new Map<string, Domain>();
    const takes = new Map<LiveService, Domain[]>();
    const trusted = leading.filter(({ mayDeploy }) => mayDeploy);
    // Of the replicas on several hosts, only the newest changes a domain's options.
    const isNewest = (ask: Ask): boolean => trusted.findLast((one) => giverOf(one) === giverOf(ask) && one.domains !== null) === ask;
    const refused = new Set<Ask>();
    for (const ask of trusted) {
      const missing = (ask.domains ?? []).filter((one) => !isAmong(present, one));
      const reason = missing.map((one) => this.#whyTaken(name, live, before, one, ask)).find((one) => one !== null);
      if (reason !== undefined || (live === null && ask.domains === null)) {
        this.#refuse([ask], reason ?? "its label can't be read");
        refused.add(ask);
        continue;
      }
      if (ask.isStopped) continue;
      for (const domain of missing) {
        added.set(domainText(domain), domain);
        this.#promised.set(domainText(domain), { name, ask });
        const from = this.#holderOf(live, domain, ask);
        if (from !== undefined && !isAmong(takes.get(from) ?? [], domain)) takes.getOrInsert(from, []).push(domain);
      }
      if (!isOwn || !isNewest(ask)) continue;
      // A domain's options only change when its label does, so what a user has set by hand stays.
      const known = live?.record.givenDomains?.[giverOf(ask)] ?? labelled.map(domainSpec);
      for (const domain of ask.domains!)
        if (isAmong(labelled, domain) && !known.includes(domainSpec(domain))) added.set(domainText(domain), domain);
      given[giverOf(ask)] = ask.domains!.map(domainSpec);
    }
    // Nobody can set restrictions by hand, and those of the newest claim count, whichever service of a Compose file it has.
    for (const domain of isOwn ? askedBy(trusted.filter((ask) => !refused.has(ask))) : []) {
      const next = added.get(domainText(domain)) ?? present.find((one) => isSamePlace(one, domain) && isAmong(labelled, one));
      if (next !== undefined && !isDeepStrictEqual(accessOf(next), accessOf(domain))) added.set(domainText(domain), domain);
    }
    const domainRemove = live === null || !isOwn || refused.size > 0 ? [] : this.#unasked(live, this.#asksOf.get(live)!, trusted);
    const remaining = new Set([...labelled.filter((one) => !isAmong(domainRemove, one)), ...added.values()].map(domainText));
    const isNeeded = ([, specs]: [string, readonly string[]]): boolean => specs.some((spec) => remaining.has(spec.split(",")[0]!));
    return {
      ...{ domainAdd: [...added.values()], domainRemove, takes: Array.from(takes, ([from, domains]) => ({ from, domains })) },
      given: Object.fromEntries(Object.entries(given).filter(isNeeded)),
    };
  }

  /** The domains from labels that go now: at once if their label has changed, and else after five minutes. */
  #unasked(live: LiveService, asks: readonly Ask[], leading: readonly Ask[] = []): Domain[] {
    const { record, unusedMs } = live;
    const counted = asks.filter((ask) => !this.#diverged.has(ask) && (ask.mayDeploy || live.hosts.has(ask.host)));
    const unasked = labelledDomains(record).filter(
      (domain) => !counted.some(({ domains }) => domains === null || isAmong(domains, domain)),
    );
    const wasGiven = (ask: Ask, domain: Domain): boolean =>
      record.givenDomains?.[giverOf(ask)]?.some((spec) => spec.split(",")[0] === domainText(domain)) ?? false;
    const withdrawn = unasked.filter((domain) => leading.some((ask) => wasGiven(ask, domain)));
    if (withdrawn.length === unasked.length || hasUnknownMembers(live, asks) || isGuarded(record)) return withdrawn;
    this.#unused.add(record.id);
    // The members would get a restricted path's requests by the domain above it.
    const staying = (record.domains ?? []).filter((one) => !unasked.includes(one));
    const mayGo = (one: Domain): boolean => withdrawn.includes(one) || !isRestricted(one) || domainsOver(staying, one).length === 0;
    return unusedMs >= GRACE_MS ? unasked.filter(mayGo) : withdrawn;
  }

  #holderOf(own: LiveService | null, domain: Domain, ask: Ask): LiveService | undefined {
    // On its own host, a separate project keeps its domain, also while it can't take it from its namesake.
    const isOthers = (one: LiveService): boolean =>
      isNamesake(sideOf(ask), one.record) && (one.hosts.size > 0 || !one.isChangeable || Boolean(this.#asksOf.get(one)?.length));
    return this.#facts.services.find((one) => one !== own && isAmong(one.record.domains ?? [], domain) && !isOthers(one));
  }

  /** Null: the service can have the domain. */
  #whyTaken(name: string, live: LiveService | null, before: ServiceRecord | null, domain: Domain, ask: Ask): string | null {
    const { services, kept, apart } = this.#facts;
    const reason = this.#whyHeld(name, live, before, domain, ask);
    if (reason === null || !ask.isOwn) return reason;
    // The usual remedies would stop or open that project, which the reader may take for this host's.
    const holder = [...services, ...kept].find(
      ({ record }) => record.cluster && apart.includes(record.project ?? "") && (hasDomain(record, domain) || guards(record, domain)),
    );
    if (holder === undefined) return reason;
    return `${domainText(domain)} belongs to the cluster's project ${holder.record.project}, which this host isn't a part of: use another domain`;
  }

  #whyHeld(name: string, live: LiveService | null, before: ServiceRecord | null, domain: Domain, ask: Ask): string | null {
    const { services, kept, nowMs } = this.#facts;
    const routes = (other: string): string =>
      `${domainText(domain)} already routes to service ${other}: use another domain or a path, or join that service on one of its networks, with the label ${SERVICE_LABEL}=${other}`;
    const promised = this.#promised.get(domainText(domain));
    if (promised !== undefined && promised.name !== name && !isNamesake(sideOf(ask), sideOf(promised.ask))) return routes(promised.name);
    const holder = this.#holderOf(live, domain, ask);
    if (holder !== undefined) {
      const asks = this.#asksOf.get(holder) ?? [];
      const isAsked = (one: Ask): boolean =>
        (one.domains === null || isAmong(one.domains, domain)) && !(one.isStopped && one.project === ask.project);
      const isInUse = asks.some(isAsked) || hasUnknownMembers(holder, asks);
      const { record } = holder;
      if (
        isInUse &&
        holder.hosts.size === 0 &&
        isMadeByLabels(record) &&
        record.project !== undefined &&
        asks.every((one) => one.isStopped)
      )
        return `${domainText(domain)} is kept for service ${shownServiceName(record)}: remove its stopped containers, and run \`weft project rm ${shellWord(referenceOf(record.project, record))}\``;
      if (!isAmong(labelledDomains(record), domain)) return routes(record.name);
      const isOfOtherProject = record.project !== undefined && record.project !== ask.project;
      if (isInUse && isOfOtherProject)
        return `${routes(record.name)}. To hand the domain over, remove that service's containers, and run ${handOverCommand(record)}`;
      if (isInUse) return routes(record.name);
      const since = new Date(nowMs - holder.unusedMs).toISOString();
      const ofRival = holder.hosts.size === 0 ? rivalHold({ record, since }, domain, ask) : undefined;
      if (!holder.isChangeable) return ofRival?.message ?? routes(record.name);
      const hold = ofRival ?? briefHold(record, holder.unusedMs, domain, ask.project);
      if (hold !== undefined && !isGuarded(holder.record)) return hold.message;
    }
    const guarded = services.find((one) => one !== live && guards(one.record, domain));
    if (guarded !== undefined && !(before !== null && isGuarded(before) && guarded !== holder)) return protectedBy(guarded, domain);
    const others = kept.filter(
      ({ record }) => !(before !== null && isSameService(before, record)) && !services.some((one) => isSameService(one.record, record)),
    );
    // A service that moves to another network has had the domain after those that it replaced.
    const ownUntil = kept.find(({ record }) => record === before && isAmong(record.domains ?? [], domain))?.since ?? "";
    const ofRival = (one: Kept): WeftError | undefined => (one.since < ownUntil ? undefined : rivalHold(one, domain, ask));
    const holds = [
      ...others.map((one) => lastingHold(one, domain) ?? ofRival(one)),
      ...others.map((one) => briefHold(one.record, nowMs - Date.parse(one.since), domain, ask.project)),
    ];
    return holds.find((one) => one !== undefined)?.message ?? null;
  }
}

const unchanged = (live: LiveService | null): Pick<WantedService, "domainAdd" | "domainRemove" | "given" | "takes"> => ({
  ...{ domainAdd: [], domainRemove: [], takes: [] },
  given: live?.record.givenDomains ?? {},
});

/** `asks`: the newest last. */
const askedBy = (asks: readonly Ask[]): Domain[] => [
  ...new Map(asks.flatMap(({ domains, isStopped }) => (isStopped ? [] : (domains ?? []))).map((one) => [domainText(one), one])).values(),
];

/** Reports whether the service has members whose labels aren't known, such as those on a host whose claim hasn't arrived. */
const hasUnknownMembers = ({ unlabelled }: LiveService, asks: readonly Ask[]): boolean =>
  [...unlabelled].some((host) => !asks.some((ask) => ask.host === host));

/** Reports whether the claim is for the same service, whose networks have become the cluster's, or the reverse. */
const hasMoved = ({ record }: LiveService, ask: Ask): boolean =>
  record.cluster !== ask.isShared &&
  ask.isOwn &&
  (record.composeName === undefined ? record.name === ask.name : record.project === ask.project && record.composeName === ask.composeName);

const isPublic = (service: ServiceRecord): boolean => service.domains !== undefined || service.ports.length > 0 || isGuarded(service);

export const mayNotDeploy = (host: string): string =>
  `host ${host} may not deploy domains or published ports: run \`weft node update --deploy on ${host}\` on a manager`;

function protectedBy({ record, hosts }: LiveService, domain: Domain): string {
  const shown = shownServiceName(record);
  const remedy =
    hosts.size === 0 && record.project !== undefined
      ? `\`weft project rm ${shellWord(`${record.project}/${record.composeName ?? record.name}`)}\``
      : `\`weft service update ${toUnguard(record).join(" ")} ${record.name}\``;
  return `${domainText(domain)} has a ${hasPasswords(record) ? "password" : "login"} on service ${shown}, and would be open to everyone on another: move the label back, or delete the settings of ${shown} with ${remedy}`;
}
