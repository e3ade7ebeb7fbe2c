// Brings a project to one side of its plan: the new drivers, or the previous ones. Each step looks at what is there, so the same steps
// also finish an interrupted run, and go back from any point. src/diagnostics/recreate.ts says why no shorter way is safe.
//
// The files change while the networks are gone. So no other Compose command ever finds a driver there that differs from the network's.
import { forbidden } from "../../base/errors.ts";
import type { Compose } from "../compose/compose.ts";
import { scaleOf } from "../compose/config.ts";
import { missingSecrets, needsCompose } from "../compose/differences/secrets.ts";
import { type Container, type Docker, type Endpoint, nameOf, networksOf, replicaOf, sharesNamespace } from "../compose/docker.ts";
import { writeDraft } from "../compose/drafts.ts";
import { exists } from "../compose/files.ts";
import { isService } from "../compose/project.ts";
import { stagesOf } from "../compose/stages.ts";
import { removeSpareCopies } from "./layers/copies.ts";
import { type Keeper, type Present, requireStillStopped, restoreLayers, saveLayers } from "./layers/keeping.ts";
import { lackOfSpace, SPACE_ADVICE } from "./layers/space.ts";
import { type Before, type Plan, type Side, servicesOf, startedOn, volumesIn } from "./plan.ts";
import { restoreSubnets } from "./subnets.ts";

export interface Job extends Keeper {
  readonly compose: Compose;
  readonly plan: Plan;
  /** The state to reach. */
  readonly side: Side;
  /** Compose's options that activate the services' profiles. */
  readonly profiles: readonly string[];
  /** Keeps clients from waking those among them that sleep. */
  endSleep(containers: readonly Container[]): Promise<void>;
}

const HOOKS_MS = 120_000;

/** Compose gives a container such a name while it replaces it. */
const TEMPORARY = /^[0-9a-f]{12}_/;

/** The containers of the project's services, by `replicaOf`, the oldest first. */
export async function replicas(docker: Docker, project: string): Promise<Map<string, Container[]>> {
  const all = await docker.containers(project);
  return Map.groupBy(
    all.filter((one) => isService(one, project)),
    replicaOf,
  );
}

async function presentContainers({ docker, compose, plan }: Job): Promise<Present> {
  const all = await replicas(docker, compose.invocation.name);
  return new Map(plan.containers.flatMap(({ name, replica }) => (all.has(replica) ? [[name, all.get(replica)![0]!]] : [])));
}

/** Says which volume a container lacks that its predecessor had. Null: it has all. */
export function lostVolume({ name, volumes }: Before, now: Container): string | null {
  const [path, volume] = Object.entries(volumes).find(([at, had]) => volumesIn(now)[at] !== had) ?? [];
  if (path === undefined) return null;
  return `${name} no longer has the volume ${volume} at ${path}, where its data still is (docs/converting.md says how to mount it again)`;
}

/** The networks on which a container has lost its service's name as an alias, so that other containers can't look it up. */
export function networksWithoutName({ service, endpoints }: Before, now: Container): string[] {
  const hasName = (endpoint: Endpoint | undefined): boolean => endpoint?.Aliases?.includes(service) ?? false;
  return networksOf(now).filter((network) => hasName(endpoints[network]) && !hasName(now.NetworkSettings.Networks?.[network]));
}

function compose({ compose, profiles, plan, side }: Job, argv: readonly string[], signal?: AbortSignal): Promise<string> {
  const { files, previous } = plan[side];
  return compose.run([...files, ...(previous === null ? [] : [{ text: previous }])], [...profiles, ...argv], signal);
}

/** Splits containers into the groups of stages.ts. */
const inStages = ({ config, plan }: Job, containers: readonly Before[]): Before[][] =>
  stagesOf(config, plan.containers)
    .map((services) => containers.filter(({ service }) => services.includes(service)))
    .filter((some) => some.length > 0);

/** Runs `up` for exactly these containers. */
function up(job: Job, containers: readonly Before[], flags: readonly string[], signal?: AbortSignal): Promise<string> {
  const scales = [...Map.groupBy(containers, ({ service }) => service)].flatMap(([name, { length }]) => {
    return length === scaleOf(job.config.services[name]!) ? [] : ["--scale", `${name}=${length}`];
  });
  const offline = job.compose.isFirst ? ["--no-build"] : ["--no-build", "--pull", "never"];
  return compose(job, ["up", "--no-deps", ...offline, ...scales, ...flags, ...servicesOf(containers)], signal);
}

/** Cleans up after a Compose that was killed between creating a container and removing its predecessor. Both have the same volumes. */
async function removeDuplicates({ docker, compose, plan }: Job): Promise<void> {
  const all = await replicas(docker, compose.invocation.name);
  for (const { replica, name } of plan.containers) {
    const [oldest, ...newer] = all.get(replica) ?? [];
    for (const { Id } of newer) await docker.call("DELETE", `/containers/${Id}`);
    if (oldest !== undefined && TEMPORARY.test(nameOf(oldest)) && nameOf(oldest) !== name)
      await docker.call("POST", `/containers/${oldest.Id}/rename?name=${name}`);
  }
}

/** Compose gives a new container its usual name. But backup jobs, proxies and sidecars may know it by one from `docker rename`. */
async function restoreNames({ docker, compose }: Job, containers: readonly Before[]): Promise<void> {
  const all = await replicas(docker, compose.invocation.name);
  for (const { replica, name } of containers) {
    const now = all.get(replica)?.[0];
    if (now !== undefined && nameOf(now) !== name && !TEMPORARY.test(name))
      await docker.call("POST", `/containers/${now.Id}/rename?name=${name}`);
  }
}

async function create(job: Job): Promise<void> {
  for (const some of inStages(job, job.plan.containers)) {
    await up(job, some, ["--no-start", "--force-recreate"]);
    await restoreNames(job, some);
  }
}

async function connect(docker: Docker, Container: string, network: string, EndpointConfig: Endpoint): Promise<void> {
  await docker.call("POST", `/networks/${encodeURIComponent(network)}/connect`, { Container, EndpointConfig });
}

async function disconnect(docker: Docker, Container: string, network: string): Promise<void> {
  await docker.call("POST", `/networks/${encodeURIComponent(network)}/disconnect`, { Container, Force: true });
}

/** A stopped container remembers its network by an id that no longer exists. */
async function reconnectGuests({ docker, plan }: Job): Promise<void> {
  for (const { id, endpoints } of plan.guests) {
    const guest = await docker.call<Container>("GET", `/containers/${id}/json`);
    if (guest === null || guest.State.Running) continue;
    for (const [network, endpoint] of Object.entries(endpoints)) {
      if (networksOf(guest).includes(network)) await disconnect(docker, id, network);
      await connect(docker, id, network, endpoint);
    }
  }
}

/** Checks the new containers before they can write anything, and repeats what users have done with `docker network connect`. */
async function complete({ docker, compose, plan }: Job): Promise<void> {
  const all = await replicas(docker, compose.invocation.name);
  for (const before of plan.containers) {
    const now = all.get(before.replica)?.[0];
    if (now === undefined) throw forbidden(`Compose hasn't created ${before.name} again`);
    const lost = lostVolume(before, now);
    if (lost !== null) throw forbidden(lost);
    if (before.sharesNamespace && !sharesNamespace(now)) throw forbidden(`${before.name} no longer shares another container's namespace`);
    // `docker network connect` without --alias, as by a script that watches containers, leaves out the service's name.
    const nameless = networksWithoutName(before, now);
    for (const network of nameless) await disconnect(docker, now.Id, network);
    for (const [network, endpoint] of Object.entries(before.endpoints))
      if (!networksOf(now).includes(network) || nameless.includes(network)) await connect(docker, now.Id, network, endpoint);
  }
}

/** An earlier attempt may have started the guests that were asleep, and they would hold the network. */
async function stopGuests({ docker, plan }: Job): Promise<void> {
  for (const { id } of plan.guests.filter(({ isAsleep }) => isAsleep)) {
    const guest = await docker.call<Container>("GET", `/containers/${id}/json`);
    if (guest?.State.Running) await docker.call("POST", `/containers/${id}/stop`);
  }
}

/** Stops the containers, and saves their files. Returns the containers as they were then. */
async function stopAndSave(job: Job, interrupted?: AbortSignal): Promise<Present> {
  const { docker, plan, side } = job;
  const services = servicesOf(plan.containers);
  // The question may have been open for long, and on the way back the containers have run since.
  const lack = await lackOfSpace(docker, job.copiesFolder, [...(await presentContainers(job)).values()]);
  if (lack !== null) throw forbidden(`${lack}. ${SPACE_ADVICE}`);
  job.progress(`Stopping ${services.join(", ")}`);
  const isMoved = (one: Container): boolean => plan.networks.some(({ name }) => networksOf(one).includes(name));
  const attached = (await docker.containers()).filter(isMoved);
  await job.endSleep(attached);
  // The files aren't in the wanted state yet.
  await job.compose.run(plan[side].files.filter(exists), [...job.profiles, "stop", ...services]);
  await stopGuests(job);
  // Some may have fallen asleep meanwhile.
  await job.endSleep(attached);
  const stopped = await presentContainers(job);
  await saveLayers(job, stopped, interrupted);
  return stopped;
}

/** Leaves the containers stopped. It recreates nothing if nothing has changed yet. `interrupted` only ends the saving of files. */
export async function recreate(job: Job, interrupted?: AbortSignal): Promise<void> {
  const { docker, plan, side, progress } = job;
  const { name: project } = job.compose.invocation;
  await removeDuplicates(job);
  const live = await docker.networks();
  const wrong = live.filter(({ Id, Name }) => plan.networks.some(({ id, name }) => name === Name && (side === "to" || id !== Id)));
  const present = [...(await replicas(docker, project)).values()].flat();
  const ids = [...present, ...live].map(({ Id }) => Id);
  const isUntouched = side === "from" && [...plan.containers, ...plan.networks].every(({ id }) => id === "" || ids.includes(id));
  await removeSpareCopies(job.copiesFolder, present);
  const saved = isUntouched || plan.containers.length === 0 ? null : await stopAndSave(job, interrupted);
  for (const { Id, Name } of wrong) {
    progress(`Removing the network ${Name}`);
    await docker.call("DELETE", `/networks/${Id}`);
  }
  writeDraft(plan[side]);
  if (saved === null) return;
  // Without their networks, they can't start any more.
  await requireStillStopped(docker, saved);
  progress("Recreating the containers");
  await create(job);
  if (await restoreSubnets(docker, plan, side)) await create(job);
  await reconnectGuests(job);
  await complete(job);
  await restoreLayers(job, await presentContainers(job));
}

/** Starts the guests that were asleep, and returns warnings. */
export async function startGuests({ docker, plan }: Job): Promise<string[]> {
  const warnings: string[] = [];
  for (const { id, name } of plan.guests.filter(({ isAsleep }) => isAsleep)) {
    if ((await docker.call<Container>("GET", `/containers/${id}/json`))?.State.Running) continue;
    await docker.call("POST", `/containers/${id}/start`).catch((error: Error) => {
      warnings.push(`${name} was asleep, and doesn't start: ${error.message}`);
    });
  }
  return warnings;
}

/** How Compose says that a `post_start` hook has failed. Its container runs all the same. */
export const HOOK_FAILURE = / hook exited with status /;

/** Only the error of its start tells a refused container from a stopped one, so its successor on the way back needs that error too. */
async function repeatRefusedStarts(job: Job, signal: AbortSignal): Promise<void> {
  const all = await replicas(job.docker, job.compose.invocation.name);
  for (const [service, members] of Map.groupBy(job.plan.containers, (one) => one.service)) {
    const fresh = members
      .flatMap(({ replica, unstarted }) => (unstarted === "refused" && all.get(replica)?.[0]) || [])
      .filter(({ State }) => !State.Running && State.Error === "");
    if (fresh.length === 0) continue;
    if (needsCompose(job.config, service)) await up(job, members, ["--detach", "--no-recreate"], signal).catch(() => {});
    else for (const { Id } of fresh) await job.docker.call("POST", `/containers/${Id}/start`).catch(() => {});
  }
}

/** Starts what is to run. Returns Compose's errors, which only matter if the check finds something, or a hook has failed. */
export async function start(job: Job, signal: AbortSignal): Promise<string[]> {
  const errors = await startWanted(job, signal);
  if (job.side === "from") await repeatRefusedStarts(job, signal);
  return errors;
}

async function startWanted(job: Job, signal: AbortSignal): Promise<string[]> {
  const { docker, plan, config } = job;
  const running = startedOn(plan, job.side);
  if (running.length === 0) return [];
  job.progress(`Starting ${servicesOf(running).join(", ")}`);
  const errors = new Set<string>();
  const byCompose = (some: readonly Before[], limit: AbortSignal): Promise<unknown> =>
    up(job, some, ["--detach", "--no-recreate"], limit).catch((error: Error) => errors.add(error.message));
  // Compose keeps the order of depends_on, but can't leave out single replicas.
  const whole = running.filter(({ service }) => !plan.containers.some((one) => one.service === service && !running.includes(one)));
  for (const some of inStages(job, whole)) await byCompose(some, signal);
  // It also gives up on a service whose dependency is unhealthy, although both may have run like that.
  const all = await replicas(docker, job.compose.invocation.name);
  // But one that has never run mustn't overtake what it waits for, such as a migration.
  const due = running.filter((one) => one.unstarted !== "waiting" || !whole.includes(one));
  for (const [service, members] of Map.groupBy(inStages(job, due).flat(), (one) => one.service)) {
    // Docker 29 would start a container without its network after a failed start.
    const left = members.flatMap(({ replica }) => all.get(replica)?.[0] ?? []).filter(({ State }) => !State.Running && State.Error === "");
    if (left.length === 0) continue;
    // Alone, it waits for no dependency. The time may already be up, so its hooks get their own.
    if (needsCompose(config, service)) await byCompose(members, AbortSignal.timeout(HOOKS_MS));
    // The check finds the error in the container's state.
    else for (const { Id } of left) await docker.call("POST", `/containers/${Id}/start`).catch(() => {});
  }
  return [...errors];
}

/** Returns a warning for each stopped container that would lack a secret or config after `docker start`. */
export async function stoppedWarnings({ docker, compose, config, plan }: Job): Promise<string[]> {
  const all = await replicas(docker, compose.invocation.name);
  const warnings: string[] = [];
  for (const { name, replica, state } of plan.containers) {
    const now = all.get(replica)?.[0];
    const [missing] = state === "stopped" && now?.State.Status === "created" ? await missingSecrets(docker, config, now) : [];
    if (missing !== undefined)
      warnings.push(`${name} is stopped, and only gets ${missing.title} when Compose starts it: don't use \`docker start\` the first time`);
  }
  return warnings;
}
