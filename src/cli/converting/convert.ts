// The course of `weft project convert` and `apply`: find the project, make a plan, ask, carry it out, and return what has come of it.
import { once } from "node:events";
import { rmSync } from "node:fs";
import { createServer, type Server } from "node:net";
import { forbidden, notFound, unavailable } from "../../base/errors.ts";
import { SERVES_HOST } from "../../base/platform.ts";
import { printable } from "../../base/text-output.ts";
import { PROJECT_LABEL } from "../../records/projects.ts";
import { Docker } from "../compose/docker.ts";
import { findProject, type Project, startedWith } from "../compose/project.ts";
import { ReportedError } from "../errors.ts";
import type { CliSession } from "../session.ts";
import { apply } from "./apply.ts";
import { startPeriodMs } from "./check.ts";
import { askDaemon, isDown, watchNetworks } from "./daemon.ts";
import { sharingProjects } from "./file-notes.ts";
import { requireNoSoleCopies } from "./giving-up.ts";
import { copiesFolder } from "./layers/copies.ts";
import { Undecided } from "./membership.ts";
import { planPath, readPlan } from "./plan.ts";
import { prepare, requireSpace } from "./prepare.ts";
import { type Preview, previewOf, previewText } from "./preview.ts";
import { terminalOf } from "./questions.ts";
import { checkFirewall, checkPorts, masqueradeObstacle, recordConversion, storeChoice } from "./record.ts";
import type { Job } from "./recreate.ts";
import type { Request } from "./request.ts";
import { doneLines, unchangedText } from "./results.ts";
import { requireUnchanged, resume } from "./resume.ts";
import { endSleep } from "./sleepers.ts";
import { verbOf, type Wish } from "./wish.ts";
import { withoutDaemon } from "./without-daemon.ts";

export interface Order extends Wish {
  /** Undefined: the one of `networks`, or else that in the current folder. */
  readonly project: string | undefined;
  readonly mustAsk: boolean;
  readonly isDryRun: boolean;
  /** How long the containers may take to work again. */
  readonly timeoutMs: number;
  /** For the start of the preview. */
  readonly notes?: readonly string[];
}

export interface Outcome {
  /** What --format prints. */
  readonly result: Preview & { readonly Changed: boolean };
  readonly text: string;
  readonly warnings: readonly string[];
}

/** An abstract socket is free again when its process ends, however that happens. */
async function lock(project: string): Promise<Server> {
  const server = createServer((client) => client.destroy()).listen(`\0weft/convert/${project}`.slice(0, 100));
  await once(server, "listening").catch(() => {
    throw forbidden(`another command is changing the networks of project ${project}: wait until it has ended`);
  });
  return server;
}

async function requestFor(session: CliSession, order: Order, docker: Docker, project: Project): Promise<Request> {
  const { env } = session.host;
  const facts = await askDaemon(session, project.name).catch(async (error) => {
    throw order.goal === "bridge" && (await isDown(session)) ? withoutDaemon({ project, wish: order, env }, error) : error;
  });
  return {
    docker,
    project,
    wish: order,
    facts,
    env,
    ask: order.mustAsk ? terminalOf(session) : null,
    masqueradeObstacle: ({ name, to }) =>
      masqueradeObstacle(session, { project: project.name, name, isForCluster: to.ipam === "weft", isShared: order.choice === "shared" }),
    checkFirewall: (question) => checkFirewall(session, question),
    checkPorts: (question) => checkPorts(session, question),
    previewData: (question) => session.client.call("project", "PreviewData", question),
    previewShare: () => session.client.call("project", "PreviewShare", { name: project.name }),
  };
}

async function convertLocked(session: CliSession, order: Order, docker: Docker, name: string): Promise<Outcome> {
  const { goal, choice, notes = [] } = order;
  const project = await findProject(docker, name);
  const request = await requestFor(session, order, docker, project);
  const { folder } = startedWith(project.containers.at(-1)!);
  const path = planPath(folder, name);
  const copies = copiesFolder(folder, name);
  const interrupted = readPlan(path);
  const resumed = interrupted && (await resume(request, interrupted, path, copies));
  if (resumed === null) {
    requireNoSoleCopies(request, copies);
    if (!order.isDryRun) for (const one of [copies, path]) rmSync(one, { recursive: true, force: true });
  }
  const prepared = resumed ?? (await prepare(request));
  const { compose, config, profiles, plan } = prepared;
  const side = goal === "files" || (plan.goal === "bridge") === (goal === "bridge") ? "to" : "from";
  const planned = previewOf(prepared, side, request);
  const preview: Preview = { ...planned, Notes: [...notes, ...planned.Notes] };
  const outcome = async (Changed: boolean, text: string, warnings: readonly string[] = []): Promise<Outcome> => {
    // What is left to do only shows once the networks have been recreated.
    const left = choice === undefined || order.isDryRun ? [] : await storeChoice(session, name, choice);
    return { result: { ...preview, Changed }, text, warnings: [...warnings, ...left] };
  };

  if (plan.networks.length === 0 && preview.Files.length === 0) {
    // The project has got its networks in another way, and the user wants it to keep them.
    if (goal === "bridge" && !order.isDryRun) await recordConversion(session, name, null);
    else if (goal !== "files" && !order.isDryRun) await watchNetworks(session, project, name);
    return await outcome(false, choice === "shared" ? notes.map((line) => `${line}\n`).join("") : await unchangedText(prepared, request));
  }
  await requireSpace(request, plan, copies);
  if (order.isDryRun) return await outcome(false, `${previewText(preview)}\n`);
  const mustAsk = order.mustAsk && (choice !== "shared" || plan.containers.length > 0);
  if (mustAsk && !(await session.confirmed(previewText(preview)))) {
    session.report(`project ${verbOf(order)} has been cancelled, and nothing was changed: -y skips the question`);
    throw new ReportedError();
  }
  if (mustAsk) await requireUnchanged({ ...request, project: await findProject(docker, name) }, prepared);
  // A closed stdout ends the process, so nothing goes there until the project is up again.
  const progress = (text: string): void => {
    if (!session.quiet) session.host.stderr.write(`${printable(text)}\n`);
  };
  if (!mustAsk) progress(previewText(preview));
  const job: Job = {
    docker,
    compose,
    plan,
    side,
    config,
    profiles,
    env: request.env,
    copiesFolder: copies,
    progress,
    warn: (text) => session.reportWarnings([text]),
    // A client may just have woken one. And without the daemon, the way back must still work.
    endSleep: (containers) => endSleep(session, docker, containers).catch(() => {}),
  };
  const patience = { limitMs: order.timeoutMs + startPeriodMs(project.containers), ask: terminalOf(session) };
  for (const other of goal === "bridge" ? sharingProjects(prepared, request) : []) await watchNetworks(session, project, other);
  const { changedSubnets, warnings } = await apply(session, job, path, patience);
  return await outcome(true, `${[...changedSubnets, ...doneLines(prepared, side, request, preview)].join("\n")}\n`, warnings);
}

async function projectWithNetwork(docker: Docker, name: string): Promise<string> {
  const network = (await docker.networks()).find(({ Name }) => Name === name);
  if (network === undefined) throw notFound(`Docker has no network ${name}: \`docker network ls\` shows their names`);
  const project = network.Labels?.[PROJECT_LABEL];
  if (project !== undefined) return project;
  throw forbidden(
    `no Compose project has created the network ${name}: stop its containers, remove it with \`docker network rm\`, create it again, and recreate them`,
  );
}

export async function convert(session: CliSession, order: Order): Promise<Outcome> {
  if (SERVES_HOST) {
    const edit =
      order.goal === "files"
        ? "recreate the network by hand."
        : "convert the project by hand. Add `default: { driver: weft }` under `networks:`, or remove it to go back.";
    throw unavailable(
      `Weft's container has no Compose, so ${edit} Run \`docker compose --profile '*' stop\`, \`docker network rm NETWORK\` for the project's network, and \`docker compose up -d --force-recreate\`. Don't use \`down\`, after which anonymous volumes start empty`,
    );
  }
  const docker = await Docker.find(session.host.env);
  const [network] = order.networks;
  const { name } = await findProject(docker, order.project ?? (network && (await projectWithNetwork(docker, network))));
  const server = await lock(name);
  try {
    return await convertLocked(session, order, docker, name);
  } catch (error) {
    if (!(error instanceof Undecided)) throw error;
    return await convertLocked(session, { ...order, ...(await error.askUser()) }, docker, name);
  } finally {
    server.close();
  }
}
