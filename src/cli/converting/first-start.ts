// Gives a project that has no containers the drivers of the cluster's networks. A clone from git often lacks them, because they are in an
// override that git ignores. Its first `up` would then start a second database on Docker's bridge.
import { basename } from "node:path";
import type { PreviewShareResponse__Output } from "../../api/generated/weft/v1/PreviewShareResponse.ts";
import { notFound, WeftError } from "../../base/errors.ts";
import { type Drivers, dockerName, driversOf, networksIn, sameDrivers } from "../compose/config.ts";
import { Docker } from "../compose/docker.ts";
import { needsLastFile, writeDraft } from "../compose/drafts.ts";
import type { Setting } from "../compose/editing/set.ts";
import { targetsOf } from "../compose/targets.ts";
import type { Environment } from "../docker-programs.ts";
import { UsageError } from "../errors.ts";
import { openFiles, type ProjectFiles } from "../project-data/files.ts";
import { type PlannedNetwork, requestFor, startingServices } from "../project-data/request.ts";
import type { CliSession } from "../session.ts";
import { type Change, draftChange, NoConsent } from "./drivers/drafting.ts";
import { presentEdits } from "./drivers/edits.ts";
import { masqueradeSetting, type WantedDrivers, withDrivers } from "./drivers/settings.ts";
import { lastingNotes } from "./file-notes.ts";
import { explained } from "./membership.ts";
import { masqueradeObstacle, readConversion, recordConversion } from "./record.ts";
import { refusal } from "./refusal.ts";
import { driversFor, spans } from "./scope.ts";
import { needsCluster, type ShareOrder } from "./sharing.ts";
import { commandFor, plainWish } from "./wish.ts";

export interface Amended {
  /** The files that change. */
  readonly files: readonly string[];
  readonly lines: readonly string[];
  readonly warnings: readonly string[];
}

export const NOT_AMENDED: Amended = { files: [], lines: [], warnings: [] };

/** Throws if the folder has no Compose files, if they can't be read, or if they are another project's. */
async function filesHere(docker: Docker, { project, files }: ShareOrder, env: Environment): Promise<ProjectFiles> {
  const options = { name: files.length > 0 ? project : undefined, files, envFiles: [], profiles: [], services: [] };
  const found = await openFiles(docker, options, env);
  const { name } = found.compose.invocation;
  if (name !== project) throw notFound(`this folder has the project ${name}: run this in the project's folder, or name its files with -f`);
  return found;
}

/** Returns the networks that converting would give other drivers, by their keys. */
function convertible({ config }: ProjectFiles): Map<string, Drivers> {
  const own = [...networksIn(config)].filter(([, { external }]) => !external);
  const changed = own.map(([key, defined]) => [key, driversOf(defined), driversFor("cluster", driversOf(defined))] as const);
  return new Map(changed.flatMap(([key, from, to]) => (spans(to) && !sameDrivers(from, to) ? [[key, to]] : [])));
}

async function changeFor(
  session: CliSession,
  order: ShareOrder,
  { compose, config }: ProjectFiles,
  wanted: WantedDrivers,
  edits: string | undefined,
): Promise<Change> {
  const { env } = session.host;
  const { project } = order;
  const { invocation } = compose;
  const resolved = await compose.resolve([]);
  const needsOverride = invocation.chosenBy === "default" && invocation.files.length > 1 && (await needsLastFile(resolved));
  const { choices } = await targetsOf(invocation, { env, needsOverride, isMainShared: false, startedBy: null });
  const optional: Setting[] = [];
  for (const [key, defined] of networksIn(config)) {
    if (!wanted.has(key) || defined.internal) continue;
    const network = { project, name: dockerName(project, key, defined), isForCluster: true, isShared: true };
    if ((await masqueradeObstacle(session, network)) === null) optional.push(masqueradeSetting(key));
  }
  const drafting = { resolved, targets: choices, wanted, settings: [], optional, unmasqueraded: [] };
  return await draftChange({ ...drafting, edits: presentEdits(edits, invocation.files), mayEdit: async () => false }).catch((error) => {
    if (!(error instanceof NoConsent)) throw error;
    const editing = commandFor(project, { ...plainWish("cluster"), choice: "shared", files: invocation.files });
    throw refusal(
      { name: project },
      ["its files need Weft's drivers, and git tracks them"],
      ["To let Weft edit them, run this, and commit the change:", `  ${editing}`],
    );
  });
}

async function amend(
  session: CliSession,
  order: ShareOrder,
  sharing: PreviewShareResponse__Output,
  docker: Docker,
  files: ProjectFiles,
): Promise<Amended> {
  const { project, isDryRun } = order;
  const { compose, config } = files;
  const external = (await docker.networks()).flatMap(({ Name, IPAM }) => (IPAM.Driver === "weft" ? Name : []));
  const isSpanning = (one: PlannedNetwork): boolean => one.spans || (one.isExternal && external.includes(one.name));
  const present = (await startingServices(docker, files, [])).filter(({ sharesWith }) => sharesWith === "");
  const isApart = needsCluster(new Map(present.map(({ name, networks }) => [name, networks.some(isSpanning)])), sharing);
  const wanted = isApart ? convertible(files) : new Map<string, Drivers>();

  const planned = await startingServices(docker, { ...files, config: withDrivers(config, wanted) }, []);
  const question = { ...requestFor(project, planned, []), folder: compose.invocation.folder, shared: true };
  const preview = await session.client.call("project", "PreviewData", question);
  if (["waiting", "other"].includes(preview.membership)) throw explained(project, preview);
  if (wanted.size === 0) return NOT_AMENDED;

  const before = await readConversion(session, project);
  const change = await changeFor(session, order, files, wanted, before?.edits);
  const { path } = change.amendment!.target;
  if (!isDryRun) {
    writeDraft(change);
    const networks = [...wanted.keys()].map((key) => dockerName(project, key, networksIn(config).get(key)));
    await recordConversion(session, project, { networks, file: path, edits: JSON.stringify(change.edits), composeVersion: "" });
  }
  const added = `${basename(path)} gets Weft's drivers, so that the project's networks span the cluster.`;
  return { files: Object.keys(change.texts), lines: [added, ...lastingNotes({ change, compose })], warnings: [] };
}

/** Throws before it changes anything. The files may only arrive later, so without them there is just a warning. */
export async function amendBeforeStart(session: CliSession, order: ShareOrder, sharing: PreviewShareResponse__Output): Promise<Amended> {
  const { env } = session.host;
  let docker: Docker;
  let files: ProjectFiles;
  try {
    docker = await Docker.find(env);
    files = await filesHere(docker, order, env);
  } catch (error) {
    if (order.files.length > 0 || !(error instanceof WeftError || error instanceof UsageError)) throw error;
    const risk = "without `ipam: { driver: weft }`, the project would start with data of its own, and Weft couldn't check its files";
    return { ...NOT_AMENDED, warnings: [`${risk}, because ${error.message}`] };
  }
  return await amend(session, order, sharing, docker, files);
}
