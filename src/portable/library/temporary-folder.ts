// The private folder of an embedded host without `stateDir`. It only has sockets, because the state is in memory. It also goes if the
// program never closes its host: when the process exits, or when the next host starts, after a signal or a worker's `terminate()`.
import { existsSync, lstatSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { devNull } from "node:os";
import { join } from "node:path";
import { ownUid, temporaryFiles } from "../../system/folders.ts";
import { atExit } from "../at-exit.ts";
import { hasDaemonEnded } from "../state-dir.ts";

const FOLDER = /^weft-\w{6}$/;
/** Only folders with this file are ever removed. */
const MARK = "temporary";

const remove = (folder: string): void => rmSync(folder, { recursive: true, force: true });

async function removeAbandoned(): Promise<void> {
  for (const name of readdirSync(temporaryFiles()).filter((one) => FOLDER.test(one))) {
    const folder = join(temporaryFiles(), name);
    try {
      const found = lstatSync(folder);
      const isOurs = found.isDirectory() && found.uid === ownUid() && existsSync(join(folder, MARK));
      if (isOurs && (await hasDaemonEnded(folder))) remove(folder);
    } catch {
      // Its host, or another that is starting, has just removed it.
    }
  }
}

function makeFolder(): string {
  const folder = mkdtempSync(join(temporaryFiles(), "weft-"));
  try {
    writeFileSync(join(folder, MARK), "Weft removes this folder when its host has ended.\n");
  } catch (error) {
    remove(folder);
    throw error;
  }
  return folder;
}

export type HostFolder = {
  readonly folder: string;
  /** Why the folder couldn't be created. Absent: it exists. */
  readonly whyMissing?: string;
  remove(): void;
};

/** Never rejects, because a host can work without the folder. */
export async function temporaryFolder(): Promise<HostFolder> {
  // The folder for temporary files needn't be readable.
  await removeAbandoned().catch(() => {});
  let folder: string;
  try {
    folder = makeFolder();
  } catch (error) {
    const whyMissing = `no folder can be created in ${temporaryFiles()} (${(error as NodeJS.ErrnoException).code})`;
    // Nothing can exist below this path.
    return { folder: join(devNull, "weft"), whyMissing, remove() {} };
  }
  const withdraw = atExit(() => remove(folder));
  return {
    folder,
    remove() {
      withdraw();
      remove(folder);
    },
  };
}
