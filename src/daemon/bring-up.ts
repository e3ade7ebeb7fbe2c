// The composition root: the only place that creates subsystems and connects them.
//
//   host checks ─> lock ─> store ─> datapath ─> names, nat, keys ─> controller: restore ─> upkeep ─> API and metrics
//
// Each step tells the teardown how to undo it. So when a step fails or a signal arrives, the caller can undo all steps in reverse order.
import { randomBytes } from "node:crypto";
import { closeSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import type { ApiServer } from "../api/server.ts";
import { checkSocketPath } from "../api/socket-path.ts";
import { systemClock } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import { makeFolders } from "../base/paths.ts";
import { repeat } from "../base/repeat.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { ClusterView } from "../cluster/view.ts";
import type { PodLabels } from "../cni/cni.ts";
import { DOCKER_PLUGIN, flowsPath, openNamesPath, RELAY_MBIT_MANAGER } from "../config/defaults.ts";
import type { Config } from "../config/load.ts";
import { type CnmController, openController } from "../controller/controller.ts";
import type { ContainerRights } from "../controller/state/rights.ts";
import { parseEntryAhead } from "../controller/state/state.ts";
import { RECONCILE_INTERVAL_MS } from "../controller/upkeep/pools.ts";
import { WeftDatapath } from "../datapath/datapath.ts";
import type { DatapathLog, DatapathOptions } from "../datapath/datapath-api.ts";
import { LanDhcp } from "../dhcp/client.ts";
import { EmbeddedDns } from "../dns/dns.ts";
import { hostNameServers, resolverFiles } from "../dns/resolv-conf.ts";
import type { DockerPlugin } from "../docker/plugin.ts";
import type { Doors } from "../doors/doors.ts";
import { builtinDrivers, DriverRegistry } from "../drivers/registry.ts";
import { Faults } from "../faults/faults.ts";
import { ForeignFaults } from "../faults/foreign-faults.ts";
import { HostWatch } from "../host/host-watch.ts";
import { EmbeddedIpam } from "../ipam/embedded.ts";
import { NullIpam } from "../ipam/null.ts";
import { IpamRegistry } from "../ipam/registry.ts";
import { PluginIpams } from "../ipam/remote/plugins.ts";
import { Keys } from "../keys/service.ts";
import type { PodHost } from "../kubernetes/node.ts";
import { ServedMachines } from "../machines/host.ts";
import type { MachineHost } from "../machines/served.ts";
import { auditRules } from "../nat/audit.ts";
import { HostClaim } from "../nat/claim.ts";
import { KernelNat } from "../nat/host-nat.ts";
import { hostIptables } from "../nat/iptables.ts";
import { healthProbe } from "../netns/health-probe.ts";
import { checkPrivileges, checkTun, underlayMtu } from "../netns/host.ts";
import { NativeNamespaces } from "../netns/native-namespaces.ts";
import { Programs } from "../netns/programs.ts";
import { OpenNames } from "../policy/open-names.ts";
import { native } from "../ports/native.ts";
import { removeOrphanedGateways } from "../purge/purge.ts";
import { EGRESS_NETWORK } from "../records/roles.ts";
import { DOCKER_PREFIX } from "../store/keys.ts";
import { openLmdbStore, readAhead, STORE_FILE, type StoreAhead } from "../store/lmdb.ts";
import { markClosed } from "../store/lmdb-probe.ts";
import { partOf } from "../store/part.ts";
import type { Store } from "../store/store.ts";
import { removeAbandoned, removeOldLogs } from "./abandoned.ts";
import { createCluster, managerPlaces } from "./cluster.ts";
import { sandboxesOf } from "./fault-hosts.ts";
import { startFurther } from "./further.ts";
import type { OpenNode } from "./kubernetes.ts";
import { startLan } from "./lan.ts";
import { outside, ROOTLESS } from "./outside.ts";
import { startReturnPaths } from "./return-paths.ts";
import { containerRights } from "./rights.ts";
import { hasPasta, hostAddresses } from "./rootless.ts";
import { startSleep } from "./sleep.ts";
import { lockStateDir, makeStateDir, takeStateDir } from "./state-dir.ts";
import type { InheritedSockets } from "./systemd.ts";
import type { Teardown } from "./teardown.ts";
import { HostUnderlay } from "./underlay.ts";

const KEY_TICK_MS = 1000;
/** Time between two audits of the host's interfaces. */
const AUDIT_PAUSE_MS = 1000;
/** Time between two checks of the addresses that names have opened for sandboxes. */
const CLOSING_INTERVAL_MS = 5000;
/** The time between two comparisons of services with the labels of containers. */
const LABELS_INTERVAL_MS = 10_000;
const SOCKET_FOLDER_MODE = 0o755;

/** What every step needs. */
export interface Startup {
  readonly config: Config;
  readonly log: Logger;
  readonly teardown: Teardown;
  /** Whether the daemon replaces a running one. */
  readonly replace: boolean;
  readonly inherited: InheritedSockets;
  /** Reports whether a signal has arrived. */
  readonly stopping: () => boolean;
}

interface Subsystems {
  readonly rights: ContainerRights;
  readonly host: HostWatch;
  readonly store: Store;
  readonly datapath: WeftDatapath;
  readonly faults: Faults;
  readonly names: EmbeddedDns;
  readonly nat: KernelNat;
  readonly keys: Keys;
  readonly cluster: ClusterView;
  readonly underlay: HostUnderlay;
}

const logTo =
  (log: Logger): DatapathLog =>
  (level, message, fields) =>
    log[level](fields ?? {}, message);

/** What isn't needed to forward packets is loaded while the main thread would only wait. */
const lateModules = () => Promise.all([import("./serve.ts"), import("./doors.ts")]);

export interface Running {
  readonly api: ApiServer;
  readonly datapath: WeftDatapath;
}

/** What a daemon's process does in addition to the API. It starts before the API. */
export type Addition = (
  parts: { readonly controller: CnmController; readonly names: EmbeddedDns; readonly datapath: WeftDatapath },
  startup: Startup,
) => Promise<void>;

/** Starts a complete daemon, and resolves when the API is open. Throws the reason if a step fails. */
export async function bringUp(startup: Startup, addition?: Addition): Promise<Running> {
  const { config, log, teardown, stopping, inherited } = startup;
  const startedAt = systemClock.nowIso();
  const mtuBytes = await checkHost(startup);
  const { datapath, options, ahead } = await lock(startup);
  const docker = await listenForDocker(startup);
  const store = await openStore(startup, ahead);
  const host = watchHost(startup);
  const underlay = new HostUnderlay(config.underlayAddresses, config.vxlanPort, mtuBytes, { managers: managerPlaces(config) });
  await underlay.recall(store, log);
  await datapath.start({ ...options, underlayAddresses: underlay.addresses });
  teardown.push("datapath", () => datapath.stop({ keepInterfaces: true }));
  const names = openNames(startup);
  if (docker !== null) names.askEngine(docker.names);
  const nat = await openNat(startup);
  const mayFail = (): boolean => config.faults.allowed ?? (cluster.self === null && kubernetes === null);
  const faults = new Faults(datapath, mayFail, logTo(log));
  let doors: Doors | undefined;
  // Other hosts connect once the controller exists.
  const cluster: Cluster = createCluster(config, log, store, underlay, datapath, {
    async *watch(selection, signal) {
      const { hostWatch } = await import("../api/connections/watch.ts");
      yield* hostWatch(controller, datapath)(selection, signal);
    },
    faults: new ForeignFaults(faults),
    caddy: () => doors?.keeper.caddy?.version ?? "",
  });
  await cluster.open();
  const keys = await startKeys(startup, store, datapath, underlay, cluster);
  const kubernetes: OpenNode | null = await openNode(startup, store, datapath, cluster, underlay);
  const view = kubernetes?.view ?? cluster;
  const rights = containerRights(config, kubernetes?.node);
  const controller = await startController(startup, { host, store, datapath, faults, names, nat, keys, cluster: view, underlay, rights });
  faults.follow(sandboxesOf(controller, cluster, () => config.nodeName));
  await startUpkeep(startup, controller, nat, host);
  teardown.push("sleeping services", startSleep(config.stateDir, log, store, controller, datapath));
  teardown.push("leases, discovery and bandwidths", startLan(log, store, host, controller));
  teardown.push("further MACs and addresses", startFurther(log, store, controller));
  await addition?.({ controller, names, datapath }, startup);

  const [{ serve }, { createDoors }] = await lateModules();
  const flushDns = (): number => names.flush();
  doors = await createDoors(config, log, store, controller, cluster);
  const { keeper } = doors;
  // Otherwise the cluster would first hear that this host has none, and take another for the clerk.
  if (cluster.self !== null) await keeper.lookForCaddy();
  await cluster.start(controller.clusterHost);
  teardown.push("cluster", () => cluster.stop());
  if (kubernetes !== null) {
    await kubernetes.node.start(controller.clusterHost, podHost(controller));
    teardown.push("node of Kubernetes", () => kubernetes.node.stop());
  }
  const moves = underlay.follow(host, { store, datapath, cluster, log }, async (isMtuNew) => {
    if (isMtuNew) await controller.followMtu();
    cluster.hostChanged();
  });
  teardown.push("this host's addresses", () => moves.end());
  const cables = host.follow(["links"], "the interfaces of known flows", () => datapath.linksChanged());
  teardown.push("interfaces of known flows", () => cables.end());
  const renames = host.follow(["name"], "this host's name", async () => cluster.hostChanged());
  teardown.push("this host's name", () => renames.end());
  const refreshWarnings = (): Promise<void> => nat.refreshWarnings();
  const facts = { startedAt, stopping, flushDns, refreshWarnings };
  keeper.start();
  teardown.push("front door", () => keeper.end());
  const labels = repeat(
    () => controller.containers.followDomainLabels(),
    LABELS_INTERVAL_MS,
    (error) => stopping() || log.error({ err: error }, "cannot follow the labels of containers"),
  );
  teardown.push("labels of containers", () => labels.end());
  teardown.push("return routes", startReturnPaths(log, store, controller));
  const api = await serve({
    config,
    controller,
    datapath,
    keys,
    cluster,
    faults,
    doors,
    log,
    teardown,
    inheritedFd: inherited.api,
    underlay,
    facts,
    kubernetes: kubernetes?.node,
  });
  if (docker !== null) {
    await docker.serve(controller, partOf(store, DOCKER_PREFIX));
    // Its requests end before the subsystems that they need.
    teardown.push("Docker's requests", () => docker.close());
  }

  if (config.datapath.trapOnSignal) process.on("SIGUSR2", () => void datapath.trapEngine().catch(() => {}));
  openCni(startup, controller, kubernetes?.node);
  return { api, datapath };
}

/** Null: this host isn't a Kubernetes node. */
async function openNode(
  { config, log }: Startup,
  store: Store,
  datapath: WeftDatapath,
  cluster: Cluster,
  underlay: HostUnderlay,
): Promise<OpenNode | null> {
  if (config.kubernetes.config === null) return null;
  const { openKubernetes, inBoth } = await import("./kubernetes.ts");
  if (cluster.self !== null) throw inBoth();
  const opened = await openKubernetes(config, log, store, cluster.pools, (addresses) => underlay.adopt(datapath, addresses));
  const { addresses } = opened;
  // The host may have a different address by now, which the API server learns soon.
  if (addresses.length > 0) await underlay.adopt(datapath, addresses).catch((error: Error) => log.warn(error.message));
  return opened;
}

const podHost = ({ containers, networks }: CnmController): PodHost => ({
  list: () => containers.list(),
  label: (id, labels) => containers.label(id, labels),
  hasNetwork: (id) => networks.list().some((network) => network.id === id && network.ipam.length > 0),
});

function watchHost({ config, log, teardown }: Startup): HostWatch {
  const host = new HostWatch({
    native: native(),
    resolverFiles: resolverFiles(config.resolvConf),
    warn: (message, fields) => log.warn(fields, message),
  });
  teardown.push("watch of the host", () => host.end());
  return host;
}

/** Returns the MTU of the underlay. */
async function checkHost({ config, replace, inherited }: Startup): Promise<number> {
  checkPrivileges();
  checkTun();
  if (!replace && inherited.api === null) await checkSocketPath(config.socket);
  return await underlayMtu(config.underlayAddresses);
}

interface Locked {
  readonly datapath: WeftDatapath;
  readonly options: DatapathOptions;
  /** What was read from the store while the replaced daemon was still running. */
  readonly ahead: StoreAhead | null;
}

/**
 * Locks the state directory, and prepares the data path. Sandboxes have no traffic from the moment when a replaced daemon releases the
 * lock, so everything possible is done before that.
 */
async function lock({ config, log, teardown, replace, inherited }: Startup): Promise<Locked> {
  const { stateDir, underlayAddresses, vxlanPort } = config;
  const { fdbSlots, spinUs, workers, wholeFrames, kernel, crypto, auditIntervalS } = config.datapath;
  makeStateDir(stateDir);
  makeFolders(dirname(resolve(config.socket)), SOCKET_FOLDER_MODE);
  const flows = flowsPath(resolve(config.socket));
  const datapath = new WeftDatapath();
  const options = {
    underlayAddresses,
    vxlanPort,
    fdbSlots,
    spinUs,
    workers,
    wholeFrames,
    kernel,
    crypto,
    auditIntervalS,
    // The key service decides whether anything is relayed at all, because the role may change.
    relayMbit: config.relay.mbit ?? RELAY_MBIT_MANAGER,
    delayedMib: config.faults.mib,
    stateDir,
    flowsPath: flows,
    log: logTo(log),
  };
  teardown.push("prepared datapath", () => datapath.stop({ keepInterfaces: true }));
  if (!replace) {
    const fd = await lockStateDir(stateDir, log);
    teardown.push("lock", () => closeSync(fd));
    datapath.prepare(options).catch(() => {}); // `start` reports the failure
    return { datapath, options, ahead: null };
  }
  await Promise.all([datapath.prepare(options), lateModules()]);
  let ahead: StoreAhead | null = null;
  let isReplacing = false;
  const fd = await takeStateDir(stateDir, log, async (pid) => {
    isReplacing = true;
    ahead = await readAhead(join(stateDir, STORE_FILE));
    for (const { key, value } of ahead?.survey.entries ?? []) parseEntryAhead(key, value);
    await datapath.adopt(pid);
  });
  teardown.push("lock", () => closeSync(fd));
  // A daemon that serves there has a different state directory, and stays.
  if (!isReplacing && inherited.api === null) await checkSocketPath(config.socket);
  return { datapath, options, ahead };
}

/** Answers Docker from here on, because Docker waits for its plugins when it starts. Without Docker, this costs nothing. */
async function listenForDocker({ config, log, teardown, inherited }: Startup): Promise<DockerPlugin | null> {
  const { plugin, api } = config.docker;
  if (plugin === null && inherited.docker === null) return null;
  const { DockerPlugin } = await import("../docker/plugin.ts");
  const opened = await DockerPlugin.listen({
    path: plugin ?? DOCKER_PLUGIN,
    inheritedFd: inherited.docker,
    api,
    clusterPort: config.cluster.port,
    log,
  });
  teardown.push("Docker's plugin", () => opened.close());
  return opened;
}

async function openStore({ config, log, teardown }: Startup, ahead: StoreAhead | null): Promise<Store> {
  const removed = await removeOrphanedGateways(config.stateDir, native());
  if (removed.length > 0) log.warn({ interfaces: removed }, "the store is gone: removed the interfaces of its networks");
  const path = join(config.stateDir, STORE_FILE);
  // The main thread would only wait for the store's thread. Loading the API's modules takes about as long.
  const [store] = await Promise.all([openLmdbStore(path, { ahead }), lateModules()]);
  teardown.push("store", async () => {
    await store.close();
    markClosed(path);
  });
  return store;
}

function openNames({ config, log, teardown }: Startup): EmbeddedDns {
  const path = outside();
  const isRootless = path !== null && process.env.WEFT_ROOTLESS !== undefined;
  const standIn = isRootless ? ROOTLESS.resolver : null;
  const names = new EmbeddedDns({
    native: native(),
    stateDir: config.stateDir,
    resolvConfPath: config.resolvConf,
    clock: systemClock,
    outside: path === null ? null : { connect: (...peer) => native().connectOutside(path, ...peer), standIn },
    ...(isRootless ? { hostAddresses: () => hostAddresses(path) } : {}),
    warn: (message, fields) => log.warn(fields, message),
  });
  teardown.push("DNS", () => names.stop());
  return names;
}

async function openNat({ config, log, teardown }: Startup): Promise<KernelNat> {
  const claim = new HostClaim(native(), config.nodeName);
  const awaitedGateway = config.egress ? EGRESS_NETWORK : null;
  const { WEFT_ROOTLESS: outer, WEFT_HELPER: helper = "" } = process.env;
  const nat = new KernelNat({
    native: native(),
    stateDir: config.stateDir,
    clock: systemClock,
    log: logTo(log),
    claim,
    awaitedGateway,
    outside: outer === undefined ? undefined : { process: outer, hasPasta: () => hasPasta(helper) },
    portsAreOutside: process.env.WEFT_OUTSIDE !== undefined,
    iptables: { programs: hostIptables, opensDocker: config.docker.firewall },
  });
  teardown.push("held ports", () => nat.close());
  await nat.open();
  return nat;
}

async function startKeys(
  { config, log, teardown }: Startup,
  store: Store,
  datapath: WeftDatapath,
  underlay: HostUnderlay,
  cluster: Pick<Cluster, "relayMbit">,
): Promise<Keys> {
  const options = {
    store,
    datapath,
    clock: systemClock,
    randomBytes: (count: number) => randomBytes(count),
    underlayAddresses: underlay.addresses,
    limits: config.keys,
    relay: {
      avoid: config.relay.avoid,
      // A promoted host relays immediately.
      get mbit() {
        return cluster.relayMbit;
      },
    },
    log: logTo(log),
  };
  const keys = new Keys(options);
  await keys.start();
  teardown.push("keys", () => keys.stop());
  const ticks = repeat(
    () => keys.tick(),
    KEY_TICK_MS,
    (error) => log.error({ err: error }, "cannot renew keys"),
  );
  teardown.push("renewal of keys", () => ticks.end());
  return keys;
}

/** Creates the controller, which restores the stored networks and sandboxes. */
async function startController({ config, log, teardown }: Startup, subsystems: Subsystems): Promise<CnmController> {
  const { host, store, datapath, names } = subsystems;
  const { stateDir, plugins, docker } = config;
  const folders = { sockets: plugins.sockets, specs: plugins.specs };
  const pluginHost = { folders, retryMs: plugins.retryS * 1000, monotonicMs: () => systemClock.monotonicMs(), wait };
  const controller = await openController({
    ...subsystems,
    programs: new Programs(native(), stateDir),
    namespaces: new NativeNamespaces(native()),
    healthProbe: healthProbe(native()),
    dhcp: new LanDhcp(native()),
    ...machineHost({ config, log }),
    drivers: new DriverRegistry(builtinDrivers(subsystems.underlay)),
    ipam: new IpamRegistry(
      [new EmbeddedIpam(), new NullIpam()],
      new PluginIpams({ store, host: pluginHost, log: logTo(log), ownName: basename(docker.plugin ?? DOCKER_PLUGIN, ".sock") }),
      subsystems.cluster.pools,
    ),
    nameServers: () => hostNameServers(config.resolvConf),
    openNames: new OpenNames(openNamesPath(resolve(config.socket)), systemClock),
    cipher: () => datapath.info().cipher,
    defaultBridge: config.bridge,
    egress: config.egress,
    stateDir,
    clock: systemClock,
    randomBytes: (count) => randomBytes(count),
    log: logTo(log),
  });
  names.follow(controller.nameRecords, host);
  names.limitBy((id) => controller.limits.lookup(id));
  names.onFlush(() => controller.limits.checkNamesAnew());
  datapath.onRefused((refused) => controller.limits.noteRefused(refused));
  datapath.onInterfaceRecreated((port) => void controller.interfaceRecreated(port));
  teardown.push("health checks", () => controller.endChecks());
  await controller.restore();
  const warn = (error: Error): void => log.warn({ err: error }, "cannot follow the names in lists of --egress and --ingress");
  // Separate from the others, because DNS servers may not answer.
  const checks = repeat(() => controller.limits.checkNames(), CLOSING_INTERVAL_MS, warn);
  teardown.push("questions for open names", () => checks.end());
  const closing = repeat(
    async () => {
      await controller.limits.closeNames((id, name) => names.addressesOf(id, name));
      await controller.retry();
    },
    CLOSING_INTERVAL_MS,
    warn,
  );
  teardown.push("closing of names", () => closing.end());
  void datapath.settleAdopted().catch((error: Error) => log.warn(error.message));
  return controller;
}

/** The sockets of virtual machines are next to the API's. */
function machineHost({ config, log }: Pick<Startup, "config" | "log">): { machines?: MachineHost } {
  const folder = join(dirname(config.socket), "vm");
  return { machines: new ServedMachines({ native: native(), folder, log: logTo(log) }) };
}

/** Creates the predefined networks, removes what ended while no daemon was running, and starts everything that follows the host. */
async function startUpkeep(
  { config, log, teardown, stopping }: Startup,
  controller: CnmController,
  nat: KernelNat,
  host: HostWatch,
): Promise<void> {
  const { auditIntervalS } = config.datapath;
  teardown.push("audit of the host's rules", auditRules(nat, { native: native(), intervalS: auditIntervalS, log: logTo(log) }));
  const uplinks = host.follow(["links"], "the host's interfaces", () => nat.linksChanged());
  teardown.push("forwarding of the host's interfaces", () => uplinks.end());
  await controller.ensurePredefined();
  await controller.followPrograms();
  await removeAbandoned(controller, log);
  removeOldLogs(config.stateDir, controller);
  const reconciliation = repeat(
    () => controller.reconcile(),
    RECONCILE_INTERVAL_MS,
    (error) => stopping() || log.error({ err: error }, "cannot reconcile addresses"),
  );
  teardown.push("reconciliation of addresses", () => void reconciliation.end());
  const audits = host.follow(
    ["links", "addresses", "routes", "resolver"],
    "what other programs change on the host",
    () => controller.auditHost(),
    AUDIT_PAUSE_MS,
  );
  teardown.push("audit of the host's interfaces", () => audits.end());
  const ranges = host.follow(["links", "addresses", "routes"], "the routes to other hosts' ranges", () => controller.reviewRanges());
  teardown.push("routes to other hosts' ranges", () => ranges.end());
  teardown.push("sandboxes of run --rm", () => controller.removeTransient());
}

/**
 * Container runtimes wait for their socket, so the daemon doesn't wait for it to be ready. If it can't be opened, everything else works.
 */
function openCni({ config, log, teardown }: Startup, host: CnmController, pods: PodLabels | undefined): void {
  const started = new Promise(setImmediate)
    .then(() => import("../cni/server.ts"))
    .then(({ CniServer }) => CniServer.start({ socket: config.socket, podman: config.podman.api, host, log, pods }));
  started.catch((error: Error) => log.warn(`container runtimes that use CNI, and podman, can't start containers: ${error.message}`));
  teardown.push("plugin of container runtimes", () =>
    started.then(
      (server) => server.close(),
      () => {},
    ),
  );
}
