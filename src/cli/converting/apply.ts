// Carries out a plan, checks the result, and goes back if that fails or the user interrupts it.
import { rmSync } from "node:fs";
import { forbidden } from "../../base/errors.ts";
import { linkedController, onAbort } from "../../base/waiting.ts";
import { type Environment, runProgram } from "../docker-programs.ts";
import type { CliSession } from "../session.ts";
import { check, type Fault } from "./check.ts";
import { newProblems, problems, refusals } from "./daemon.ts";
import { nameOf } from "./docker.ts";
import { type Side, writePlan } from "./plan.ts";
import { HOOK_FAILURE, type Job, recreate, start, startGuests, stoppedWarnings } from "./recreate.ts";
import { subnetChanges } from "./subnets.ts";

const LOG_LINES = 8;

/** Going back removes the container with its log. */
async function described({ text, container }: Fault, env: Environment): Promise<string[]> {
  if (container === undefined) return [text];
  const { stdout, stderr } = await runProgram(["docker", "logs", "--tail", String(LOG_LINES), container.Id], { env });
  const log = `${stdout}${stderr}`.split("\n").filter((line) => line.trim() !== "");
  return [text, ...log.map((line) => `  ${nameOf(container)} | ${line}`)];
}

function limited(limitMs: number, interrupted: AbortSignal | undefined): AbortSignal {
  const controller = linkedController(interrupted);
  setTimeout(() => controller.abort(), limitMs).unref();
  return controller.signal;
}

/** Returns what has failed. `interrupted` only ends the waiting, never a step. */
async function attempt(job: Job, side: Side, env: Environment, limitMs: number, interrupted?: AbortSignal): Promise<string[]> {
  try {
    await recreate(job, side);
    if (interrupted?.aborted) return ["it was interrupted"];
    // Each has the whole time, because Compose may spend it on a chain of health checks that all pass.
    const errors = await start(job, limited(limitMs, interrupted));
    if (side === "to" && errors.some((one) => HOOK_FAILURE.test(one))) return errors;
    job.progress("Checking the result");
    const limit = limited(limitMs, interrupted);
    const faults = await check(job, env, limit);
    if (faults.length === 0) return [];
    if (interrupted?.aborted) return ["it was interrupted"];
    const lines = (await Promise.all(faults.map((one) => described(one, env)))).flat();
    if (limit.aborted)
      return [...lines, `Weft has waited for ${Math.round(limitMs / 1000)} s, including any start_period. For longer, use --timeout.`];
    return [...lines, ...errors];
  } catch (error) {
    return [(error as Error).message];
  }
}

/** The SSH session may pass through one of the project's containers, such as a VPN server. Its end mustn't leave the project down. */
function outliveTerminal(): void {
  process.on("SIGHUP", () => {});
  process.stderr.on("error", () => {});
}

export interface Applied {
  /** Apps and firewall rules may name a subnet. */
  readonly changedSubnets: readonly string[];
  readonly warnings: readonly string[];
}

/** `path`: the plan's file. Throws if the project isn't in the wanted state afterwards. */
export async function apply(session: CliSession, job: Job, side: Side, path: string, limitMs: number): Promise<Applied> {
  const { docker, plan, compose } = job;
  const { env } = session.host;
  const knownProblems = await problems(session);
  outliveTerminal();
  const interrupted = session.host.interrupted();
  void onAbort(interrupted, () => job.progress("Interrupted: going back after this step"));
  writePlan(path, plan);

  const failures = await attempt(job, side, env, limitMs, interrupted);
  const warnings = await newProblems(session, knownProblems, job);
  const changedSubnets = await subnetChanges(docker, plan, failures.length > 0).catch(() => []);
  if (failures.length > 0) {
    const causes = [...(await refusals(session, job)), ...changedSubnets];
    const what = [...failures, ...causes, ...warnings.map((one) => `warning: ${one}`)].map((line) => `  ${line}`);
    job.progress(`That has failed: ${failures[0]}\nRestoring the previous state`);
    const left = await attempt(job, "from", env, limitMs);
    const { name } = compose.invocation;
    if (left.length === 0) {
      what.push(...(await startGuests(job)).map((one) => `  warning: ${one}`));
      rmSync(path);
      what.push(...(await stoppedWarnings(job)).map((one) => `  warning: ${one}`));
      throw forbidden([`project ${name} is back in its previous state, and works. What had failed:`, ...what].join("\n"));
    }
    const again = "Fix the cause. Then run this command again: with --undo for Docker's bridge, or without it for Weft.";
    const lines = [
      `project ${name} has failed:`,
      ...what,
      "After going back to the previous driver, this fails:",
      ...left.map((line) => `  ${line}`),
      again,
    ];
    throw forbidden(lines.join("\n"));
  }
  warnings.push(...(await startGuests(job)));
  rmSync(path);
  warnings.push(...(await stoppedWarnings(job)));
  return { changedSubnets, warnings };
}
