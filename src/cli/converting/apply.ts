// Carries out a plan, checks the result, and goes back if that fails or the user interrupts it.
import { existsSync, rmSync } from "node:fs";
import type { KeepRulesRequest } from "../../api/generated/weft/v1/KeepRulesRequest.ts";
import { forbidden } from "../../base/errors.ts";
import { ignore } from "../../base/jobs.ts";
import { onAbort } from "../../base/waiting.ts";
import { nameOf } from "../compose/docker.ts";
import { type Environment, runProgram } from "../docker-programs.ts";
import type { CliSession } from "../session.ts";
import { check, type Fault } from "./check.ts";
import { newProblems, problems, refusals } from "./daemon.ts";
import { servicesOf, writePlan } from "./plan.ts";
import { type Patience, patiently } from "./questions.ts";
import { type Conversion, keepRules, recordConversion, storeChoice } from "./record.ts";
import { HOOK_FAILURE, type Job, recreate, start, startGuests, stoppedWarnings } from "./recreate.ts";
import { spans } from "./scope.ts";
import { subnetChanges } from "./subnets.ts";

const LOG_LINES = 8;
const STILL_WAITING =
  "Its files still have the new settings. Correct them and run this command again, or take them out: a deploy would now apply them unchecked.";
const SEPARATE_AGAIN = "This host uses its own data again. It is separate from the cluster's project until you run this command again.";

/** Going back removes the container with its log. */
async function described({ text, container }: Fault, env: Environment): Promise<string[]> {
  if (container === undefined) return [text];
  const { stdout, stderr } = await runProgram(["docker", "logs", "--tail", String(LOG_LINES), container.Id], { env });
  const log = `${stdout}${stderr}`.split("\n").filter((line) => line.trim() !== "");
  return [text, ...log.map((line) => `  ${nameOf(container)} | ${line}`)];
}

const replacementOf = ({ plan, compose }: Job): KeepRulesRequest => ({
  project: compose.invocation.name,
  services: servicesOf(plan.containers),
  networks: plan.networks.map(({ name }) => name),
});

/** While the networks change, the daemon is told of none, so that it doesn't take a bridge for an accident. */
async function recreateAndRecord(session: CliSession, job: Job, interrupted?: AbortSignal): Promise<void> {
  const { plan, side, compose } = job;
  const { name } = compose.invocation;
  // The way back must also work if the daemon has stopped meanwhile.
  const tolerated = (error: unknown): Promise<void> => (side === "from" ? Promise.resolve() : Promise.reject(error));
  const record = (conversion: Conversion | null): Promise<void> =>
    recordConversion(session, name, conversion, plan.keepsClosed).catch(tolerated);
  // The daemon closes no containers on networks that leave the record, and a first attempt may have failed before it was recorded.
  if (side === "from" && plan.to.conversion !== null) await record(plan.to.conversion);
  const known = plan.from.conversion ?? (side === "from" ? plan.to.conversion : null);
  if (known !== null) await record({ ...known, networks: [] });
  await keepRules(session, replacementOf(job)).catch(tolerated);
  if (plan.choice !== undefined) {
    // While the host is shared, its previous networks would also join the cluster's.
    const stored = storeChoice(session, name, side === "to" ? plan.choice : "separate");
    await (plan.networks.some(({ from }) => spans(from)) ? stored : stored.catch(tolerated));
  }
  await recreate(job, interrupted);
  await record(plan[side].conversion);
}

/** Returns what has failed. An interruption only ends the waiting and the saving of files, never a step that changes something. */
async function attempt(session: CliSession, job: Job, patience: Patience): Promise<string[]> {
  const { env } = session.host;
  const { interrupted } = patience;
  try {
    await recreateAndRecord(session, job, interrupted);
    if (interrupted?.aborted) return ["it was interrupted"];
    // A proxy such as nginx exits if a guest's name doesn't resolve. Guests that exit without the project are started again at the end.
    await startGuests(job);
    // Each has the whole time, because Compose may spend it on a chain of health checks that all pass.
    const errors = await patiently(patience, (signal) => start(job, signal));
    if (job.side === "to" && errors.some((one) => HOOK_FAILURE.test(one))) return errors;
    job.progress("Checking the result");
    const beganMs = Date.now();
    const faults = await patiently(patience, (signal) => check(job, env, signal));
    if (faults.length === 0) return [];
    if (interrupted?.aborted) return ["it was interrupted"];
    const lines = (await Promise.all(faults.map((one) => described(one, env)))).flat();
    if (faults.some(({ isFinal }) => isFinal)) return [...lines, ...errors];
    return [...lines, `Weft has waited for ${Math.round((Date.now() - beganMs) / 1000)} s. For longer, use --timeout.`];
  } catch (error) {
    return [(error as Error).message];
  } finally {
    // Without the daemon, the old rules only last longer, and it goes on warning of them.
    await keepRules(session, { ...replacementOf(job), done: true }).catch(ignore);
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
export async function apply(session: CliSession, job: Job, path: string, patience: Patience): Promise<Applied> {
  const { docker, plan, compose } = job;
  const knownProblems = await problems(session);
  outliveTerminal();
  const interrupted = session.host.interrupted();
  void onAbort(interrupted, () => job.progress("Interrupted: going back after this step"));
  writePlan(path, plan);

  const failures = await attempt(session, job, { ...patience, interrupted });
  const warnings = await newProblems(session, knownProblems, job);
  const changedSubnets = await subnetChanges(docker, plan, failures.length > 0).catch(() => []);
  if (failures.length > 0) {
    const causes = [...(await refusals(session, job)), ...changedSubnets];
    const what = [...failures, ...causes, ...warnings.map((one) => `warning: ${one}`)].map((line) => `  ${line}`);
    job.progress(`That has failed: ${failures[0]}\nRestoring the previous state`);
    const left = await attempt(session, { ...job, side: "from" }, patience);
    const { name } = compose.invocation;
    if (left.length === 0) {
      what.push(...(await startGuests(job)).map((one) => `  warning: ${one}`));
      rmSync(path);
      what.push(...(await stoppedWarnings(job)).map((one) => `  warning: ${one}`));
      if (plan.from.previous !== null) what.push(STILL_WAITING);
      if (plan.choice === "shared") what.push(SEPARATE_AGAIN);
      throw forbidden([`project ${name} is back in its previous state, and works. What had failed:`, ...what].join("\n"));
    }
    const choice = plan.goal === "files" || plan.choice === "shared" ? "" : ": with --undo for Docker's bridge, or without it for Weft";
    const again = `Fix the cause. Then run this command again${choice}.`;
    const lines = [
      `project ${name} has failed:`,
      ...what,
      "After going back to the previous settings, this fails:",
      ...left.map((line) => `  ${line}`),
      ...(existsSync(job.copiesFolder) ? [`Keep ${job.copiesFolder}, which has the containers' files outside volumes.`] : []),
      again,
    ];
    throw forbidden(lines.join("\n"));
  }
  warnings.push(...(await startGuests(job)));
  rmSync(path);
  warnings.push(...(await stoppedWarnings(job)));
  return { changedSubnets, warnings };
}
