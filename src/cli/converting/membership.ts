// Refuses a change after which the daemon wouldn't start the project on the cluster's networks. If only the choice between sharing and
// separating is missing, a user in a terminal is asked for it.
import type { PreviewDataResponse__Output } from "../../api/generated/weft/v1/PreviewDataResponse.ts";
import type { PreviewShareResponse__Output } from "../../api/generated/weft/v1/PreviewShareResponse.ts";
import { forbidden, hasCode } from "../../base/errors.ts";
import { shellWord } from "../../base/shell-word.ts";
import { someOf } from "../../base/text.ts";
import { ifPreviousDaemon } from "../../previous-release/calls.ts";
import { ID_LABEL } from "../../records/project-ids.ts";
import type { Resolved } from "../compose/compose.ts";
import { type Container, serviceOf } from "../compose/docker.ts";
import { otherServices, type PlannedNetwork, requestFor, startingServices } from "../project-data/request.ts";
import { withDrivers } from "./drivers/settings.ts";
import type { Ask } from "./questions.ts";
import { refusal } from "./refusal.ts";
import type { Request } from "./request.ts";
import { type Scope, willRun } from "./scope.ts";
import { sharingLines } from "./sharing.ts";
import type { Wish } from "./wish.ts";

/** The plan must be made again, with the user's choice. */
export class Undecided extends Error {
  /** Returns the wish with that choice. Throws without an answer. */
  readonly askUser: () => Promise<Wish>;

  constructor(askUser: () => Promise<Wish>) {
    super();
    this.askUser = askUser;
  }
}

const isTaken = ({ hosts }: PreviewShareResponse__Output): string =>
  `the cluster already has a project with this name${hosts.length > 0 ? `, on ${someOf(hosts)}` : ""}`;

function choiceRefusal({ project }: Request, sharing: PreviewShareResponse__Output): Error {
  const name = shellWord(project.name);
  const advice = [
    ...sharingLines(sharing),
    "If both are one project, run:",
    `  weft project share ${name}`,
    "If this one is to keep its own data, run this, and then this command again:",
    `  weft project separate ${name}`,
  ];
  return refusal(project, [isTaken(sharing)], advice);
}

async function chosenWish(request: Request, ask: Ask, sharing: PreviewShareResponse__Output): Promise<Wish> {
  const { project, wish } = request;
  const question = [
    `Project ${project.name} needs a choice, because ${isTaken(sharing)}.`,
    ...sharingLines(sharing),
    "If you separate it, it keeps using its own data.",
    "Share or separate? [share/separate] ",
  ];
  const answer = await ask(question.join("\n"));
  if (answer === "separate") return { ...wish, choice: "separate" };
  if (answer !== "share") throw choiceRefusal(request, sharing);
  return { ...wish, choice: "shared", networks: [...new Set([...wish.networks, ...sharing.hostOnlyNetworks])] };
}

/** Returns a refusal with the daemon's explanation. */
export function explained(project: string, { membership, explanation, clusterId }: PreviewDataResponse__Output): Error {
  const edit = clusterId === "" ? `remove the label ${ID_LABEL} from its files` : `set ${ID_LABEL} to ${clusterId} in its files`;
  const advice = membership === "other" ? [`To make them one, ${edit}, and run this command again.`] : [];
  return forbidden([`project ${project} stays as it is.`, explanation, ...advice].join("\n"));
}

/** The daemon shares no project whose containers still have another id, although its files have the cluster's by now. */
function whileOther({ project }: Request, error: unknown): null {
  if (!hasCode(error, "FORBIDDEN")) return ifPreviousDaemon(error);
  const name = shellWord(project.name);
  const advice = `Run \`weft project separate ${name}\`, and this command again. If both are one project, then run \`weft project share ${name}\`.`;
  throw refusal(project, ["it is about to lose the id that keeps it apart from the cluster's project"], [advice]);
}

/** Returns what to throw if the containers wouldn't start. */
async function whileWaiting(request: Request, preview: PreviewDataResponse__Output): Promise<Error> {
  const { project, wish, ask } = request;
  // --undo takes the project off the cluster, so it offers no sharing.
  const mayChoose = wish.choice === undefined && wish.goal !== "bridge";
  const sharing = mayChoose ? await request.previewShare().catch((error) => whileOther(request, error)) : null;
  if (sharing === null || sharing.membership === "member") return explained(project.name, preview);
  return ask === null ? choiceRefusal(request, sharing) : new Undecided(() => chosenWish(request, ask, sharing));
}

/** Null: none of the containers will be on a network that may be the cluster's. */
async function previewFor(
  request: Request,
  { compose, config }: Resolved,
  scope: Scope,
  containers: readonly Container[],
): Promise<PreviewDataResponse__Output | null> {
  const { docker, project, wish } = request;
  const servicesOf = (some: readonly Container[]): string[] => [...new Set(some.map(serviceOf))].filter((name) => name in config.services);
  const named = servicesOf(containers);
  if (named.length === 0) return null;
  const planned = withDrivers(config, new Map(scope.networks.map(({ key, to }) => [key, to])));
  const files = { compose, config: planned, activeProfiles: [], withContainers: servicesOf(project.containers) };
  const services = await startingServices(docker, files, named);
  const maySpan = ({ name, isExternal, spans }: PlannedNetwork): boolean =>
    spans || (isExternal && project.networks.some(({ Name, Driver }) => Name === name && Driver === "weft"));
  if (!services.some(({ networks }) => networks.some(maySpan))) return null;
  const question = {
    ...requestFor(project.name, services, await otherServices(docker, files, services)),
    folder: compose.invocation.folder,
  };
  const preview = await request.previewData({ ...question, shared: wish.choice === "shared" }).catch((error) => {
    throw hasCode(error, "INVALID_ARGUMENT") ? refusal(project, ["a setting is wrong"], [(error as Error).message]) : error;
  });
  // Only the second answer takes a member's containers for new ones, and its host-only networks for the cluster's.
  const isMember = wish.choice === undefined && ["member", "local"].includes(preview.membership);
  return isMember ? await request.previewData({ ...question, shared: true }) : preview;
}

/** Throws a refusal, or Undecided. Reports whether the host is a part of the cluster's project, both now and afterwards. */
export async function requireMembership(request: Request, resolved: Resolved, scope: Scope): Promise<boolean> {
  const { project, wish, facts } = request;
  if (wish.choice === "separate") return false;
  // --cluster mustn't call a project converted whose networks stay on this host.
  const preview = await previewFor(request, resolved, scope, wish.goal === "cluster" ? project.containers : scope.containers);
  if (preview === null) return true;
  const { membership, services } = preview;
  if (membership === "waiting") throw await whileWaiting(request, preview);
  const starting = scope.containers.filter((one) => willRun(facts, scope, one)).map(serviceOf);
  // A member's containers from before an upgrade pass their rules on.
  const isExempt = (name: string): boolean =>
    wish.choice === undefined && facts.layout.services.some((one) => one.name === `${project.name}/${name}` && one.hasOlderRules);
  const wouldIdle = services.some(({ name, role }) => role === "idle" && starting.includes(name) && !isExempt(name));
  if (wouldIdle || (wish.choice === "shared" && membership === "other")) throw explained(project.name, preview);
  return wish.choice === undefined && !["separate", "other"].includes(membership);
}
