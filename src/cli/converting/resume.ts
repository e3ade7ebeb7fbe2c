// Takes up a plan that was made earlier: by a run that was interrupted, or before the user was asked.
import { shellWord } from "../../base/shell-word.ts";
import type { Resolved } from "../compose/compose.ts";
import { otherImage } from "../compose/differences/differences.ts";
import { changedSecrets } from "../compose/differences/secrets.ts";
import { type Container, hasStarted, nameOf, networksOf, replicaOf } from "../compose/docker.ts";
import { exists, readAnyText } from "../compose/files.ts";
import { invocationFor, resolveProject } from "../compose/project.ts";
import { profileOptions } from "./active-profiles.ts";
import { givingUpLines } from "./giving-up.ts";
import { soleCopies } from "./layers/copies.ts";
import { digestOf, guestOf, type Plan, servicesOf } from "./plan.ts";
import type { Prepared } from "./prepare.ts";
import { lostVolume } from "./recreate.ts";
import { refusal } from "./refusal.ts";
import type { Request } from "./request.ts";
import { isAsleep } from "./sleepers.ts";

/** The files may be in either state of the plan. */
function readFiles({ project, env }: Request, { to, from }: Plan): Promise<Resolved> {
  const files = [...new Set([...from.files, ...to.files])].filter((path) => exists(path) || !(path in to.texts));
  return resolveProject(project, invocationFor(project, files, env), env);
}

/** Says what has happened since the plan was made, apart from its own steps. Null: nothing. */
async function changeSince({ docker, project }: Request, plan: Plan, { compose, config }: Resolved): Promise<string | null> {
  const isKnown = (path: string): boolean =>
    [plan.found, plan.to.texts, plan.from.texts].some((texts) => texts[path] === readAnyText(path));
  if (digestOf(config) !== plan.digest || !Object.keys(plan.found).every(isKnown)) return "its files or variables have changed";
  for (const before of plan.containers) {
    const now = project.containers.find((one) => replicaOf(one) === before.replica);
    if (now === undefined) return `${before.name} has been removed`;
    const change = lostVolume(before, now) ?? (await otherImage(docker, now));
    if (change !== null) return change;
  }
  const planned = project.containers.filter((one) => plan.containers.some(({ replica }) => replica === replicaOf(one)));
  const [secret] = (await changedSecrets(docker, compose, config, planned)).values();
  return secret?.what ?? null;
}

/** The user may take long to answer, and may even edit the files meanwhile. `request` has the project as it is now. */
export async function requireUnchanged(request: Request, { plan, compose }: Prepared): Promise<void> {
  const { project, wish, env } = request;
  const hasNewFile = wish.files.length === 0 && invocationFor(project, [], env).files.length > compose.invocation.files.length;
  const change = hasNewFile ? "its files or variables have changed" : await changeSince(request, plan, await readFiles(request, plan));
  if (change !== null) throw refusal(project, [`since the question, ${change}`], ["Run this command again."]);
}

/** Refuses early, because removing a network in use would only fail after the project has been stopped. Sleeping guests don't count. */
function requireFreeNetworks({ project }: Request, { networks, guests }: Plan): void {
  const wasAsleep = ({ Id }: Container): boolean => guests.some(({ id, isAsleep }) => id === Id && isAsleep);
  const isAttached = (one: Container): boolean => networks.some(({ name }) => networksOf(one).includes(name));
  const holders = project.others.filter((one) => one.State.Running && isAttached(one) && !wasAsleep(one)).map(nameOf);
  if (holders.length === 0) return;
  const advice = ["Stop them, run this command again, and then start them:", `  docker stop ${holders.map(shellWord).join(" ")}`];
  throw refusal(project, ["its conversion was interrupted, and other containers are now using its network"], advice);
}

/** Adds the containers that have joined the networks since the interruption. They only start again if they are reconnected. */
function withNewGuests({ project, facts }: Request, plan: Plan): Plan {
  // One that was created with a network's id can't move to its successor.
  const canMove = (one: Container): boolean =>
    plan.networks.some(({ id, name }) => networksOf(one).includes(name) && one.HostConfig.NetworkMode !== id);
  const joined = project.others.filter((one) => canMove(one) && !plan.guests.some(({ id }) => id === one.Id));
  const added = joined.map((one) => guestOf(one, plan.networks, isAsleep(facts.sleepers, one)));
  return { ...plan, guests: [...plan.guests, ...added] };
}

/** `path`: the plan's file. `copies`: the folder of saved files. Null: the plan is outdated, and all that it had stopped runs again. */
export async function resume(request: Request, plan: Plan, path: string, copies: string): Promise<Prepared | null> {
  const { project, wish } = request;
  const resolved = await readFiles(request, plan);
  const { compose, config } = resolved;
  const change = await changeSince(request, plan, resolved);
  const isUp = (replica: string): boolean => project.containers.some((one) => replicaOf(one) === replica && one.State.Running);
  const down = plan.containers.filter(({ state, replica }) => state !== "stopped" && !isUp(replica));
  const wantsMore = wish.goal === "cluster" && plan.goal !== "cluster";
  const saved = soleCopies(copies, project.containers).map(({ name }) => name);
  const waiting = plan.containers.filter(({ name }) => saved.includes(name));
  if (down.length === 0 && waiting.length === 0 && (change !== null || wantsMore)) return null;
  if (change === null) {
    requireFreeNetworks(request, plan);
    const profiles = profileOptions(project, resolved, servicesOf(plan.containers));
    const hasRun = (replica: string): boolean => project.containers.some((one) => replicaOf(one) === replica && hasStarted(one));
    const ranWithoutFiles = waiting.filter(({ replica }) => hasRun(replica)).map(({ name }) => name);
    return { compose, profiles, config, plan: withNewGuests(request, plan), scope: null, change: null, ranWithoutFiles };
  }
  const advice = [
    "Undo that change, and run this command again. Or start what was running, as your usual user and with your usual variables:",
    ...(await givingUpLines(request, resolved, { plan, down, path, copies })),
  ];
  throw refusal(project, [`its conversion was interrupted, and since then ${change}`], advice);
}
