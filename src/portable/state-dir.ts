// The state directory of a portable daemon, which one daemon uses at a time. Node has no file locks, so each daemon listens on a socket of
// its own there, which stops answering however its process ends. It only starts if no other such socket answers.
//
// Each daemon listens before it looks. So of two that start together, at least one sees the other.
import { randomBytes } from "node:crypto";
import { existsSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { forbidden, unavailable, WeftError } from "../base/errors.ts";
import { makeStateDir, PORTABLE_MARK } from "../daemon/state-dir.ts";
import { STORE_FILE } from "../store/lmdb.ts";
import { closeServer, listenPrivately } from "./io/unix-socket.ts";

const LOCK = /^lock-[0-9a-f]{6}$/;

/** Only a refusal proves that nobody listens. A daemon that is stopped or busy may let connections fail in other ways. */
function isAbandoned(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path, () => {
      socket.destroy();
      resolve(false);
    });
    socket.on("error", ({ code }: NodeJS.ErrnoException) => resolve(code === "ECONNREFUSED" || code === "ENOENT"));
  });
}

/** Reports whether a daemon has used the directory and has ended, and no other has taken the lock. */
export async function hasDaemonEnded(stateDir: string): Promise<boolean> {
  // The mark is written when the first lock listens. So it is read first, or a daemon that is starting could seem to have ended.
  if (!existsSync(join(stateDir, PORTABLE_MARK))) return false;
  // A missing lock proves little: Node removes that of a terminated worker thread, but so may a cleaner. So the API's socket is asked too.
  const sockets = readdirSync(stateDir, { withFileTypes: true }).filter((entry) => entry.isSocket());
  return (await Promise.all(sockets.map(({ name }) => isAbandoned(join(stateDir, name))))).every(Boolean);
}

/** Creates the directory if necessary, and locks it. Returns a function that releases the lock. */
export async function lockPortableState(stateDir: string): Promise<() => Promise<void>> {
  makeStateDir(stateDir);
  const mark = join(stateDir, PORTABLE_MARK);
  if (!existsSync(mark) && existsSync(join(stateDir, STORE_FILE)))
    throw forbidden(`state directory ${stateDir} belongs to a Linux daemon: leave out --portable, or use another --state-dir`);
  const own = `lock-${randomBytes(3).toString("hex")}`;
  const server = createServer((socket) => socket.destroy());
  try {
    await listenPrivately(server, join(stateDir, own), "use a shorter --state-dir");
    for (const name of readdirSync(stateDir).filter((one) => LOCK.test(one) && one !== own)) {
      if (await isAbandoned(join(stateDir, name))) rmSync(join(stateDir, name), { force: true });
      else
        throw forbidden(
          `another weft daemon uses state directory ${stateDir}: stop it, or use another --state-dir and --socket (stateDir in a program)`,
        );
    }
    if (!existsSync(mark)) writeFileSync(mark, "This is the state directory of `weft daemon --portable`.\n");
  } catch (error) {
    await closeServer(server);
    if (error instanceof WeftError) throw error;
    const reason = (error as Error).message;
    throw unavailable(`cannot write in the state directory ${stateDir}: ${reason}; make it writable or use another --state-dir`);
  }
  return () => closeServer(server);
}
