// Waits until a project works as it did before: what ran runs, what was healthy is healthy, and ports that answered answer.
import { setTimeout as sleep } from "node:timers/promises";
import { type Container, networksOf } from "../compose/docker.ts";
import { type Environment, runProgram } from "../docker-programs.ts";
import { type Before, startedOn } from "./plan.ts";
import { answers, hostPortOf } from "./ports.ts";
import { type Job, networksWithoutName, replicas } from "./recreate.ts";

export interface Fault {
  /** A sentence without its full stop. */
  readonly text: string;
  /** Waiting won't help. */
  readonly isFinal: boolean;
  readonly container: Container | undefined;
}

const POLL_MS = 500;
/** A program that can't reach its database often ends a few seconds after its start. */
const STEADY_MS = 5000;
const NS_PER_MS = 1e6;
/** Docker runs the first health check after a whole interval, which some images set to many minutes. */
const LONG_INTERVAL_MS = 60_000;
const HEALTH_CHECK_MS = 30_000;

/** Runs the container's own health check once. */
async function passesHealthCheck({ Id, Config }: Container, env: Environment): Promise<boolean> {
  const [kind, ...command] = Config.Healthcheck?.Test ?? [];
  const argv = kind === "CMD-SHELL" ? ["/bin/sh", "-c", ...command] : command;
  return (await runProgram(["docker", "exec", Id, ...argv], { env, signal: AbortSignal.timeout(HEALTH_CHECK_MS) })).code === 0;
}

async function healthFault(now: Container, env: Environment): Promise<string | null> {
  const { Status, Log } = now.State.Health ?? {};
  if (Status === "healthy") return null;
  const isLong = (now.Config.Healthcheck?.Interval ?? 0) / NS_PER_MS > LONG_INTERVAL_MS;
  if (Status === "starting" && isLong && (await passesHealthCheck(now, env))) return null;
  const said = Log?.at(-1)?.Output.trim().split("\n").at(-1)?.slice(0, 200);
  return `isn't healthy${said ? ` (${said})` : ""}`;
}

/** `passed`: the ports that have answered since the container's last start. Servers may ban a client that keeps connecting. */
async function portFault({ ports }: Before, now: Container, passed: Set<string>): Promise<string | null> {
  const silent = await Promise.all(
    ports.map(async (port) => {
      const number = hostPortOf(now, port);
      const key = `${now.Id} ${now.State.StartedAt} ${port.address} ${number}`;
      if (number === null || passed.has(key)) return [];
      if (!(await answers(port.address, number))) return [`port ${number} of ${port.address}`];
      passed.add(key);
      return [];
    }),
  );
  const [first] = silent.flat();
  return first === undefined ? null : `doesn't answer at ${first}`;
}

async function faultOf(before: Before, now: Container | undefined, env: Environment, passed: Set<string>): Promise<Fault | null> {
  const fault = (what: string, isFinal: boolean): Fault => ({ text: `${before.name} ${what}`, isFinal, container: now });
  if (now === undefined) return fault("is gone", true);
  const { Status, Running, ExitCode, Error: refusal } = now.State;
  if (!Running && refusal !== "") return fault(`didn't start: ${refusal}`, true);
  if (before.state === "unsteady") return null;
  // It hasn't run before, so it may be a job.
  if (before.unstarted !== undefined && Status === "exited" && ExitCode === 0) return null;
  if (!Running) return fault(Status === "created" ? "didn't start" : `has ended with exit code ${ExitCode}`, true);
  if (Status === "restarting") return fault(`keeps ending with exit code ${ExitCode}`, false);
  const lost = Object.keys(before.endpoints).find((name) => !networksOf(now).includes(name));
  if (lost !== undefined) return fault(`isn't on the network ${lost}`, true);
  const [nameless] = networksWithoutName(before, now);
  if (nameless !== undefined) return fault(`has lost the name ${before.service} on the network ${nameless}`, true);
  const what = (before.state === "healthy" ? await healthFault(now, env) : null) ?? (await portFault(before, now, passed));
  return what === null ? null : fault(what, false);
}

/** Returns what is still wrong when the signal aborts, or as soon as waiting won't help. */
export async function check(job: Job, env: Environment, signal: AbortSignal): Promise<Fault[]> {
  const running = startedOn(job.plan, job.side);
  const passed = new Set<string>();
  const announced = new Set<string>();
  const beganMs = Date.now();
  for (;;) {
    const all = await replicas(job.docker, job.compose.invocation.name);
    const found = await Promise.all(running.map((one) => faultOf(one, all.get(one.replica)?.[0], env, passed)));
    const faults = found.filter((one) => one !== null);
    const fresh = running.flatMap(({ replica, name, state }): Fault | [] => {
      const container = all.get(replica)?.[0];
      const isFresh = state !== "unsteady" && Date.now() - Date.parse(container?.State.StartedAt ?? "") < STEADY_MS;
      return isFresh ? { text: `${name} has only just started`, isFinal: false, container } : [];
    });
    if (faults.some(({ isFinal }) => isFinal)) return faults.filter(({ isFinal }) => isFinal);
    if (faults.length + fresh.length === 0 || signal.aborted) return faults.length > 0 ? faults : fresh;
    for (const { text, container } of Date.now() - beganMs > STEADY_MS ? faults : []) {
      if (!announced.has(container!.Id)) job.progress(`Waiting, because ${text}`);
      announced.add(container!.Id);
    }
    await sleep(POLL_MS);
  }
}

/** The longest time that a health check allows for a start. */
export const startPeriodMs = (containers: readonly Container[]): number =>
  Math.max(0, ...containers.map(({ Config }) => (Config.Healthcheck?.StartPeriod ?? 0) / NS_PER_MS));
