// `weft daemon --portable`, from its first log line to its last. Signals mean the same as for the Linux daemon (src/daemon/signals.ts).
import { createLogger, isJournalStream } from "../base/log.ts";
import { type DaemonFlags, VERSION } from "../config/defaults.ts";
import { portableConfig } from "../config/portable.ts";
import { dieOnBugs, firstSignal, surviveHints } from "../daemon/signals.ts";
import { captureWarnings } from "../daemon/stderr.ts";
import { Teardown } from "../daemon/teardown.ts";
import { bringUpPortable } from "./bring-up.ts";

/** A connection that is being opened to another host would keep the process alive. */
const EXIT_MS = 100;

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
