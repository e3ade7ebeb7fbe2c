// Caches that several processes may ask for at the same time, such as two test files.
import { chmodSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { dirname } from "node:path";

/**
 * Makes a folder unless it exists, and returns it. `fill` works under another name, so nobody sees half of the folder, not even after an
 * interrupted run. If two callers make it at once, the first to finish wins.
 * @param {string} folder @param {(made: string) => Promise<unknown>} fill
 */
export async function makeOnce(folder, fill) {
  if (existsSync(folder)) return folder;
  mkdirSync(dirname(folder), { recursive: true });
  const made = mkdtempSync(`${folder}.new-`);
  try {
    chmodSync(made, 0o755);
    await fill(made);
    try {
      renameSync(made, folder);
    } catch (error) {
      if (!existsSync(folder)) throw error;
    }
  } finally {
    rmSync(made, { recursive: true, force: true });
  }
  return folder;
}
