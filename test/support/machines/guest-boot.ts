// What QEMU needs to run Debian's kernel with this machine's files, for tests and benchmarks.
//
// in   build/guest, from guest-kernel.ts
// out  QEMU's arguments, without NICs. The machine prints @@ready on its serial line, and has a shell there
import { execFileSync } from "node:child_process";
import { chmodSync, cpSync, existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../../scripts/steps.mjs";
import { GUEST_BUSYBOX, GUEST_FOLDER, OLDEST_FOLDER } from "./guest-kernel.ts";

const INIT = `#!/bin/busybox sh
B=/bin/busybox
$B mount -t proc proc /proc
$B mount -t sysfs sysfs /sys
$B mount -t devtmpfs dev /dev
for module in /modules/*.ko; do $B insmod $module || $B echo "@@broken $module"; done
$B mount -t 9p -o trans=virtio,version=9p2000.L,ro,cache=loose,msize=262144 host /host || $B echo "@@broken 9p"
for folder in proc sys dev; do $B mount -o bind /$folder /host/$folder; done
$B mount -t tmpfs run /host/run
$B stty -F /dev/ttyS0 raw -echo
# The machine's /usr/bin may have another version of Node.
$B mkdir /host/run/bin
$B ln -s '${process.execPath}' /host/run/bin/node
export PATH=/run/bin:/usr/sbin:/usr/bin:/sbin:/bin PYTHONDONTWRITEBYTECODE=1
exec $B chroot /host /bin/sh -c 'ip link set lo up; echo @@ready; exec sh 2>/dev/null'
`;

/** `folder`: output of guest-kernel.ts. `tty`: the kernel's name of the serial line. `kernel`: more kernel arguments. */
export interface Platform {
  folder: string;
  qemu: readonly string[];
  tty: string;
  kernel?: string;
}

/**
 * Linux tests its timer by counting interrupts for some milliseconds. If QEMU gets no CPU time then, Linux gives up a timer that works.
 */
export const AMD64: Platform = {
  folder: GUEST_FOLDER,
  qemu: ["qemu-system-x86_64", "-cpu", "max"],
  tty: "ttyS0",
  kernel: "no_timer_check",
};

/** With Linux 5.10, and a CPU without AVX, which is slow to emulate. */
export const OLDEST: Platform = { ...AMD64, folder: OLDEST_FOLDER, qemu: ["qemu-system-x86_64", "-cpu", "Westmere"] };

/** With the processor of a Raspberry Pi 4. */
export const ARM64: Platform = {
  folder: join(ROOT, "build/guest-arm64"),
  qemu: ["qemu-system-aarch64", "-machine", "virt", "-cpu", "cortex-a72"],
  tty: "ttyAMA0",
};

/** What runs in the virtual machine. */
export interface Machine {
  /** the kernel's first program, a script for busybox. It ends as a shell on the serial line that says `@@ready` */
  init: string;
  /** the platform's folder with the modules that the script loads */
  modules: string;
  memoryMb: number;
  bootMs: number;
  /** default: AMD64 */
  platform?: Platform;
  /** more kernel arguments */
  kernel?: string;
  /** more arguments for QEMU */
  qemu?: readonly string[];
}

export const BARE: Machine = { init: INIT, modules: "modules", memoryMb: 256, bootMs: 100_000 };

/** Returns the initial file system as a cpio archive. It loads modules, and then switches to the other file system. */
function initramfs(folder: string, { init, modules, platform = AMD64 }: Machine) {
  const root = join(folder, "root");
  for (const name of ["bin", "modules", "proc", "sys", "dev", "host"]) mkdirSync(join(root, name), { recursive: true });
  cpSync(join(platform.folder, "busybox"), join(root, "bin/busybox"));
  cpSync(join(platform.folder, modules), join(root, "modules"), { recursive: true });
  writeFileSync(join(root, "init"), init);
  chmodSync(join(root, "init"), 0o755);
  const archive = join(folder, "initramfs");
  execFileSync("sh", ["-c", `cd '${root}' && find . | '${GUEST_BUSYBOX}' cpio -o -H newc > '${archive}'`], {
    stdio: ["ignore", "ignore", "ignore"],
  });
  return archive;
}

/** `folder` receives the files needed to boot. */
export function guestArguments(folder: string, machine: Machine = BARE): string[] {
  const platform = machine.platform ?? AMD64;
  const modules = join(platform.folder, machine.modules);
  if (!existsSync(modules)) throw new Error(`${modules} is missing: \`npm test -- FILE\` fetches the guest's kernel`);
  return [
    ...[...platform.qemu, "-accel", "tcg", "-m", String(machine.memoryMb)],
    ...["-nodefaults", "-no-reboot", "-display", "none"],
    ...["-kernel", join(platform.folder, "vmlinuz"), "-initrd", initramfs(folder, machine)],
    ...["-append", `console=${platform.tty} quiet panic=-1 mitigations=off ${platform.kernel ?? ""} ${machine.kernel ?? ""}`],
    ...["-serial", "stdio", "-monitor", "none"],
    ...(machine.qemu ?? []),
    ...["-object", "rng-random,filename=/dev/urandom,id=r"],
    ...["-fsdev", "local,id=f,path=/,security_model=none,readonly=on,multidevs=remap"],
    ...["-device", "virtio-9p-pci,fsdev=f,mount_tag=host"],
  ];
}
