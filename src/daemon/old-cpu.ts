// What the daemon does on a CPU that can't run the engine (src/base/cpu.ts). No restart helps, so it ends with the status after which
// systemd gives up. Docker restarts Weft's container whatever the status, and `docker exec` refuses a container that is restarting. So
// there the daemon waits until it is stopped, and `weft status` can tell the reason.
import { whyCpuIsTooOld } from "../base/cpu.ts";
import { SERVES_HOST } from "../base/platform.ts";
import { ConfigError } from "../config/defaults.ts";

const HOUR_MS = 3_600_000;

/** It has the exit status of invalid settings, but other settings don't help. */
export class OldCpuError extends ConfigError {}

/** Throws OldCpuError if the engine can't run here. In Weft's container, it only does so after SIGTERM or SIGINT. */
export async function requireCpu(): Promise<void> {
  const reason = whyCpuIsTooOld();
  if (reason === null) return;
  const error = new OldCpuError(reason, false);
  if (SERVES_HOST) {
    const stopped = stopSignal();
    process.stderr.write(`weft: ${error.message}\n`);
    await stopped;
  }
  throw error;
}

async function stopSignal(): Promise<void> {
  // Listeners for signals don't keep the process alive.
  const timer = setInterval(() => {}, HOUR_MS);
  await new Promise((done) => process.once("SIGTERM", done).once("SIGINT", done));
  clearInterval(timer);
}
