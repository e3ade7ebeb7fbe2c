// The composition root: the only place that creates subsystems and connects them.
//
//   host checks ─> lock ─> store ─> datapath ─> names, nat, keys ─> controller: restore ─> upkeep ─> API and metrics
//
// Each step tells the teardown how to undo it. So when a step fails or a signal arrives, the caller can undo all steps in reverse order.

import { readlinkSync } from "node:fs";
import { resolve } from "node:path";
import type { ApiServer } from "../api/server.ts";
import { systemClock } from "../base/clock.ts";
import { unavailable } from "../base/errors.ts";
import { job } from "../base/jobs.ts";
import { bootId } from "../base/lifetime.ts";
import { OWN_NAMESPACE } from "../base/paths.ts";
import { SERVES_HOST } from "../base/platform.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { PodLabels } from "../cni/cni.ts";
import { DOCKER_PLUGIN, OUTAGE_S_IN_CLUSTER, OUTAGE_S_UNLIMITED } from "../config/defaults.ts";
import type { CnmController } from "../controller/controller.ts";
import type { WeftDatapath } from "../datapath/datapath.ts";
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import { JobWatch } from "../diagnostics/failing-jobs.ts";
import type { Shown } from "../diagnostics/shown.ts";
import type { EmbeddedDns } from "../dns/dns.ts";
import { announceSuccessor } from "../dns/helper/processes.ts";
import { dockerdAt } from "../docker/mirror/dockerd.ts";
import { DockerMirror } from "../docker/mirror/mirror.ts";
import type { DockerPlugin } from "../docker/plugin.ts";
import type { Doors } from "../doors/doors.ts";
import { Faults } from "../faults/faults.ts";
import { ForeignFaults } from "../faults/foreign-faults.ts";
import { thisMachine } from "../host/this-machine.ts";
import type { PodHost } from "../kubernetes/node.ts";
import { hostInspector } from "../nat/inspector.ts";
import { hostIptables } from "../nat/iptables.ts";
import { Nft } from "../nat/nft.ts";
import { Observer } from "../observe/observer.ts";
import { isTurnedOn, turnObservation } from "../observe/switch.ts";
import { native } from "../ports/native.ts";
import { isUsersSandbox } from "../records/traits.ts";
import { DOCKER_PREFIX } from "../store/keys.ts";
import { partOf } from "../store/part.ts";
import type { Store } from "../store/store.ts";
import { thisBoot } from "./boot.ts";
import { createCluster, kernelClusterIo, managerPlaces } from "./cluster.ts";
import { kernelParts, startController, startRuleAudits, startUpkeep } from "./controller.ts";
import { followDockerGroup } from "./docker-group.ts";
import { sandboxesOf } from "./fault-hosts.ts";
import { followHost } from "./follow-host.ts";
import { openHistory } from "./history.ts";
import { hiddenSandboxes } from "./host-warnings.ts";
import { followIpamNetworks } from "./image.ts";
import type { OpenNode } from "./kubernetes.ts";
import { startLan } from "./lan.ts";
import { startNotices } from "./notices.ts";
import { startReturnPaths } from "./return-paths.ts";
import { containerRights } from "./rights.ts";
import { startSecondaries } from "./secondary-addresses.ts";
import { startSleep } from "./sleep.ts";
import { lateModules, logTo, type Startup } from "./startup.ts";
import { openNames, openNat, startKeys, watchHost } from "./subsystems.ts";
import { checkHost, lock, openStore } from "./take-over.ts";
import { HostUnderlay } from "./underlay.ts";

/** The time between two comparisons of services with the labels of containers. */
const LABELS_INTERVAL_MS = 10_000;

export interface Running {
  readonly api: ApiServer;
  readonly datapath: WeftDatapath;
  /** Null: the daemon isn't Docker's driver. */
  readonly docker: DockerPlugin | null;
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
  const jobs = new JobWatch(log, stopping);
  announceSuccessor(config.stateDir);
  const mtuBytes = await checkHost(startup);
  const { datapath, options, ahead } = await lock(startup);
  const mirror = new DockerMirror(dockerdAt(config.docker.api));
  teardown.push("mirror of Docker", () => mirror.end());
  if (SERVES_HOST) followIpamNetworks(mirror, config, log);
  const docker = await listenForDocker(startup, mirror);
  const store = await openStore(startup, ahead);
  const host = watchHost(startup);
  const underlay = new HostUnderlay(config.underlayAddresses, config.vxlanPort, mtuBytes, { managers: managerPlaces(config) });
  await underlay.recall(store, log);
  await datapath.start({ ...options, underlayAddresses: underlay.addresses });
  teardown.push("datapath", () => datapath.stop({ keepInterfaces: true }));
  const names = openNames(startup);
  if (docker !== null) names.askEngine(docker.names);
  const nat = await openNat(startup, () => datapath.outlastsDaemon);
  const mayFail = (): boolean => config.faults.allowed ?? (cluster.self === null && kubernetes === null);
  const faults = new Faults(datapath, mayFail, logTo(log));
  let doors: Doors | undefined;
  let observation: Observer | null = null;
  let diagnostics = (): Promise<Shown[]> => Promise.reject(unavailable("its daemon is still starting"));
  const machine = await thisMachine();
  // Other hosts connect once the controller exists.
  const cluster: Cluster = createCluster(config, log, store, underlay, datapath, kernelClusterIo(config, machine), {
    async *watch(selection, signal) {
      const { hostWatch } = await import("../api/connections/watch.ts");
      yield* hostWatch(controller, datapath, observation)(selection, signal);
    },
    diagnostics: () => diagnostics(),
    faults: new ForeignFaults(faults),
    caddy: () => doors?.reconciler.caddy?.version ?? "",
    doorReport: () => doors?.reconciler.hostReports.text ?? "",
  });
  await cluster.open();
  const keys = await startKeys(startup, store, datapath, underlay, cluster, machine);
  const kubernetes: OpenNode | null = await openNode(startup, store, datapath, cluster, underlay);
  if (config.datapath.outageS === null && kubernetes === null) followMembership(cluster, [datapath, names]);
  const view = kubernetes?.view ?? cluster;
  const rights = containerRights(config, kubernetes?.node, mirror.capabilities, docker);
  const parts = kernelParts(startup, store, { names, nat, rights });
  const controller = await startController(startup, { host, store, datapath, faults, keys, cluster: view, underlay }, parts);
  faults.follow(sandboxesOf(controller, cluster, () => config.nodeName));
  startRuleAudits(startup, nat, host, datapath);
  await startUpkeep(startup, controller, host);
  teardown.push("sleeping services", startSleep(config.stateDir, log, store, controller, datapath));
  teardown.push("leases, discovery and bandwidths", startLan(store, host, controller));
  teardown.push("further MACs and addresses", startSecondaries(store, controller));
  const history = await openHistory(startup, controller, (name) => observation?.containers.named(name)?.service);
  const isOn = isTurnedOn(config.stateDir);
  observation = new Observer({
    isOn,
    mirror,
    docker: config.docker,
    native: native(),
    engine: controller,
    carried: { datapath, names },
    isUsers: (id) => isUsersSandbox(controller.sandboxes.inspect(id).sandbox),
    recorder: history,
    log,
  });
  const observe = async (wanted: boolean): Promise<string> => {
    await turnObservation(observation, config.stateDir, wanted);
    return wanted ? await observation.shortfall() : "";
  };
  teardown.push("observation of containers", () => observation?.end());
  await addition?.({ controller, names, datapath }, startup);

  const [{ serve }, { createDoors }] = await lateModules();
  const flushDns = (): number => names.flush();
  doors = await createDoors(config, log, store, controller, cluster);
  const { reconciler } = doors;
  // Otherwise the cluster would first hear that this host has none, and take another for the issuer. `weft status` would say so, too.
  if (cluster.self !== null || reconciler.names().size > 0) await reconciler.lookForCaddy();
  await cluster.start(controller.clusterHost);
  teardown.push("cluster", () => cluster.stop());
  if (kubernetes !== null) {
    await kubernetes.node.start(controller.clusterHost, podHost(controller));
    teardown.push("node of Kubernetes", () => kubernetes.node.stop());
  }
  followHost(startup, host, { store, datapath, cluster, underlay, controller });
  const refreshWarnings = (): Promise<void> => nat.refreshWarnings();
  const ofHost = {
    bootId: bootId(),
    networkNamespace: readlinkSync(OWN_NAMESPACE),
    resolvConf: resolve(config.resolvConf),
    dockerApi: config.docker.api,
    dockerPlugin: config.docker.plugin ?? "",
  };
  const facts = { host: ofHost, startedAt, stopping, flushDns, refreshWarnings, history, observation, observe };
  reconciler.start();
  teardown.push("front door", () => reconciler.end());
  followLabels(startup, controller);
  teardown.push("return routes", startReturnPaths(store, controller));
  const served = {
    isService: startup.isService,
    config,
    controller,
    datapath,
    keys,
    cluster,
    faults,
    doors,
    jobs,
    log,
    teardown,
    underlay,
    facts,
  };
  let noticeWarnings = (): Diagnostic[] => [];
  const ownWarnings = (): Diagnostic[] => [...startup.warnings(), ...noticeWarnings(), ...hiddenSandboxes(controller)];
  // Until Docker's driver serves, it is unknown which leased networks Docker's containers need.
  const resumeRemovals = controller.leases.pauseRemovals();
  const { api, current, monitor, accepted } = await serve({
    ...served,
    store,
    ownWarnings,
    inheritedFd: inherited.api,
    kubernetes: kubernetes?.node,
  });
  diagnostics = current;
  noticeWarnings = await startNotices(startup, { history, store, monitor, accepted, doors });
  if (docker !== null) {
    await docker.serve(controller, partOf(store, DOCKER_PREFIX), thisBoot());
    // Its requests end before the subsystems that they need.
    teardown.push("Docker's requests", () => docker.close());
  }
  names.resume().catch((error: Error) => log.error({ err: error }, "cannot take over from the previous DNS helper"));
  teardown.push("answers to DNS queries", () => names.leave());
  // After the plugin, because Docker may wait for that before it answers.
  const group = await followDockerGroup(config, log);
  teardown.push("access of the group docker", () => group.end());
  resumeRemovals();

  if (config.datapath.trapOnSignal) process.on("SIGUSR2", () => void datapath.trapEngine().catch(() => {}));
  openCni(startup, controller, kubernetes?.node);
  return { api, datapath, docker };
}

/** Only a cluster can change policies while the daemon is down, so only there does traffic end after a while. */
export function followMembership(cluster: Cluster, parts: readonly { allowOutages(seconds: number): void }[]): void {
  cluster.onMembership = () => {
    for (const part of parts) part.allowOutages(cluster.isAlone ? OUTAGE_S_UNLIMITED : OUTAGE_S_IN_CLUSTER);
  };
  cluster.onMembership();
}

function followLabels({ teardown }: Startup, controller: CnmController): void {
  const labels = job("container-labels", () => controller.containers.followDomainLabels(), { everyMs: LABELS_INTERVAL_MS });
  teardown.push("labels of containers", () => labels.end());
  const projects = controller.projects.follow();
  teardown.push("projects", () => projects.end());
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

/** Answers Docker from here on, because Docker waits for its plugins when it starts. Without Docker, this costs nothing. */
async function listenForDocker({ config, log, teardown, inherited }: Startup, docker: DockerMirror): Promise<DockerPlugin | null> {
  const { plugin } = config.docker;
  if (plugin === null && inherited.docker === null) return null;
  const { DockerPlugin } = await import("../docker/plugin.ts");
  const opened = await DockerPlugin.listen({
    path: plugin ?? DOCKER_PLUGIN,
    inheritedFd: inherited.docker,
    docker,
    clusterPort: config.cluster.port,
    firewalls: hostInspector(new Nft(native()), hostIptables, config.docker.firewall),
    log,
  });
  teardown.push("Docker's plugin", () => opened.close());
  return opened;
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
