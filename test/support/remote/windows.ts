// Makes a laptop of ssh-hosts.ts run the packed weft-cli with Windows' Node, under wine.
//
// This isn't Windows: wine provides the named pipes and sockets, and ssh.exe is windows-ssh.c, which has Linux's OpenSSH do the work. Under
// wine, Node can't use a pipe of Linux. So its output goes to files, which `tail` follows, and its input is empty.
// @needs wine windows-ssh
import { dirname, join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";
import type { Lab } from "../hosts.ts";
import { installClient } from "../packages/client-package.ts";
import { windowsSsh } from "../programs/windows-ssh.ts";
import { wineSystem } from "../windows/wine-system.ts";
import type { SshLaptop } from "./ssh-hosts.ts";

/** Returns how Windows programs name a file of this machine. */
export const windowsPath = (path: string): string => `Z:${path.replaceAll("/", "\\")}`;

/** Passes on SIGINT, which wine turns into ctrl-c, and SIGTERM. */
const FOLLOW = `
out=$(mktemp "$HOME/out-XXXXXX") err=$(mktemp "$HOME/err-XXXXXX")
env --default-signal=INT wine "$@" </dev/null >>"$out" 2>>"$err" &
program=$!
trap 'kill -INT $program' INT
trap 'kill $program' TERM
tail -c +1 -s 0.05 -f --pid $program "$out" &
tail -c +1 -s 0.05 -f --pid $program "$err" >&2 &
while wait $program; code=$?; kill -0 $program 2>/dev/null; do :; done
wait
exit $code`;

/**
 * Debian 12's wine is too old for Node. This runs its arguments with the programs of the system in $0, but with the machine's files.
 * The server's socket goes to /run/user, and so into the laptop's home, because this wineserver crashes with TMPDIR.
 */
const WITH_NEWER_WINE = `
unset TMPDIR
mkdir -p "$HOME/run/user/0"
mount --no-mtab --bind "$HOME/run" /run
mount --bind "$0/etc/alternatives" /etc/alternatives
mount --bind "$0/usr" /usr
exec "$@"`;

export interface Windows {
  /** How Windows' Node starts, for `laptop.execute`. */
  readonly node: readonly string[];
  /** The folder of the installed package, as Windows programs name it. */
  readonly packagePath: string;
}

/** From now on, `laptop.weft` and `laptop.background` run under wine. Other programs, such as curl, reach its ports at the laptop's loopback. */
export async function useWindows(lab: Lab, laptop: SshLaptop): Promise<Windows> {
  const [system, ssh, { script }] = await Promise.all([wineSystem(), windowsSsh(), installClient(lab)]);
  const relay = lab.background(laptop.host, [process.execPath, join(ROOT, "test/support/remote/windows-ssh.mjs")], laptop.env());
  const [, port] = await relay.until(/port (\d+)/);
  const variables = [
    `WINEPREFIX=${join(laptop.home, "wine")}`,
    "WINEDEBUG=-all",
    "WINEDLLOVERRIDES=mscoree,mshtml,winemenubuilder.exe=",
    `WINEPATH=${windowsPath(dirname(ssh))}`,
    `TEST_SSH_PORT=${port}`,
  ];
  const env = ["unshare", "--mount", "sh", "-ec", WITH_NEWER_WINE, system.root, "env", ...variables];
  const inLaptop = (line: string) => laptop.host.must([...env, "sh", "-ec", line], { env: laptop.env(), timeoutMs: 110_000 });
  // The server stays, with the programs that it starts for itself. It ends only those of this prefix.
  lab.defer(() => inLaptop("wineserver -k; wineserver -w"));
  await inLaptop('exec </dev/null >"$HOME/wine.log" 2>&1; mkdir "$WINEPREFIX"; wineserver -p; wine wineboot --init; wine winecfg -v win10');
  const node = [...env, "sh", "-c", FOLLOW, "sh", join(system.node, "node.exe")];
  laptop.program = [...node, windowsPath(script)];
  return { node, packagePath: windowsPath(dirname(dirname(script))) };
}
