// What the users of a project with an id know: what each host's files say, what they have done, and so what each host's copy has to be.
//
// It follows from the steps and the manual's rules, and never asks Weft's. Each host has one volume for `db`, so a host's facts identify
// the data. A reinstalled host gets new facts, and with them a new volume.
import { LAPTOP, MANAGER } from "../data/model.ts";
import { runs, type Sight } from "../data/sights.ts";
import { HOSTS } from "../data-stories.ts";

/** The id of the cluster's project, and that of any other. */
export const ID = "one";
export const OTHER_ID = "two";

export type Membership = "member" | "waiting" | "separate" | "other";

/** A staging copy has the production's services with other domains. A namesake only has its name. */
export type Deployment = "production" | "staging" | "namesake";

export class HostFacts {
  readonly name: string;
  deployment: Deployment = "production";
  /** In the words of data-stories.ts. The first is `db`. */
  file: readonly string[];
  id: string | undefined;
  isJoined = false;
  isAlive = true;
  isCut = false;
  /** Whether Docker hasn't answered its daemon yet. */
  isSilent = false;
  choice: "share" | "separate" | undefined;
  /** Whether it has run a part of the cluster's project. */
  hasBeenMember = false;
  /** Whether it has had a container of `db`, and whether its apps have used that one although it wasn't the owner. */
  hasHadDb = false;
  hasOwnData = false;
  /** The indexes in `Model.owners` of the oldest owner that it may still believe in, and of the newest that it can bear witness to. */
  believes = 0;
  remembers = -1;
  /** The last one. For a host that is down, it says what Docker will have. */
  sight: Sight | undefined;

  constructor(name: string, file: readonly string[]) {
    this.name = name;
    this.file = file;
  }

  has(service: string): boolean {
    return this.sight?.containers.has(service) ?? false;
  }

  get isUp(): boolean {
    return (this.sight?.containers.size ?? 0) > 0;
  }
}

/** A backup of the cluster, or a snapshot of the manager's machine. */
interface Saved {
  /** An index in `Model.owners`. */
  readonly owner: number;
  readonly inventory: string;
  readonly manager: HostFacts;
}

export class Model {
  readonly #hosts: Map<string, HostFacts>;
  /** The first owner of `db`, and each that `move` has named since. Empty: the id isn't in effect, so the rules of 0.6.0 apply. */
  owners: HostFacts[] = [];
  /** The index of the newest of them that the manager has to know. After a restore, that may not be the last. */
  #stored = 0;
  /** Whether hosts may still be reconnecting, or may not have noticed that they can't. */
  isStirred = false;
  /**
   * The cluster's hosts, networks and services, and the hosts that claim the project's network. Only a backup that has them all is
   * restored: hosts don't follow a manager that has lost one, and it removes a network without claims.
   */
  inventory = "";
  readonly #saved = new Map<string, Saved>();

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
    return this.owners.at(-1);
  }

  /** Whether the manager has to know the last move. */
  get isSure(): boolean {
    return this.#stored === this.owners.length - 1;
  }

  /** Whether all hosts are in touch, and know their containers. */
  get isWhole(): boolean {
    return this.hosts.every((host) => this.isCurrent(host));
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
    return this.owners.slice(this.isInTouch(host) ? this.#stored : Math.min(host.believes, this.#stored));
  }

  mayGoBackTo(kind: "backup" | "snapshot"): boolean {
    return this.#saved.get(kind)?.inventory === this.inventory;
  }

  /** The rules, in the manual's order. */
  membershipOf(host: HostFacts): Membership {
    const isShared = host.choice === "share";
    if (host.choice === "separate") return "separate";
    if (host.id === OTHER_ID || (host.id === undefined && !host.hasBeenMember && !isShared)) return "other";
    if (host === this.owner || isShared) return "member";
    if (host.name === LAPTOP && (host.hasHadDb || host.has("db"))) return "separate";
    if (host.hasOwnData || host.deployment === "staging") return "waiting";
    return "member";
  }

  /** Reports whether the host's containers are a part of the cluster's project now. After `share`, that takes another network. */
  takesPart(host: HostFacts): boolean {
    return this.membershipOf(host) === "member" && host.sight?.spans === true;
  }

  /** Call this when a step has succeeded. */
  did(name: string, verb: string, words: readonly string[]): void {
    const host = this.at(name);
    this.#followMachine(host, verb);
    if (verb === "expel") this.at(words[0]!).isJoined = false;
    if (verb === "id") host.id = words[0];
    if (verb === "share" || verb === "separate") host.choice = verb;
    if (verb === "move") this.decide(this.at(words[1]!));
    if (verb === "forget") this.#forget(host);
    if (verb === "backup" || verb === "snapshot")
      this.#saved.set(verb, { owner: this.#stored, inventory: this.inventory, manager: { ...host } as HostFacts });
    if (verb === "restore") this.#restore(host);
    if (verb === "rollback") this.#rollBack(host);
  }

  #followMachine(host: HostFacts, verb: string): void {
    const isNewDaemon = verb === "restart";
    if (isNewDaemon || ["join", "crash", "reboot", "reinstall", "restore", "rollback", "cut", "mend"].includes(verb)) this.isStirred = true;
    if (verb === "waits") this.isStirred = false;
    if (isNewDaemon) host.isSilent = true;
    if (["lists", "reboot", "up", "rm", "down", "recreate"].includes(verb)) host.isSilent = false;
    if (isNewDaemon || verb === "reboot" || verb === "crash") host.isAlive = verb !== "crash";
    if (verb === "cut" || verb === "mend") host.isCut = verb === "cut";
    if (verb === "join") host.isJoined = true;
    if (verb !== "reinstall") return;
    host.isJoined = false;
    const fresh = new HostFacts(host.name, host.file);
    fresh.deployment = host.deployment;
    this.#hosts.set(host.name, fresh);
  }

  /** Call this with the first owner too, once the id is in effect. */
  decide(owner: HostFacts): void {
    if (this.isSure && owner === this.owner) return;
    this.owners.push(owner);
    this.#stored = this.owners.length - 1;
  }

  #forget(manager: HostFacts): void {
    this.owners = [];
    this.#saved.clear();
    manager.choice = undefined;
    manager.hasOwnData = false;
    for (const host of this.hosts) {
      host.believes = 0;
      host.remembers = -1;
    }
  }

  #restore(manager: HostFacts): void {
    manager.isJoined = true;
    this.#stored = this.#saved.get("backup")!.owner;
    this.#saved.clear();
  }

  #rollBack(manager: HostFacts): void {
    const saved = this.#saved.get("snapshot")!;
    Object.assign(manager, saved.manager);
    this.#stored = saved.owner;
    this.#saved.clear();
  }

  /** Call this when the hosts have their new sights, before the invariants are checked. */
  hearWitnesses(): void {
    const witnesses = this.hosts.filter((host) => this.#isWitness(host));
    if (witnesses.some(({ remembers }) => remembers === this.owners.length - 1)) this.#stored = this.owners.length - 1;
  }

  #isWitness(host: HostFacts): boolean {
    return this.isCurrent(host) && host.name !== LAPTOP;
  }

  /** Call this after the invariants have been checked. */
  learn(): void {
    for (const host of this.hosts.filter(({ isAlive, sight }) => isAlive && sight !== undefined)) {
      const sight = host.sight!;
      const isApart = this.owner === undefined ? !sight.spans || this.#usesOwnCopy(host) : !this.takesPart(host);
      host.hasBeenMember ||= sight.spans && !isApart;
      host.hasHadDb ||= host.has("db");
      host.hasOwnData ||= isApart && runs(sight, "db");
      if (host === this.owner && sight.spans) host.hasOwnData = false;
      host.believes = this.isInTouch(host) ? this.#stored : Math.min(host.believes, this.#stored);
      const isConcerned = this.owner !== undefined && (host === this.owner || (host.hasBeenMember && host.id !== OTHER_ID));
      if (this.#isWitness(host) && isConcerned) host.remembers = Math.max(host.remembers, this.#stored);
    }
  }

  #usesOwnCopy({ name, sight }: HostFacts): boolean {
    return sight!.db?.includes(name) === true && sight!.owner !== name;
  }
}
