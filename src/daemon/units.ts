// Asks systemd about the units that sites depend on. A mistake in an override leaves the running daemon alone, so only the next boot would
// show it. And only systemd knows whether Docker has failed, or was stopped on purpose.
import { execFile } from "node:child_process";
import { watch } from "node:fs";
import { promisify } from "node:util";
import { orNull } from "../base/errors.ts";
import { ignore, job } from "../base/jobs.ts";
import { command, type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import type { Teardown } from "./teardown.ts";

const DOCKER = "docker.service";
const UNITS = ["weft.service", "weft.socket", "weft-docker.socket", DOCKER];
const CHECK_MS = 600_000;
const PAUSE_MS = 1000;
/** The files that systemd changes at `systemctl daemon-reload`, and when Docker starts or ends. */
const SIGNS = { "/run/systemd": /^(generator|systemd-units-load)/, "/run/systemd/units": /:docker\.service$/ };

export const systemctl = (...args: readonly string[]): Promise<string> =>
  promisify(execFile)("systemctl", args).then(({ stdout }) => stdout);

/** `properties`: the lines of `systemctl show`. */
function warningOf(unit: string, properties: string): Diagnostic | [] {
  const status = command(`systemctl status ${unit}`);
  if (unit === DOCKER) {
    if (/^(Result=success|ActiveState=active)$/m.test(properties)) return [];
    const advice = remedy`fix what ${status} shows, and run ${command("systemctl restart docker")}`;
    return diagnostic("docker-failed")`Docker has failed, so its containers may be down: ${advice}`;
  }
  if (!/^LoadState=(bad-setting|error)$/m.test(properties)) return [];
  const advice = remedy`correct the mistake that ${status} shows, and run ${command("systemctl daemon-reload")}`;
  return diagnostic("unit-broken")`systemd can't load ${unit}, so Weft won't start at the next boot: ${advice}`;
}

/** Returns a function that lists what is wrong with them. */
export function watchUnits(teardown: Teardown): () => Diagnostic[] {
  let warnings: Diagnostic[] = [];
  const check = async (): Promise<void> => {
    const all = (await systemctl("show", "--property=LoadState,ActiveState,Result", ...UNITS)).split("\n\n");
    warnings = all.flatMap((properties, at) => warningOf(UNITS[at]!, properties));
    // The end of a start changes no file.
    if (warnings.length > 0) checks.cause();
  };
  const checks = job("systemd-units", check, { everyMs: CHECK_MS, pauseMs: PAUSE_MS, backsOff: true, failed: ignore });
  const watchers = Object.entries(SIGNS).map(([folder, sign]) =>
    orNull(() => watch(folder, { persistent: false }, (_, name) => sign.test(name ?? "") && checks.cause()).on("error", ignore)),
  );
  teardown.push("checks of systemd's units", () => {
    for (const watcher of watchers) watcher?.close();
    return checks.end();
  });
  return () => warnings;
}
