// The state directory of a portable daemon, which one daemon uses at a time. Node has no file locks, so each daemon listens on a socket of
// its own there, which stops answering however its process ends. It only starts if no other such socket answers.
//
// Each daemon listens before it looks. So of two that start together, at least one sees the other.
import { randomBytes } from "node:crypto";
import { existsSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { forbidden, orNull, unavailable, WeftError } from "../base/errors.ts";
import { makeStateDir, PORTABLE_MARK } from "../daemon/state-dir.ts";
import { STORE_FILE } from "../store/lmdb.ts";
import type { ChannelListener } from "../system/channels/channel.ts";
import { requirePrivate } from "../system/folders.ts";
import { channels } from "../system/local-channel.ts";
import { forgetOwner, mayOwnerRun, noteOwner } from "../system/processes.ts";

const SETTING = "--state-dir (stateDir in a program)";
const LOCK = /^lock-[0-9a-f]{6}$/;

const isAbandoned = async (path: string): Promise<boolean> => (await channels.isAbandoned(path)) && !mayOwnerRun(path);

/** Reports whether a daemon has used the directory and has ended, and no other has taken the lock. */
export async function hasDaemonEnded(stateDir: string): Promise<boolean> {
  // The mark is written when the first lock listens. So it is read first, or a daemon that is starting could seem to have ended.
  if (!existsSync(join(stateDir, PORTABLE_MARK))) return false;
  // A missing lock proves little: Node removes that of a terminated worker thread, but so may a cleaner. So the API's socket is asked too.
  const paths = readdirSync(stateDir).map((name) => join(stateDir, name));
  return (await Promise.all(paths.filter(channels.exists).map(isAbandoned))).every(Boolean);
}

/** Creates the directory if necessary, and locks it. Returns a function that releases the lock. */
export async function lockPortableState(stateDir: string): Promise<() => Promise<void>> {
  requirePrivate(stateDir, SETTING);
  makeStateDir(stateDir);
  const mark = join(stateDir, PORTABLE_MARK);
  if (!existsSync(mark) && existsSync(join(stateDir, STORE_FILE)))
    throw forbidden(`state directory ${stateDir} belongs to a Linux daemon: leave out --portable, or use another --state-dir`);
  const own = `lock-${randomBytes(3).toString("hex")}`;
  const ownPath = join(stateDir, own);
  channels.checkPath(ownPath, SETTING);
  let listener: ChannelListener | undefined;
  const release = async (): Promise<void> => {
    await listener?.close();
    orNull(() => forgetOwner(ownPath));
  };
  try {
    noteOwner(ownPath);
    listener = await channels.listen(ownPath, (socket) => socket.destroy());
    for (const name of readdirSync(stateDir).filter((one) => LOCK.test(one) && one !== own)) {
      const other = join(stateDir, name);
      if (!(await isAbandoned(other)))
        throw forbidden(
          `another weft daemon uses state directory ${stateDir}: stop it, or use another --state-dir and --socket (stateDir in a program)`,
        );
      rmSync(other, { force: true });
      forgetOwner(other);
    }
    if (!existsSync(mark)) writeFileSync(mark, "This is the state directory of `weft daemon --portable`.\n");
  } catch (error) {
    await release();
    if (error instanceof WeftError) throw error;
    const reason = (error as Error).message;
    throw unavailable(`cannot write in the state directory ${stateDir}: ${reason}; make it writable or use another --state-dir`);
  }
  return release;
}
