// Imitates a Mac, as far as Linux can. Commands run as an ordinary user in a clone of the checkout, and in namespaces that end with them.
//
//   Node       reports darwin, has no abstract sockets, and shares ports as BSD does (libc.ts)
//   files      no /sys, /run or /dev/full, next to nothing in /proc, and no program that only Linux has (files.ts)
//   network    lo0 with only 127.0.0.1 and ::1, and en0, which leads nowhere
//
// The kernel is still Linux, and the programs are still GNU's. So this shows nothing else of BSD's sockets, or of its tools' options.
// @needs root tcp git
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CHECKOUT, HOME, TMPDIR, USER_ID, writeCheckout, writeScript, writeSystem } from "./files.ts";

/** Its arguments are the root folder and the command. The shell stays as the first process, to collect orphans. */
const BOOT = `
root=$1; shift
ip link set lo name lo0
ip link set lo0 up
ip address del 127.0.0.1/8 dev lo0
ip address add 127.0.0.1/32 dev lo0
ip link add en0 type veth peer name wire
ip link set wire addrgenmode none up
ip address add 192.168.77.2/24 dev en0
ip link set en0 up
for folder in /usr/lib /usr/lib64 /usr/libexec /usr/share; do
  [ ! -d $folder ] || { mkdir -p "$root$folder"; mount --bind -o ro $folder "$root$folder"; }
done
for device in null zero random urandom tty; do touch "$root/dev/$device"; mount --bind /dev/$device "$root/dev/$device"; done
mkdir -p "$root/dev/pts" "$root/linux/proc"
mount -t devpts -o newinstance,ptmxmode=666 devpts "$root/dev/pts"
mount -t proc proc "$root/linux/proc"
chroot --userspec=${USER_ID}:20 --groups=20 "$root" /usr/bin/env -C ${CHECKOUT} "$@"
exit`;

const ENVIRONMENT = [`HOME=${HOME}`, "USER=dev", `TMPDIR=${TMPDIR}`, "PATH=/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin", "NO_COLOR=1"];

export interface Outcome {
  readonly code: number | null;
  /** Both streams. */
  readonly output: string;
}

export class MacHost {
  readonly #root: string = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-mac`));

  constructor() {
    writeSystem(this.#root);
    writeCheckout(this.#root);
  }

  /** Returns the whole command that runs `argv` there. */
  command(...argv: readonly string[]): string[] {
    const namespaces = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child"];
    return [...namespaces, "sh", "-ec", BOOT, "sh", this.#root, "-i", ...ENVIRONMENT, ...argv];
  }

  async run(...argv: readonly string[]): Promise<Outcome> {
    const [program, ...rest] = this.command(...argv);
    const child = spawn(program!, rest, { stdio: ["ignore", "pipe", "pipe"] });
    let output = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (bytes) => (output += bytes));
    const [code] = await once(child, "close");
    return { code, output };
  }

  /** Installs a shell script as a program. */
  install(name: string, script: string): void {
    writeScript(this.#root, `/usr/local/bin/${name}`, script);
  }

  remove(): void {
    rmSync(this.#root, { recursive: true, force: true });
  }
}
