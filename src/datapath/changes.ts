// Applies declarations to the host and the engine. A change takes these steps:
//
//   desired state ─> open and configure TAPs ─> one message to the worker: rows, descriptors ─> delete TAPs that aren't declared
//     refused: the        failed: the             refused: the worker restores its tables         failed: logged
//     owner keeps its     owner keeps its
//     former state        former state
//
// So after any failure the former state remains in use, and nothing is deleted before the change has succeeded.
//
// Changes run one at a time, except for the last step: the kernel takes about 20 ms to delete an interface, but can delete many at the same
// time. So the next change doesn't wait for it, unless it needs the same interface.
import { unavailable, WeftError } from "../base/errors.ts";
import type { Captures } from "./capture/captures.ts";
import type { DatapathLog } from "./datapath-api.ts";
import type { DatapathState } from "./datapath-state.ts";
import type { Declaration, DeclareOptions } from "./declarations.ts";
import type { Delta } from "./desired/delta.ts";
import { DesiredState } from "./desired/desired-state.ts";
import { withoutUnreachable } from "./desired/unreachable.ts";
import type { Esp } from "./esp.ts";
import { closePorts, type OpenPort, type PortPlan } from "./open-ports.ts";
import { associations } from "./tables/associations.ts";
import { PORT_INDEXES, ports } from "./tables/ports.ts";
import { checkSpis } from "./tables/relays.ts";

/** What each owner declares; null withdraws. */
type Declarations = ReadonlyMap<string, Declaration | null>;
type Failures = Map<string, WeftError>;

interface Outcome {
  readonly failures: Failures;
  /** Resolves when the TAPs that are no longer declared are deleted. */
  readonly closed: Promise<unknown>;
}

export class Changes {
  readonly #state: DatapathState;
  readonly #captures: Captures;
  readonly #esp: Esp;
  /** Addresses of VTEPs that were reported as unreachable. */
  readonly #reported = new Set<string>();
  /** Declarations whose VTEPs aren't all in use. */
  readonly #partial = new Map<string, Declaration>();

  constructor(state: DatapathState, captures: Captures, esp: Esp) {
    this.#state = state;
    this.#captures = captures;
    this.#esp = esp;
  }

  get #log(): DatapathLog {
    return this.#state.log;
  }

  /** Forgets all declarations and reports, for a start or stop. */
  reset(): void {
    this.#state.desired = new DesiredState();
    this.#reported.clear();
    this.#partial.clear();
  }

  /** The underlay's addresses have changed, so VTEPs that were left out may be reachable. */
  async underlayChanged(): Promise<void> {
    this.#reported.clear();
    if (this.#partial.size === 0) return;
    const reachable = [...this.#partial].map(([owner, declaration]) => [owner, this.#reachable(owner, declaration)] as const);
    for (const [owner, failure] of await this.#run(new Map(reachable))) this.#log("warn", failure.message, { owner });
  }

  async one(owner: string, declaration: Declaration | null): Promise<void> {
    if (declaration?.relays !== undefined) checkSpis(declaration.relays, this.#state.desired);
    const declared = this.#reachable(owner, declaration);
    const failure = (await this.#run(new Map([[owner, declared]]))).get(owner);
    if (failure !== undefined) throw failure;
  }

  async all(declarations: Declarations, options: DeclareOptions): Promise<ReadonlyMap<string, Error>> {
    const reachable = [...declarations].map(([owner, declaration]) => [owner, this.#reachable(owner, declaration)] as const);
    return await this.#run(new Map(reachable), options);
  }

  /**
   * Removes all security associations from the desired state, because the worker died with their keys. Returns whether there were any.
   * Doesn't wait for a change in progress, because that change must not restore a used key.
   */
  dropAssociations(): boolean {
    const { desired, rows } = this.#state;
    if (desired.count(associations) === 0) return false;
    const remaining = [...desired.declarations()]
      .filter(([, declaration]) => (declaration.associations ?? []).length > 0)
      .map(([owner, declaration]) => [owner, { ...declaration, associations: [] }] as const);
    const proposal = desired.propose(new Map(remaining));
    desired.commit(proposal);
    rows.indexes.release(proposal.delta);
    return true;
  }

  async #run(declarations: Declarations, options: DeclareOptions = {}): Promise<Failures> {
    const { failures, closed } = await this.#state.serially(() => this.#change(declarations, options));
    await closed;
    return failures;
  }

  /** The declaration without VTEPs that this host can't reach. Each address is reported once. */
  #reachable(owner: string, declaration: Declaration | null): Declaration | null {
    this.#partial.delete(owner);
    if (declaration === null) return null;
    const { declaration: rest, leftOut } = withoutUnreachable(declaration, this.#state.requireSettings().addresses);
    if (leftOut.length > 0) this.#partial.set(owner, declaration);
    for (const { vtep, reason } of leftOut) {
      if (this.#reported.has(vtep.address)) continue;
      this.#reported.add(vtep.address);
      this.#log("warn", `ignoring VTEP ${vtep.address}: ${reason}`, { owner, domain: vtep.domain });
    }
    return rest;
  }

  /** Applies what can be applied, and returns why the rest can't. */
  async #change(declarations: Declarations, { adopts: adopting = false, opened }: DeclareOptions): Promise<Outcome> {
    const state = this.#state;
    const { openPorts, rows } = state;
    state.requireSettings();
    const failures: Failures = new Map();
    const fresh = new Map<string, OpenPort>();
    let step: { readonly delta: Delta; readonly plan: PortPlan } | null = null;
    let restorePlacement = (): void => {};
    try {
      for (;;) {
        const { desired } = state;
        const proposal = desired.propose(new Map([...declarations].filter(([owner]) => !failures.has(owner))));
        for (const [owner, failure] of proposal.failures) failures.set(owner, failure);
        if (failures.size === declarations.size) return { failures, closed: Promise.resolve() };
        const { delta } = proposal;
        restorePlacement();
        const gathered = await state.gather(delta, this.#captures.selection);
        restorePlacement = gathered.restore;
        const plan = openPorts.plan(delta);
        step = { delta, plan };
        const failed = await openPorts.prepare(plan, fresh, adopting);
        if (failed.size > 0) {
          await openPorts.revert(plan);
          refuseOwners(failed, declarations, failures);
          continue;
        }
        opened?.();
        if (delta.of(associations).size > 0) await this.#esp.open(delta);
        const patch = rows.patch(delta, this.#captures.selection);
        for (const [key, row] of gathered.rows) patch.set(key, row);
        const descriptors = openPorts.descriptors(plan, fresh, rows.indexes.of(PORT_INDEXES));
        await state.fastPath.change(delta, descriptors, async () => {
          await state.apply(patch, { ...descriptors, keys: this.#esp.keys(delta) });
          if (!desired.isCurrent(proposal)) throw unavailable("the datapath worker died during the change; try again");
          desired.commit(proposal);
        });
        restorePlacement = () => {};
        rows.indexes.release(delta);
        openPorts.commit(plan, fresh);
        if (delta.of(ports).size > 0) {
          await state.parentLinks.isolate().catch((error: Error) => this.#log("warn", error.message));
          state.updateParentFilters();
        }
        await state.spread(gathered.before).catch((error: Error) => this.#log("warn", error.message));
        return { failures, closed: openPorts.close(plan.close, this.#log) };
      }
    } catch (error) {
      if (step !== null) {
        await openPorts.revert(step.plan);
        rows.indexes.revoke(step.delta);
      }
      const failure = asWeftError(error);
      if (declarations.size > 1 && failure.code !== "UNAVAILABLE") {
        // A TAP has one descriptor at a time, so the owners open their own again.
        await closePorts(state.io, [...fresh.values()], true, this.#log);
        fresh.clear();
        return await this.#oneByOne(declarations, adopting);
      }
      for (const owner of declarations.keys()) failures.set(owner, failure);
      return { failures, closed: Promise.resolve() };
    } finally {
      restorePlacement();
      // If a declared port was lost and opened again, its interface must not be deleted.
      if (fresh.size > 0) {
        const [declared, added] = partition([...fresh.values()], (port) => openPorts.has(port));
        await closePorts(state.io, declared, true, this.#log);
        await closePorts(state.io, added, adopting, this.#log);
      }
    }
  }

  /** Applies the declarations one by one: a step that refuses them together may accept most of them separately. */
  async #oneByOne(declarations: Declarations, adopts: boolean): Promise<Outcome> {
    const failures: Failures = new Map();
    const closed: Promise<unknown>[] = [];
    for (const [owner, declaration] of declarations) {
      const outcome = await this.#change(new Map([[owner, declaration]]), { adopts });
      for (const [name, failure] of outcome.failures) failures.set(name, failure);
      closed.push(outcome.closed);
    }
    return { failures, closed: Promise.all(closed) };
  }
}

function partition<T>(items: readonly T[], test: (item: T) => boolean): [T[], T[]] {
  return [items.filter(test), items.filter((item) => !test(item))];
}

/** Refuses the owners of ports that couldn't be opened. If none of them declares the port, all are refused. */
function refuseOwners(failed: ReadonlyMap<string, unknown>, declarations: Declarations, failures: Failures): void {
  for (const [port, reason] of failed) {
    const owners = [...declarations].filter(([, declaration]) => declaration?.ports?.some(({ id }) => id === port)).map(([owner]) => owner);
    for (const owner of owners.length > 0 ? owners : declarations.keys()) {
      if (!failures.has(owner)) failures.set(owner, asWeftError(reason));
    }
  }
}

function asWeftError(error: unknown): WeftError {
  if (error instanceof WeftError) return error;
  return new WeftError("INTERNAL", error instanceof Error ? error.message : String(error), { cause: error });
}
