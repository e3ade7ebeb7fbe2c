// A whole Debian in a virtual machine, as developers have it on macOS and Windows: systemd, Debian's kernel, and QEMU's user network, which is a NAT.
// Its files are this machine's, and what it writes is on a disk of its own, so packages can be installed and are there after a reboot.
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Host, Lab, Outcome } from "../hosts.ts";
import { ServiceHost } from "../weft-host.ts";
import { AMD64, type Platform } from "./guest-boot.ts";
import { KernelGuest, type Machine } from "./kernel-guest.ts";

/** Programs take twenty to fifty times as long as without emulation, and even longer on a busy machine. */
export const BOOT_MS = 300_000;
export const SLOW_MS = 600_000;
const DISK_MB = 2048;

/** Lima gives its machines this network. */
const NETWORK = "net=192.168.5.0/24,host=192.168.5.2,dns=192.168.5.3,dhcpstart=192.168.5.15";

/** Which Debian the machine runs. */
export interface System {
  readonly platform: Platform;
  readonly bootMs: number;
  /** Creates an ext4 disk with this many megabytes, or copies one. */
  readonly makeDisk: (path: string, megabytes: number) => void;
  /** busybox commands that mount the machine's files at /root. The disk is /dev/vda, and /lower has the files of this machine. */
  readonly mount: string;
  /** More commands for the first start. */
  readonly prepare?: string;
}

/** Uses this machine's files, and writes to the disk. */
const THIS_SYSTEM: System = {
  platform: AMD64,
  bootMs: BOOT_MS,
  makeDisk: (path, megabytes) => execFileSync("mkfs.ext4", ["-q", path, `${megabytes}M`]),
  mount: `$B mount -t ext4 /dev/vda /disk || echo "@@broken disk"
$B mkdir -p /disk/upper /disk/work
$B mount -t overlay -o lowerdir=/lower,upperdir=/disk/upper,workdir=/disk/work overlay /root || echo "@@broken overlay"`,
};

/** This machine's own services must not start. */
const initOf = ({ platform: { tty }, mount, prepare = "" }: System): string => `#!/bin/busybox sh
B=/bin/busybox
$B mount -t proc proc /proc
$B mount -t sysfs sysfs /sys
$B mount -t devtmpfs dev /dev
for module in /modules/*.ko; do $B insmod $module || echo "@@broken $module"; done
$B mkdir /lower /disk /root
$B mount -t 9p -o trans=virtio,version=9p2000.L,ro,cache=loose,msize=262144 host /lower || echo "@@broken 9p"
${mount}
$B ip link set lo up
$B ip address add 192.168.5.15/24 dev eth0
$B ip link set eth0 up
$B ip route add default via 192.168.5.2
for folder in proc sys dev; do $B mount -o move /$folder /root/$folder; done
for folder in run tmp var/tmp; do $B mount -t tmpfs tmpfs /root/$folder; done
if [ ! -e /root/etc/systemd/system/serial.service ]; then
  ${prepare}
  # The first of these would make systemd believe that it is in a container, and the last one has dpkg read all man pages.
  $B rm -rf /root/.dockerenv /root/etc/systemd/system/* /root/usr/sbin/policy-rc.d /root/var/lib/man-db/auto-update
  : > /root/etc/fstab
  $B cat > /root/etc/systemd/system/serial.service <<END
[Service]
Type=idle
Environment=PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive
ExecStart=/bin/sh -c 'stty raw -echo; echo @@ready; exec sh 2>/dev/null'
StandardInput=tty-force
StandardOutput=tty
TTYPath=/dev/${tty}
END
fi
exec $B switch_root /root /lib/systemd/systemd
`;

export class SystemGuest extends ServiceHost {
  readonly #boot: () => Promise<KernelGuest>;
  #guest!: KernelGuest;

  private constructor(boot: () => Promise<KernelGuest>) {
    super();
    this.#boot = boot;
  }

  /** `host`: where QEMU runs. The machine's connections have its address outside. */
  static async start(lab: Lab, host: Host, name: string, system = THIS_SYSTEM): Promise<SystemGuest> {
    const folder = mkdtempSync(join(tmpdir(), "weft-t"));
    lab.defer(() => rmSync(folder, { recursive: true }));
    const disk = join(folder, "disk");
    system.makeDisk(disk, DISK_MB);
    // The kernel's messages about a slow processor would otherwise appear in the output of commands.
    const patience = `systemd.default_timeout_start_sec=${SLOW_MS / 1000} systemd.service_watchdogs=0 nowatchdog loglevel=1`;
    const machine: Machine = {
      ...{ platform: system.platform, init: initOf(system), modules: "system-modules", memoryMb: 1024, bootMs: system.bootMs },
      kernel: `systemd.hostname=${name} systemd.show_status=no systemd.mask=serial-getty@${system.platform.tty}.service systemd.wants=serial.service ${patience}`,
      qemu: ["-drive", `file=${disk},format=raw,if=virtio,cache=unsafe`],
    };
    const network = ["-netdev", `user,id=n,${NETWORK}`, "-device", "virtio-net-pci,netdev=n,romfile="];
    const guest = new SystemGuest(() => KernelGuest.boot(lab, host, network, machine));
    guest.#guest = await guest.#boot();
    return guest;
  }

  async end(): Promise<void> {
    await this.run("sync");
    await this.#guest.end();
  }

  async reboot(): Promise<void> {
    await this.end();
    this.#guest = await this.#boot();
  }

  execute(argv: readonly string[]): Promise<Outcome> {
    return this.#guest.execute(argv, SLOW_MS);
  }

  /** Runs shell commands like `sh -e`, and returns their output. */
  async run(commands: string): Promise<string> {
    return (await this.#guest.run(commands, SLOW_MS)).trim();
  }
}
