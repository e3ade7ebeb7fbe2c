// What the users of a story know: whose Compose file each host has, what they have done, and which data their apps have used.
//
// It follows from the steps and from what could be seen after each (sights.ts), and never asks Weft's rules. Each host has one volume for
// `db`, so a host's name identifies the data. A reinstalled host gets new facts, and with them a new volume.
import { HOSTS } from "../data-stories.ts";
import { asksForCopies, type Container, domainsOf, runs, type Sight } from "./sights.ts";

export const MANAGER = "a";
export const LAPTOP = "l";

export class HostFacts {
  /** Hosts with different ones only have the project's name in common. */
  deployment: string;
  /** In the words of data-stories.ts. The first is `db`. */
  file: readonly string[];
  isJoined = false;
  isAlive = true;
  isCut = false;
  isDrained = false;
  /** Whether Docker hasn't answered its daemon yet. */
  isSilent = false;
  choice: "share" | "separate" | undefined;
  /** The labels of its last container of `db`. Undefined: it has no volume. */
  volume: Container["labels"] | undefined;
  /** Whether that has been on the cluster's network. */
  hasSpanned = false;
  /** Whether its container has been there. */
  isRecorded = false;
  /** Whether its data is older than its time on the cluster's network. */
  hasRunAlone = false;
  /** Whether it has been brought up while that data clashed with the cluster's, and its user hasn't chosen `share` since. */
  hasClashed = false;
  /** Whether its containers have used the data of an owner on another host, or its user has asked for that. */
  isBound = false;
  /** Whether they have done so without a copy of their own, and whether the project has been up here without one at all. */
  hasDepended = false;
  hasLackedDb = false;
  /** Whether its last command was `down`, as opposed to `rm`. */
  isDown = false;
  /** Whether they have used their own data although another host owned `db`. */
  isApart = false;
  /** Whether it has been the owner, and whether it has run a container with a domain since it last became that. */
  hasOwned = false;
  hasServedSite = false;
  /** Whether it has done the manual's steps for a move, which the manager may not know yet. */
  isHeir = false;
  /** The site with data that it ran before it joined. */
  brought: string | undefined;
  /** The last one. For a host that is down, it says what Docker will have. */
  sight: Sight | undefined;

  constructor(deployment: string, file: readonly string[]) {
    this.deployment = deployment;
    this.file = file;
  }

  has(service: string): boolean {
    return this.sight?.containers.has(service) ?? false;
  }

  get isUp(): boolean {
    return (this.sight?.containers.size ?? 0) > 0;
  }
}

export class Model {
  readonly hosts: Map<string, HostFacts>;
  /** As the manager last showed it. */
  owner: string | undefined;
  /** The facts of that host, also after it was reinstalled. */
  ownerFacts: HostFacts | undefined;
  /** The host that the last step has named as the owner. */
  chosen: string | undefined;
  /** Whether hosts may still be reconnecting, or may not have noticed that they can't. */
  isStirred = false;
  /** Whether `move` has named a host that hasn't started `db` since. */
  isAwaited = false;
  /** Those that have been in a label on the cluster's network. */
  readonly sharedDomains = new Set<string>();

  constructor(hosts: Map<string, HostFacts>) {
    this.hosts = hosts;
  }

  at(name: string): HostFacts {
    return this.hosts.get(name)!;
  }

  named(test: (host: HostFacts, name: string) => boolean): string[] {
    return HOSTS.filter((name) => test(this.at(name), name));
  }

  reaches(from: string, to: string): boolean {
    return from === to || [from, to].every((name) => this.at(name).isAlive && !this.at(name).isCut);
  }

  /** Reports whether the host and the manager have had time to tell each other everything. */
  isInTouch(name: string): boolean {
    return !this.isStirred && this.at(name).isJoined && this.at(name).isAlive && this.reaches(name, MANAGER);
  }

  /** Reports whether the manager keeps the owners, and the host knows them and its own containers. */
  isCurrent(name: string): boolean {
    return this.isInTouch(name) && !this.at(name).isSilent;
  }

  /** Call this before a step is taken. */
  willDo(name: string, verb: string, words: readonly string[]): void {
    const host = this.at(name);
    if (verb === "up" && !host.isUp && words.some((word) => word.startsWith("db"))) host.isHeir = this.#mayInherit(name, words);
    if (verb === "up" && !host.isUp && this.#clashes(name)) host.hasClashed = true;
  }

  /** Rule 3: data from before the join meets that of an owner. */
  #clashes(name: string): boolean {
    const { hasRunAlone, hasSpanned, choice } = this.at(name);
    const isUndecided = hasRunAlone && !hasSpanned && choice === undefined;
    const isSingle = this.named(({ volume }) => volume?.["weft.copies"] === "true").length === 0;
    return isUndecided && isSingle && this.isCurrent(name) && this.owner !== undefined && this.owner !== name;
  }

  /** Rule 2: the owner's container was removed. An older copy needs `move`, unless the rest of the owner's part is still up. */
  #mayInherit(name: string, words: readonly string[]): boolean {
    const owner = this.ownerFacts;
    if (owner === undefined || name === LAPTOP || owner === this.at(name)) return false;
    if (owner.hasServedSite && owner.deployment !== this.at(name).deployment) return false;
    if (!owner.isJoined) return !this.at(name).isRecorded;
    if (owner.has("db") && owner.sight!.spans) return false;
    // After `down` everywhere, a plain `up` on a host that has used the owner's data is a restart.
    if (owner.isDown && this.at(name).hasDepended && owner.deployment === this.at(name).deployment && words.length > 1) return false;
    return !this.at(name).isRecorded || (owner.isUp && owner.sight!.spans);
  }

  /** Call this when a step has succeeded. */
  did(name: string, verb: string, words: readonly string[]): void {
    const host = this.at(name);
    if (["join", "crash", "restart", "reboot", "reinstall", "cut", "mend"].includes(verb)) this.isStirred = true;
    if (["restart", "reboot"].includes(verb)) host.isAlive = true;
    if (verb === "restart") host.isSilent = true;
    if (["lists", "reboot", "up", "bridge", "rm", "down", "recreate"].includes(verb)) host.isSilent = false;
    if (["up", "bridge", "recreate", "down"].includes(verb)) host.isDown = verb === "down";
    if (verb === "waits") this.isStirred = false;
    if (verb === "join") host.isJoined = true;
    if (verb === "crash") host.isAlive = false;
    if (verb === "cut" || verb === "mend") host.isCut = verb === "cut";
    if (verb === "drain" || verb === "activate") this.at(words[0]!).isDrained = verb === "drain";
    if (verb === "expel") this.at(words[0]!).isJoined = false;
    if (verb === "reinstall") this.hosts.set(name, new HostFacts(host.deployment, host.file));
    if (verb === "share" || verb === "separate") this.#choose(host, verb);
    if (verb === "move") this.#move(words[1]!);
  }

  #choose(host: HostFacts, choice: "share" | "separate"): void {
    host.choice = choice;
    host.isBound = choice === "share";
    host.isApart = false;
    host.hasClashed = false;
    if (choice === "share") host.brought = undefined;
  }

  #move(to: string): void {
    this.chosen = to;
    this.isAwaited = true;
    const former = this.ownerFacts;
    if (former !== undefined && former !== this.at(to) && former.choice !== "separate") former.isBound = true;
  }

  /** Call this with each host's new sight, before the invariants are checked. */
  saw(name: string, sight: Sight): void {
    this.at(name).sight = sight;
    if (sight.spans) for (const domain of domainsOf(sight)) this.sharedDomains.add(domain);
  }

  /** Call this after the invariants have been checked. */
  learn(): void {
    const manager = this.at(MANAGER);
    if (manager.isAlive) this.#learnOwner(manager.sight?.owner);
    this.chosen = undefined;
    if (this.ownerFacts?.has("db") && this.ownerFacts.sight!.spans) this.isAwaited = false;
    for (const name of this.named(({ isAlive, sight }) => isAlive && sight !== undefined)) this.#learnOf(name, this.at(name));
  }

  #learnOwner(owner: string | undefined): void {
    if (owner === this.owner) return;
    this.owner = owner;
    if (owner === undefined || owner === "") return;
    if (this.ownerFacts !== undefined) this.ownerFacts.brought = undefined;
    this.ownerFacts = this.at(owner);
    this.ownerFacts.hasOwned = true;
    this.ownerFacts.hasServedSite = false;
    this.ownerFacts.isApart = false;
    this.ownerFacts.isBound = this.ownerFacts.choice === "share";
  }

  #learnOf(name: string, host: HostFacts): void {
    const sight = host.sight!;
    const { db, owner, spans } = sight;
    if (this.isCurrent(name)) host.isHeir = false;
    if (this.isCurrent(name) && owner === name && sight.sites.some((site) => site.isOfCluster && site.backends.includes(name)))
      host.hasServedSite = true;
    host.isRecorded ||= spans && host.has("db");
    if (runs(sight, "db")) {
      host.volume = sight.containers.get("db")!.labels;
      host.hasSpanned ||= spans;
      host.hasRunAlone ||= !spans && !host.hasSpanned;
      if (!host.isJoined && name !== MANAGER) host.brought ??= domainsOf(sight)[0];
    }
    host.hasLackedDb ||= host.isUp && !host.has("db");
    if (!this.isCurrent(name) || !spans || db === null || !owner || owner === name || this.mayCopy(name)) return;
    if (db.includes(name)) host.isApart = true;
    else if (db.includes(owner) && name !== LAPTOP) host.isBound = true;
    if (host.isBound) host.isApart = false;
    host.hasDepended ||= db.includes(owner) && name !== LAPTOP && !host.has("db");
  }

  /** Reports whether the host's copy may answer beside the owner's. */
  mayCopy(name: string): boolean {
    const { volume, sight } = this.at(name);
    const labels = sight?.containers.get("db")?.labels ?? volume;
    const ofOwner = this.ownerFacts?.sight?.containers.get("db")?.labels ?? this.ownerFacts?.volume;
    return asksForCopies(labels) && (ofOwner === undefined || asksForCopies(ofOwner));
  }
}
