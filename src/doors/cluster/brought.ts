// The domains that this host served before it joined its cluster. It keeps its own door for them, also after they have become the
// cluster's. So they need no manager, and private names keep the CA that the browsers trust.
//
//   brought   their names, in this host's own rows. `weft cluster join` writes it
//
// A host with the cluster's keys runs the cluster's door, and only needs its own for private names under another CA.
import { z } from "zod";
import { type Phrase, render } from "../../base/phrase.ts";
import { someOf } from "../../base/text.ts";
import type { NodeRow } from "../../cluster/rows.ts";
import type { CnmController } from "../../controller/controller.ts";
import { command, remedy, say } from "../../diagnostics/diagnostic.ts";
import { domainText, isPrivateName } from "../../net/domain.ts";
import { DOOR_LABEL, mayBeDoor } from "../../records/doors.ts";
import type { ServiceRecord } from "../../records/records.ts";
import { Certificates } from "../certificates/rows.ts";
import type { HostRows } from "../host-rows.ts";

const KEY = "brought";
/** How long the door stays for a site whose containers are only on other hosts. Those here may be restarting, or the host rebooting. */
export const MOVED_MS = 600_000;

export interface BroughtNames {
  /** At these, a host-only site comes before one of the cluster. */
  readonly all: ReadonlySet<string>;
  /** Those of the cluster's names for which this host keeps its own door and certificates at the moment. */
  readonly kept: ReadonlySet<string>;
}

export const NOTHING_BROUGHT: BroughtNames = { all: new Set(), kept: new Set() };

type Controller = Pick<CnmController, "doors" | "services">;

export class Brought {
  readonly #own: HostRows;
  readonly #controller: Controller;
  /** By name: since when its containers are only on other hosts. */
  readonly #awaySinceMs = new Map<string, number>();

  constructor(own: HostRows, controller: Controller) {
    this.#own = own;
    this.#controller = controller;
  }

  get #stored(): string[] {
    return z.array(z.string()).safeParse(this.#own.get(KEY)).data ?? [];
  }

  /** Call this before the host joins. A project that is down has no domain, but still its certificate. */
  async note(): Promise<void> {
    const served = this.#controller.doors.servicesWithDomains().flatMap(({ domains = [] }) => domains.map(({ name }) => name));
    const certified = new Certificates(this.#own).held.flatMap(({ names }) => names);
    const names = [...new Set([...served, ...certified])].sort();
    await this.#own.replace(KEY, new Map(names.length === 0 ? [] : [[KEY, names]]));
  }

  /** `self`: this host's row; undefined: it isn't known yet. `ofCluster`: the cluster's certificates. */
  names(self: NodeRow | undefined, ofCluster: () => Certificates, nowMs: number): BroughtNames {
    const all = new Set(this.#stored);
    if (all.size === 0) return NOTHING_BROUGHT;
    const { doors } = this.#controller;
    const isOpen = doors.service(false) !== null;
    if (self === undefined ? !isOpen : self.labels[DOOR_LABEL] === "off") return { all, kept: new Set() };
    const hasKeys = self !== undefined && mayBeDoor(self);
    const hasOtherRoot = (): boolean => new Certificates(this.#own).publicPart("authority") !== ofCluster().publicPart("authority");
    const services = doors.servicesWithDomains();
    const kept = [...all].filter((name) => {
      const named = services.filter(({ domains = [] }) => domains.some((one) => one.name === name));
      if (!named.some(({ cluster }) => cluster) || (hasKeys && !(isPrivateName(name) && hasOtherRoot()))) return false;
      if (!this.#isAway(named)) {
        this.#awaySinceMs.delete(name);
        return true;
      }
      if (!this.#awaySinceMs.has(name)) this.#awaySinceMs.set(name, nowMs);
      return isOpen && nowMs - this.#awaySinceMs.get(name)! < MOVED_MS;
    });
    return { all, kept: new Set(kept) };
  }

  /** Reports whether only other hosts have containers for these services. */
  #isAway(services: readonly ServiceRecord[]): boolean {
    const members = services.flatMap((service) => this.#controller.services.members(service));
    return services.every(({ cluster }) => cluster) && members.length > 0 && !members.some(({ isHere }) => isHere);
  }

  /** What `weft cluster join` says about the domains. */
  afterJoin(self: NodeRow): string[] {
    const names = this.#stored;
    if (names.length === 0) return [];
    const shown = (some: readonly string[]): string => someOf(some.map((name) => domainText({ name, path: "" })));
    const notes: Phrase[] = [];
    if (!mayBeDoor(self)) {
      const advice = remedy`point their DNS records to other hosts, or run ${command(`weft node update --door on ${self.name}`)} on a manager`;
      notes.push(
        say`this host keeps its own front door for ${shown(names)}, which also works without a manager. It lacks the keys for domains that only other hosts serve: ${advice}`,
      );
    }
    const hidden = names.filter(isPrivateName);
    if (hidden.length > 0) {
      const advice = remedy`to visit it there, also install the root certificate from ${command("weft domain ca")} on a manager`;
      notes.push(
        say`this host keeps its CA for ${shown(hidden)}. Other hosts use the cluster's if the site's network spans hosts: ${advice}`,
      );
    }
    return notes.map((note) => render(note));
  }
}
