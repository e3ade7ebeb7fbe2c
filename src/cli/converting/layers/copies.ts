// The saved layers of a project's containers, in a folder beside the plan. Only its owner can open it, because they may have secrets.
//
// A copy is an archive, NAME.tar, and a record, NAME.json. The record appears after the archive is on the disk, and disappears before it.
// So after a crash, a copy is either whole or doesn't count.
import { createReadStream, existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, rmSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { z } from "zod";
import { cannotWrite, forbidden, unavailable, WeftError } from "../../../base/errors.ts";
import { replaceFile, syncFolder } from "../../../base/replace-file.ts";
import type { Container } from "../../compose/docker.ts";

const record = z.object({
  /** The container's name in the plan. */
  name: z.string(),
  /** The id of the container that had the files. */
  source: z.string(),
  /** The image's files that it had deleted. */
  deleted: z.array(z.string()).readonly(),
});

export type Copy = z.infer<typeof record>;

export const copiesFolder = (folder: string, project: string): string => join(folder, `.weft-convert-${project}.files`);
export const archivePath = (folder: string, name: string): string => join(folder, `${name}.tar`);
const recordPath = (folder: string, name: string): string => join(folder, `${name}.json`);

/** Writes a private file, which is whole once it has its name, also after a power cut. */
export async function writeDurably(path: string, content: string | AsyncIterable<Buffer>): Promise<void> {
  try {
    await replaceFile(path, content, { mode: 0o600, flush: true });
    await syncFolder(dirname(path));
  } catch (error) {
    throw error instanceof WeftError ? error : cannotWrite(path, error);
  }
}

/** Resolves once the copy would survive a power cut. */
export async function addCopy(folder: string, copy: Copy, archive: AsyncIterable<Buffer>): Promise<void> {
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  await syncFolder(dirname(folder));
  await writeDurably(archivePath(folder, copy.name), archive);
  await writeDurably(recordPath(folder, copy.name), JSON.stringify(copy));
}

export async function* readArchive(folder: string, name: string): AsyncGenerator<Buffer> {
  const path = archivePath(folder, name);
  try {
    yield* createReadStream(path);
  } catch (error) {
    throw unavailable(`cannot read ${path} (${(error as Error).message}): check that file and its disk`);
  }
}

/** A power cut doesn't bring it back. */
export async function removeCopy(folder: string, { name }: Copy): Promise<void> {
  rmSync(recordPath(folder, name));
  await syncFolder(folder);
  rmSync(archivePath(folder, name));
}

/** Throws if they can't be read, because they may be all that is left of the files. */
export function copiesIn(folder: string): Copy[] {
  try {
    const records = readdirSync(folder).filter((file) => file.endsWith(".json"));
    return records.map((file) => record.parse(JSON.parse(readFileSync(join(folder, file), "utf8"))));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ENOENT") return [];
    const remedy = code === "EACCES" ? "run this command with sudo" : "take what you need from its archives, and remove it";
    throw forbidden(`cannot read ${folder}, where an interrupted conversion has saved the containers' files: ${remedy}`);
  }
}

/** The copies whose containers are gone. Nothing else has their files. */
export const soleCopies = (folder: string, containers: readonly Container[]): Copy[] =>
  copiesIn(folder).filter(({ source }) => !containers.some(({ Id }) => Id === source));

/** All files but those of sole copies. They are half written, or may be older than their containers' files. */
function spareFiles(folder: string, containers: readonly Container[]): string[] {
  const needed = soleCopies(folder, containers).flatMap(({ name }) => [recordPath(folder, name), archivePath(folder, name)]);
  const files = existsSync(folder) ? readdirSync(folder).map((file) => join(folder, file)) : [];
  return files.filter((path) => !needed.includes(path));
}

export const spareBytes = (folder: string, containers: readonly Container[]): number =>
  spareFiles(folder, containers).reduce((sum, path) => sum + statSync(path).size, 0);

/** Leaves only the sole copies, and no folder if there are none. */
export async function removeSpareCopies(folder: string, containers: readonly Container[]): Promise<void> {
  if (!existsSync(folder)) return;
  // Each record comes before its archive.
  for (const path of spareFiles(folder, containers).sort()) rmSync(path);
  await syncFolder(folder);
  if (readdirSync(folder).length === 0) rmdirSync(folder);
}
