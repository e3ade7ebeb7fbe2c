// Keeps a clone from acting as the host whose state directory it has. A daemon that finds itself on another machine is in doubt, and sends
// no ESP, because other hosts would send their traffic to wherever the newest datagram comes from.
//
//   looking   It doesn't take part in the cluster, and looks for the original at the addresses in its row. Its own port is closed, so
//             whoever answers with its certificate is the original
//   clone     It waits for an administrator: the original has answered, or is a manager or owns data (../held-clones.ts). That is stored,
//             or the clone would take over whenever the original reboots. An original that a clone has replaced waits here, too
//   waiting   The original hasn't answered, but it may be behind a NAT. This host follows a manager, which refuses it while the original is
//             connected (../manager/sessions.ts)
//   sure      The machine is the same, or a manager or an administrator has accepted it, or nobody could object
//
// A host that has its old IDs and its old address has probably just got a new NIC, so it doesn't wait for a manager that is down.
import { within } from "../../base/clock.ts";
import { forbidden } from "../../base/errors.ts";
import { type Job, job } from "../../base/jobs.ts";
import { changeOf, isOtherMachine, updated } from "../../base/machine.ts";
import { command, type Diagnostic, diagnostic, type Phrase, remedy, say } from "../../diagnostics/diagnostic.ts";
import { hasState, waitingClone } from "../held-clones.ts";
import { placesOf } from "../node-places.ts";
import { isPortable } from "../portable-hosts.ts";
import type { StoredSelf } from "./identity.ts";
import type { AgentOptions } from "./options.ts";
import { TwinSearch, type TwinSearchOptions } from "./twin-search.ts";

export interface CloneCheckOptions extends TwinSearchOptions, Pick<AgentOptions, "machine" | "traits" | "clock" | "log" | "isOwnAddress"> {
  /** Reports whether this host would serve the cluster itself, so that no manager could refuse it. */
  readonly servesItself: () => boolean;
  /** Called when the doubt has ended. */
  readonly cleared: () => void;
  /** Called when this host has turned out to be a clone after its start. `takesPart`: in the cluster, which it must stop. */
  readonly held: (takesPart: boolean) => void;
}

/** How long the daemon's start waits for the first look. Containers that start next may need a manager. */
const START_MS = 4000;
const AGAIN_MS = 3000;
/** How long a manager looks for the original while no other host answers either. At a boot, the network may not work yet. */
const ALONE_MS = 20_000;

export class CloneCheck {
  readonly #options: CloneCheckOptions;
  readonly #search: TwinSearch;
  /** Decided once, because a manager's rows replace the host's old address. */
  readonly #isOtherMachine: boolean;
  #state: "looking" | "clone" | "waiting" | "sure";
  #rounds: Job | null = null;
  #takePart = (): void => {};
  #sinceMs = 0;
  #isEnded = false;

  constructor(options: CloneCheckOptions) {
    const { keys, machine, traits = [] } = options;
    const { self } = keys.membership;
    this.#options = options;
    this.#search = new TwinSearch(options);
    // Laptops change their docks along with their networks.
    const mayHaveNewNic = this.#isNewNic || self.roams === true || isPortable({ features: traits });
    this.#isOtherMachine = machine !== undefined && isOtherMachine(self.machine, machine, mayHaveNewNic);
    this.#state = self.isClone || this.#mustWait ? "clone" : this.#change === null ? "sure" : "looking";
  }

  get #change(): ReturnType<typeof changeOf> {
    const { machine, keys } = this.#options;
    return machine === undefined ? null : changeOf(keys.membership.self.machine, machine);
  }

  get #isNewNic(): boolean {
    const { isOwnAddress } = this.#options;
    return this.#change === "macs" && this.#search.own?.addresses.some((address) => isOwnAddress?.(address)) === true;
  }

  get #mustWait(): boolean {
    const { replica, servesItself } = this.#options;
    const { own } = this.#search;
    return this.#isOtherMachine && (servesItself() || (own !== undefined && hasState(replica, own)));
  }

  get isSure(): boolean {
    return this.#state === "sure";
  }

  get isClone(): boolean {
    return this.#state === "clone";
  }

  /** Whether this host is a clone, or is certainly on another machine that nobody has accepted yet. */
  get isUnaccepted(): boolean {
    return this.isClone || (this.#isOtherMachine && !this.isSure);
  }

  /** Whether this host doesn't take part in the cluster, because its identity may be another host's. */
  get isApart(): boolean {
    return this.#state === "looking" || this.#state === "clone";
  }

  /** What this host tells a manager. A new NIC leaves no doubt if the original could have answered. */
  get doubts(): { readonly mayBeClone: boolean; readonly onOtherMachine: boolean } {
    const mayBeClone = this.#state === "waiting" && !(this.#isNewNic && placesOf(this.#search.own!).length > 0);
    return { mayBeClone, onOtherMachine: this.isUnaccepted };
  }

  /** Calls `takePart` as soon as this host may, which is immediately if it isn't in doubt. Waits a moment for that. */
  async start(takePart: () => void): Promise<void> {
    if (this.isSure) return takePart();
    const { log, timers, clock } = this.#options;
    this.#takePart = takePart;
    this.#sinceMs = clock.monotonicMs();
    const failed = (error: Error): void => log.warn({ err: error }, "cannot find out yet whether this host is a clone");
    if (!this.isClone) {
      log.info({ changed: this.#change }, "the state directory was written on another machine: looking for the original host");
    }
    this.#rounds = job("clone-check", () => this.#round(), { everyMs: AGAIN_MS, failed, timers });
    if (this.isClone) this.#rounds.cause();
    else await within(timers, START_MS, this.#rounds.next());
  }

  /** Doesn't wait for answers, which no longer have an effect. */
  end(): void {
    this.#isEnded = true;
    void this.#rounds?.end();
  }

  /** To be called when a manager has accepted this host, and has sent the current rows. */
  accepted(): void {
    if (this.#state !== "waiting") return;
    if (this.#mustWait) this.hold();
    else this.#clear();
  }

  /** Makes this host wait for an administrator. */
  hold(): void {
    const { held, log } = this.#options;
    const takesPart = this.#state !== "looking";
    if (this.#isEnded) return;
    this.#becomeClone().then(
      () => held(takesPart),
      (error: Error) => log.warn({ err: error }, "cannot store that this host is a clone"),
    );
  }

  /** For the manager that serves from its file, which no other manager could tell that a clone has replaced it. */
  async holdIfReplaced(): Promise<void> {
    if (this.#options.machine !== undefined && (await this.#search.isReplaced())) this.hold();
  }

  /** Stores that this machine is the host from now on, which counts when the member restarts. Throws while the original answers. */
  async replaceOriginal(): Promise<void> {
    const { keys, clock } = this.#options;
    if (await this.#search.isOriginalAnywhere()) {
      throw forbidden(
        `this host is a clone, and can't replace host ${this.#name} while that is running: shut the original down first. If it has just stopped, try again in half a minute`,
      );
    }
    await keys.change(({ self, secrets }) => ({ self: { ...this.#onThisMachine(self), replacedAt: clock.nowIso() }, secrets }));
    this.end();
  }

  async #round(): Promise<void> {
    const { servesItself, clock } = this.#options;
    const search = this.#search;
    const { others, managers } = search;
    if (this.#state === "clone") {
      await Promise.all([this.#becomeClone(), search.isOriginalUp(), search.anyAnswers(managers, true)]);
    } else if (this.#state === "waiting") {
      if (this.#isNewNic && !(await search.anyAnswers(managers, false)) && this.#state === "waiting") this.#clear();
    } else if (this.#state === "looking") {
      const needsWitness = servesItself() && !this.#isNewNic && others.length > 0;
      // The original's silence only counts once the network is known to work.
      const isOnline = !needsWitness || clock.monotonicMs() - this.#sinceMs >= ALONE_MS || (await search.anyAnswers(others, false));
      const isOriginalUp = await search.isOriginalUp();
      if (this.#isEnded || this.#state !== "looking") return;
      if (isOriginalUp) this.hold();
      else if (isOnline) {
        this.#state = "waiting";
        if (servesItself()) this.#clear();
        this.#takePart();
      }
      if (this.#state !== "looking") this.#rounds?.cause();
    }
  }

  async #becomeClone(): Promise<void> {
    const { keys, log } = this.#options;
    this.#state = "clone";
    if (keys.membership.self.isClone || this.#isEnded) return;
    log.error("another machine is or was this host, so this one stays out of the cluster: see `weft cluster status`");
    await keys.change(({ self, secrets }) => ({ self: { ...self, isClone: true }, secrets }));
  }

  #onThisMachine({ isClone: _, ...self }: StoredSelf): StoredSelf {
    const { machine } = this.#options;
    return machine === undefined ? self : { ...self, machine: updated(undefined, machine) };
  }

  #clear(): void {
    const { keys, cleared, log } = this.#options;
    if (this.#isEnded) return;
    this.#state = "sure";
    void this.#rounds?.end();
    log.info("this host continues on its new machine");
    keys
      .change(({ self, secrets }) => ({ self: this.#onThisMachine(self), secrets }))
      .catch((error: Error) => log.warn({ err: error }, "cannot store that this host is on another machine"));
    cleared();
  }

  get #name(): string {
    return this.#search.own?.name ?? this.#options.keys.membership.self.name;
  }

  /** Why this host stays out of the cluster, with the remedy. */
  get refusal(): Phrase {
    if (this.isClone) return waitingClone(this.#name, this.#change === null);
    const leave = say`run ${command("weft cluster leave --force")} on it, and join with a new token`;
    return say`this host has the state directory of host ${this.#name}, but another machine ID or MAC address, so the cluster's networks wait until it is certain that this isn't a clone: ${remedy`check that this host reaches the cluster, and that a manager is running. If it is a clone, ${leave}`}`;
  }

  get warning(): Diagnostic | null {
    return this.isSure ? null : diagnostic(this.isClone ? "membership-invalid" : "machine-changed")`${this.refusal}`;
  }
}
