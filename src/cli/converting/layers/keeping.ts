// Keeps the files outside volumes while Compose replaces a project's containers: saves them before, and restores them afterwards.
//
// A replica's files are those of its present container, unless that still waits for a sole copy. So on the way back, the files of the new
// container win. Its volumes don't go back either, and clients may have stored something in it.
import { dirname, join } from "node:path";
import { forbidden, unavailable } from "../../../base/errors.ts";
import { shortId, someOf } from "../../../base/text.ts";
import type { Config } from "../../compose/config.ts";
import { copiedSecretsOf } from "../../compose/differences/secrets.ts";
import { type Container, type Docker, hasStarted, nameOf, serviceOf } from "../../compose/docker.ts";
import { type Environment, runProgram } from "../../docker-programs.ts";
import { addCopy, copiesIn, readArchive, removeCopy, removeSpareCopies, soleCopies, writeDurably } from "./copies.ts";
import { layerOf, readLayer, writeLayer } from "./layer.ts";
import { mayBeHole, requireSpaceFor, requireSpaceForHoles, sizeText } from "./space.ts";

export interface Keeper {
  readonly docker: Docker;
  readonly config: Config;
  readonly env: Environment;
  /** See copies.ts. */
  readonly copiesFolder: string;
  /** Tells the user what happens next. */
  progress(text: string): void;
  warn(text: string): void;
}

/** The present containers, by their names in the plan. */
export type Present = ReadonlyMap<string, Container>;

const PROGRESS_MS = 5000;

/** Passes the chunks on, and says from time to time how far it has got. */
async function* withProgress({ progress }: Keeper, chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let bytes = 0;
  const report = (): void => progress(bytes === 0 ? "  waiting for Docker to send the files" : `  ${sizeText(bytes)} so far`);
  using _timer = setInterval(report, PROGRESS_MS);
  for await (const chunk of chunks) {
    bytes += chunk.length;
    yield chunk;
  }
}

/** Call this with stopped containers, and without spare copies. Afterwards, removing them loses no file. */
export async function saveLayers(keeper: Keeper, present: Present, interrupted?: AbortSignal): Promise<void> {
  const { docker, config, copiesFolder: folder } = keeper;
  const waiting = soleCopies(folder, [...present.values()]).map(({ name }) => name);
  let holeBytes = 0;
  async function* watched(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const chunk of withProgress(keeper, chunks)) {
      if (interrupted?.aborted) throw forbidden("it was interrupted");
      if (mayBeHole(chunk)) holeBytes += chunk.length;
      yield chunk;
    }
  }
  for (const [name, container] of present) {
    // It has nothing but the image's files, or a part of its copy.
    if (waiting.includes(name) && !hasStarted(container)) continue;
    const secrets = copiedSecretsOf(config, serviceOf(container)).map(({ path }) => path);
    const layer = await layerOf(docker, container, secrets);
    if (layer === null) continue;
    keeper.progress(`Saving the files of ${name}`);
    const archive = watched(
      readLayer(docker, container, layer, ({ path, contentBytes }) => requireSpaceFor(`${name}:${path}`, contentBytes, dirname(folder))),
    );
    if (waiting.includes(name)) await setAside(keeper, name, container, archive);
    else await addCopy(folder, { name, source: container.Id, deleted: layer.deleted }, archive);
  }
  await requireSpaceForHoles(docker, holeBytes);
}

/** After a crash, somebody has started a container that still lacked its files. Mixing the two sets could corrupt a database. */
async function setAside({ copiesFolder, warn }: Keeper, name: string, { Id }: Container, archive: AsyncIterable<Buffer>): Promise<void> {
  const path = join(dirname(copiesFolder), `${name}-${shortId(Id)}.tar`);
  await writeDurably(path, archive);
  warn(
    `${name} has run without its files since the interruption, and what it has written meanwhile is now in ${path}: take what you need, and remove that archive`,
  );
}

/** Throws if a container has run since `present` was read, as by a cron job. Its copy would lack what it has written. */
export async function requireStillStopped(docker: Docker, present: Present): Promise<void> {
  for (const before of present.values()) {
    const now = await docker.call<Container>("GET", `/containers/${before.Id}/json`);
    if (before.State.Running || (now !== null && now.State.StartedAt !== before.State.StartedAt))
      throw forbidden(
        `something has started ${nameOf(before)} while its files were saved: keep that from happening, and run this command again`,
      );
  }
}

/** Docker doesn't flush what it unpacks, and only root could name its disk to `sync`. */
async function flushDisks(env: Environment): Promise<void> {
  const { code, stderr } = await runProgram(["sync"], { env });
  if (code !== 0) throw unavailable(`cannot run sync (${stderr.trim()}): check the host's disks, and your PATH`);
}

/** Call this with new containers that have never run. The copies are gone before those start, so no app sees another's files. */
export async function restoreLayers(keeper: Keeper, present: Present): Promise<void> {
  const { docker, copiesFolder: folder } = keeper;
  const copies = copiesIn(folder);
  for (const { name, source, deleted } of copies) {
    const container = present.get(name);
    if (container === undefined || container.Id === source) throw forbidden(`Compose hasn't created ${name} again`);
    keeper.progress(`Copying the saved files to ${name}`);
    const left = await writeLayer(docker, container, withProgress(keeper, readArchive(folder, name)), deleted);
    if (left.length > 0) keeper.warn(`${name} had deleted ${someOf(left)} of its image, but Docker keeps that in the new container`);
  }
  if (copies.length > 0) await flushDisks(keeper.env);
  for (const copy of copies) await removeCopy(folder, copy);
  await removeSpareCopies(folder, []);
}
