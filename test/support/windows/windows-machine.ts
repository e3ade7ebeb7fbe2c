// A Windows machine for tests: Windows' own Node and npm under Wine, with the network of a lab's host. It has no sh, git or Rust.
//
// This isn't Windows. Wine proves nothing about access control, and wine-preload.cjs changes how stores are created. Under Wine, Node can't
// use a pipe of Linux. So a program's output goes to files, which `tail` follows, and its input is empty.
//
// All programs share one wineserver, and with it the named pipes. They run in the machine's PID namespace, and so end with it.
// @needs root wine
import { copyFileSync, cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, win32 } from "node:path";
import { open } from "lmdb";
import { ROOT } from "../../../src/base/paths.ts";
import type { Background, Host, Lab, Outcome } from "../hosts.ts";
import { DRIVE, MOUNT_KERNEL, USER, WINE_ENV, wineSystem } from "./wine-system.ts";

export const PROFILE = `C:\\users\\${USER}`;
/** Where programs start by default. It is outside of the profile. */
export const WORK = "C:\\work";
const NODE_FOLDER = "C:\\Program Files\\nodejs";
const PRELOAD = "C:/wine/preload.cjs";
const HOST_NAME = "laptop";
const TIMEOUT_MS = 120_000;

export interface WindowsOptions {
  /** What `dns.getServers()` returns. */
  readonly nameServers?: readonly string[];
}

export interface ProgramOptions {
  /** A folder of drive C:. */
  readonly cwd?: string;
  readonly env?: Readonly<Record<string, string>>;
}

/** Mounts the disk, starts Wine's server, and stays until its input ends. Changes to the disk go to the machine's folder. */
const BOOT = `
folder=$1 system=$2 node=$3 root=$1/root
shift 3
hostname ${HOST_NAME}
mount -t overlay overlay -o "lowerdir=$system,upperdir=$folder/upper,workdir=$folder/overlay" "$root"
${MOUNT_KERNEL}
cp --remove-destination "$folder/hosts" "$folder/resolv.conf" "$root/etc"
drive=$root${DRIVE}
cp -a "$drive/users" "$folder/drive"
for name in users work wine; do
  mkdir -p "$drive/$name"
  mount --bind "$folder/drive/$name" "$drive/$name"
done
mkdir "$drive/Program Files/nodejs"
mount --bind -o ro "$node" "$drive/Program Files/nodejs"
exec env -i "$@" chroot "$root" sh -ec '
  { wineserver -p; wine cmd /c exit; } </dev/null >/tmp/wine.log 2>&1 || { cat /tmp/wine.log; exit 1; }
  echo ready
  cat'`;

/** Runs its arguments with files as their output. nsenter doesn't pass signals on, so they go to its child. */
const FOLLOW = `
out=$(mktemp "$1/out-XXXXXX") err=$(mktemp "$1/err-XXXXXX")
shift
env --default-signal=INT "$@" </dev/null >>"$out" 2>>"$err" &
program=$!
trap 'pkill -INT -P $program' INT
trap 'pkill -KILL -P $program' TERM
tail -c +1 -s 0.05 -f --pid $program "$out" &
tail -c +1 -s 0.05 -f --pid $program "$err" >&2 &
while wait $program 2>/dev/null; code=$?; kill -0 $program 2>/dev/null; do :; done
wait
exit $code`;

/** Returns a path of drive C: as a relative path of Linux. */
function belowDrive(path: string): string {
  if (!/^C:[\\/]/i.test(path)) throw new Error(`${path} isn't on drive C:, the machine's only drive`);
  return path.slice("C:\\".length).replaceAll("\\", "/");
}

export class WindowsMachine {
  /** Linux programs there, such as curl, reach the machine's ports on loopback. */
  readonly host: Host;
  readonly #lab: Lab;
  readonly #folder: string;
  /** The process whose namespaces programs enter. */
  readonly #pid: string;

  private constructor(lab: Lab, host: Host, folder: string, pid: string) {
    this.#lab = lab;
    this.host = host;
    this.#folder = folder;
    this.#pid = pid;
  }

  /** The machine is removed with the lab. */
  static async start(lab: Lab, host: Host, { nameServers = ["127.0.0.1"] }: WindowsOptions = {}): Promise<WindowsMachine> {
    const system = await wineSystem();
    const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-windows-`));
    lab.defer(() => rmSync(folder, { recursive: true, force: true }));
    for (const name of ["root", "upper", "overlay", "drive/work", "drive/wine"]) mkdirSync(join(folder, name), { recursive: true });
    writeFileSync(join(folder, "hosts"), `127.0.0.1 localhost ${HOST_NAME}\n::1 localhost\n`);
    writeFileSync(join(folder, "resolv.conf"), nameServers.map((address) => `nameserver ${address}\n`).join(""));
    copyFileSync(join(ROOT, "test/support/windows/wine-preload.cjs"), join(folder, "drive", belowDrive(PRELOAD)));
    await open({ path: join(folder, "drive/wine/empty.mdb") }).close();

    const unshare = ["unshare", "--mount", "--ipc", "--uts", "--pid", "--fork", "--kill-child"];
    const boot = host.background([...unshare, "sh", "-ec", BOOT, "sh", folder, system.root, system.node, ...WINE_ENV]);
    lab.defer(() => {
      boot.child.stdin!.end();
      return boot.ended;
    });
    await boot.until(/^ready$/m, TIMEOUT_MS);
    const pid = await host.must(["pgrep", "-P", String(boot.pid)]);
    return new WindowsMachine(lab, host, folder, pid.trim());
  }

  /** Returns where the test finds a file below PROFILE or WORK. A relative path is below WORK. */
  file(path: string): string {
    const relative = belowDrive(win32.resolve(WORK, path));
    if (!/^(users|work)(\/|$)/.test(relative))
      throw new Error(`${path} isn't shared with the test: use a path below ${PROFILE} or ${WORK}`);
    return join(this.#folder, "drive", relative);
  }

  /** Writes a file, with the folders above it. */
  write(path: string, content: string | Uint8Array): void {
    mkdirSync(dirname(this.file(path)), { recursive: true });
    writeFileSync(this.file(path), content);
  }

  /** Copies a file or a folder of Linux. */
  copy(source: string, path: string): void {
    cpSync(source, this.file(path), { recursive: true, dereference: true, preserveTimestamps: true });
  }

  #argv([program = "", ...words]: readonly string[], { cwd = WORK, env = {} }: ProgramOptions): string[] {
    const nodeOptions = `--require ${PRELOAD} ${env.NODE_OPTIONS ?? ""}`.trim();
    const variables = Object.entries({ WINEPATH: NODE_FOLDER, ...env, NODE_OPTIONS: nodeOptions }).map((pair) => pair.join("="));
    const enter = ["nsenter", `--target=${this.#pid}`, "--mount", "--ipc", "--uts", "--pid", "--root", "--wd"];
    const start = ["env", "-i", `--chdir=${DRIVE}/${belowDrive(win32.resolve(WORK, cwd))}`, ...WINE_ENV, ...variables, "wine"];
    const command = program === "node" ? [`${NODE_FOLDER}\\node.exe`] : ["cmd", "/c", program];
    return ["sh", "-c", FOLLOW, "sh", this.#folder, ...enter, ...start, ...command, ...words];
  }

  /**
   * Starts a program, which ends with the lab. `node` gets its arguments unchanged. cmd.exe runs everything else, such as `npm`.
   * `end("SIGINT")` presses Ctrl-C, and `end()` kills it as the Task Manager does.
   */
  background(argv: readonly string[], options: ProgramOptions = {}): Background {
    return this.#lab.background(this.host, this.#argv(argv, options));
  }

  /** Runs a program until it ends. Rejects only if it takes too long. */
  async execute(argv: readonly string[], options: ProgramOptions & { readonly timeoutMs?: number } = {}): Promise<Outcome> {
    const { timeoutMs = TIMEOUT_MS } = options;
    const program = this.background(argv, options);
    const timer = setTimeout(() => void program.end(), timeoutMs);
    const code = await program.ended;
    clearTimeout(timer);
    const { stdout, stderr } = program;
    if (program.wasEnded) throw new Error(`\`${argv.join(" ")}\` did not end within ${timeoutMs} ms\n${stderr}${stdout}`);
    return { code, stdout, stderr };
  }

  /** Runs a program that must succeed, and returns its standard output. */
  async must(argv: readonly string[], options?: ProgramOptions & { readonly timeoutMs?: number }): Promise<string> {
    const { code, stdout, stderr } = await this.execute(argv, options);
    if (code !== 0) throw new Error(`\`${argv.join(" ")}\` ended with ${code}:\n${stderr}${stdout}`);
    return stdout;
  }
}
