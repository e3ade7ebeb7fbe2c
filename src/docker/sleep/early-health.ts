// Runs the HEALTHCHECK of a service's member that starts or wakes. Docker's first check comes one interval after the start, which is 30 s
// by default, and by then waiting clients have given up. Docker doesn't count these runs, so they can't make a slow starter unhealthy.
import { setTimeout as wait } from "node:timers/promises";
import type { DockerApi } from "../mirror/api.ts";

const PAUSE_MS_MIN = 500;
/** Of the time since the first run, so that a slow starter isn't kept busy. */
const PAUSE_SHARE = 0.05;
/** Docker's default. */
const TIMEOUT_NS = 30e9;

export interface HealthConfig {
  readonly Healthcheck?: { readonly Test?: readonly string[] | null; readonly Timeout?: number } | null;
  readonly Labels?: Readonly<Record<string, string>> | null;
  readonly Shell?: readonly string[] | null;
}

/** Null: the container has no check. */
export function healthCommand({ Healthcheck, Shell }: HealthConfig): readonly string[] | null {
  const [kind, ...words] = Healthcheck?.Test ?? [];
  if (kind === "CMD") return words;
  return kind === "CMD-SHELL" ? [...(Shell?.length ? Shell : ["/bin/sh", "-c"]), ...words] : null;
}

/** Repeats the check until it succeeds, and reports that. Returns false as soon as `isNeeded` does. */
export async function awaitHealth(api: DockerApi, container: string, config: HealthConfig, isNeeded: () => boolean): Promise<boolean> {
  const Cmd = healthCommand(config);
  const timeoutMs = (config.Healthcheck?.Timeout || TIMEOUT_NS) / 1e6;
  const passes = async (): Promise<boolean> => {
    const { Id } = JSON.parse(await api.send("POST", `/containers/${container}/exec`, { Cmd, AttachStdout: true })) as { Id: string };
    // The answer ends with the command.
    await api.send("POST", `/exec/${Id}/start`, { Detach: false }, timeoutMs);
    return (await api.get<{ ExitCode: number | null; Running: boolean }>(`/exec/${Id}/json`)).ExitCode === 0;
  };
  const startMs = performance.now();
  while (Cmd !== null && isNeeded()) {
    if (await passes().catch(() => false)) return true;
    await wait(Math.max(PAUSE_MS_MIN, PAUSE_SHARE * (performance.now() - startMs)), undefined, { ref: false });
  }
  return false;
}
