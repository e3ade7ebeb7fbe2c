// Makes the plan for recreating a project's networks. It changes nothing, and throws if it can't be sure of the result.
import { accessSync, constants } from "node:fs";
import { dirname } from "node:path";
import { orNull, WeftError } from "../../base/errors.ts";
import { shellWord } from "../../base/shell-word.ts";
import { compareVersions } from "../../base/versions.ts";
import { LIST_LABELS } from "../../records/label-spelling.ts";
import { type Compose, ComposeError, type Resolved } from "../compose/compose.ts";
import { type Config, driversOf, networksIn, weftSettingsOf } from "../compose/config.ts";
import { differences } from "../compose/differences/differences.ts";
import { needsCompose } from "../compose/differences/secrets.ts";
import { type Container, composeLabel, nameOf, replicaOf, serviceOf, sharesNamespace } from "../compose/docker.ts";
import { exists, readAnyText, realPath } from "../compose/files.ts";
import { profilesFor, withProfiles } from "../compose/profiles.ts";
import { invocationFor, panelOf, resolveProject } from "../compose/project.ts";
import { UsageError } from "../errors.ts";
import { profileOptions } from "./active-profiles.ts";
import { attachedCompose } from "./attached.ts";
import { type FileChange, fileChange } from "./change.ts";
import { requireOpenPorts } from "./closing-ports.ts";
import { differenceRefusal } from "./difference-advice.ts";
import { requireKeptRules } from "./firewall.ts";
import { lackOfSpace, SPACE_ADVICE } from "./layers/space.ts";
import { requireMembership } from "./membership.ts";
import { beforeOf, digestOf, guestOf, type Plan } from "./plan.ts";
import { previousSettings } from "./previous.ts";
import type { Conversion } from "./record.ts";
import { attachedRefusal, byHand, heldLines, inPanel, onAllHosts, refusal } from "./refusal.ts";
import { requireAcceptedStarts } from "./refused-starts.ts";
import type { Request } from "./request.ts";
import { isIdChange, type NetworkChange, type Scope, scopeOf, spans, willRun } from "./scope.ts";
import { isAsleep } from "./sleepers.ts";

export interface Prepared {
  readonly compose: Compose;
  /** Compose's options that activate the profiles of the plan's services. */
  readonly profiles: readonly string[];
  /** With the new drivers. */
  readonly config: Config;
  readonly plan: Plan;
  /** Null: the plan is that of an interrupted run. */
  readonly scope: Scope | null;
  /** Null: likewise, or the files stay as they are. */
  readonly change: FileChange | null;
  /** About the ports that the user's firewall rules close. Absent: the plan is that of an interrupted run. */
  readonly portNotes?: readonly string[];
  /** The containers that somebody has started since an interruption, before they got their files. */
  readonly ranWithoutFiles?: readonly string[];
}

const AFTER_COMPOSE_ERROR = "Correct the files, or run this command as the user who starts the project, with the same variables.";

/** Turns an error into a refusal. */
function refused(request: Request, error: unknown): never {
  if (!(error instanceof WeftError || error instanceof UsageError)) throw error;
  // The steps by hand would fail in the same way.
  const advice = error instanceof ComposeError ? [AFTER_COMPOSE_ERROR] : byHand(request);
  throw refusal(request.project, [error.message], advice);
}

async function readFiles({ project, wish, env }: Request): Promise<Resolved> {
  const invocation = invocationFor(project, wish.files, env);
  const { files } = invocation;
  const isLastNew = wish.files.length > 1 && wish.goal !== "files" && !exists(files.at(-1)!);
  return await resolveProject(project, { ...invocation, files: isLastNew ? files.slice(0, -1) : files }, env);
}

function requireWritable({ project }: Request, folders: readonly string[]): void {
  const closed = folders.find((path) => orNull(() => accessSync(path, constants.W_OK)) === null);
  if (closed !== undefined) throw refusal(project, [`you can't write to ${closed}`], ["Run this command with sudo."]);
}

/** Refuses before anything stops. `copies`: the folder for the containers' files. */
export async function requireSpace({ docker, project }: Request, plan: Plan, copies: string): Promise<void> {
  const replaced = project.containers.filter((one) => plan.containers.some(({ replica }) => replica === replicaOf(one)));
  const lack = await lackOfSpace(docker, copies, replaced);
  if (lack !== null) throw refusal(project, [lack], [SPACE_ADVICE]);
}

/** Compose can only start all replicas of a service, so Docker would have to start the running ones. */
async function requireStartable({ project, facts }: Request, { compose, config }: Resolved, scope: Scope): Promise<void> {
  const { containers } = scope;
  const isUp = (one: Container): boolean => willRun(facts, scope, one);
  const running = containers.filter(isUp).map(serviceOf);
  const stopped = containers.filter((one) => !isUp(one) && running.includes(serviceOf(one)) && needsCompose(config, serviceOf(one)));
  if (stopped.length === 0) return;
  const services = [...new Set(stopped.map(serviceOf))].map(shellWord).join(" ");
  const why = `only Compose gives ${services} its secrets, configs or hooks, and it would also start ${stopped.map(nameOf).join(", ")}`;
  const starting = `  ${withProfiles(await compose.commandLine(), profilesFor(config, stopped.map(serviceOf)))} start ${services}`;
  throw refusal(project, [why], ["Remove the stopped replicas, or start them, and run this command again:", starting]);
}

async function requireAbleCompose(request: Request, compose: Compose, { containers }: Scope): Promise<void> {
  const { docker, project } = request;
  if (!compose.isFirst || containers.length === 0) return;
  if ((await docker.image(containers[0]!.Image))?.ContainerConfig === undefined) {
    const why = `Compose ${compose.version} can only replace containers of this Docker after \`down\`, which empties anonymous volumes`;
    throw refusal(project, [why], ["Install the current Compose, remove `docker-compose`, and run this command again."]);
  }
  // It would give a VPN's sidecar a network of its own, past the tunnel.
  const sidecar = containers.find(sharesNamespace);
  if (sidecar === undefined) return;
  const why = `${serviceOf(sidecar)} shares a namespace with another container, which Compose ${compose.version} forgets while that is stopped`;
  throw refusal(project, [why], byHand(request));
}

/** What the daemon is to remember afterwards. */
function conversionAfter({ project, wish, facts }: Request, { networks, held }: Scope, change: FileChange | null): Conversion | null {
  const before = facts.conversion;
  const names = (driver: string): string[] => networks.flatMap(({ name, to }) => (to.driver === driver ? name : []));
  const stays = (name: string): boolean =>
    wish.goal === "bridge" ? held.some((one) => one.name === name) : !names("bridge").includes(name);
  const staying = (before?.networks ?? []).filter(stays);
  const converted = [...new Set([...staying, ...(wish.goal === "files" ? [] : names("weft"))])];
  if (converted.length === 0) return null;
  const { target, written = [] } = change?.amendment ?? {};
  const file = written.some(({ path }) => path.at(-1) === "driver") ? target!.path : (before?.file ?? "");
  const edits = change === null ? (before?.edits ?? "") : JSON.stringify(change.edits);
  const versions = [before?.composeVersion ?? "", ...project.containers.map((one) => composeLabel(one, "version"))];
  const [composeVersion = ""] = versions.filter((one) => one !== "").sort(compareVersions);
  return { networks: converted, file, edits, composeVersion };
}

function hasAllowlists(config: Config): boolean {
  const ofNetworks = Array.from(networksIn(config).values(), ({ labels, driver_opts }) => ({ ...labels, ...driver_opts }));
  return [...Object.values(config.services).map(weftSettingsOf), ...ofNetworks].some((one) => LIST_LABELS.some((key) => key in one));
}

async function planOf(request: Request, resolved: Resolved, scope: Scope, change: FileChange | null): Promise<Plan> {
  const { docker, project, facts, wish } = request;
  const { compose, config } = resolved;
  const { files } = compose.invocation;
  const isConverting = wish.goal === "weft" || wish.goal === "cluster";
  const isEnforced = wish.goal !== "bridge";
  const closesPorts = scope.networks.some(({ key }) => networksIn(config).get(key)?.driver_opts?.["weft.ingress"] !== undefined);
  const containers = scope.containers.map((one) => {
    const effective = isEnforced ? weftSettingsOf(config.services[serviceOf(one)]!) : {};
    return beforeOf(one, {
      mayClose:
        "weft.ingress" in effective || (closesPorts && isEnforced) || scope.networks.some(({ portChanges }) => portChanges.length > 0),
      maySleep: "weft.sleep" in effective,
      isAsleep: isAsleep(facts.sleepers, one),
      isUnstarted: scope.unstarted.includes(one),
    });
  });
  const guests = scope.guests.map((one) => guestOf(one, scope.networks, isAsleep(facts.sleepers, one)));
  const texts = change?.texts ?? {};
  // In reverse, so that COMPOSE_FILE never names a file that is gone.
  const found = Object.fromEntries(
    Object.keys(texts)
      .toReversed()
      .map((path) => [path, readAnyText(path)]),
  );
  return {
    format: 2,
    goal: wish.goal,
    found,
    to: { files: change?.files ?? files, texts, previous: null, conversion: conversionAfter(request, scope, change) },
    from: { files, texts: found, previous: await previousSettings(docker, project, resolved, scope), conversion: facts.conversion },
    digest: digestOf(config),
    choice: wish.choice,
    keepsClosed: isConverting && (facts.isClosed || !hasAllowlists(config)),
    networks: scope.networks.filter(({ isKept }) => !isKept),
    containers: await Promise.all(containers),
    guests,
  };
}

/** The plan has neither networks nor texts if there is nothing to change. */
export async function prepare(request: Request): Promise<Prepared> {
  const { docker, project, wish, facts, env } = request;
  const fail = (error: unknown): never => refused(request, error);
  const panel = panelOf(project);
  if (panel === "Coolify" && wish.goal !== "bridge")
    throw refusal(project, ["Coolify manages its networks, and warns of outages with others"], []);
  if (panel !== null) throw refusal(project, [`${panel} deploys it, and would undo a change of its files`], inPanel(request));
  const resolved = await readFiles(request).catch(fail);
  const { compose, config } = resolved;
  const scope = scopeOf(project, config, wish, facts);
  const held = scope.held.flatMap((one) => heldLines(request, one));
  if (scope.abandoned.length > 0) {
    const why = `its containers are on ${scope.abandoned.join(" and ")}, but the files now give them another network, and Weft couldn't go back`;
    throw refusal(project, [why], byHand({ ...request, wish: { ...wish, goal: "files", networks: scope.abandoned } }));
  }
  if (scope.obstacles.length > 0) throw refusal(project, scope.obstacles, held);
  // Half of a shared project would go on using its own data.
  const needsAll = scope.networks.length === 0 || wish.choice === "shared";
  if (needsAll && held.length > 0) throw refusal(project, ["other containers are using its network"], held);
  const isMember = await requireMembership(request, resolved, scope);
  const shared = scope.networks.filter(({ from, to, changes }) => from.ipam === "weft" && to.ipam === "weft" && !changes.every(isIdChange));
  if (isMember && shared.length > 0 && facts.hosts.length > 0) throw onAllHosts(request, await compose.commandLine(), shared);

  if (scope.networks.length > 0) requireWritable(request, [compose.invocation.folder]);
  const attached = scope.containers.length === 0 ? null : await attachedCompose(compose.invocation, env);
  if (attached !== null) throw attachedRefusal(request, attached);
  await requireAbleCompose(request, compose, scope);
  const profiles = profileOptions(project, resolved, scope.containers.map(serviceOf));
  const compared = { resolved, containers: scope.containers, home: env.HOME, mayChangeAddresses: wish.goal === "files" };
  const found = await differences(docker, compared).catch(fail);
  if (found.length > 0) throw await differenceRefusal({ request, resolved, scope, found });
  await requireStartable(request, resolved, scope);
  await requireAcceptedStarts(request, config, scope);
  await requireKeptRules(request, config, scope);
  const portNotes = await requireOpenPorts(request, config, scope);
  const isInFiles = ({ key, from, to }: NetworkChange): boolean => [from, to, driversOf(networksIn(config).get(key))].every(spans);
  const keepsFiles = wish.goal === "files" || scope.networks.every(isInFiles);
  const change = keepsFiles ? null : await fileChange(request, resolved, scope, fail);
  requireWritable(
    request,
    Object.keys(change?.texts ?? {}).map((path) => dirname(realPath(path))),
  );
  const plan = await planOf(request, resolved, scope, change).catch(fail);
  return { compose, profiles, config: change?.config ?? config, plan, scope, change, portNotes };
}
