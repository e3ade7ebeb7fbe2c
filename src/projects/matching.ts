// Finds the service that a claim means.
//
// A service of a Compose file is matched by its project and its name there. So two that would both be `PROJECT-SERVICE` stay apart, and the
// later one gets a suffix. A name from the label `weft.service`, or of a container outside of Compose, means any service with that name.
import { compareText } from "../base/text.ts";
import type { Id, ServiceRecord } from "../records/records.ts";
import type { Kept } from "./holds.ts";
import { isMadeByLabels, SERVICE_NAME_MAX } from "./labels.ts";
import type { ServiceClaim } from "./records.ts";

/** One service's claim, and whose it is. */
export interface Ask extends ServiceClaim {
  readonly project: string;
  /** The host's id, and its name. */
  readonly host: string;
  readonly hostName: string;
  /** Whether it is this host's. */
  readonly isOwn: boolean;
  /** Whether all its networks are the cluster's. */
  readonly isShared: boolean;
  /** Whether it can have domains and published ports. On its own networks, every host can. */
  readonly mayDeploy: boolean;
}

export interface LiveService {
  readonly record: ServiceRecord;
  readonly networks: readonly Id[];
  /** The hosts on which it has members. */
  readonly hosts: ReadonlySet<string>;
  /** Those of them whose members may ask for anything, unless the host has a claim: other hosts, and this one while a container sleeps. */
  readonly unlabelled: ReadonlySet<string>;
  /** For how long it has been among `Wanted.unused`. */
  readonly unusedMs: number;
  /** Whether whoever sets up another service can take domains from this one. */
  readonly isChangeable: boolean;
}

/** The claims for one service. */
export interface Group {
  readonly name: string;
  readonly isShared: boolean;
  readonly live: LiveService | null;
  /** What it would be created from. */
  readonly kept: ServiceRecord | null;
  readonly asks: Ask[];
}

/** Is equal for the claims of replicas on all hosts: "shop/web". */
export const giverOf = ({ project, composeName = "" }: Pick<Ask, "project" | "composeName">): string => `${project}/${composeName}`;

type Identity = Pick<Ask, "name" | "project" | "composeName" | "isNamed">;

/** Reports whether Compose's names identify its service. */
export const isOfCompose = ({ composeName, isNamed }: Pick<Ask, "composeName" | "isNamed">): boolean =>
  composeName !== undefined && !isNamed;

const hasNames = (record: ServiceRecord, ask: Identity): boolean =>
  isOfCompose(ask) && record.project === ask.project && record.composeName === ask.composeName;

/** Reports whether the service, which may be a kept one, is the one that the claim means. */
export const isMeant = (record: ServiceRecord, ask: Identity): boolean =>
  hasNames(record, ask) || (record.name === ask.name && (record.composeName === undefined || !isOfCompose(ask)));

/** The existing service of a claim. */
export function serviceFor<Service extends Pick<LiveService, "record" | "networks">>(
  services: readonly Service[],
  ask: Identity & Pick<Ask, "isShared" | "networks">,
): Service | undefined {
  // The same project may run on a host's own networks and on the cluster's.
  const isNear = ({ record, networks }: Service): boolean =>
    record.cluster === ask.isShared || !isMadeByLabels(record) || networks.some((id) => ask.networks.includes(id));
  const near = services.filter((one) => isMeant(one.record, ask) && isNear(one));
  return near.find(({ record }) => hasNames(record, ask)) ?? near[0];
}

export class Matcher {
  readonly #services: readonly LiveService[];
  readonly #kept: readonly Kept[];
  readonly #apart: readonly string[];

  /** `apart`: the projects whose copies on this host don't get what the cluster has kept. */
  constructor(services: readonly LiveService[], kept: readonly Kept[], apart: readonly string[]) {
    [this.#services, this.#kept, this.#apart] = [services, kept, apart];
  }

  /** Earlier claims get the names that they want. `reserved`: names that no service of a Compose file gets. */
  groups(asks: readonly Ask[], reserved: readonly string[]): Group[] {
    const groups = new Map<string, Group>();
    const taken = new Set([...reserved, ...this.#services.map(({ record }) => record.name)]);
    for (const ask of asks) {
      const live = serviceFor(this.#services, ask) ?? null;
      const key = live?.record.id ?? `${ask.isShared} ${isOfCompose(ask) ? giverOf(ask) : ask.name}`;
      // A container may name the service of a Compose file that is about to be created.
      const named = isOfCompose(ask) || live !== null ? undefined : [...groups.values()].find(({ name }) => name === ask.name);
      let group = groups.get(key) ?? (named?.isShared === ask.isShared ? named : undefined);
      if (group === undefined) {
        const kept = live === null ? this.#keptFor(ask) : null;
        const name = live?.record.name ?? (isOfCompose(ask) ? this.#freeName(kept?.name ?? ask.name, ask, taken) : ask.name);
        group = { name, isShared: live?.record.cluster ?? ask.isShared, live, kept, asks: [] };
        groups.set(key, group);
        if (live === null && !ask.isStopped) taken.add(name);
      }
      group.asks.push(ask);
    }
    return [...groups.values()];
  }

  /** The newest record counts. What a claim brings along only does if the cluster has kept nothing. */
  #keptFor(ask: Ask): ServiceRecord | null {
    const isApart = ask.isOwn && !ask.isShared && this.#apart.includes(ask.project);
    const found = this.#kept.filter(({ record, isShared }) => isMeant(record, ask) && (isShared ? !isApart : !ask.isShared || ask.isOwn));
    const newest = found.sort((a, b) => compareText(a.since, b.since)).at(-1);
    return (ask.mayDeploy && ask.kept && !newest?.isShared ? ask.kept : newest?.record) ?? null;
  }

  #freeName(wanted: string, ask: Ask, taken: ReadonlySet<string>): string {
    const isFree = (name: string): boolean =>
      !taken.has(name) && !this.#kept.some(({ record }) => record.name === name && !isMeant(record, ask));
    for (let number = 1; ; number++) {
      const suffix = number === 1 ? "" : `-${number}`;
      const name = (number === 1 ? wanted : ask.name).slice(0, SERVICE_NAME_MAX - suffix.length) + suffix;
      if (isFree(name)) return name;
    }
  }
}
