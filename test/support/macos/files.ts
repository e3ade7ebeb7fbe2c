// The file system of the imitated Mac (mac-host.ts), in a folder that becomes its root. It has only programs that macOS has too, and Node.
import { execFileSync } from "node:child_process";
import { chmodSync, copyFileSync, existsSync, mkdirSync, readdirSync, realpathSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { programOnPath } from "../../../scripts/on-path.mjs";
import { SYSTEM_FOLDERS } from "../../../scripts/setup.ts";
import { ROOT } from "../../../src/base/paths.ts";
import { compileLibrary, PRELOAD } from "./libc.ts";

export const USER_ID = 501;
export const HOME = "/Users/dev";
export const CHECKOUT: string = `${HOME}/weft`;
/** As long as a real one, and behind a symbolic link. */
export const TMPDIR = "/var/folders/zz/zyxvpxvq6csfxvn_n0000000000000/T/";
/** What the stand-in for scutil prints. */
export const DNS_REPORT = `${HOME}/scutil-dns`;

/** With Apple's command line tools, which a user has who has cloned the repository. */
const PROGRAMS =
  `[ awk basename bash cat chmod cmp cp curl cut date dd df diff dirname du echo env expr false find git grep gunzip gzip head
  hostname id kill ln ls mkdir mkfifo mktemp mv nice nohup od openssl printenv printf pwd python3 readlink rm rmdir sed seq sh sleep sort ssh
  ssh-keygen stty tail tar tee test touch tr true tty uniq wc which xargs`.split(/\s+/);

const LINKS: Readonly<Record<string, string>> = {
  "/bin": "usr/bin",
  "/sbin": "usr/sbin",
  "/lib": "usr/lib",
  "/lib64": "usr/lib64",
  "/etc": "private/etc",
  "/tmp": "private/tmp",
  "/var": "private/var",
  "/dev/fd": "/linux/proc/self/fd",
  "/dev/stdin": "fd/0",
  "/dev/stdout": "fd/1",
  "/dev/stderr": "fd/2",
  "/dev/ptmx": "pts/ptmx",
  "/usr/local/bin/npm": "/linux/npm/bin/npm-cli.js",
  "/usr/local/bin/npx": "/linux/npm/bin/npx-cli.js",
  // Linux's builds of the compilers find their own files with the first. Linux's Node reads its memory usage from the second.
  "/proc/self/exe": "/linux/proc/self/exe",
  "/proc/self/stat": "/linux/proc/self/stat",
};

const TEXTS: Readonly<Record<string, string>> = {
  "/private/etc/passwd": `root:x:0:0::/var/root:/bin/sh\ndev:x:${USER_ID}:20::${HOME}:/bin/sh\n`,
  "/private/etc/group": "wheel:x:0:\nstaff:x:20:\n",
  "/private/etc/hosts": "127.0.0.1 localhost\n::1 localhost\n",
  "/private/etc/resolv.conf": "# This file is not consulted for DNS hostname resolution.\n",
};

const SCRIPTS: Readonly<Record<string, string>> = {
  "/usr/local/bin/node": [
    'case "$NODE_OPTIONS" in *darwin.cjs*) ;; *) export NODE_OPTIONS="--require /linux/darwin.cjs $NODE_OPTIONS" ;; esac',
    'LD_PRELOAD=/linux/darwin.so exec /linux/node "$@"',
  ].join("\n"),
  "/usr/sbin/scutil": `[ "$*" = --dns ] || exit 1\n/bin/cat ${DNS_REPORT} 2>/dev/null || echo No DNS configuration available`,
  "/usr/sbin/sysctl": '[ "$*" = "-n kern.maxfilesperproc" ] && echo 61440',
  "/usr/bin/uname": "echo Darwin",
};

/** Creates the folders of a path below the root, and returns its place outside. */
function placeOf(root: string, path: string): string {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  return join(root, path);
}

/** Adds a shell script as a program. */
export function writeScript(root: string, path: string, script: string): void {
  writeFileSync(placeOf(root, path), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
}

/** Fills an empty folder with the system's files. */
export function writeSystem(root: string): void {
  chmodSync(root, 0o755);
  for (const [path, target] of Object.entries(LINKS)) symlinkSync(target, placeOf(root, path));
  for (const [path, text] of Object.entries(TEXTS)) writeFileSync(placeOf(root, path), text);
  for (const [path, script] of Object.entries(SCRIPTS)) writeScript(root, path, script);
  for (const name of PROGRAMS) copyFileSync(programOnPath(name, SYSTEM_FOLDERS)!, placeOf(root, `/usr/bin/${name}`));
  for (const name of ["services", "protocols"]) copyFileSync(`/etc/${name}`, placeOf(root, `/private/etc/${name}`));
  copyFileSync(process.execPath, placeOf(root, "/linux/node"));
  copyFileSync(PRELOAD, placeOf(root, "/linux/darwin.cjs"));
  compileLibrary(join(root, "linux"));
  execFileSync("cp", ["-R", join(realpathSync(programOnPath("npm")!), "../.."), placeOf(root, "/linux/npm")]);
  execFileSync("install", ["-d", "-m", "1777", join(root, "/private/tmp")]);
  execFileSync("install", ["-d", "-m", "700", "-o", `${USER_ID}`, join(root, "/private", TMPDIR), join(root, HOME)]);
}

/** Gives the Linux build of each native npm package the name of its build for macOS. */
function renameNativePackages(modules: string): void {
  const scopes = readdirSync(modules).filter((name) => name.startsWith("@"));
  for (const folder of [modules, ...scopes.map((scope) => join(modules, scope))]) {
    for (const name of readdirSync(folder).filter((one) => /-linux-\w+(-gnu)?$/.test(one))) {
      symlinkSync(name, join(folder, name.replace(/-linux-(\w+)(-gnu)?$/, "-darwin-$1")));
      const addon = join(folder, name, "node.napi.glibc.node");
      if (existsSync(addon)) copyFileSync(addon, join(folder, name, "node.napi.node"));
    }
  }
}

/** Nothing can be downloaded there, and there is no Rust. So the npm packages and the TCP module come along. */
const BROUGHT = ["node_modules", "build/wasm/tcp.wasm", "build/LICENSES.tcp", "build/tcp-crates.json", "build/stamps/tcp"];

/** Gives the user a clone of this checkout, with its uncommitted changes. */
export function writeCheckout(root: string): void {
  const copy = join(root, CHECKOUT);
  const git = (...argv: string[]): Buffer => execFileSync("git", ["-c", `safe.directory=${ROOT}`, ...argv], { cwd: ROOT });
  git("clone", "--quiet", "--no-hardlinks", "--no-checkout", ROOT, copy);
  git("-C", copy, "reset", "--quiet");
  const listed = git("ls-files", "-z", "--cached", "--others", "--exclude-standard").toString().split("\0");
  const files = listed.filter((path) => path !== "" && existsSync(join(ROOT, path)));
  execFileSync("xargs", ["-0", "cp", "-a", "--parents", "-t", copy], { cwd: ROOT, input: [...files, ...BROUGHT].join("\0") });
  renameNativePackages(join(copy, "node_modules"));
  execFileSync("chown", ["-hR", `${USER_ID}:20`, copy]);
}
