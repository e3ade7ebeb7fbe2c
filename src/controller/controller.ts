// The controller of networks, sandboxes and endpoints, for the API, container engines' plugins and the daemon. A call names the kind of
// object and then the action, as in `controller.networks.create(request)`. One that changes something either succeeds as a whole, or
// changes nothing and throws a WeftError.
//
// A file's folder determines what it may do, and each folder only imports from those before it:
//
//   state     the records in memory, locks, commits to the store
//   plan      what the records mean for the engine, the host and sandboxes
//   views     what users are shown
//   checks    what a request may ask for
//   apply     makes the host and the engine match the records
//   changes   checks, stores and applies a request, or undoes it
//   upkeep    the start, audits and repairs, and what follows the cluster
//   calls     tables with the function of each call
//
//   const controller = await openController({ store, datapath, ... });   reads the store
//   await controller.restore();                                          applies what is stored, before the first request
//   await controller.ensurePredefined();                                 creates the networks bridge, host and none
//   ...
//   await controller.removeTransient();                                  when the daemon stops: removes sandboxes of `run --rm`

import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import type { NameRecords } from "../dns/names.ts";
import type { SandboxRecord } from "../records/records.ts";
import { reviewHostRoutes } from "./apply/host-routes.ts";
import { withMachines } from "./apply/machines.ts";
import { auditOverlaps } from "./apply/overlaps.ts";
import { endAnnouncements } from "./apply/sandboxes.ts";
import { retryPorts } from "./apply/service-ports.ts";
import { memberChanged } from "./apply/services.ts";
import { retry, settleRest } from "./apply/settle.ts";
import { CONTAINERS, ENGINES, PROJECTS } from "./calls/engines.ts";
import { DOORS, FAULTS, LAN, SLEEP } from "./calls/features.ts";
import { removeLeased } from "./calls/leased.ts";
import { ALLOWLISTS, NAMES, NETWORKS, PEERS, POLICIES, ROUTES, SANDBOXES, SERVICES } from "./calls/objects.ts";
import { joinAgain } from "./changes/endpoints/host.ts";
import { ensurePredefined } from "./changes/networks/predefined.ts";
import { removeUnusedTransient, removeWhenEnded } from "./changes/sandboxes/transient.ts";
import { brokenWarnings } from "./plan/broken-interfaces.ts";
import { keyObstacleWarnings } from "./plan/key-obstacles.ts";
import { nameRecords } from "./plan/name-records.ts";
import { keyWarnings } from "./plan/peers.ts";
import { attempt } from "./state/commit.ts";
import { type Context, type ControllerOptions, createContext } from "./state/context.ts";
import type { Grandfathering } from "./state/grandfathering.ts";
import { projectsOf } from "./state/projects.ts";
import { State } from "./state/state.ts";
import type { Sizes } from "./types.ts";
import { ClientLeases } from "./upkeep/client-leases.ts";
import { ControllerHost } from "./upkeep/cluster/host.ts";
import { yieldsToOthers } from "./upkeep/cluster/host-drain.ts";
import { storedSandboxIds } from "./upkeep/discard.ts";
import { EventLog } from "./upkeep/events.ts";
import { followMtu } from "./upkeep/link-mtu.ts";
import { NOTHING_RECONCILED, openPools, type ReconcileFigures, type ReconcileReport, reconcile } from "./upkeep/pools.ts";
import { createRangeRoutes } from "./upkeep/ranges.ts";
import { auditHost, configureAgain } from "./upkeep/repair.ts";
import { type RestoreReport, restore } from "./upkeep/restore.ts";
import { isContainerStarting } from "./views/containers.ts";
import { declaredNames } from "./views/declared-names.ts";
import { http3Notes, natWarnings } from "./views/firewalls.ts";
import { allLabelWarnings, pluginWarnings } from "./views/label-warnings.ts";
import { narrowPathNotes, narrowPathWarnings } from "./views/narrow-paths.ts";
import { withAllEndpoints } from "./views/networks.ts";
import { oneOffWarnings } from "./views/one-offs.ts";
import { dataWarnings } from "./views/project-data/data-warnings.ts";
import { membershipDiagnostics } from "./views/project-data/membership-warnings.ts";
import { projectNotes } from "./views/project-notes.ts";
import { routeNotes, routeWarnings } from "./views/range-routes.ts";
import { countObjects } from "./views/sandboxes.ts";

export type { ControllerLog, ControllerOptions } from "./state/context.ts";
export { type Grandfathering, openGrandfathering } from "./state/grandfathering.ts";
export type { RestoreReport } from "./upkeep/restore.ts";

type Operation = (context: Context, ...rest: never[]) => unknown;

/** The operations for callers, without the context. */
type Bound<Operations> = {
  readonly [Name in keyof Operations]: Operations[Name] extends (context: never, ...rest: infer Rest) => infer Result
    ? (...rest: Rest) => Result
    : never;
};

const bind = <Operations extends Readonly<Record<string, Operation>>>(context: Context, operations: Operations): Bound<Operations> =>
  Object.fromEntries(
    Object.entries(operations).map(([name, operation]) => [name, (...rest: never[]) => operation(context, ...rest)]),
  ) as Bound<Operations>;

/** Reads the store. Records that can't be read are set aside, and `warnings` reports them. */
export async function openController(options: ControllerOptions): Promise<CnmController> {
  const state = await State.load(options.store, options.drivers);
  openPools(options, state);
  const names = withMachines(options.names, () => context);
  const context = createContext({ ...options, names }, state, memberChanged, yieldsToOthers, createRangeRoutes);
  await projectsOf(context).load(options.store);
  return new CnmController(context);
}

/** What users can do through the API. */
export type Controller = Pick<
  CnmController,
  | "withAllEndpoints"
  | "names"
  | "networks"
  | "sandboxes"
  | "services"
  | "projects"
  | "peers"
  | "routes"
  | "policies"
  | "allowlists"
  | "sleep"
  | "leases"
  | "events"
  | "warnings"
  | "notes"
  | "sizes"
>;

export class CnmController {
  readonly #context: Context;
  readonly #events: EventLog;
  readonly networks: Bound<typeof NETWORKS>;
  readonly sandboxes: Bound<typeof SANDBOXES>;
  readonly services: Bound<typeof SERVICES>;
  readonly peers: Bound<typeof PEERS>;
  readonly names: Bound<typeof NAMES>;
  readonly routes: Bound<typeof ROUTES>;
  readonly containers: Bound<typeof CONTAINERS>;
  readonly engines: Bound<typeof ENGINES>;
  readonly projects: Bound<typeof PROJECTS>;
  readonly policies: Bound<typeof POLICIES>;
  readonly allowlists: Bound<typeof ALLOWLISTS>;
  readonly faults: Bound<typeof FAULTS>;
  readonly doors: Bound<typeof DOORS>;
  readonly sleep: Bound<typeof SLEEP>;
  readonly lan: Bound<typeof LAN>;
  readonly leases: ClientLeases;
  readonly grandfathering: Grandfathering;
  readonly events: Pick<EventLog, "follow" | "kept" | "report">;
  /** Keeps this host in line with its cluster. */
  readonly clusterHost: ControllerHost;
  #reconciled = NOTHING_RECONCILED;

  constructor(context: Context) {
    this.#context = context;
    this.networks = bind(context, NETWORKS);
    this.sandboxes = bind(context, SANDBOXES);
    this.services = bind(context, SERVICES);
    this.peers = bind(context, PEERS);
    this.names = bind(context, NAMES);
    this.routes = bind(context, ROUTES);
    this.containers = bind(context, CONTAINERS);
    this.engines = bind(context, ENGINES);
    this.projects = bind(context, PROJECTS);
    this.policies = bind(context, POLICIES);
    this.allowlists = bind(context, ALLOWLISTS);
    this.faults = bind(context, FAULTS);
    this.doors = bind(context, DOORS);
    this.sleep = bind(context, SLEEP);
    this.lan = bind(context, LAN);
    this.leases = new ClientLeases(context, (lease) => removeLeased(context, lease));
    this.grandfathering = context.grandfathering;
    this.clusterHost = new ControllerHost(context, (action, { id, name, labels }) =>
      this.#events.report("node", action, id, { ...labels, name }),
    );
    this.#events = new EventLog(context, Date.parse(context.clock.nowIso()) * 1000);
    this.events = this.#events;
  }

  /** The records that the name service computes names from. It needs them before `restore`. */
  get nameRecords(): NameRecords {
    const context = this.#context;
    const localNames = (): ReadonlySet<string> => context.door.host?.localNames?.() ?? new Set();
    return nameRecords(context, (project) => declaredNames(context, project), localNames);
  }

  /** Returns the result of `view`, which sees all endpoints of the network, or without one of all networks. */
  withAllEndpoints<T>(network: string | undefined, view: (warnings: readonly Diagnostic[]) => T): Promise<T> {
    return withAllEndpoints(this.#context, network, view);
  }

  /** Called once, before the first request. */
  restore(isAfterBoot = false): Promise<RestoreReport> {
    return restore(this.#context, isAfterBoot);
  }

  /** Configures a deleted interface that the data path has recreated. Failures are logged. */
  async interfaceRecreated(port: string): Promise<void> {
    await attempt(this.#context, `reconfiguring the interface of ${port}`, () => configureAgain(this.#context, port));
  }

  /**
   * Repairs the host's interfaces on networks and its routes to containers, opens published ports at new host addresses, and checks subnets
   * against what the host needs. Failures are logged.
   */
  async auditHost(): Promise<void> {
    await auditHost(this.#context);
    await attempt(this.#context, "checking the host's routes to containers", () => reviewHostRoutes(this.#context));
    await attempt(this.#context, "opening ports at new addresses of the host", () => retryPorts(this.#context));
    await attempt(this.#context, "joining networks whose subnet is free again", () => joinAgain(this.#context));
    await attempt(this.#context, "comparing subnets with what the host uses", () => auditOverlaps(this.#context));
    await settleRest(this.#context);
  }

  /** Tries again what the data path has refused. Called every few seconds. */
  async retry(): Promise<void> {
    await retry(this.#context);
  }

  /** Repairs the host's routes to other hosts' ranges of routed networks. */
  async reviewRanges(): Promise<void> {
    await this.#context.ranges.apply();
  }

  /** Adapts overlays and their sandboxes to a new MTU of this host's link to others. */
  async followMtu(): Promise<void> {
    await followMtu(this.#context);
  }

  /** Creates missing predefined networks. Called once, after `restore`. */
  ensurePredefined(): Promise<void> {
    return ensurePredefined(this.#context);
  }

  /** Removes sandboxes of `run --rm` whose processes ended while no daemon was running, and watches the processes of the others. */
  async followPrograms(): Promise<void> {
    for (const sandbox of [...this.#context.state.sandboxes.values()]) await removeWhenEnded(this.#context, sandbox);
  }

  /** Removes sandboxes of `run --rm` in which no process runs. Failures are logged. */
  removeTransient(): Promise<void> {
    return removeUnusedTransient(this.#context);
  }

  /** Finds and releases leaked addresses. Called at the start and then every hour, one call at a time. */
  async reconcile(): Promise<ReconcileReport> {
    const report = await reconcile(this.#context);
    const { freed, claimed, keys, released, waiting } = report;
    const found = freed.length + claimed.length + keys.length + released;
    this.#reconciled = { lastAt: this.#context.clock.nowIso(), reclaimed: this.#reconciled.reclaimed + found, waiting };
    return report;
  }

  /** The ids of all stored sandboxes, including those with damaged records. */
  get sandboxIds(): ReadonlySet<string> {
    return storedSandboxIds(this.#context);
  }

  /** The sandboxes of `run --rm` whose program was never registered. */
  get unregistered(): readonly SandboxRecord[] {
    const { state, pending } = this.#context;
    return [...state.sandboxes.values()].filter(({ id, removeOnExit, program }) => removeOnExit && program === null && !pending.has(id));
  }

  get reconciled(): ReconcileFigures {
    return this.#reconciled;
  }

  /** Ends health checks, announcements and tests of paths, when the daemon stops. */
  async endChecks(): Promise<void> {
    this.#context.members.close();
    endAnnouncements(this.#context);
    await this.#context.ranges.end();
  }

  /** Counts objects without computing their views. */
  sizes(): Sizes {
    return countObjects(this.#context);
  }

  /** Warnings for the administrator. Each disappears with its cause. */
  warnings(): readonly Diagnostic[] {
    const { store, state, warnings, keys } = this.#context;
    return [
      ...(store.warning ? [store.warning] : []),
      ...state.setAside.warnings,
      ...brokenWarnings(this.#context),
      ...warnings.values(),
      ...natWarnings(this.#context),
      ...routeWarnings(this.#context),
      ...keyWarnings(this.#context),
      ...keyObstacleWarnings(this.#context),
      ...narrowPathWarnings(this.#context),
      ...pluginWarnings(this.#context),
      ...dataWarnings(this.#context),
      ...membershipDiagnostics(this.#context).filter(({ severity }) => severity !== "note"),
      ...allLabelWarnings(this.#context),
      ...oneOffWarnings(this.#context),
      ...(keys?.warnings ?? []),
    ];
  }

  /** Calls `changed` whenever the warnings may have changed, as far as anything announces that. */
  async watchWarnings(changed: () => void, signal: AbortSignal): Promise<void> {
    this.#context.warnings.added = changed;
    // While containers start, the host has better things to do. The last of them causes another event.
    const isOfObject = ({ type }: { readonly type: string }): boolean => type !== "diagnostic" && type !== "connection";
    while (!signal.aborted) {
      try {
        for await (const { events } of this.events.follow(undefined, signal))
          if (events.some(isOfObject) && !isContainerStarting(this.#context)) changed();
      } catch {
        changed(); // there were more events than are kept
      }
    }
  }

  /** What may look like a fault to the administrator, but needs no action. */
  notes(): readonly Diagnostic[] {
    const membershipNotes = membershipDiagnostics(this.#context).filter(({ severity }) => severity === "note");
    return [
      ...routeNotes(this.#context),
      ...http3Notes(this.#context),
      ...projectNotes(this.#context),
      ...membershipNotes,
      ...narrowPathNotes(this.#context),
    ];
  }
}
