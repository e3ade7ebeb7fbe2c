// The course of `weft project convert`: find the project, make a plan, ask, apply it, and say what has come of it.
import { once } from "node:events";
import { rmSync } from "node:fs";
import { createServer, type Server } from "node:net";
import { forbidden, unavailable } from "../../base/errors.ts";
import { SERVES_HOST } from "../../base/platform.ts";
import { printable } from "../../base/text-output.ts";
import { ReportedError } from "../errors.ts";
import type { CliSession } from "../session.ts";
import { apply } from "./apply.ts";
import { startPeriodMs } from "./check.ts";
import { askDaemon } from "./daemon.ts";
import { Docker } from "./docker.ts";
import { planPath, readPlan } from "./plan.ts";
import { prepare, requireUnchanged, resume } from "./prepare.ts";
import { otherHostsLines, previewOf, previewText, strandedLines } from "./preview.ts";
import { findProject, invocationOf } from "./project.ts";
import type { Job } from "./recreate.ts";
import { doneText, unchangedText } from "./results.ts";
import type { Goal } from "./scope.ts";
import { endSleep } from "./sleepers.ts";

export interface Wish {
  /** Undefined: the one in the current folder. */
  readonly project: string | undefined;
  readonly goal: Goal;
  /** Empty: those that it was started with. */
  readonly files: readonly string[];
  readonly mustAsk: boolean;
  readonly isDryRun: boolean;
  /** How long the containers may take to work again. */
  readonly timeoutMs: number;
}

/** An abstract socket is free again when its process ends, however that happens. */
async function lock(project: string): Promise<Server> {
  const server = createServer((client) => client.destroy()).listen(`\0weft/convert/${project}`.slice(0, 100));
  await once(server, "listening").catch(() => {
    throw forbidden(`another command is converting project ${project}: wait until it has ended`);
  });
  return server;
}

async function convertLocked(session: CliSession, wish: Wish, docker: Docker, name: string): Promise<void> {
  const { env, stderr } = session.host;
  const { goal } = wish;
  const project = await findProject(docker, name);
  const invocation = invocationOf(project, wish.files, env);
  // Going back needs the daemon too: its rules would keep the project's ports.
  const facts = await askDaemon(session, name);
  const request = { docker, project, invocation, goal, facts, env };
  const path = planPath(invocation.folder, name);
  const interrupted = readPlan(path);
  const resumed = interrupted && (await resume(request, interrupted, path));
  if (interrupted !== null && resumed === null && !wish.isDryRun) rmSync(path);
  const prepared = resumed ?? (await prepare(request));
  const { compose, config, profiles, plan } = prepared;
  const side = (plan.goal === "bridge") === (goal === "bridge") ? "to" : "from";
  const preview = previewOf(prepared, side, facts);
  const print = (Changed: boolean, text: string): void =>
    session.quiet ? session.print(`${name}\n`) : session.printObject({ ...preview, Changed }, () => text);

  if (plan.networks.length === 0) return print(false, unchangedText(prepared, request));
  if (wish.isDryRun) return print(false, `${previewText(preview)}\n`);
  if (wish.mustAsk && !(await session.confirmed(previewText(preview)))) {
    session.report("project convert has been cancelled, and nothing was changed: -y skips the question");
    throw new ReportedError();
  }
  if (wish.mustAsk) await requireUnchanged({ ...request, project: await findProject(docker, name) }, plan);
  // A closed stdout ends the process, so nothing goes there until the project is up again.
  const progress = (text: string): void => {
    if (!session.quiet) stderr.write(`${printable(text)}\n`);
  };
  if (!wish.mustAsk) progress(previewText(preview));
  const job: Job = {
    docker,
    compose,
    plan,
    config,
    profiles,
    progress,
    // A client may just have woken one. And without the daemon, the way back must still work.
    endSleep: (containers) => endSleep(session, docker, containers).catch(() => {}),
  };
  const { changedSubnets, warnings } = await apply(session, job, side, path, wish.timeoutMs + startPeriodMs(project.containers));
  const held = (prepared.scope?.held ?? []).map((one) => `The network ${one.name} has kept its driver, because other containers use it.`);
  const elsewhere = goal === "bridge" ? otherHostsLines(name, facts) : [];
  const remarks = [...changedSubnets, ...held, ...elsewhere, ...strandedLines(prepared)].map((line) => `${line}\n`);
  print(true, `${remarks.join("")}${doneText(preview, goal, facts)}`);
  session.reportWarnings(warnings);
}

export async function convert(session: CliSession, wish: Wish): Promise<void> {
  if (SERVES_HOST) {
    throw unavailable(
      "Weft's container has no Compose, so convert the project by hand. Add `default: { driver: weft }` under `networks:`, or remove it to go back. Then run `docker compose --profile '*' stop`, `docker network rm NETWORK` for the project's network, and `docker compose up -d --force-recreate`. Don't use `down`, after which anonymous volumes start empty",
    );
  }
  const docker = await Docker.find(session.host.env);
  const { name } = await findProject(docker, wish.project);
  const server = await lock(name);
  try {
    await convertLocked(session, wish, docker, name);
  } finally {
    server.close();
  }
}
