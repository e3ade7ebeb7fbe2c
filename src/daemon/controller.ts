// The steps of bring-up.ts that create the controller from the other subsystems, and start its regular work.
import { randomBytes } from "node:crypto";
import { basename, dirname, join, resolve } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { systemClock } from "../base/clock.ts";
import { ignore, job } from "../base/jobs.ts";
import type { ClusterView } from "../cluster/view.ts";
import { DOCKER_PLUGIN, openNamesPath } from "../config/defaults.ts";
import type { Config } from "../config/load.ts";
import { REVIEW_RESERVATIONS_MS } from "../controller/changes/endpoints/spares.ts";
import { type CnmController, type ControllerOptions, openController, openGrandfathering } from "../controller/controller.ts";
import { RECONCILE_INTERVAL_MS } from "../controller/upkeep/pools.ts";
import type { WeftDatapath } from "../datapath/datapath.ts";
import { LanDhcp } from "../dhcp/client.ts";
import type { EmbeddedDns } from "../dns/dns.ts";
import type { NameRecords, NameService } from "../dns/names.ts";
import { hostNameServers } from "../dns/resolv-conf.ts";
import { builtinDrivers, DriverRegistry } from "../drivers/registry.ts";
import type { Faults } from "../faults/faults.ts";
import type { ChangingHost, HostWatch } from "../host/host-watch.ts";
import { EmbeddedIpam } from "../ipam/embedded.ts";
import { NullIpam } from "../ipam/null.ts";
import { type IpamPlugins, IpamRegistry } from "../ipam/registry.ts";
import { PluginIpams } from "../ipam/remote/plugins.ts";
import type { Keys } from "../keys/service.ts";
import { ServedMachines } from "../machines/host.ts";
import { auditRules } from "../nat/audit.ts";
import type { KernelNat } from "../nat/host-nat.ts";
import { healthProbe } from "../netns/health-probe.ts";
import { nativeNamespaces } from "../netns/native-namespaces.ts";
import { Programs } from "../netns/programs.ts";
import { OpenNames } from "../policy/open-names.ts";
import { native } from "../ports/native.ts";
import type { Store } from "../store/store.ts";
import { removeAbandoned, removeOldLogs } from "./abandoned.ts";
import { noteBoot } from "./boot.ts";
import { type Common, logTo, type Startup } from "./startup.ts";
import type { HostUnderlay } from "./underlay.ts";

/** Time between two audits of the host's interfaces. */
const AUDIT_PAUSE_MS = 1000;
/** Time between two checks of the addresses that names have opened for sandboxes. */
const CLOSING_INTERVAL_MS = 5000;

/** What the controller gets from its host, and what differs between the Linux daemon and a portable one. */
export interface HostParts
  extends Pick<ControllerOptions, "namespaces" | "machines" | "programs" | "healthProbe" | "dhcp" | "nat" | "rights"> {
  readonly names: NameService & Pick<EmbeddedDns, "limitBy" | "onFlush" | "addressesOf"> & FollowsRecords;
  /** Null: it has none. */
  readonly ipamPlugins: IpamPlugins | null;
  /** Reports whether all namespaces have ended since the last daemon. */
  isAfterBoot(): boolean;
}

interface FollowsRecords {
  follow(records: NameRecords, host: ChangingHost): void;
}

interface Subsystems {
  readonly host: HostWatch;
  readonly store: Store;
  readonly datapath: WeftDatapath;
  readonly faults: Faults;
  readonly keys: Keys;
  readonly cluster: ClusterView;
  readonly underlay: HostUnderlay;
}

/** The folder for the sockets of virtual machines, next to the API's. */
export const machinesFolder = ({ socket }: Pick<Config, "socket">): string => join(dirname(socket), "vm");

/** The parts of the Linux daemon. */
export function kernelParts({ config, log }: Startup, store: Store, given: Pick<HostParts, "names" | "nat" | "rights">): HostParts {
  const { stateDir, plugins, docker } = config;
  const folders = { sockets: plugins.sockets, specs: plugins.specs };
  const pluginHost = { folders, retryMs: plugins.retryS * 1000, monotonicMs: () => systemClock.monotonicMs(), wait };
  return {
    ...given,
    programs: new Programs(native(), stateDir),
    namespaces: nativeNamespaces(native()),
    healthProbe: healthProbe(native()),
    dhcp: new LanDhcp(native()),
    machines: new ServedMachines({ native: native(), folder: machinesFolder(config), log: logTo(log) }),
    ipamPlugins: new PluginIpams({ store, host: pluginHost, log: logTo(log), ownName: basename(docker.plugin ?? DOCKER_PLUGIN, ".sock") }),
    isAfterBoot: () => noteBoot(stateDir),
  };
}

/** Creates the controller, which restores the stored networks and sandboxes. */
export async function startController(common: Common, subsystems: Subsystems, parts: HostParts): Promise<CnmController> {
  const { config, log, teardown, isShortLived } = common;
  const { host, datapath } = subsystems;
  const { names } = parts;
  const { stateDir } = config;
  const controller = await openController({
    ...subsystems,
    ...parts,
    drivers: new DriverRegistry(builtinDrivers(subsystems.underlay)),
    ipam: new IpamRegistry([new EmbeddedIpam(), new NullIpam()], parts.ipamPlugins, subsystems.cluster.pools),
    nameServers: () => hostNameServers(config.resolvConf),
    door: { listed: config.door.private },
    grandfathering: await openGrandfathering(subsystems.store, systemClock),
    openNames: new OpenNames(isShortLived ? null : openNamesPath(resolve(config.socket)), systemClock),
    cipher: () => datapath.info().cipher,
    defaultBridge: config.bridge,
    egress: config.egress,
    stateDir,
    clock: systemClock,
    randomBytes: (count) => randomBytes(count),
    log: logTo(log),
  });
  names.follow(controller.nameRecords, host);
  names.limitBy((id) => controller.allowlists.lookup(id));
  names.onFlush(() => controller.allowlists.checkNamesAnew());
  datapath.onRefused((refused) => controller.allowlists.noteRefused(refused));
  datapath.onInterfaceRecreated((port) => void controller.interfaceRecreated(port));
  teardown.push("health checks", () => controller.endChecks());
  await controller.restore(parts.isAfterBoot());
  await datapath.takeOver();
  // Separate from the others, because DNS servers may not answer.
  const checks = job("allowlist-lookups", () => controller.allowlists.checkNames(), { everyMs: CLOSING_INTERVAL_MS });
  teardown.push("questions for open names", () => checks.end());
  const closing = job(
    "allowlist-expiry",
    async () => {
      await controller.allowlists.closeNames((id, name) => names.addressesOf(id, name));
      await controller.retry();
    },
    { everyMs: CLOSING_INTERVAL_MS },
  );
  teardown.push("closing of names", () => closing.end());
  void datapath.settleAdopted().catch((error: Error) => log.warn(error.message));
  return controller;
}

/** Repairs what other programs change in the kernel's rules and forwarding. */
export function startRuleAudits({ config, log, teardown }: Startup, nat: KernelNat, host: HostWatch, datapath: WeftDatapath): void {
  const { auditIntervalS } = config.datapath;
  const onOthers = (): void => datapath.firewallChanged();
  teardown.push("audit of the host's rules", auditRules(nat, { native: native(), intervalS: auditIntervalS, log: logTo(log), onOthers }));
  const uplinks = host.follow(["links"], "forwarding", () => nat.linksChanged());
  teardown.push("forwarding of the host's interfaces", () => uplinks.end());
}

/** Creates the predefined networks, removes what ended while no daemon was running, and starts everything that follows the host. */
export async function startUpkeep({ config, log, teardown }: Common, controller: CnmController, host: HostWatch): Promise<void> {
  await controller.ensurePredefined();
  await controller.followPrograms();
  await removeAbandoned(controller, log);
  removeOldLogs(config.stateDir, controller);
  const reconciliation = job("address-leaks", () => controller.reconcile(), { everyMs: RECONCILE_INTERVAL_MS });
  teardown.push("reconciliation of addresses", () => void reconciliation.end());
  const spares = job("spare-addresses", controller.engines.reviewReservations, { everyMs: REVIEW_RESERVATIONS_MS, failed: ignore });
  teardown.push("spare addresses", () => void spares.end());
  const audits = host.follow(["links", "addresses", "routes", "resolver"], "host-audit", () => controller.auditHost(), AUDIT_PAUSE_MS);
  teardown.push("audit of the host's interfaces", () => audits.end());
  const ranges = host.follow(["links", "addresses", "routes"], "range-review", () => controller.reviewRanges());
  teardown.push("routes to other hosts' ranges", () => ranges.end());
  teardown.push("sandboxes of run --rm", () => controller.removeTransient());
}
