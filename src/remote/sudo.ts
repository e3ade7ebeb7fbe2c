// On the host: a user who logs in from a laptop, and may not open the daemon's socket, runs the same command again with sudo. No password
// can be typed there, so sudo must allow it without one. If it doesn't, the error has the command that adds the rule.
import { type SpawnSyncReturns, spawn, spawnSync } from "node:child_process";
import { accessSync, constants, existsSync, realpathSync } from "node:fs";
import { hostname, constants as os, userInfo } from "node:os";
import { join, resolve } from "node:path";
import { ROOT } from "../base/paths.ts";
import { DEFAULT_SOCKET } from "../config/defaults.ts";
import { SshError } from "./errors.ts";

const OWN_PROGRAM = join(ROOT, "bin", "weft");
const INSTALLED_PROGRAM = "/usr/bin/weft";
const SIGNALLED = 128;

/** Returns the path of this Weft for sudoers and authorized_keys. */
export const programPath = (): string =>
  existsSync(INSTALLED_PROGRAM) && realpathSync(INSTALLED_PROGRAM) === realpathSync(OWN_PROGRAM) ? INSTALLED_PROGRAM : OWN_PROGRAM;

const sudoWords = (): string[] => ["-n", "--", programPath()];

/**
 * Returns the command that lets an account run Weft without a password. Grants need SETENV. sudo skips files with a dot in their
 * name, so the rule only applies after visudo has checked it. visudo can't write it: in sudo-rs 0.2.10, it ignores EDITOR for new files.
 */
export function allowCommand({ username, uid }: { readonly username: string; readonly uid: number }, program = programPath()): string {
  const user = /^[a-z_][\w.-]*$/.test(username) ? username : `#${uid}`;
  const rule = `${user} ALL=(root) NOPASSWD:SETENV: ${program.replace(/[\\ ,:=#]/g, "\\$&")}`;
  const file = `/etc/sudoers.d/weft-${/^[\w-]+$/.test(user) ? user : uid}`;
  const install = `f=${file}; cat >$f.new && chmod 440 $f.new && visudo -c -f $f.new && mv $f.new $f`;
  return `echo '${rule.replaceAll("'", "'\\''")}' | sudo sh -c '${install}'`;
}

/** Reports whether permissions keep this user from the socket. A socket that doesn't exist is no reason for sudo. */
export function isClosed(socketPath: string): boolean {
  try {
    accessSync(socketPath, constants.W_OK);
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EACCES";
  }
}

const trySudo = (): SpawnSyncReturns<string> =>
  spawnSync("sudo", [...sudoWords(), "--version"], { stdio: ["ignore", "ignore", "pipe"], encoding: "utf8" });

/** Reports whether sudo runs Weft for this user without a password. */
export const maySudo = (): boolean => trySudo().status === 0;

/** sudo's own refusal has the exit code 1, as many failures of the command have. So it is asked first. */
function checkSudo(socketPath: string): void {
  const { status, stderr, error } = trySudo();
  if (status === 0) return;
  // sudo has its own PATH.
  const noNode = /^weft needs Node [^;\n]*/m.exec(stderr ?? "")?.[0];
  if (noNode !== undefined) throw new SshError("failed", `with sudo, ${noNode}: install Node for all users, or Weft's Debian package`);
  const user = `${userInfo().username}@${hostname()}`;
  const lack = isClosed(socketPath) ? "may not use the daemon" : "may call the daemon, but this command needs root";
  if (error !== undefined) throw new SshError("refused", `${user} ${lack}, and sudo isn't installed: log in as root`);
  const remedy = `ask for a \`weft grant\`, or run this once on ${hostname()}, which makes the account as powerful as root`;
  throw new SshError("refused", `${user} ${lack}: ${remedy}: ${allowCommand(userInfo())}`);
}

/**
 * Returns null if this process should do the work itself. Otherwise runs `weft WORDS...` as root, with the same streams and socket, and
 * returns its exit code. Throws SshError if sudo refuses, for which the command line's exit code is 77.
 */
export async function rerunWithSudo(socketPath: string, words: readonly string[]): Promise<number | null> {
  return isClosed(socketPath) ? await rerunAsRoot(socketPath, words) : null;
}

/** The same for a command that needs root even if this user may open the socket. */
export async function rerunAsRoot(socketPath: string, words: readonly string[]): Promise<number | null> {
  if (process.getuid?.() === 0) return null;
  checkSudo(socketPath);
  // sudo drops WEFT_SOCKET.
  const socket = socketPath === DEFAULT_SOCKET ? [] : ["--socket", resolve(socketPath)];
  const child = spawn("sudo", [...sudoWords(), ...socket, ...words], { stdio: "inherit" });
  // A terminal sends these to the command too, which decides what follows.
  for (const signal of ["SIGINT", "SIGQUIT"] as const) process.on(signal, () => {});
  return await new Promise((done, fail) => {
    child.once("error", fail).once("exit", (code, signal) => done(code ?? SIGNALLED + os.signals[signal!]));
  });
}
