// Starts the API and the metrics, once the daemon forwards packets.
import { resolve } from "node:path";
import { allHandlers } from "../api/handlers.ts";
import type { NodeFacts } from "../api/node.ts";
import { type ApiServer, startApi } from "../api/server.ts";
import { bootId } from "../base/lifetime.ts";
import type { Logger } from "../base/log.ts";
import { type ClusterFigures, type ServiceFigures, serveMetrics } from "../base/metrics.ts";
import { documentPath } from "../base/paths.ts";
import type { ClusterAdmin } from "../cluster/admin.ts";
import { readBuild, VERSION } from "../config/defaults.ts";
import type { Config } from "../config/load.ts";
import type { CnmController } from "../controller/controller.ts";
import type { WeftDatapath } from "../datapath/datapath.ts";
import type { DoorAdmin } from "../doors/doors.ts";
import type { Faults } from "../faults/faults.ts";
import type { Keys } from "../keys/service.ts";
import type { KubernetesNode } from "../kubernetes/node.ts";
import { isHiddenFromHost, sharesMountsWithHost } from "../netns/host.ts";
import { memoryWarnings } from "./memory.ts";
import type { Teardown } from "./teardown.ts";
import type { HostUnderlay } from "./underlay.ts";

export interface Served {
  readonly config: Config;
  readonly controller: CnmController;
  readonly datapath: WeftDatapath;
  readonly keys: Keys;
  readonly cluster: ClusterAdmin;
  readonly faults: Faults;
  readonly doors: DoorAdmin;
  readonly log: Logger;
  readonly teardown: Teardown;
  readonly inheritedFd: number | null;
  readonly underlay: Pick<HostUnderlay, "warning">;
  /** Undefined: this host isn't a Kubernetes node. */
  readonly kubernetes: Pick<KubernetesNode, "warnings"> | undefined;
  /** Information for clients that isn't available here. */
  readonly facts: Pick<NodeFacts, "startedAt" | "stopping" | "flushDns" | "refreshWarnings">;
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
  for (const node of cluster.nodes()) nodes[node.state]++;
  return { nodes, revision, behindS: currentAt === "" ? Number.POSITIVE_INFINITY : Math.max(0, Date.now() - Date.parse(currentAt)) / 1000 };
}

/** Warns if the host can't see the sandboxes' namespaces, because the daemon has its own mount namespace. */
function hiddenSandboxes(controller: CnmController): string[] {
  // With hundreds of sandboxes, checking each takes longer than everything else that a client requests.
  if (sharesMountsWithHost()) return [];
  const hidden = controller.sandboxes
    .list()
    .some(({ sandbox: { stack, namespacePath } }) => stack.kind === "own" && isHiddenFromHost(namespacePath));
  if (!hidden) return [];
  return [
    `the daemon has its own mount namespace, so programs outside can't enter sandboxes: start it without options such as ProtectSystem=, or share its state directory (${documentPath("install.md")})`,
  ];
}

/** Adds each part to the teardown. */
export async function serve({
  config,
  controller,
  datapath,
  keys,
  cluster,
  faults,
  doors,
  log,
  teardown,
  inheritedFd,
  underlay,
  facts,
  kubernetes,
}: Served): Promise<ApiServer> {
  let vethWarnings: readonly string[] = [];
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
    host: {
      bootId: bootId(),
      resolvConf: resolve(config.resolvConf),
      dockerApi: config.docker.api,
      dockerPlugin: config.docker.plugin ?? "",
    },
    metrics: config.metrics,
    ...facts,
    async refreshWarnings() {
      [vethWarnings] = await Promise.all([controller.sandboxes.vethWarnings(), facts.refreshWarnings?.()]);
    },
    reconciled: () => controller.reconciled,
    warnings: () => [
      ...config.warnings,
      ...memoryWarnings(),
      ...vethWarnings,
      ...hiddenSandboxes(controller),
      ...(underlay.warning === null ? [] : [underlay.warning]),
      ...(kubernetes?.warnings ?? []),
      ...doors.warnings(),
    ],
  });
  const api = await startApi({ socketPath: config.socket, inheritedFd, handlers, log });
  teardown.push("API", () => api.close());

  if (config.metrics !== null) {
    const sizes = () => ({ ...controller.sizes(), ...controller.reconciled });
    const metrics = await serveMetrics(config.metrics, {
      stats: () => datapath.stats(),
      services: () => serviceFigures(controller),
      cluster: () => clusterFigures(cluster),
      refused: () => controller.limits.refusedBy(),
      sizes,
    });
    teardown.push("metrics", () => metrics.close());
  }
  return api;
}
