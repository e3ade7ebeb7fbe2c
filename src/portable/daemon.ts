// `weft daemon --portable`, from its first log line to its last. Signals mean the same as for the Linux daemon (src/daemon/signals.ts).
import { createLogger, isJournalStream } from "../base/log.ts";
import { type ConfirmRollback, type DaemonFlags, VERSION } from "../config/defaults.ts";
import { portableConfig } from "../config/portable.ts";
import { requireState, rollBack } from "../daemon/rollback.ts";
import { dieOnBugs, firstSignal, surviveHints } from "../daemon/signals.ts";
import { captureWarnings } from "../daemon/stderr.ts";
import { Teardown } from "../daemon/teardown.ts";
import { bringUpPortable } from "./bring-up.ts";
import { lockPortableState } from "./state-dir.ts";

/** A connection that is being opened to another host would keep the process alive. */
const EXIT_MS = 100;

/** Restores the store from before the last upgrade. Throws while a daemon is running. */
export async function rollBackPortableDaemon(flags: DaemonFlags, confirm: ConfirmRollback): Promise<void> {
  const { stateDir } = portableConfig(flags, process.env);
  requireState(stateDir);
  const release = await lockPortableState(stateDir);
  await rollBack(stateDir, confirm).finally(release);
}

/** Runs until a signal arrives, and returns the exit code. Throws if the daemon can't start. */
export async function runPortableDaemon(flags: DaemonFlags): Promise<number> {
  const config = portableConfig(flags, process.env);
  const log = createLogger({
    level: config.log.level,
    format: config.log.format ?? undefined,
    isJournal: isJournalStream(process.env),
    to: { write: (line) => process.stderr.write(line) },
  });
  captureWarnings(log);
  const signal = firstSignal(log);
  surviveHints(log);
  dieOnBugs(log);
  const teardown = new Teardown(log);
  log.info({ version: VERSION, node: config.nodeName, stateDir: config.stateDir, pid: process.pid }, "portable weft daemon starts");
  try {
    await bringUpPortable({ config, log, teardown, stopping: signal.seen, hasFreePorts: false });
    log.info({ api: `unix://${config.socket}` }, "ready");
    log.info({ signal: await signal.came }, "stopping");
  } finally {
    await teardown.run();
    setTimeout(() => process.exit(), EXIT_MS).unref();
  }
  log.info("stopped");
  return 0;
}
