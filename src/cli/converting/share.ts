// The course of `weft project share`. It stores the choice, and also does what else the project needs to reach the cluster's:
//
//   the project on this host                      the command also
//   is on the cluster's networks                  does nothing
//   runs by itself, with files for the cluster    recreates the networks, as `apply` does
//   runs by itself, with other files              edits them and recreates the networks, as `convert --cluster` does
//   has no containers                             edits the files in the current folder, unless they are for the cluster
import type { DescribeProjectResponse__Output } from "../../api/generated/weft/v1/DescribeProjectResponse.ts";
import type { PreviewShareResponse__Output } from "../../api/generated/weft/v1/PreviewShareResponse.ts";
import { hasCode } from "../../base/errors.ts";
import { SERVES_HOST } from "../../base/platform.ts";
import { ifPreviousDaemon } from "../../previous-release/calls.ts";
import { driversOf, networksIn } from "../compose/config.ts";
import { Docker } from "../compose/docker.ts";
import { exists } from "../compose/files.ts";
import { findProject, invocationFor, resolveProject } from "../compose/project.ts";
import { UsageError } from "../errors.ts";
import type { CliSession } from "../session.ts";
import { convert } from "./convert.ts";
import { type Amended, amendBeforeStart, NOT_AMENDED } from "./first-start.ts";
import { planPath, readPlan } from "./plan.ts";
import { terminalOf } from "./questions.ts";
import { storeChoice } from "./record.ts";
import { refusal } from "./refusal.ts";
import { spans } from "./scope.ts";
import { needsCluster, type ShareOrder, sharingLines } from "./sharing.ts";
import { commandFor, type Goal, plainWish, type Wish } from "./wish.ts";

interface Shared {
  /** The files that change. */
  readonly files: readonly string[];
  /** The services whose containers are recreated. */
  readonly services: readonly string[];
  readonly text: string;
  readonly warnings: readonly string[];
}

type Sharing = PreviewShareResponse__Output;
type Layout = DescribeProjectResponse__Output;

/** Reports whether the project has a bridge or a Weft network of its own, where the cluster's project needs one that spans. */
function lacksDrivers(project: string, { services, networks }: Layout, sharing: Sharing): boolean {
  const isSpanning = (name: string): boolean => networks.some((one) => one.name === name && one.ipamDriver === "weft");
  const own = services.filter(({ name, sharesWith }) => name.startsWith(`${project}/`) && sharesWith === "");
  const spanning = new Map(own.map((one) => [one.name.slice(project.length + 1), one.networks.some(isSpanning)]));
  const canChange = networks.some(
    (one) => one.project === project && ["bridge", "weft"].includes(one.driver) && one.ipamDriver === "default",
  );
  return canChange && needsCluster(spanning, sharing);
}

/** Files that span the cluster may leave other networks on the bridge on purpose. If they can't be read, converting says why. */
async function goalFor(session: CliSession, { project: name, files }: ShareOrder): Promise<Goal> {
  const { env } = session.host;
  const project = await findProject(await Docker.find(env), name);
  try {
    const { config } = await resolveProject(project, invocationFor(project, files, env), env);
    return [...networksIn(config).values()].some((one) => spans(driversOf(one))) ? "files" : "cluster";
  } catch {
    return "cluster";
  }
}

/** Null: no network has to change. */
async function recreateNetworks(session: CliSession, order: ShareOrder, sharing: Sharing, layout: Layout): Promise<Shared | null> {
  const { project, files, mayAsk, isDryRun, timeoutMs } = order;
  const networks = sharing.hostOnlyNetworks.filter((name) => layout.networks.some((one) => one.name === name));
  const path = planPath(layout.start?.folder ?? "", project);
  const interrupted = exists(path) ? readPlan(path) : null;
  const isOwnPlan = interrupted?.choice === "shared";
  if (!isOwnPlan && networks.length === 0 && !lacksDrivers(project, layout, sharing)) return null;
  if (interrupted !== null && !isOwnPlan) {
    const finishing = commandFor(project, plainWish(interrupted.goal));
    throw refusal({ name: project }, ["another command was interrupted"], ["Finish that, and run this command again:", `  ${finishing}`]);
  }
  const goal = interrupted?.goal ?? (await goalFor(session, order));
  const mustAsk = mayAsk && !isDryRun && terminalOf(session) !== null;
  const wish: Wish = { goal, files, networks, mayRenumber: false, choice: "shared" };
  const { result, text, warnings } = await convert(session, {
    ...wish,
    project,
    mustAsk,
    isDryRun,
    timeoutMs,
    notes: sharingLines(sharing),
  });
  return { files: result.Files, services: result.Services, text, warnings };
}

/** Null: the daemon doesn't follow Docker, or Docker is down. */
function layoutOf({ client }: CliSession, name: string): Promise<Layout | null> {
  return client.call("project", "Describe", { name }).catch((error) => (hasCode(error, "FORBIDDEN") ? null : Promise.reject(error)));
}

/** For a command that can't reach the project's files. */
async function unedited({ remote }: CliSession, { project }: ShareOrder): Promise<Amended> {
  const remedy =
    remote === null ? "convert it by hand (docs/converting.md)" : `log in to ${remote.name}, and run this command in its folder`;
  const risk = `unless the files of project ${project} have \`ipam: { driver: weft }\`, it uses data of its own`;
  return { ...NOT_AMENDED, warnings: [`${risk}: to add that, ${remedy}`] };
}

async function carryOut(session: CliSession, order: ShareOrder, sharing: Sharing | null): Promise<Shared> {
  const { project, files, isDryRun } = order;
  const canEdit = session.remote === null && !SERVES_HOST && process.platform === "linux";
  if (!canEdit && files.length > 0) throw new UsageError("-f needs the project's files: log in to its host, and run this command there");
  const store = async (): Promise<string[]> => (isDryRun ? [] : await storeChoice(session, project, "shared"));
  if (sharing === null) return { files: [], services: [], text: "", warnings: await store() };

  const layout = await layoutOf(session, project);
  const hasContainers = layout?.services.some(({ name }) => name.startsWith(`${project}/`));
  const recreated = canEdit && hasContainers ? await recreateNetworks(session, order, sharing, layout!) : null;
  if (recreated !== null) return recreated;
  const mayLackDrivers = hasContainers ? lacksDrivers(project, layout!, sharing) : layout !== null && sharing.hosts.length > 0;
  const amend = canEdit ? amendBeforeStart : unedited;
  const amendment = mayLackDrivers ? await amend(session, order, sharing) : NOT_AMENDED;
  const warnings = [...amendment.warnings, ...(await store())];
  const text = [...sharingLines(sharing), ...amendment.lines].map((line) => `${line}\n`).join("");
  return { files: amendment.files, services: [], text, warnings };
}

/** Throws before it changes anything, or after it has gone back. */
export async function share(session: CliSession, order: ShareOrder): Promise<void> {
  const { project, isDryRun } = order;
  const previewing = session.client.call("project", "PreviewShare", { name: project });
  const sharing = await (isDryRun ? previewing : previewing.catch(ifPreviousDaemon));
  const { files, services, text, warnings } = await carryOut(session, order, sharing);
  const result = {
    Project: project,
    Sharing: "shared",
    Spares: (sharing?.spares ?? []).map((one) => ({ Service: one.service, Owner: one.owner, UnusedPath: one.unusedPath })),
    Files: files,
    Services: services,
  };
  session.printObject(result, () => `${text}Project ${project} ${isDryRun ? "would be" : "is"} shared on this host.\n`);
  session.reportWarnings(warnings);
}
