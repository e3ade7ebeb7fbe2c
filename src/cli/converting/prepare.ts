// Makes the plan of a conversion, or takes up an interrupted one. It changes nothing, and throws if it can't be sure of the result.
import { createHash } from "node:crypto";
import { accessSync, constants, existsSync } from "node:fs";
import { dirname } from "node:path";
import { forbidden, orNull, WeftError } from "../../base/errors.ts";
import type { Environment } from "../docker-programs.ts";
import { UsageError } from "../errors.ts";
import { attachedCompose } from "./attached.ts";
import { Compose, type Invocation } from "./compose.ts";
import { apartFromWeft, type Config, networkKeysOf, networksIn, weftSettingsOf } from "./config.ts";
import type { DaemonFacts } from "./daemon.ts";
import { differenceRefusal } from "./difference-advice.ts";
import { differences, otherImage } from "./differences.ts";
import { type Container, composeLabel, type Docker, nameOf, replicaOf, serviceOf, sharesNamespace } from "./docker.ts";
import { COPIES, type Draft, draft, MASQUERADE, readOverride, type Setting } from "./override.ts";
import { beforeOf, endpointsIn, type Plan, servicesOf } from "./plan.ts";
import { type Project, panelOf } from "./project.ts";
import { lostVolume } from "./recreate.ts";
import { attachedRefusal, byHand, heldLines, inPanel, needsMasquerade, refusal } from "./refusal.ts";
import { type Goal, type Scope, scopeOf } from "./scope.ts";
import { changedSecrets, needsCompose } from "./secrets.ts";
import { isAsleep } from "./sleepers.ts";

export interface Request {
  readonly docker: Docker;
  readonly project: Project;
  readonly invocation: Invocation;
  readonly goal: Goal;
  readonly facts: DaemonFacts;
  readonly env: Environment;
}

/** The project's files as they are now. */
interface Files extends Draft {
  readonly compose: Compose;
  readonly profiles: readonly string[];
}

export interface Prepared {
  readonly compose: Compose;
  readonly profiles: readonly string[];
  /** With the new drivers. */
  readonly config: Config;
  readonly plan: Plan;
  /** Null: the plan is that of an interrupted run. */
  readonly scope: Scope | null;
  /** What the last file gets besides the drivers. */
  readonly settings: readonly Setting[];
}

const digestOf = (config: Config): string => createHash("sha256").update(apartFromWeft(config)).digest("hex");

async function readFiles({ project, env }: Request, invocation: Invocation): Promise<Files> {
  const { folder, files, envFiles } = invocation;
  const missing = [folder, files[0] ?? "its Compose file", ...files.slice(0, -1), ...envFiles].find((path) => !existsSync(path));
  if (missing !== undefined) throw forbidden(`it was started with ${missing}, which isn't there, or needs sudo`);
  const compose = await Compose.find(invocation, composeLabel(project.containers.at(-1)!, "version"), env);
  const target = files.at(-1)!;
  if (orNull(() => [folder, dirname(target)].map((path) => accessSync(path, constants.W_OK))) === null)
    throw forbidden(`you can't write to ${dirname(target)}: run this command with sudo`);
  const text = readOverride(target);
  const services = [...new Set(project.containers.map(serviceOf))];
  return { compose, text, ...(await compose.config(text === null ? files.slice(0, -1) : files, services)) };
}

function furtherSettings({ goal, facts }: Request, { config }: Files, { networks, containers }: Scope): Setting[] {
  const masquerades = networks
    .filter(({ name, from, to }) => from.driver === "bridge" && to.driver === "weft" && needsMasquerade(name, containers))
    .filter(({ key }) => networksIn(config).get(key)?.driver_opts?.[MASQUERADE] === undefined)
    .map(({ key }): Setting => [["networks", key, "driver_opts", MASQUERADE], "true"]);
  const owned = (goal === "cluster" ? facts.withData : []).filter((name) => {
    const service = config.services[name];
    const spans = service !== undefined && networkKeysOf(service).some((key) => networks.some((one) => one.key === key));
    return spans && service.labels?.[COPIES] === undefined;
  });
  return [...masquerades, ...owned.sort().map((name): Setting => [["services", name, "labels", COPIES], "false"])];
}

/** Compose can only start all replicas of a service, so Docker would have to start the running ones. */
function requireStartable({ project, facts }: Request, { compose, config }: Files, { containers }: Scope): void {
  const isUp = (one: Container): boolean => one.State.Running || isAsleep(facts.sleepers, one);
  const running = containers.filter(isUp).map(serviceOf);
  const stopped = containers.filter((one) => !isUp(one) && running.includes(serviceOf(one)) && needsCompose(config, serviceOf(one)));
  if (stopped.length === 0) return;
  const services = [...new Set(stopped.map(serviceOf))].join(" ");
  const why = `only Compose gives ${services} its secrets, configs or hooks, and it would also start ${stopped.map(nameOf).join(", ")}`;
  const starting = `  ${compose.commandLine} start ${services}`;
  throw refusal(project, [why], ["Remove the stopped replicas, or start them, and run this command again:", starting]);
}

async function freshPlan(request: Request, files: Files, scope: Scope): Promise<Prepared> {
  const { project, goal, facts } = request;
  const { compose, profiles, config } = files;
  const services = [...new Set(project.containers.map(serviceOf))];
  const settings = furtherSettings(request, files, scope);
  const to = await draft(compose, services, files, new Map(scope.networks.map((one) => [one.key, one.to])), settings);
  const from = await draft(compose, services, files, new Map(scope.networks.map((one) => [one.key, one.from])));
  const closesPorts = scope.networks.some(({ key }) => networksIn(config).get(key)?.driver_opts?.["weft.ingress"] !== undefined);
  const containers = scope.containers.map((one) => {
    const effective = goal === "bridge" ? {} : weftSettingsOf(config.services[serviceOf(one)]!);
    return beforeOf(one, {
      mayClose: "weft.ingress" in effective || (closesPorts && goal !== "bridge"),
      maySleep: "weft.sleep" in effective,
      isAsleep: isAsleep(facts.sleepers, one),
    });
  });
  const guests = scope.guests.map((one) => {
    const endpoints = Object.entries(endpointsIn(one)).filter(([name]) => scope.networks.some((network) => network.name === name));
    return { id: one.Id, name: nameOf(one), endpoints: Object.fromEntries(endpoints), isAsleep: isAsleep(facts.sleepers, one) };
  });
  const plan: Plan = {
    format: 1,
    goal,
    files: [...compose.invocation.files],
    texts: { found: files.text, to: to.text, from: from.text },
    digest: digestOf(config),
    networks: [...scope.networks],
    containers: await Promise.all(containers),
    guests,
  };
  return { compose, profiles, config: to.config, plan, scope, settings };
}

/** Turns an error into a refusal that has the steps by hand. */
function refused({ project, goal }: Request, error: unknown): never {
  if (!(error instanceof WeftError || error instanceof UsageError)) throw error;
  throw refusal(project, [error.message], byHand(project, goal));
}

/** The plan has no networks if there is nothing to change. */
export async function prepare(request: Request): Promise<Prepared> {
  const { docker, project, goal, invocation } = request;
  const panel = panelOf(project);
  if (panel === "Coolify" && goal !== "bridge")
    throw refusal(project, ["Coolify manages its networks, and warns of outages with others"], []);
  if (panel !== null) throw refusal(project, [`${panel} deploys it, and would undo a change of its files`], inPanel(project, goal));
  const files = await readFiles(request, invocation).catch((error) => refused(request, error));
  const { compose, profiles, config } = files;
  const scope = scopeOf(project, config, goal, request.facts.sleepers);
  const held = scope.held.flatMap((one) => heldLines(project.name, goal, one));
  if (scope.obstacles.length > 0) throw refusal(project, scope.obstacles, held);
  if (scope.networks.length === 0 && held.length > 0) throw refusal(project, ["other containers are using its network"], held);

  const [first] = scope.containers;
  const attached = first === undefined ? null : await attachedCompose(invocation, request.env);
  if (attached !== null) throw attachedRefusal(project, goal, attached);
  if (compose.isFirst && first !== undefined && (await docker.image(first.Image))?.ContainerConfig === undefined) {
    const why = `Compose ${compose.version} can only replace containers of this Docker after \`down\`, which empties anonymous volumes`;
    throw refusal(project, [why], ["Install the current Compose, run `docker compose up -d`, and convert again."]);
  }
  // It would give a VPN's sidecar a network of its own, past the tunnel.
  const sidecar = compose.isFirst ? scope.containers.find(sharesNamespace) : undefined;
  if (sidecar !== undefined) {
    const why = `${serviceOf(sidecar)} shares a namespace with another container, which Compose ${compose.version} forgets while that is stopped`;
    throw refusal(project, [why], byHand(project, goal));
  }
  const sources = files.text === null ? invocation.files.slice(0, -1) : invocation.files;
  const compared = { compose, sources, profiles, config, containers: scope.containers, home: request.env.HOME };
  const found = await differences(docker, compared).catch((error) => refused(request, error));
  if (found.length > 0) throw await differenceRefusal({ project, goal, compose, config, scope, found });
  requireStartable(request, files, scope);
  return await freshPlan(request, files, scope).catch((error) => refused(request, error));
}

/** Says what has happened since the plan was made, apart from its own steps. Null: nothing. */
async function changeSince({ docker, project }: Request, plan: Plan, files: Files): Promise<string | null> {
  if (digestOf(files.config) !== plan.digest || !Object.values(plan.texts).includes(files.text))
    return "its files or variables have changed";
  for (const before of plan.containers) {
    const now = project.containers.find((one) => replicaOf(one) === before.replica);
    if (now === undefined) return `${before.name} has been removed`;
    const change = lostVolume(before, now) ?? otherImage(now, await docker.image(now.Config.Image));
    if (change !== null) return change;
  }
  const planned = project.containers.filter((one) => plan.containers.some(({ replica }) => replica === replicaOf(one)));
  const [secret] = (await changedSecrets(docker, files.compose, files.config, planned)).values();
  return secret?.what ?? null;
}

/** The user may take long to answer, and may even edit the override meanwhile. `request` has the project as it is now. */
export async function requireUnchanged(request: Request, plan: Plan): Promise<void> {
  const change = await changeSince(request, plan, await readFiles(request, { ...request.invocation, files: plan.files }));
  if (change !== null) throw refusal(request.project, [`since the question, ${change}`], ["Run this command again."]);
}

/** `path`: the plan's file. Null: the plan is outdated, and everything that it had stopped runs again. */
export async function resume(request: Request, plan: Plan, path: string): Promise<Prepared | null> {
  const { project, invocation, goal } = request;
  const files = await readFiles(request, { ...invocation, files: plan.files });
  const change = await changeSince(request, plan, files);
  const isUp = (replica: string): boolean => project.containers.some((one) => replicaOf(one) === replica && one.State.Running);
  const down = plan.containers.filter(({ state, replica }) => state !== "stopped" && !isUp(replica));
  const wantsMore = goal === "cluster" && plan.goal !== "cluster";
  if (down.length === 0 && (change !== null || wantsMore)) return null;
  if (change === null) return { compose: files.compose, profiles: files.profiles, config: files.config, plan, scope: null, settings: [] };
  const line = `${files.compose.commandLine} up -d --force-recreate --no-deps ${servicesOf(down).join(" ")}`;
  const advice = [
    "Undo that change, and run this command again. Or start what was running, as your usual user and with your usual variables:",
    `  ${line}`,
    `  rm ${path}`,
  ];
  throw refusal(project, [`its conversion was interrupted, and since then ${change}`], advice);
}
