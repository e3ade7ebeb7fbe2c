// Reads a secret that an option names by its file, so it is neither in the shell's history nor in the list of processes.

import { open } from "node:fs/promises";
import { whyUnreadable } from "../base/file-errors.ts";
import { consumeUpTo } from "../base/limited-input.ts";
import { render } from "../base/phrase.ts";
import { callersPath } from "./callers-files.ts";
import { UsageError } from "./errors.ts";
import type { CliSession } from "./session.ts";
import { textIn } from "./text-file.ts";

const BYTES_MAX = 64 * 1024;
/** The permissions of users other than the file's owner. */
const OTHERS = 0o077;

/** Names the file in messages. */
export const sourceOf = (path: string): string => (path === "-" ? "standard input" : path);

/** Warns if other users can read the file too. `path`: "-" for standard input. `what`: "keys", for messages. Throws UsageError. */
export async function readSecretFile(session: CliSession, flag: string, path: string, what: string): Promise<Buffer> {
  const bytes = path === "-" ? await session.host.readInput(BYTES_MAX) : await readPrivate(session, flag, path, what);
  const source = sourceOf(path);
  if (bytes === null) throw new UsageError(`${flag}: ${source} has more than ${BYTES_MAX} bytes, which is too large for the ${what}`);
  if (bytes.length === 0) throw new UsageError(`${flag}: ${source} is empty`);
  return bytes;
}

/** Like `readSecretFile`, and also throws if the file isn't UTF-8. */
export async function readSecretText(session: CliSession, flag: string, path: string, what: string): Promise<string> {
  return textIn(`${flag}: ${sourceOf(path)}`, await readSecretFile(session, flag, path, what));
}

async function readPrivate(session: CliSession, flag: string, path: string, what: string): Promise<Buffer | null> {
  try {
    await using file = await open(callersPath(path), "r");
    const { mode } = await file.stat();
    // Windows has no such modes.
    if ((mode & OTHERS) !== 0 && process.platform !== "win32")
      session.report(
        `warning: ${path} has mode 0${(mode & 0o777).toString(8)}: other users of this host can read the ${what}; run chmod 600 ${path}`,
      );
    return await consumeUpTo(file.createReadStream({ autoClose: false }), BYTES_MAX);
  } catch (error) {
    throw new UsageError(`${flag}: cannot read ${path}: ${render(whyUnreadable(error))}`);
  }
}
