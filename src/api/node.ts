// NodeService: the state, versions and settings of the daemon.

import { arch, release } from "node:os";
import type { ClusterAdmin } from "../cluster/admin.ts";
import type { Controller } from "../controller/controller.ts";
import type { DatapathService, DatapathStats } from "../datapath/datapath-api.ts";
import type { History } from "../history/history.ts";
import type { KeyService, RelayedPair } from "../keys/key-service.ts";
import { KERNEL_NAME } from "../system/name.ts";
import type { Replacement } from "../theft/replacement.ts";
import { type WarningFacts, warningHandlers } from "./accepted-warnings.ts";
import { clusterStatusMessage } from "./cluster.ts";
import type { Observation } from "./connections/observed.ts";
import type { InfoResponse } from "./generated/weft/v1/InfoResponse.ts";
import type { Relaying } from "./generated/weft/v1/Relaying.ts";
import type { StatusResponse } from "./generated/weft/v1/StatusResponse.ts";
import type { VersionResponse } from "./generated/weft/v1/VersionResponse.ts";
import { noticeFields } from "./history.ts";
import { startSession } from "./laptop-session.ts";
import { API_VERSION } from "./proto.ts";
import type { AllHandlers } from "./server.ts";
import { folded, ofCluster } from "./warnings.ts";

/** What src/daemon knows about the daemon. */
export interface NodeFacts extends WarningFacts {
  readonly version: string;
  /** The commit that it was built from, and the time of that commit. Both are empty if unknown. */
  readonly build: { readonly commit: string; readonly time: string };
  readonly nodeName: string;
  readonly stateDir: string;
  readonly socketPath: string;
  /** The file that the settings come from; null: none. */
  readonly configFile: string | null;
  /** What clients need to examine the host as the daemon sees it. */
  readonly host?: Pick<InfoResponse, "bootId" | "networkNamespace" | "resolvConf" | "dockerApi" | "dockerPlugin" | "portable">;
  /** "host:port"; null: metrics are disabled. */
  readonly metrics: string | null;
  readonly startedAt: string;
  /** Null: it is switched off. */
  readonly history?: History | null;
  /** What is seen of containers on Docker's own networks. */
  readonly observation?: Observation;
  /** Turns that on or off. Returns what can't be observed all the same, or nothing. */
  observe(isOn: boolean): Promise<string>;
  /** Replaces the cluster's secrets after a theft. */
  readonly replacement: Pick<Replacement, "run">;
  /** Reports whether the daemon has been told to stop. */
  stopping(): boolean;
  /** Empties the DNS cache and returns how many answers it held. */
  flushDns(): number;
  /** Returns the results of the search for leaked addresses. lastAt is empty before the first search. */
  reconciled(): { readonly lastAt: string; readonly reclaimed: number; readonly waiting: number };
}

/** Each of the two hosts may send through this one, so a pair has one or two directions. */
function relayingMessage(mbit: number, directions: readonly RelayedPair[], { drops }: Pick<DatapathStats, "drops">): Relaying {
  const sum = (figure: "packets" | "bytes"): string => String(directions.reduce((total, one) => total + one[figure], 0n));
  const pairs = new Set(directions.map(({ sender, receiver }) => [sender, receiver].sort().join(" ")));
  const beyondLimit = String(drops.find(({ name }) => name === "relay-limit")?.value ?? 0n);
  return { mbit, pairs: pairs.size, packets: sum("packets"), bytes: sum("bytes"), beyondLimit };
}

const versionMessage = (facts: NodeFacts, datapath: DatapathService): VersionResponse => ({
  version: facts.version,
  apiVersion: API_VERSION,
  engineAbi: datapath.info().abiVersion,
  nodeVersion: process.version,
  kernel: release(),
  kernelName: KERNEL_NAME,
  architecture: arch(),
  gitCommit: facts.build.commit,
  buildTime: facts.build.time,
});

const datapathMessage = (info: ReturnType<DatapathService["info"]>) => ({
  underlay: info.underlay.map(({ address, port, sourcePorts }) => ({ address, port, sourcePorts: [...sourcePorts] })),
  vxlanPort: info.vxlanPort,
  fdbSlots: info.fdbSlots,
  spinUs: info.spinUs,
  workers: info.workers,
  knownFlows: info.fastPath.by,
  knownFlowsReason: info.fastPath.reason,
  secondPortUnanswered: [...info.secondPortUnanswered],
  knownFlowsExceptions: [...info.fastPathExceptions],
  domains: info.domains,
  ports: info.ports,
  vteps: info.vteps,
  engineBytes: String(info.engineBytes),
});

export function nodeHandlers(
  controller: Controller,
  datapath: DatapathService,
  keys: KeyService,
  cluster: ClusterAdmin,
  facts: NodeFacts,
): AllHandlers["node"] {
  const statusMessage = async (): Promise<StatusResponse> => {
    const { cipher } = datapath.info();
    const { relayMbit } = cluster;
    await facts.refreshWarnings?.();
    const present = await facts.diagnostics();
    const unaccepted = facts.accepted.without(present);
    const diagnostics = folded(unaccepted, controller.names);
    const messages = (...severities: string[]): string[] =>
      diagnostics.flatMap((one) => (severities.includes(one.severity) ? one.message : []));
    return {
      state: facts.stopping() ? "stopping" : "serving",
      nodeName: facts.nodeName,
      pid: process.pid,
      startedAt: facts.startedAt,
      ...controller.sizes(),
      staticPeers: controller.peers.list().length,
      warnings: [...messages("error"), ...messages("warning")],
      objectWarnings: messages("warning"),
      notes: messages("note"),
      diagnostics,
      acceptedWarnings: present.length - unaccepted.length,
      ...noticeFields(facts.history ?? null),
      reconciledAt: facts.reconciled().lastAt,
      addressesReclaimed: facts.reconciled().reclaimed,
      leasesWaiting: facts.reconciled().waiting,
      crypto: cipher.by,
      cryptoReason: cipher.reason,
      cluster: clusterStatusMessage(cluster.status()),
      relaying: relayMbit === 0 ? null : relayingMessage(relayMbit, await keys.relayed(), await datapath.stats()),
    };
  };
  return {
    ...warningHandlers(facts),
    async Status(request) {
      const isExcused = (name: string): boolean => facts.accepted.has({ code: "host-down", object: name });
      const called = request.cluster ? cluster.calledHosts() : [];
      const hosts = called.map((host) => (isExcused(host.name) ? { ...host, mayBeAbsent: true as const } : host));
      const status = await statusMessage();
      return { ...status, clusterHosts: hosts.length, clusterDiagnostics: await ofCluster(hosts, status.diagnostics!, controller.names) };
    },
    async Version() {
      return versionMessage(facts, datapath);
    },
    async Info() {
      return {
        status: await statusMessage(),
        version: versionMessage(facts, datapath),
        stateDir: facts.stateDir,
        socket: facts.socketPath,
        configFile: facts.configFile ?? "",
        ...facts.host,
        metrics: facts.metrics ?? "",
        ...datapathMessage(datapath.info()),
      };
    },
    async StartSession(request) {
      await startSession(request, facts.socketPath);
      return {};
    },
    async SetObservation({ on }) {
      return { warning: await facts.observe(on) };
    },
    async FlushDns() {
      return { answers: facts.flushDns() };
    },
  };
}
