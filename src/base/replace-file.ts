// Replaces a file by writing a draft beside it and renaming that. Readers, a crash and a full disk leave the old file or the new one.
//
// No symbolic link is followed, at the path or at the draft, because root also writes into folders that others can change. The package
// write-file-atomic follows links, installs signal handlers in the library's app, and leaves a draft with a new name at each kill.
import { closeSync, fsyncSync, linkSync, openSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { open, rename, rm, writeFile } from "node:fs/promises";
import { orNull } from "./errors.ts";

export interface ReplaceOptions {
  /** The umask applies. */
  readonly mode?: number | undefined;
  /** A power cut leaves a whole file, too. It may be the old one until the folder is synced. */
  readonly flush?: boolean;
  /** The draft's path. Processes that may write at the same time need different ones. */
  readonly draft?: string;
  /** Sets the draft's owner or exact mode, before it gets its name. */
  readonly prepare?: (fd: number) => void;
  /** Fails with EEXIST instead of replacing a file. */
  readonly exclusive?: boolean;
}

export const draftOf = (path: string): string => `${path}.new`;

/** Throws Node's error, and then leaves the old file and no draft. */
export function replaceFileSync(path: string, content: string | Uint8Array, options: ReplaceOptions = {}): void {
  const { mode, flush, draft = draftOf(path), prepare, exclusive } = options;
  const removeDraft = (): void => rmSync(draft, { force: true });
  // One that a crash has left would keep its mode.
  removeDraft();
  const fd = openSync(draft, "wx", mode);
  try {
    try {
      writeFileSync(fd, content);
      prepare?.(fd);
      if (flush) fsyncSync(fd);
    } finally {
      closeSync(fd);
    }
    if (exclusive) linkSync(draft, path);
    else renameSync(draft, path);
  } catch (error) {
    orNull(removeDraft);
    throw error;
  }
  if (exclusive) removeDraft();
}

/** The same on Node's threads, for large files. */
export async function replaceFile(
  path: string,
  content: string | Uint8Array | AsyncIterable<Uint8Array>,
  options: Pick<ReplaceOptions, "mode" | "flush"> = {},
): Promise<void> {
  const draft = draftOf(path);
  await rm(draft, { force: true });
  try {
    await writeFile(draft, content, { ...options, flag: "wx" });
    await rename(draft, path);
  } catch (error) {
    await rm(draft, { force: true }).catch(() => {});
    throw error;
  }
}

/** Resolves when the folder's new and removed names would survive a power cut. Windows can't do that. */
export async function syncFolder(path: string): Promise<void> {
  const folder = await open(path);
  await folder.sync().finally(() => folder.close());
}
