// What the users of a story know about the cluster's project: who has started it, who owns its data, and what each host's copy has to be.
//
// It follows from the steps and the three rules of docs/data-owners.md, and never asks Weft's code. Only where two hosts start at once, it
// takes the winner from what could be seen (sights.ts).
import assert from "node:assert/strict";
import { HOSTS } from "../data-stories.ts";
import { HostFacts, LAPTOP, MANAGER } from "./host-facts.ts";
import { domainsOf } from "./sights.ts";

/** `free`: the cluster has no such project, so this host may start it. */
export type Membership = "free" | "member" | "waiting" | "separate" | "other";

export interface Step {
  readonly host: HostFacts;
  readonly verb: string;
  readonly words: readonly string[];
}

interface Project {
  /** The host that has started it first. */
  readonly first: HostFacts;
  id: string | undefined;
  /** The first owner of `db`, and each that `move` has named since. */
  readonly owners: HostFacts[];
  /** The index of the newest of them that the manager has to know. After a restore, that may not be the last. */
  stored: number;
  /** Whether the owner's `db` has `weft.copies: "true"`. Undefined: the owner hasn't said so since the last move or restore. */
  hasCopies: boolean | undefined;
}

/** A backup of the cluster, or a snapshot of the manager's machine. */
interface Saved {
  /** As in `Project`. Undefined: there was none. */
  readonly stored: number | undefined;
  readonly inventory: string;
  readonly manager: HostFacts;
}

export class Model {
  readonly #hosts: Map<string, HostFacts>;
  project: Project | undefined;
  /** Whether hosts may still be reconnecting, or may not have noticed that they can't. */
  isStirred = false;
  /**
   * The cluster's hosts, networks and services, and the hosts that claim the project's network. Only a backup that has them all is
   * restored: hosts don't follow a manager that has lost one, and it removes a network without claims.
   */
  inventory = "";
  readonly #saved = new Map<string, Saved>();
  /** Those that have been in a member's label on the cluster's network. */
  readonly sharedDomains = new Set<string>();

  constructor(hosts: readonly HostFacts[]) {
    this.#hosts = new Map(hosts.map((host) => [host.name, host]));
  }

  at(name: string): HostFacts {
    return this.#hosts.get(name)!;
  }

  get hosts(): HostFacts[] {
    return HOSTS.map((name) => this.at(name));
  }

  get owner(): HostFacts | undefined {
    return this.project?.owners.at(-1);
  }

  /** Whether the manager has to know the last move. */
  get isSure(): boolean {
    return this.project === undefined || this.project.stored === this.project.owners.length - 1;
  }

  /** Whether all hosts are active and in touch, and know their containers. */
  get isWhole(): boolean {
    return this.hosts.every((host) => this.isCurrent(host) && !host.isDrained);
  }

  reaches(from: string, to: string): boolean {
    return from === to || [from, to].every((name) => this.at(name).isAlive && !this.at(name).isCut);
  }

  /** Reports whether the host and the manager have had time to tell each other everything. */
  isInTouch(host: HostFacts): boolean {
    return !this.isStirred && host.isJoined && host.isAlive && this.reaches(host.name, MANAGER);
  }

  isCurrent(host: HostFacts): boolean {
    return this.isInTouch(host) && !host.isSilent;
  }

  /** The hosts that this one may take for the owner. */
  ownersFor(host: HostFacts): HostFacts[] {
    const { owners = [], stored = 0 } = this.project ?? {};
    return owners.slice(Math.max(0, this.isInTouch(host) ? stored : Math.min(host.believes, stored)));
  }

  mayGoBackTo(kind: "backup" | "snapshot"): boolean {
    return this.#saved.get(kind)?.inventory === this.inventory;
  }

  /** Reports whether the host has the project's data, or has started it if there is none. */
  isHome(host: HostFacts): boolean {
    return host === (this.owner ?? this.project?.first);
  }

  /** Rules 1 and 2. */
  membershipOf(host: HostFacts): Membership {
    const { project } = this;
    if (host.choice === "separate") return "separate";
    if (project === undefined) return "free";
    if (this.isHome(host) || (host.choice === "share" && project.first === (host.sharesWith ?? project.first))) return "member";
    if (host.startedId !== undefined && host.startedId !== project.id) return "other";
    return host === project.first ? "member" : "waiting";
  }

  /** Reports whether the host's containers are a part of the cluster's project now. After `share`, that takes another network. */
  takesPart(host: HostFacts): boolean {
    return this.membershipOf(host) === "member" && host.spans;
  }

  /** Reports whether the step creates a network with `ipam: { driver: weft }` on a host of the cluster. Call this before it is taken. */
  createsNetwork({ host, verb }: Step): boolean {
    return host.isJoined && (verb === "recreate" || (host.network === "none" ? verb === "up" : verb === "id"));
  }

  /** Call this before a step is taken. Returns the words of its refusal, if the manual demands one. */
  willDo(step: Step): string | undefined {
    const { host, verb, words } = step;
    const { project } = this;
    if (verb === "id") host.id = words[0];
    const hasOtherId = project !== undefined && host.id !== undefined && host.id !== project.id && !this.isHome(host);
    if (verb === "share" && hasOtherId && project.id !== undefined && host.isUp && host.network !== "bridge") return "another project";
    if (!this.createsNetwork(step)) return undefined;
    const isNewId = hasOtherId && host.id !== host.startedId && this.membershipOf(host) === "member";
    if (isNewId && project.id === undefined) return "has no id in the cluster";
    if (isNewId) host.choice = undefined;
    host.startedId = host.id;
    return this.membershipOf(host) === "waiting" ? "once you choose" : undefined;
  }

  /** Call this when a step has succeeded. */
  did({ host, verb, words }: Step): void {
    this.#followMachine(host, verb);
    if (verb === "expel") this.at(words[0]!).isJoined = false;
    if (verb === "drain" || verb === "activate") this.at(words[0]!).isDrained = verb === "drain";
    if (verb === "share") this.#share(host);
    if (verb === "separate") this.#separate(host);
    if (verb === "move") this.#move(this.at(words[1]!));
    if (verb === "forget") this.#remove(host);
    if (verb === "backup" || verb === "snapshot")
      this.#saved.set(verb, { stored: this.project?.stored, inventory: this.inventory, manager: { ...host } as HostFacts });
    if (verb === "restore") host.isJoined = true;
    if (verb === "rollback") Object.assign(host, this.#saved.get("snapshot")!.manager);
    if (verb === "restore" || verb === "rollback") this.#goBack(this.#saved.get(verb === "restore" ? "backup" : "snapshot")!);
    if (!host.isJoined && verb === "up") host.startedId = host.id;
  }

  #followMachine(host: HostFacts, verb: string): void {
    if (["join", "crash", "restart", "reboot", "reinstall", "restore", "rollback", "cut", "mend"].includes(verb)) this.isStirred = true;
    if (verb === "waits") this.isStirred = false;
    if (verb === "restart") host.isSilent = true;
    if (["lists", "reboot", "up", "bridge", "rm", "down", "recreate"].includes(verb)) host.isSilent = false;
    if (["restart", "reboot", "crash"].includes(verb)) host.isAlive = verb !== "crash";
    if (verb === "cut" || verb === "mend") host.isCut = verb === "cut";
    if (verb === "join") host.isJoined = true;
    if (verb !== "reinstall") return;
    host.isJoined = false;
    const fresh = new HostFacts(host.name, host.file);
    fresh.isStranger = host.isStranger;
    this.#hosts.set(host.name, fresh);
  }

  #share(host: HostFacts): void {
    // The next start looks at the id of a host that joins while it is down.
    if (!host.isUp && this.membershipOf(host) !== "member") host.startedId = undefined;
    host.choice = "share";
    host.sharesWith = this.project?.first;
    host.brought = undefined;
  }

  #separate(host: HostFacts): void {
    host.keepsVisitors ||= this.takesPart(host) && this.isHome(host);
    host.isLeaving = host.spans;
    host.choice = "separate";
  }

  /** Rule 3. */
  #move(owner: HostFacts): void {
    if (this.isSure && owner === this.owner) return;
    // The manager may lose a move, but not a host's membership with it.
    if (this.membershipOf(owner) !== "member") this.#saved.clear();
    const project = this.project!;
    project.stored = project.owners.push(owner) - 1;
    project.hasCopies = undefined;
  }

  /** On a host with a copy of its own, `weft project rm` means that copy. */
  #remove(manager: HostFacts): void {
    if (this.project !== undefined && ["separate", "other"].includes(this.membershipOf(manager))) return;
    this.#forget();
    manager.choice = undefined;
    manager.startedId = undefined;
  }

  #forget(): void {
    this.project = undefined;
    this.#saved.clear();
    for (const host of this.hosts) {
      host.believes = 0;
      host.remembers = -1;
    }
  }

  #goBack({ stored }: Saved): void {
    if (stored === undefined) this.#forget();
    else this.project = { ...this.project!, stored, hasCopies: undefined };
    this.#saved.clear();
  }

  /** Call this when the hosts have their new sights, before the invariants are checked. */
  follow(): void {
    const starters = this.hosts.filter((host) => host.spans && this.membershipOf(host) === "free");
    assert.ok(starters.length < 2, `1: both ${starters.map(({ name }) => name).join(" and ")} have started the project first`);
    const [first] = starters;
    if (first !== undefined) this.project = { first, id: first.id, owners: [], stored: -1, hasCopies: undefined };
    const { project } = this;
    if (project === undefined) return;
    for (const host of this.hosts) if (this.takesPart(host)) for (const domain of domainsOf(host.sight)) this.sharedDomains.add(domain);
    if (this.owner === undefined) this.#findFirstOwner(project);
    if (this.hosts.some((host) => this.#isWitness(host) && host.remembers === project.owners.length - 1))
      project.stored = project.owners.length - 1;
    const home = this.owner ?? project.first;
    if (!this.isSure || !this.isCurrent(home) || !this.takesPart(home) || !home.isUp) return;
    if (home.has("db")) project.hasCopies = home.asksForCopies;
    if (home.id === undefined || home.id === project.id) return;
    project.id = home.id;
    this.#saved.clear();
  }

  /** A laptop only gets the data of a project that it has started. */
  #findFirstOwner(project: Project): void {
    const holders = this.hosts.filter((host) => this.takesPart(host) && host.has("db") && (host.name !== LAPTOP || host === project.first));
    const owner = holders.find(({ name }) => name === this.at(MANAGER).sight!.owner) ?? holders[0];
    if (owner !== undefined) project.stored = project.owners.push(owner) - 1;
  }

  #isWitness(host: HostFacts): boolean {
    return this.isCurrent(host) && host.name !== LAPTOP;
  }

  /** Call this after the invariants have been checked. */
  learn(): void {
    const { stored = 0 } = this.project ?? {};
    for (const host of this.hosts.filter(({ isAlive, sight }) => isAlive && sight !== undefined)) {
      const isMember = this.membershipOf(host) === "member";
      if (isMember && this.isInTouch(host)) this.#share(host);
      if (!host.isJoined && host.name !== MANAGER) host.brought ??= domainsOf(host.sight)[0];
      host.isLeaving &&= host.spans;
      host.believes = this.isInTouch(host) ? stored : Math.min(host.believes, stored);
      if (isMember && this.#isWitness(host)) host.remembers = Math.max(host.remembers, stored);
    }
  }
}
