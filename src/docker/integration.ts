// Connects the parts that serve Docker with the mirror and the controller, and decides when each runs.
//
//   Docker's requests ─> plugin.ts ─> driver.ts, networks/, addresses/, gateway/ ─> the controller
//   Docker's events   ─> mirror/ ─> containers/ compares the containers, `#reviewNetworks` the networks
//   each minute       ─> `#search` lists everything, and removes what Docker no longer has

import { isDeepStrictEqual } from "node:util";
import { backOff } from "../base/backoff.ts";
import { pause, systemTimers } from "../base/clock.ts";
import { ignore, type Job, job } from "../base/jobs.ts";
import { shellWord } from "../base/shell-word.ts";
import type { EngineAddress } from "../controller/state/leases.ts";
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import type { FirewallInspector } from "../nat/inspector.ts";
import type { ContainerKernel } from "../netns/container-kernel.ts";
import { DockerIpam } from "./addresses/ipam.ts";
import { KeptAddresses } from "./addresses/kept.ts";
import { deleteUnlisted, releaseUnlisted } from "./addresses/leftovers.ts";
import { Closures } from "./closures/closures.ts";
import { Comparison } from "./containers/comparison.ts";
import { Descriptions } from "./containers/descriptions.ts";
import { DroppedNetworks } from "./containers/dropped-networks.ts";
import { exitedSites } from "./containers/exited-sites.ts";
import { FailedStarts } from "./containers/failed-starts.ts";
import { identify } from "./containers/identity.ts";
import { reportsOf } from "./containers/reports.ts";
import { RestartLoops } from "./containers/restart-loops.ts";
import { announceRestricted } from "./containers/restricted-domains.ts";
import { removeStaleEndpoints } from "./containers/stale-endpoints.ts";
import { DockerDriver } from "./driver.ts";
import { closingPorts, firewallRules } from "./firewall/checks.ts";
import { GatewayBridge } from "./gateway/bridge.ts";
import { Gateways } from "./gateway/gateways.ts";
import { awaitsLabels } from "./gateway/phases.ts";
import { completeLists, type DockerContext } from "./host.ts";
import type { DockerEvent } from "./mirror/api.ts";
import { containerNameIn, listStored, ownExitCode } from "./mirror/files/identity.ts";
import type { Snapshot } from "./mirror/mirror.ts";
import { ClaimedNetworks } from "./networks/claimed-networks.ts";
import { Installations } from "./networks/installations.ts";
import { lanRangeWarnings, learnLanRanges } from "./networks/lan-ranges.ts";
import { masqueradeObstacle } from "./networks/masquerade.ts";
import { bridgesOf, forgetKinds } from "./networks/network-kinds.ts";
import { NetworkNames } from "./networks/network-names.ts";
import { DockerNetworks } from "./networks/networks.ts";
import { SharedNetworks } from "./networks/shared-networks.ts";
import { composeLayout } from "./projects/compose-layout.ts";
import { forgetConversion, setConversion } from "./projects/conversions.ts";
import { plannedDataPaths } from "./projects/data-paths.ts";
import { withLostConversions } from "./projects/lost-conversions.ts";
import { listProjects } from "./projects/project-list.ts";
import type { DockerEndpoint, DockerNetwork } from "./records.ts";
import { otherNetworkWarnings } from "./sleep/other-networks.ts";
import { Departures, notePredecessors, noteReplacement } from "./successions.ts";
import { containerWarnings, idleNetworkSettings, networkWarnings, unknownOptionWarnings } from "./warnings.ts";

/** How soon Weft notices a Docker that has sent no request, or that a start is due. */
const TICK_MS = 2000;
const PAUSE_MS = 50;
const SETTLE_MS = { first: 20, last: 500 };

export interface IntegrationOptions extends DockerContext {
  readonly kernel: ContainerKernel;
  readonly firewalls: FirewallInspector;
  readonly clusterPort: number;
  readonly lookMs: number;
}

export class Integration {
  readonly context: IntegrationOptions;
  readonly networks: DockerNetworks;
  readonly networkNames: NetworkNames;
  readonly installations: Installations;
  readonly driver: DockerDriver;
  readonly ipam: ClaimedNetworks;
  readonly kept: KeptAddresses;
  readonly gateways: Gateways;
  readonly descriptions: Descriptions;
  readonly comparison: Comparison;
  readonly #restartLoops = new RestartLoops();
  readonly #departures = new Departures();
  readonly #closures: Closures;
  readonly #starts: FailedStarts;
  readonly #dropped: DroppedNetworks;
  readonly #bridge: GatewayBridge;
  readonly #shared: SharedNetworks;
  readonly #reviews: Job;
  readonly #keeping: Job = job("docker-addresses", () => this.kept.review(), { pauseMs: 4 * PAUSE_MS, backsOff: true });
  readonly #jobs: readonly Job[];
  readonly #closing = new AbortController();
  /** The networks of the last daemon, until Docker's first answer. */
  #inherited: ReadonlyMap<string, DockerNetwork>;
  /** What existed at the last search. */
  #older = { networks: new Map<string, DockerNetwork>(), endpoints: new Map<string, DockerEndpoint>(), leases: [] as EngineAddress[] };
  /** The pause before the next search for interfaces. Null: none is awaited. */
  #settleMs: number | null = null;

  constructor(context: IntegrationOptions) {
    const { host, docker, records, lookMs } = context;
    this.context = context;
    this.#inherited = new Map(records.networks);
    const [networks, gateways] = [new DockerNetworks(context), new Gateways(context)];
    const parts = { ...context, networks, gateways };
    [this.networks, this.gateways] = [networks, gateways];
    this.networkNames = new NetworkNames(parts);
    this.descriptions = new Descriptions(parts);
    this.#bridge = new GatewayBridge(context);
    this.#shared = new SharedNetworks(context);
    this.#closures = new Closures(context);
    this.#reviews = job("docker-networks", () => docker.api.unlessStopping(() => this.#reviewNetworks()), { pauseMs: PAUSE_MS });
    this.#dropped = new DroppedNetworks(context, () => this.comparison.cause());
    this.#starts = new FailedStarts(context, this.#reviews.next, this.#dropped);
    this.comparison = new Comparison({ ...context, descriptions: this.descriptions, starts: this.#starts, dropped: this.#dropped });
    this.driver = new DockerDriver({
      ...parts,
      gatewayBridge: this.#bridge,
      identify: async (namespacePath, networkId, network) => {
        const identity = await identify(context, namespacePath, networkId, network);
        if (identity !== null) this.#dropped.joining(identity.id, networkId, identity.places);
        return identity;
      },
      locate: (key) => docker.dockerd.locate(key),
      joined: (endpoint) => {
        this.descriptions.names.starting(endpoint);
        this.#expect([endpoint]);
      },
    });
    const files = { list: () => listStored(docker.files), nameIn: (key: string) => containerNameIn(docker.files, key) };
    this.kept = new KeptAddresses({ ...context, files, listed: () => completeLists(context)?.containers ?? null });
    this.ipam = new ClaimedNetworks({ ...parts, ipam: new DockerIpam(host, records, () => this.driver.removeEnded(), this.kept) });
    this.installations = new Installations({
      ...parts,
      remove: (NetworkID) => this.driver.deleteNetwork({ NetworkID }),
      vacate: ({ containers }) => this.descriptions.sleeper.findRemoved(containers),
    });
    this.#register();
    docker.listen({ happened: (event) => this.#happened(event), changed: (before) => this.#changed(before) });
    this.#jobs = [
      job("docker-events", () => this.#tick(), { everyMs: TICK_MS }),
      job("docker-search", () => docker.api.unlessStopping(() => this.#search()), { everyMs: lookMs }),
    ];
    // The observer may have started the mirror.
    if (docker.snapshot !== null) this.#changed(null);
    // The last daemon may have left containers closed or undescribed, and Docker's API may not answer yet.
    gateways.review(false).catch(this.#failed);
    this.#expect(records.joined.filter((id) => awaitsLabels(records.endpoint(id))));
    this.#followController().catch(this.#failed);
  }

  /** Call this when Docker greets the plugin, which shows that it is running. */
  heard(): void {
    const { docker, records } = this.context;
    docker.dockerd.noteRuns();
    if (!docker.isFollowed) this.#expect(records.joined);
  }

  async end(): Promise<void> {
    this.#closing.abort();
    this.gateways.end();
    await Promise.all(
      [this.context.docker, this.comparison, this.#closures, this.#reviews, this.#keeping, ...this.#jobs].map((one) => one.end()),
    );
  }

  readonly #failed = (error: Error): void =>
    this.context.log.warn({ err: error }, "cannot check Docker's containers and networks: retrying within a minute");

  #expect(endpoints: readonly string[]): void {
    const { docker } = this.context;
    for (const id of endpoints) this.descriptions.expect(id);
    if (endpoints.length > 0 && !docker.isFollowed) docker.refresh();
    this.descriptions.names.changed();
    this.comparison.watch(false);
    if (this.#settleMs === null) this.#settle().catch(this.#failed);
    this.#settleMs = SETTLE_MS.first;
  }

  /** Finds interfaces as soon as Docker has moved them, even while its API doesn't answer. */
  async #settle(): Promise<void> {
    try {
      do {
        await pause(systemTimers, this.#settleMs ?? SETTLE_MS.first);
        if (this.#closing.signal.aborted) return;
        this.#settleMs = backOff(this.#settleMs!, SETTLE_MS.last);
        // Another container may join meanwhile.
      } while ((await this.context.host.containers.settle()) > 0 || this.#settleMs === SETTLE_MS.first);
    } finally {
      this.#settleMs = null;
      this.comparison.cause();
    }
  }

  #tick(): void {
    const { docker, records } = this.context;
    docker.follow();
    this.#dropped.review();
    if ([...records.failedStarts.values()].some(({ isWanted }) => isWanted)) this.comparison.cause();
  }

  /** After a burst of more events than the controller keeps, the next search catches up. */
  async #followController(): Promise<void> {
    for await (const { events } of this.context.host.events.follow(undefined, this.#closing.signal)) {
      if (this.#shared.isBehind) this.#reviews.cause();
      if (events.some(({ type }) => type === "network")) this.comparison.cause();
    }
  }

  #happened(event: DockerEvent): void {
    const { Type, Action, Actor } = event;
    this.descriptions.happened(event);
    this.descriptions.sleeper.attachments.happened(event).catch(this.#failed);
    this.#dropped.happened(event);
    this.comparison.cause();
    if (Type === "container" && Action === "create") this.context.host.projects.noteListed(null);
    // Docker may have removed its network while a placeholder was still on it.
    if (Type === "container" && Action === "destroy") this.descriptions.sleeper.removed(Actor.ID).then(this.#reviews.cause, this.#failed);
  }

  #changed(before: Snapshot | null): void {
    const { docker, records } = this.context;
    const { snapshot, version } = docker;
    if (before === null || snapshot === null) this.descriptions.names.changed();
    if (snapshot === null) this.installations.deleted.clear();
    if (snapshot === null || snapshot === before) return;
    if (before === null) {
      if (version !== undefined) records.setVersion(version).catch(ignore);
      this.gateways.review(true).catch(this.#failed);
      this.comparison.watch(true);
      // If this fails, it is repeated before a container falls asleep.
      this.descriptions.sleeper.attachments.catchUp(true).catch(ignore);
    }
    notePredecessors(records, this.context.host.grandfathering, snapshot).catch(this.#failed);
    if (!isDeepStrictEqual(snapshot.networks, before?.networks)) this.#reviews.cause();
    this.#dropped.review();
    this.comparison.changed(before === null);
    listProjects(this.context);
    announceRestricted(this.context).catch(this.#failed);
    this.#keeping.cause();
  }

  async #reviewNetworks(older = this.#inherited): Promise<void> {
    const { context } = this;
    await this.driver.removeEnded();
    await this.networks.removeLeft();
    // A starting Docker doesn't answer, and its first snapshot causes another run.
    const snapshot = context.docker.isRunning && context.docker.snapshot !== null ? await context.docker.current() : null;
    if (snapshot !== null) {
      await this.installations.compare(snapshot, older);
      this.#inherited = new Map();
      listProjects(context);
      announceRestricted(context).catch(this.#failed);
      if (snapshot.installation === context.records.installation.id) await this.descriptions.sleeper.findRemoved(snapshot.containers);
      await this.networkNames.catchUp();
      await learnLanRanges(context.host, snapshot);
      await this.#shared.compare();
    }
    await this.#bridge.check(snapshot?.networks ?? []);
    const mayBeStale = this.comparison.isSuspicious || context.records.failedStarts.size > 0;
    if (snapshot !== null && mayBeStale) await removeStaleEndpoints(context, snapshot);
  }

  async #search(): Promise<void> {
    const { context, descriptions } = this;
    const { host, docker, records } = context;
    const older = this.#older;
    this.#older = {
      networks: new Map(records.networks),
      endpoints: new Map(records.endpoints),
      leases: [...host.engines.leasedAddresses()],
    };
    await this.ipam.review();
    await this.gateways.review(false);
    await host.containers.settle();
    await host.containers.enlistRefused();
    const isClosed = records.joined.some((id) => records.endpoint(id)!.awaitsLists);
    if (docker.isRunning || isClosed) await docker.read().catch(ignore);
    for (const id of descriptions.incomplete) this.comparison.doubt(id);
    await this.#reviews.between(() => this.#reviewNetworks(new Map([...this.#inherited, ...older.networks])));
    await records.forgetOthers(new Set(host.networks.list().map(({ id }) => id)));
    const snapshot = completeLists(context);
    if (snapshot === null) return;
    const listed = new Set([...snapshot.containers.map(({ Id }) => Id), ...records.installation.containers]);
    await records.forgetContainers(listed);
    await this.#departures.review(records, snapshot, performance.now());
    for (const id of records.failedStarts.keys()) if (!listed.has(id)) await this.#starts.forget(id);
    await deleteUnlisted(context, this.driver, this.gateways, snapshot, older.endpoints);
    await releaseUnlisted(context, snapshot, older.leases);
    await descriptions.sleeper.successors.review();
    await descriptions.sleeper.reviewStoredFiles();
    const latest = completeLists(context);
    if (latest !== null) descriptions.sleeper.wakeEndangered(latest);
  }

  #containerReports(): Diagnostic[] {
    const all = this.comparison.compare();
    const loops = this.#restartLoops.warnings(this.context.docker.snapshot?.containers ?? [], performance.now());
    const exitCodeOf = (id: string): number | null =>
      this.descriptions.sleeper.placeholderOf(id) === undefined ? ownExitCode(this.context.docker.files, id) : null;
    return [...reportsOf(this.context, all), ...loops, ...exitedSites(all, exitCodeOf), ...unknownOptionWarnings(this.context, all)];
  }

  #hostWarnings(): Diagnostic[] {
    const { context } = this;
    const { docker, driver } = context;
    const { sleeper, lateLists } = this.descriptions;
    const isAsleep = (id: string): boolean => sleeper.placeholderOf(id) !== undefined;
    return [
      ...this.#containerReports(),
      ...[this.kept, this.#bridge, this.#closures, lateLists, sleeper, sleeper.successors].flatMap((one) => one.warnings()),
      ...otherNetworkWarnings(docker.snapshot, driver, isAsleep),
      ...networkWarnings(context),
      ...idleNetworkSettings(context),
      ...lanRangeWarnings(context),
      ...this.#shared.warnings.values(),
    ];
  }

  #register(): void {
    const { context } = this;
    const { host, docker, records, networkName } = context;
    const { sleeper } = this.descriptions;
    host.sleep.attach("docker", sleeper);
    host.engines.holdNetworks(({ id }) => {
      const all = [...records.networks].flatMap(([other, one]) => (one.network === id && !one.isRemoved && !one.isReplaced ? other : []));
      const leading = all.find((one) => !records.created.has(one));
      if (leading === undefined) return all.length === 0 ? null : { remedy: null };
      const isAway = docker.snapshot !== null && docker.snapshot.installation !== records.installation.id;
      const remedy = `remove Docker's network first, with \`docker network rm ${shellWord(networkName(leading))}\``;
      return { remedy: docker.isRunning && !isAway ? remedy : null };
    });
    host.engines.addPlugin({
      containerWarnings: (sandbox) => [...this.gateways.warningsOf(sandbox), ...containerWarnings(context, sandbox)],
      networkCalled: (name) =>
        [...records.networks].find(([id, { isOwn, isRemoved }]) => isOwn && !isRemoved && networkName(id) === name)?.[1].network,
      staticAddresses: (id) => (records.knows(id) ? records.chosenOn(id) : undefined),
      networkWarning: ({ id }) => this.#shared.warnings.get(id),
      hostWarnings: () => withLostConversions(context, this.#hostWarnings()),
      layoutOfProject: (project) => composeLayout(context, project),
      plannedDataPaths: (services, folder) => plannedDataPaths(docker.dockerd, services, folder),
      async listProjects(mayWait) {
        if (mayWait) await docker.promptly();
        listProjects(context);
      },
      conversions: {
        get: (project) => records.conversions.get(project) ?? null,
        set: (project, conversion, keepsClosed) =>
          setConversion(records, project, conversion, keepsClosed).then(() => this.#closures.review()),
        keepRules: (replacement) => noteReplacement(records, replacement),
        isClosed: (project) => this.#closures.hasProject(project),
        masqueradeObstacle: (...question) => masqueradeObstacle({ ...context, networks: this.networks }, ...question),
        firewallRules: (question) => firewallRules(context, context.firewalls, question),
        closingPorts: (question) => closingPorts(context, context.firewalls, question),
      },
      remembersProject: (name) => bridgesOf(records, name).length > 0 || records.conversions.has(name) || records.returned.has(name),
      async forgetProject(name) {
        await forgetKinds(records, name);
        await forgetConversion(records, name);
      },
      sharingChanged: () => this.#shared.compare().catch(this.#failed),
    });
    // A swarm creates the network on a node with the first task there, and removes it with the last.
    host.engines.keepRoutesOff((id) => records.knows(id));
    host.engines.expectHostAt((id) => records.gatewaysOn(id));
  }
}
