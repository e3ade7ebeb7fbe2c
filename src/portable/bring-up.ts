// The composition root of a portable daemon. It creates the same subsystems as src/daemon/bring-up.ts, and gives them other I/O:
//
//   lock ─> store ─> data path ─> cluster, keys ─> controller: restore ─> upkeep ─> API and metrics
//
// It changes nothing in its process or on its machine except its own files and sockets, so a process can have several hosts.
import { mkdirSync, rmdirSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { hostWatch } from "../api/connections/watch.ts";
import { type AllHandlers, type ApiOptions, type ApiServer, startApi } from "../api/server.ts";
import { checkSocketPath } from "../api/socket-path.ts";
import { systemClock } from "../base/clock.ts";
import { whyCpuIsTooOld } from "../base/cpu.ts";
import { orNull, unavailable } from "../base/errors.ts";
import type { Cluster } from "../cluster/cluster.ts";
import { flowsPath, RELAY_MBIT_MANAGER } from "../config/defaults.ts";
import type { CnmController } from "../controller/controller.ts";
import { createCluster, managerPlaces } from "../daemon/cluster.ts";
import { machinesFolder, startController, startUpkeep } from "../daemon/controller.ts";
import { sandboxesOf } from "../daemon/fault-hosts.ts";
import { followHost } from "../daemon/follow-host.ts";
import { openHistory } from "../daemon/history.ts";
import { startNotices } from "../daemon/notices.ts";
import { serve } from "../daemon/serve.ts";
import { type Common, logTo } from "../daemon/startup.ts";
import { startKeys } from "../daemon/subsystems.ts";
import { openStoreFile } from "../daemon/take-over.ts";
import { HostUnderlay } from "../daemon/underlay.ts";
import { WeftDatapath } from "../datapath/datapath.ts";
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import { JobWatch } from "../diagnostics/failing-jobs.ts";
import type { Shown } from "../diagnostics/shown.ts";
import { resolverFiles } from "../dns/resolv-conf.ts";
import { Faults } from "../faults/faults.ts";
import { ForeignFaults } from "../faults/foreign-faults.ts";
import { HostWatch } from "../host/host-watch.ts";
import { MemoryStore } from "../store/memory.ts";
import type { Store } from "../store/store.ts";
import { withEntering } from "./api/entering.ts";
import { checkedHandlers, NO_DOORS } from "./api/handlers.ts";
import { waitingForNews } from "./api/news.ts";
import { checksOf } from "./api/refusals.ts";
import { withTcpWarning } from "./api/without-tcp.ts";
import { PortableIo } from "./datapath-io.ts";
import { refusingMachines } from "./library/no-folder.ts";
import { PortableNat } from "./nat.ts";
import { FollowedMachines } from "./programs/leases.ts";
import { Programs } from "./programs/programs.ts";
import { stackWarnings } from "./stack-warnings.ts";
import { lockPortableState } from "./state-dir.ts";
import { portableProbe } from "./stations/health.ts";
import { hostConfOf, PortableNames } from "./stations/names.ts";
import { MemoryNamespaces } from "./stations/namespaces.ts";
import { hasTcp, usableConfig } from "./stations/sockets.ts";
import { type HostKind, portableClusterIo } from "./underlay/cluster-io.ts";
import { LoopbackLink } from "./underlay/loopback.ts";
import { watchNics } from "./underlay/nics.ts";
import { ownInterfaces } from "./underlay/own-addresses.ts";
import { UdpPorts } from "./underlay/udp-ports.ts";
import { portableWarnings } from "./warnings.ts";

const PRIVATE_FOLDER = 0o700;
const PRIVATE_SOCKET = 0o600;

export interface PortableStartup extends Common, HostKind {
  /** Reports whether it has been told to stop. */
  stopping(): boolean;
  /** Why a short-lived host has no folder, and so no Unix sockets. Absent: it has one. */
  readonly whyNoFolder?: string | undefined;
}

export interface PortableHost {
  readonly io: PortableIo;
  readonly datapath: WeftDatapath;
  readonly controller: CnmController;
  readonly cluster: Cluster;
  readonly programs: Programs;
  /** What the API serves. */
  readonly handlers: AllHandlers;
}

/** Starts a complete daemon, and resolves when the API is open. Throws the reason if a step fails; the caller then runs the teardown. */
export async function bringUpPortable(startup: PortableStartup): Promise<PortableHost> {
  const { log, teardown, stopping, hasFreePorts, whyNoFolder } = startup;
  const config = usableConfig(startup.config);
  const startedAt = systemClock.nowIso();
  const jobs = new JobWatch(log, stopping);
  teardown.push("watch of jobs", () => jobs.end());
  const oldCpu = whyCpuIsTooOld();
  if (oldCpu !== null) throw unavailable(oldCpu);
  if (whyNoFolder === undefined) await prepareFolders(startup);
  const store = await openStore(startup);
  const host = watchHost(startup);

  const link = new LoopbackLink();
  teardown.push("loopback link", () => link.close());
  const udp = new UdpPorts(link, hasFreePorts);
  const interfaces = ownInterfaces(link, config.portable.mtuBytes);
  const mtuBytes = await interfaces.underlayMtu(config.underlayAddresses);
  const underlay = new HostUnderlay(config.underlayAddresses, config.vxlanPort, mtuBytes, { managers: managerPlaces(config), interfaces });
  await underlay.recall(store, log);

  const namespaces = new MemoryNamespaces(mtuBytes);
  const io = new PortableIo(udp, namespaces, whyNoFolder === undefined);
  const datapath = await startDatapath(startup, io, underlay.addresses);
  const faults = new Faults(datapath, () => config.faults.allowed ?? cluster.self === null, logTo(log));
  const foreignFaults = new ForeignFaults(faults);
  let diagnostics = (): Promise<Shown[]> => Promise.reject(unavailable("its daemon is still starting"));
  const clusterIo = portableClusterIo(link, udp, () => underlay.addresses, startup);
  const cluster: Cluster = createCluster(config, log, store, underlay, datapath, clusterIo, {
    watch: (selection, signal) => hostWatch(controller, datapath, null)(selection, signal),
    diagnostics: () => diagnostics(),
    faults: foreignFaults,
    caddy: () => "",
    doorReport: () => "",
  });
  await cluster.open();
  const keys = await startKeys(startup, store, datapath, underlay, cluster, clusterIo.machine);

  const names = new PortableNames(namespaces, await hostConfOf(config), log);
  teardown.push("DNS", () => names.stop());
  const machines = new FollowedMachines(namespaces, machinesFolder(config), logTo(log));
  teardown.push("DHCP", () => machines.closeAll());
  const nat = new PortableNat(namespaces, cluster, config.vxlanPort);
  teardown.push("NAT", () => nat.close());
  const withTcp = hasTcp() ? { healthProbe: portableProbe(namespaces) } : {};
  const parts = { namespaces, names, machines, nat, ...withTcp, ipamPlugins: null, isAfterBoot: () => true };
  const controller = await startController({ ...startup, config }, { host, store, datapath, faults, keys, cluster, underlay }, parts);
  nat.follow(controller.allowlists);
  faults.follow(sandboxesOf(controller, cluster, () => config.nodeName));
  const programs = new Programs({ controller, cluster, faults, io, machines, names, namespaces, log });
  faults.resetWith((isMeant, fault) => programs.resetConnections(isMeant, fault));
  await programs.removeLeftovers();
  await startUpkeep(startup, controller, host);
  const history = await openHistory(startup, controller, () => undefined);
  teardown.push("faults of other hosts", () => foreignFaults.endAll());
  await cluster.start(controller.clusterHost);
  teardown.push("cluster", () => cluster.stop());
  followHost(startup, host, { store, datapath, cluster, underlay, controller });

  let noticeWarnings = (): Diagnostic[] => [];
  const restrict = (handlers: AllHandlers): AllHandlers => {
    const entering = withEntering(handlers.cluster, { link, hasFreePorts, hasAddresses: !underlay.isAutomatic });
    const network = withTcpWarning(handlers.network);
    return waitingForNews(checkedHandlers({ ...handlers, network, cluster: entering }, checksOf(controller)), controller, cluster);
  };
  let served!: AllHandlers;
  const openApi = async (options: ApiOptions): Promise<ApiServer> => {
    served = whyNoFolder === undefined ? options.handlers : refusingMachines(options.handlers, whyNoFolder);
    return whyNoFolder === undefined ? await startApi(options) : { address: "", close: async () => {} };
  };
  const { current, monitor, accepted } = await serve({
    ...startup,
    store,
    controller,
    datapath,
    keys,
    cluster,
    faults,
    jobs,
    underlay,
    restrict,
    startApi: openApi,
    doors: NO_DOORS,
    kubernetes: undefined,
    isService: false,
    inheritedFd: null,
    socketMode: PRIVATE_SOCKET,
    ownWarnings: () => [
      ...config.warnings,
      ...portableWarnings(controller, cluster, nat),
      ...stackWarnings(controller, namespaces, programs),
      ...noticeWarnings(),
    ],
    facts: {
      host: { portable: true, resolvConf: resolve(config.resolvConf) },
      startedAt,
      stopping,
      history,
      flushDns: () => names.flush(),
      // It can only be turned off, as it always is.
      observe: async () => "",
    },
  });
  diagnostics = current;
  noticeWarnings = await startNotices(startup, { history, store, monitor, accepted });
  return { io, datapath, controller, cluster, programs, handlers: served };
}

async function openStore(startup: Common): Promise<Store> {
  if (!startup.isShortLived) return await openStoreFile(startup, null);
  const store = new MemoryStore();
  startup.teardown.push("store", () => store.close());
  return store;
}

async function prepareFolders({ config, teardown }: Common): Promise<void> {
  teardown.push("lock", await lockPortableState(config.stateDir));
  await checkSocketPath(config.socket, "stop it");
  // The API reports a folder that can't be created.
  orNull(() => mkdirSync(dirname(config.socket), { recursive: true, mode: PRIVATE_FOLDER }));
  teardown.push("folder of machines", () => orNull(() => rmdirSync(machinesFolder(config))));
}

function watchHost({ config, teardown }: Common): HostWatch {
  const watch = (changed: (parts: number) => void): void => {
    const looks = watchNics(changed);
    teardown.push("watch of the NICs", () => looks.end());
  };
  const host = new HostWatch({ native: { watchHost: watch }, resolverFiles: resolverFiles(config.resolvConf) });
  teardown.push("watch of the host", () => host.end());
  return host;
}

async function startDatapath(startup: Common, io: PortableIo, addresses: readonly string[]): Promise<WeftDatapath> {
  const { config, log, teardown, isShortLived } = startup;
  const datapath = new WeftDatapath(io);
  teardown.push("datapath", () => datapath.stop({ keepInterfaces: true }));
  await datapath.start({
    underlayAddresses: addresses,
    vxlanPort: config.vxlanPort,
    fdbSlots: config.datapath.fdbSlots,
    // Node creates an object for each packet that it encrypts, which costs more than the engine's whole cipher.
    crypto: config.datapath.crypto === "auto" ? "wasm" : config.datapath.crypto,
    auditIntervalS: config.datapath.auditIntervalS,
    spinUs: 0,
    // They only save work with the kernel's segmentation of UDP, which Node doesn't offer.
    wholeFrames: false,
    relayMbit: config.relay.mbit ?? RELAY_MBIT_MANAGER,
    delayedMib: config.faults.mib,
    stateDir: config.stateDir,
    ...(isShortLived ? { savesTraps: false } : { flowsPath: flowsPath(config.socket) }),
    log: logTo(log),
  });
  return datapath;
}
