// What -H and WEFT_HOST mean for a command, on the laptop and on the host.
import { unavailable, WeftError } from "../base/errors.ts";
import { IS_CLIENT_PACKAGE } from "../config/defaults.ts";
import { chosenHost, HOST_VARIABLE, type SshHost } from "../remote/host.ts";
import type { Streams } from "../remote/run-there.ts";
import { IS_LINUX } from "../system/name.ts";
import { UsageError } from "./errors.ts";
import { lacksRoot, needsRootError, type RootNeed } from "./needs-root.ts";
import type { CliSession, GlobalOptions } from "./session.ts";

/**
 * - `api`: runs here, and calls the host's daemon. It must not send the daemon paths or process ids of this computer.
 * - `there`: needs the host's files or processes, so the whole command line runs there.
 * - `own`: runs here, and uses `session.remote` itself.
 * - `ignored`: has nothing to do with another host, or is what runs on it. -H is refused, and WEFT_HOST has no effect.
 * - `refused`: the same, but a user might think that it acts on the host. So WEFT_HOST is refused, too.
 */
export type RemoteUse = "api" | "there" | "own" | "ignored" | "refused";

/** Returns the host that the command uses; null: this computer. Throws UsageError. */
export function remoteOf(
  command: string,
  use: RemoteUse,
  { host, overSsh }: GlobalOptions,
  env: Readonly<Record<string, string | undefined>>,
): SshHost | null {
  if (overSsh || (use === "ignored" && host === undefined)) return null;
  let remote: SshHost | null;
  try {
    remote = chosenHost(host, env);
  } catch (error) {
    throw error instanceof WeftError ? new UsageError(error.message) : error;
  }
  if (remote === null || (use !== "ignored" && use !== "refused")) return remote;
  const remedy = host === undefined ? `unset ${HOST_VARIABLE}` : "leave out -H";
  throw new UsageError(`weft ${command} only works on this computer: ${remedy}, or log in to ${remote.name} and run it there`);
}

export const NEEDS_LINUX = "this command needs Linux's network namespaces: name a Linux host with -H or WEFT_HOST";

/** Throws unless this installation can run the daemon and programs in sandboxes. `elsewhere`: the error on other systems. */
export function requireWholeWeft(elsewhere = NEEDS_LINUX): void {
  if (!IS_LINUX) throw unavailable(elsewhere);
  requireDaemon();
}

/** The same for `weft daemon` and `weft gvproxy`. */
export function requireLinuxDaemon(): void {
  requireDaemon();
  requireWholeWeft("this needs the Linux daemon: on this system, only `weft daemon --portable` runs");
}

/** Throws unless this installation can run a portable daemon. */
export function requireDaemon(): void {
  if (IS_CLIENT_PACKAGE)
    throw unavailable(
      "the package weft-cli has no daemon and starts no programs: install the package weft, or name a host that has it, with -H or WEFT_HOST",
    );
}

/**
 * For a command that needs the host itself: runs it on the other host, or as root for a laptop's user. Returns its exit code, or null if
 * this process has to do the work. `root`: why the socket isn't enough for the command.
 */
export async function runElsewhere(
  session: CliSession,
  streams: Streams,
  words = session.host.words,
  root?: { readonly need: RootNeed; readonly command: string },
): Promise<number | null> {
  const { host, remote } = session;
  if (remote !== null) {
    const { runThere } = await import("../remote/run-there.ts");
    return await runThere(remote, words, streams, session.sshOptions);
  }
  // Other commands also work with a portable daemon.
  if (root === undefined) requireDaemon();
  else requireWholeWeft();
  const isLacking = root !== undefined && lacksRoot(root.need, session.socketPath);
  if (!session.options.overSsh) {
    if (!isLacking) return null;
    // With sudo, the user's program would run as root, and without the user's variables. That is for the user to decide.
    const sudo = root.need === "reads" ? await import("../remote/sudo.ts") : null;
    if (!sudo?.maySudo()) throw needsRootError(root.need, root.command);
    return await sudo.rerunAsRoot(session.socketPath, words);
  }
  const [{ rerunAsRoot, rerunWithSudo }, { followLaptop }, { MARKER }] = await Promise.all([
    import("../remote/sudo.ts"),
    import("../remote/run-there.ts"),
    import("../remote/marker.ts"),
  ]);
  const code = await (isLacking ? rerunAsRoot : rerunWithSudo)(session.socketPath, words);
  if (code !== null) return code;
  followLaptop(streams, host.outputClosed);
  host.stdout.write(MARKER);
  return null;
}
