// The hosts of a story, on a virtual clock. After each step, each host must have declared what a fresh computation gives.
//
// The comparison follows a step within a second. Later, the cluster's round of each minute would repair what a host has missed.
import { vi } from "vitest";
import type { NodeRole } from "../../../src/cluster/rows.ts";
import { compared, declaredBy } from "../fakes/settled.ts";
import { type Random, random } from "../random.ts";
import { SimHost, World } from "../sim/cluster-world.ts";
import { type Daemon, Machine } from "./machine.ts";
import { appliedLines, staleLines } from "./plan.ts";

/** One kind of step. It throws a WeftError if it is refused. */
export type Change = (daemon: Daemon, dice: Random, stage: Stage) => Promise<unknown>;

/** How often the timers of Node follow the virtual clock. */
const TICK_MS = 50;
/** Enough for a change to reach all hosts, and for a health check. */
const ARRIVAL_MS = 600;
/** Enough for gossip to find out that a host is down, or up again. */
export const VERDICT_MS = 12_000;
/** Enough for a member to forget that it has failed to wake, which isn't stored. */
const RETRY_MS = 6000;
/** No story takes this long. */
const STORY_MS = 1_800_000;

export class Stage {
  readonly world = new World(random(1));
  /** Those that run. The first is the leader's. */
  readonly daemons: Daemon[] = [];
  readonly isCluster: boolean;
  /** The names from which random steps choose. */
  networks: readonly string[] = [];
  readonly #ids = random(2);
  #applied = new Map<Daemon, string>();

  private constructor(isCluster: boolean, hasProbes: boolean) {
    this.isCluster = isCluster;
    this.world.network.hasProbes = hasProbes;
  }

  /** Tells a story, while time passes. `roles`: of the hosts that join the first one. Null: that host isn't in a cluster. */
  static async play(roles: readonly NodeRole[] | null, story: (stage: Stage) => Promise<void>, { hasProbes = true } = {}): Promise<void> {
    // Health checks, drains and faults use the timers of Node.
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
    try {
      const stage = new Stage(roles !== null, hasProbes);
      stage.#tick();
      const whole = async (): Promise<void> => {
        const first = await stage.#start();
        stage.daemons.push(first);
        if (roles !== null) await first.host.cluster!.init({ advertiseAddress: "" });
        for (const role of roles ?? []) await stage.join(role);
        await story(stage);
      };
      await stage.world.finish("the story", whole(), STORY_MS);
    } finally {
      vi.useRealTimers();
    }
  }

  #tick(): void {
    vi.advanceTimersByTime(TICK_MS);
    this.world.time.after(TICK_MS, () => this.#tick());
  }

  #start(): Promise<Daemon> {
    const host = new SimHost(this.world, this.world.hosts.length + 1);
    if (!this.isCluster) host.setAddresses = [host.address];
    return new Machine(host, (count) => this.#ids.bytes(count)).start();
  }

  /** Adds a new host to the cluster. `prepare`: called before it joins. */
  async join(role: NodeRole, prepare?: (daemon: Daemon) => void): Promise<Daemon> {
    const { cluster, addresses } = this.daemons[0]!.host;
    const { token } = await cluster!.createToken({ role, ttlS: null, uses: 1 });
    const daemon = await this.#start();
    this.daemons.push(daemon);
    prepare?.(daemon);
    await daemon.host.cluster!.join({ token, managers: [addresses[0]!], advertiseAddress: "" });
    return daemon;
  }

  /** Switches the host off for good. */
  kill(daemon: Daemon): void {
    this.daemons.splice(this.daemons.indexOf(daemon), 1);
    daemon.host.process.kill();
  }

  /** Awaits the work, lets its effects arrive, and compares. Returns the daemons whose declarations differ from the last comparison. */
  async step(what: string, work: Promise<unknown> = Promise.resolve()): Promise<Daemon[]> {
    await work;
    await this.world.time.sleep(ARRIVAL_MS);
    const before = this.#applied;
    this.#applied = new Map(this.daemons.map((daemon) => [daemon, this.compare(what, daemon)]));
    // Only now, because this round would repair the declarations of endpoints with further addresses.
    for (const daemon of this.daemons.filter(({ machine }) => machine.further.size > 0)) {
      await daemon.machine.followSecondaries(daemon);
      this.#applied.set(daemon, this.compare(what, daemon));
    }
    return this.daemons.filter((daemon) => before.get(daemon) !== this.#applied.get(daemon));
  }

  /** Throws if the daemon's declarations are stale at this moment. Returns them as text. */
  compare(what: string, daemon: Daemon): string {
    const applied = appliedLines(daemon);
    refuse(`after "${what}", ${daemon.host.name} has stale declarations`, staleLines(daemon, applied));
    return applied.sort().join();
  }

  /** Lets time pass, and compares on the way. Returns the daemons whose declarations have changed. */
  async wait(what: string, ms: number): Promise<Daemon[]> {
    const changed = new Set<Daemon>();
    for (const untilMs = this.world.time.nowMs + ms; this.world.time.nowMs < untilMs;) {
      await this.world.time.sleep(2 * ARRIVAL_MS);
      for (const daemon of await this.step(what)) changed.add(daemon);
    }
    return [...changed];
  }

  /** Restarts all daemons. Each must declare the same as before. */
  async restart(): Promise<void> {
    await this.#round(RETRY_MS);
    const before = this.daemons.map(declaredBy);
    await this.replaceDaemons();
    await this.#round(this.isCluster ? 2 * VERDICT_MS : ARRIVAL_MS);
    for (const [at, daemon] of this.daemons.entries())
      refuse(`${daemon.host.name} declares something else after a restart`, compared(before[at]!, declaredBy(daemon)));
  }

  /** Kills all daemons, and starts new ones. */
  async replaceDaemons(): Promise<void> {
    const faults = await Promise.all(this.daemons.map(({ faulty }) => faulty.faults.list()));
    for (const { host } of this.daemons) host.process.kill();
    vi.clearAllTimers();
    for (const [at, daemon] of this.daemons.entries()) this.daemons[at] = await daemon.machine.start(daemon, faults[at]);
  }

  /** Lets time pass, and then has the daemons do what they do every few seconds. */
  async #round(ms: number): Promise<void> {
    await this.world.time.sleep(ms);
    for (const daemon of this.daemons) {
      const { controller, machine } = daemon;
      await controller.retry();
      await controller.auditHost();
      await controller.reviewRanges();
      await machine.followSecondaries(daemon);
    }
    await this.world.time.sleep(ARRIVAL_MS);
  }
}

function refuse(what: string, differences: readonly string[]): void {
  if (differences.length > 0) throw new Error([`${what}:`, ...differences].join("\n"));
}
