// Asks systemd whether it can load Weft's units. A mistake in an override leaves the running daemon alone, so only the next boot would
// show it.
import { execFile } from "node:child_process";
import { watch } from "node:fs";
import { promisify } from "node:util";
import { orNull } from "../base/errors.ts";
import { ignore, job } from "../base/jobs.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import type { Teardown } from "./teardown.ts";

const UNITS = ["weft.service", "weft.socket", "weft-docker.socket"];
const CHECK_MS = 600_000;
const PAUSE_MS = 1000;

export const systemctl = (...args: readonly string[]): Promise<string> =>
  promisify(execFile)("systemctl", args).then(({ stdout }) => stdout);

/** Returns a function that lists the broken units. */
export function watchUnits(teardown: Teardown): () => Diagnostic[] {
  let broken: string[] = [];
  const check = async (): Promise<void> => {
    const states = (await systemctl("show", "--value", "--property=LoadState", ...UNITS)).split(/\s+/);
    broken = UNITS.filter((_, at) => ["bad-setting", "error"].includes(states[at] ?? ""));
  };
  const checks = job("systemd-units", check, { everyMs: CHECK_MS, pauseMs: PAUSE_MS, failed: ignore });
  // `systemctl daemon-reload` writes these.
  const changed = (_: string, name: string | null): void => void (/^(generator|systemd-units-load)/.test(name ?? "") && checks.cause());
  const watcher = orNull(() => watch("/run/systemd", { persistent: false }, changed).on("error", ignore));
  teardown.push("checks of systemd's units", () => {
    watcher?.close();
    return checks.end();
  });
  return () =>
    broken.map((unit) => {
      const advice = remedy`correct the mistake that ${command(`systemctl status ${unit}`)} shows, and run ${command("systemctl daemon-reload")}`;
      return diagnostic("unit-broken")`systemd can't load ${unit}, so Weft won't start at the next boot: ${advice}`;
    });
}
