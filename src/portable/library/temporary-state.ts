// The temporary state directory of an embedded host. It may hold a cluster's keys, so it also goes if the program never closes its host:
// when the process exits, or, if a signal has ended that, when the next host starts.
import { existsSync, lstatSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { atExit } from "../at-exit.ts";
import { wasLeftLocked } from "../state-dir.ts";

const FOLDER = /^weft-\w{6}$/;
/** Only folders with this file are ever removed. */
const MARK = "temporary";

const remove = (folder: string): void => rmSync(folder, { recursive: true, force: true });

async function removeAbandoned(): Promise<void> {
  for (const name of readdirSync(tmpdir()).filter((one) => FOLDER.test(one))) {
    const folder = join(tmpdir(), name);
    try {
      const found = lstatSync(folder);
      const isOurs = found.isDirectory() && found.uid === process.getuid?.() && existsSync(join(folder, MARK));
      if (isOurs && (await wasLeftLocked(folder))) remove(folder);
    } catch {
      // Its host, or another that is starting, has just removed it.
    }
  }
}

export async function temporaryState(): Promise<{ readonly folder: string; remove(): void }> {
  // The folder for temporary files needn't be readable.
  await removeAbandoned().catch(() => {});
  const folder = mkdtempSync(join(tmpdir(), "weft-"));
  writeFileSync(join(folder, MARK), "Weft removes this folder when its host has ended.\n");
  const withdraw = atExit(() => remove(folder));
  return {
    folder,
    remove() {
      withdraw();
      remove(folder);
    },
  };
}
