// The daemon, from its first log line to its last:
//
//   configuration ─> bring-up ─> "ready" ─> a signal ─> everything stops in reverse order
//
// SIGTERM and SIGINT stop the API first, then remove the sandboxes of `run --rm`, and close the store. TAPs remain for the next daemon. If
// a step of the start fails, the steps before it are undone in the same way. Steps that don't end are abandoned (teardown.ts). A second
// signal exits immediately, without this cleanup. No state is lost, because it is in the store and interfaces are persistent.
import { closeSync, writeFileSync } from "node:fs";
import { createLogger, isJournalStream, type Logger } from "../base/log.ts";
import { SERVES_HOST } from "../base/platform.ts";
import { ConfigError, type ConfirmRollback, type DaemonFlags, DEFAULT_STATE_DIR, VERSION } from "../config/defaults.ts";
import type { GvproxyFlags } from "../config/gvproxy.ts";
import { loadConfig } from "../config/load.ts";
import type { Diagnostic } from "../diagnostics/diagnostic.ts";
import { checkPrivileges } from "../netns/host.ts";
import { native } from "../ports/native.ts";
import { requireAddon } from "../ports/port.ts";
import { releasePorts } from "../purge/published-ports.ts";
import { purge } from "../purge/purge.ts";
import { checkRemoval, finishRemoval, requireNoContainers } from "../purge/removal.ts";
import { type Addition, bringUp } from "./bring-up.ts";
import { Handover, waitingDaemon } from "./handover.ts";
import { installCommand, outlastContainers } from "./image.ts";
import { watchMemory } from "./memory.ts";
import { postFailure, postRecovery } from "./notices.ts";
import { requireCpu } from "./old-cpu.ts";
import { checkFormat, requireState, rollBack } from "./rollback.ts";
import { dieOnBugs, firstSignal, surviveHints } from "./signals.ts";
import { StartFailures } from "./start-failures.ts";
import type { Startup } from "./startup.ts";
import { lockStoppedDaemon, refusePortableState } from "./state-dir.ts";
import { captureWarnings, stderrSink } from "./stderr.ts";
import { inheritedSockets, type ServiceManager, serviceManager } from "./systemd.ts";
import { restartWhenWritable } from "./take-over.ts";
import { Teardown } from "./teardown.ts";
import { watchUnits } from "./units.ts";

const EXIT_MS = 100;

/**
 * Removes everything from the host that daemons with these settings have created. Returns the exit code. Throws while a daemon is running.
 */
export async function purgeDaemon(flags: DaemonFlags, say: (line: string) => void): Promise<number> {
  const { stateDir, socket, docker } = loadConfig(flags.config, flags.settings, process.env);
  checkPrivileges();
  requireAddon();
  if (flags.releasedPorts !== undefined) return await releasePorts(flags.releasedPorts, native(), say);
  if (flags.readableFormat !== undefined) return await checkFormat(stateDir, flags.readableFormat, say);
  if (flags.removal === "check") return await checkRemoval({ stateDir, docker }, say);
  if (flags.removal === "finish") return await finishRemoval({ stateDir, docker }, native(), say);
  if (SERVES_HOST) await requireNoContainers({ stateDir, docker });
  return (await purge({ stateDir, socket, dockerSocket: docker.plugin, dockerApi: docker.api, native: native(), say })) ? 0 : 1;
}

/** Restores the store from before the last upgrade. Throws while a daemon is running. */
export async function rollBackDaemon(flags: DaemonFlags, confirm: ConfirmRollback): Promise<void> {
  const { stateDir } = loadConfig(flags.config, flags.settings, process.env);
  requireAddon();
  refusePortableState(stateDir);
  requireState(stateDir);
  const lock = lockStoppedDaemon(stateDir);
  await rollBack(stateDir, confirm).finally(() => closeSync(lock));
}

/** Runs as gvproxy until a signal arrives, and returns the exit code. */
export async function runGvproxy(flags: GvproxyFlags, socket: string | undefined): Promise<number> {
  const { gvproxyDaemon } = await import("./gvproxy.ts");
  const { flags: daemon, addition } = await gvproxyDaemon(flags, socket);
  return await runDaemon(daemon, addition);
}

/** Runs until a signal arrives, and returns the exit code. Throws if the daemon can't start. */
export async function runDaemon(flags: DaemonFlags, addition?: Addition): Promise<number> {
  const manager = serviceManager(process.env);
  const { handoverPath, lastSettingsPath } = manager;
  let failures = handoverPath === null || lastSettingsPath === null ? null : new StartFailures(flags, handoverPath, lastSettingsPath);
  // Docker restarts the container, as systemd does the service.
  if (SERVES_HOST) failures ??= new StartFailures(flags, "/run/weft/container", `${DEFAULT_STATE_DIR}/last-settings.json`);
  const predecessor = waitingDaemon(handoverPath);
  try {
    return await run({ flags, manager, failures, predecessor }, addition);
  } catch (error) {
    manager.status((error as Error).message);
    const isRetried = failures?.failed(error as Error, predecessor !== null) === true;
    if (failures?.config && handoverPath !== null && predecessor === null) await postFailure(failures.config, handoverPath, error as Error);
    // Invalid settings have an exit code after which systemd gives up.
    throw isRetried && error instanceof ConfigError ? new Error(error.message) : error;
  }
}

interface Start extends Pick<Startup, "predecessor"> {
  readonly flags: DaemonFlags;
  readonly manager: ServiceManager;
  /** Null: it isn't started by Weft's unit or Compose file. */
  readonly failures: StartFailures | null;
}

async function run({ flags, manager, failures, predecessor }: Start, addition?: Addition): Promise<number> {
  const config = failures?.load() ?? loadConfig(flags.config, flags.settings, process.env);
  // First, so that the command can say what else is wrong.
  const whyNoCommand = SERVES_HOST ? installCommand(config) : null;
  await requireCpu();
  requireAddon();
  // `ss` and `top` show this name, which is "node" or "MainThread" otherwise. process.title would replace the whole command line.
  writeFileSync("/proc/self/comm", "weft");
  native().forbidCoreFiles(); // because keys may be added at any time; from here on, only root can write to /proc/self
  native().raisePriority(config.datapath.workers);
  const inherited = inheritedSockets(process.env, config);
  const log = createLogger({
    level: config.log.level,
    format: config.log.format ?? undefined,
    isJournal: isJournalStream(process.env),
    to: stderrSink(),
  });
  captureWarnings(log);
  const signal = firstSignal(log);
  surviveHints(log);
  dieOnBugs(log);
  const teardown = new Teardown(log);
  const handover = manager.handoverPath === null ? null : new Handover(manager.handoverPath, log, teardown);
  log.info({ version: VERSION, node: config.nodeName, stateDir: config.stateDir, pid: process.pid }, "weft daemon starts");
  if (whyNoCommand !== null) log.warn(whyNoCommand);
  const memory = watchMemory(log);
  teardown.push("return of free memory", () => memory.end());
  try {
    if (process.env.WEFT_HELPER !== undefined) {
      const { connectRootless } = await import("./rootless.ts");
      teardown.push("watch over pasta", await connectRootless(process.env.WEFT_HELPER, log));
    }
    const replace = (flags.replace ?? false) || predecessor !== null;
    const isService = failures !== null && handover !== null;
    const unitWarnings = isService ? watchUnits(teardown) : null;
    const warnings = (): Diagnostic[] => [...config.warnings, ...(handover?.warnings ?? []), ...(unitWarnings?.() ?? [])];
    const startup = { config, replace, predecessor, isService, inherited, log, teardown, warnings, stopping: signal.seen };
    const { api, datapath, docker } = await bringUp(startup, addition);
    handover?.offer(manager, signal.seen);
    if (failures !== null) noteSettings(failures, manager, log);
    manager.ready(() => datapath.stats());
    restartWhenWritable(startup);
    if (isService) void postRecovery(config, manager.handoverPath!);
    log.info({ api: api.address, underlay: config.underlayAddresses, vxlanPort: config.vxlanPort }, "ready");
    log.info({ signal: await signal.came }, "stopping");
    if (SERVES_HOST && docker !== null) await outlastContainers(config, (id) => docker.servesNetwork(id), log);
  } catch (error) {
    await end(teardown);
    throw error;
  }
  manager.stopping();
  await end(teardown);
  log.info("stopped");
  return 0;
}

function noteSettings(failures: StartFailures, manager: ServiceManager, log: Logger): void {
  if (failures.reason !== null) {
    const text = `running with the last settings that worked: ${failures.reason}`;
    log.error(text);
    manager.status(text);
  }
  try {
    failures.worked();
  } catch (error) {
    log.warn(`cannot keep a copy of the settings: ${(error as Error).message}`);
  }
}

async function end(teardown: Teardown): Promise<void> {
  await teardown.run();
  // Nothing is left to do. But a connection that is being opened to another host, or a step that didn't end, would keep the process alive.
  setTimeout(() => process.exit(), EXIT_MS).unref();
}
