// Starts the API and the metrics, once the daemon forwards packets.
import { exposedDatabases } from "../api/exposed-databases.ts";
import { allHandlers } from "../api/handlers.ts";
import type { NodeFacts } from "../api/node.ts";
import { type AllHandlers, type ApiServer, startApi } from "../api/server.ts";
import { folded } from "../api/warnings.ts";
import { addressInUse } from "../base/errors.ts";
import { job } from "../base/jobs.ts";
import { type ClusterFigures, metricsPlace, type ServiceFigures, serveMetrics } from "../base/metrics.ts";
import { SERVES_HOST } from "../base/platform.ts";
import type { ClusterAdmin } from "../cluster/admin.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { readBuild, VERSION } from "../config/defaults.ts";
import type { Config } from "../config/load.ts";
import type { CnmController } from "../controller/controller.ts";
import type { WeftDatapath } from "../datapath/datapath.ts";
import type { AcceptedWarnings } from "../diagnostics/accepted.ts";
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import type { JobWatch } from "../diagnostics/failing-jobs.ts";
import type { Monitor } from "../diagnostics/monitor.ts";
import type { Shown } from "../diagnostics/shown.ts";
import type { DoorAdmin } from "../doors/doors.ts";
import type { Keys } from "../keys/service.ts";
import type { KubernetesNode } from "../kubernetes/node.ts";
import type { Store } from "../store/store.ts";
import { wouldSharePort } from "../system/busy-ports.ts";
import { openAcceptedWarnings } from "./accepted-warnings.ts";
import { type Diagnosed, monitorDiagnostics } from "./diagnostics.ts";
import { missingInterfaces } from "./host-warnings.ts";
import { memoryWarnings } from "./memory.ts";
import type { Teardown } from "./teardown.ts";
import { createReplacement } from "./theft.ts";
import type { HostUnderlay } from "./underlay.ts";

export interface Served extends Diagnosed {
  readonly config: Config;
  readonly store: Store;
  readonly cluster: Cluster;
  readonly datapath: WeftDatapath;
  readonly keys: Keys;
  readonly doors: DoorAdmin & Diagnosed["doors"];
  readonly jobs: JobWatch;
  readonly teardown: Teardown;
  ownWarnings(): readonly Diagnostic[];
  readonly inheritedFd: number | null;
  readonly isService: boolean;
  readonly underlay: Pick<HostUnderlay, "warning" | "warningChanged">;
  /** Undefined: this host isn't a Kubernetes node. */
  readonly kubernetes: Pick<KubernetesNode, "warnings"> | undefined;
  /** Information for clients that isn't available here. */
  readonly facts: Pick<
    NodeFacts,
    "host" | "startedAt" | "stopping" | "flushDns" | "refreshWarnings" | "history" | "observation" | "observe"
  >;
  /** Returns the handlers that clients get. Absent: all of them, as they are. */
  readonly restrict?: (handlers: AllHandlers) => AllHandlers;
  /** The mode of the API's socket, if its group mustn't use it. */
  readonly socketMode?: number;
  /** Takes the place of the server on the API's socket. */
  readonly startApi?: typeof startApi;
}

const serviceFigures = async (controller: CnmController): Promise<ServiceFigures[]> =>
  (await controller.services.list()).map(({ service, members }) => ({
    service: service.name,
    members: members.map(({ sandbox, host, state, traffic }) => ({
      member: sandbox.name,
      host: host ?? "",
      serves: state === "serving",
      sleeps: state === "asleep",
      ...traffic,
    })),
  }));

function clusterFigures(cluster: ClusterAdmin): ClusterFigures | null {
  const { state, revision, currentAt } = cluster.status();
  if (state === "alone") return null;
  const nodes = { ready: 0, suspect: 0, down: 0, unreachable: 0, unknown: 0 };
  // A short-lived host that is gone mustn't raise an alert.
  for (const { node, state } of cluster.nodes()) if (state === "ready" || !node.isShortLived) nodes[state]++;
  return { nodes, revision, behindS: currentAt === "" ? Number.POSITIVE_INFINITY : Math.max(0, Date.now() - Date.parse(currentAt)) / 1000 };
}

interface Serving {
  readonly api: ApiServer;
  readonly monitor: Monitor;
  readonly accepted: AcceptedWarnings;
  /** Returns the diagnostics for other hosts. */
  current(): Promise<Shown[]>;
}

/** Adds each part to the teardown. */
export async function serve(served: Served): Promise<Serving> {
  const { config, controller, datapath, keys, cluster, faults, doors, jobs, log, teardown, inheritedFd, underlay, kubernetes } = served;
  const accepted = await openAcceptedWarnings(served.store);
  const { history, observation } = served.facts;
  const replacement = createReplacement(config, controller, cluster, teardown);
  const monitor = monitorDiagnostics(served, () => [
    ...served.ownWarnings(),
    ...memoryWarnings(),
    ...(underlay.warning === null ? [] : [underlay.warning]),
    ...(kubernetes?.warnings ?? []),
    ...doors.warnings(),
    ...replacement.warnings(),
    ...missingInterfaces(datapath),
    ...jobs.warnings(),
    ...(history && observation ? exposedDatabases(history, observation.containers, controller.sandboxes) : []),
  ]);
  const unaccepted = async (): Promise<Shown[]> => accepted.without(await monitor.current());
  const watching = new AbortController();
  jobs.changed = monitor.job.cause;
  underlay.warningChanged = monitor.job.cause;
  void controller.watchWarnings(monitor.job.cause, watching.signal);
  teardown.push("diagnostics", () => {
    watching.abort();
    return monitor.job.end();
  });
  const handlers = allHandlers(controller, datapath, keys, cluster, faults, doors, {
    version: VERSION,
    // An upgrade replaces the file while this daemon is running.
    build: readBuild(),
    get nodeName() {
      return config.nodeName;
    },
    stateDir: config.stateDir,
    socketPath: config.socket,
    configFile: config.file,
    metrics: config.metrics,
    ...served.facts,
    replacement,
    reconciled: () => controller.reconciled,
    diagnostics: () => monitor.current(),
    accepted,
  });
  await controller.leases.restore();
  const api = await (served.startApi ?? startApi)({
    socketPath: config.socket,
    mode: served.socketMode,
    inheritedFd,
    handlers: served.restrict?.(handlers) ?? handlers,
    log,
  });
  teardown.push("API", () => api.close());
  // They close before the API, because the end of its calls says nothing about their clients.
  teardown.push("leases of clients", () => controller.leases.close());

  const listen = async (address: string): Promise<void> => {
    const sizes = () => ({ ...controller.sizes(), ...controller.reconciled });
    const { host, port } = metricsPlace(address);
    if (await wouldSharePort([host], port))
      throw addressInUse(
        `cannot serve metrics on ${address}, because another program uses that port: change the setting metrics (--metrics)`,
      );
    const metrics = await serveMetrics(address, {
      stats: () => datapath.stats(),
      services: () => serviceFigures(controller),
      cluster: () => clusterFigures(cluster),
      refused: () => controller.allowlists.refusedBy(),
      sizes,
      warnings: async () => (await unaccepted()).flatMap(({ code, severity }) => (severity === "note" ? [] : code)),
      jobs: jobs.figures,
    });
    teardown.push("metrics", () => metrics.close());
  };
  if (config.metrics !== null && (served.isService || SERVES_HOST)) {
    // Its address may be that of a VPN, which comes later. The job is repeated until it succeeds.
    const attempts = job("metrics", () => listen(config.metrics!));
    teardown.push("attempts to serve metrics", () => attempts.end());
    await attempts.next();
  } else if (config.metrics !== null) await listen(config.metrics);
  return { api, monitor, accepted, current: async () => folded(await unaccepted(), controller.names) };
}
