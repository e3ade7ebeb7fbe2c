// Debian 13 for arm64 in a virtual machine, by emulation.
//
// The first start downloads Debian's packages and lets the machine install them. build/guest-arm64 keeps its disk, of which each machine gets a copy.
import { execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";
import { type Host, Lab } from "../hosts.ts";
import { unpackPackages } from "../packages/partners.ts";
import { ARM64 } from "./guest-boot.ts";
import { guestKernel } from "./guest-kernel.ts";
import { BOOT_MS, type System, SystemGuest } from "./system-guest.ts";

const DISK = join(ARM64.folder, "disk");
/** What Weft's package depends on, and the programs of the examples in docs/sandboxes.md. */
const PACKAGES = [
  ...["?essential", "apt", "systemd", "libatomic1", "libstdc++6", "libnftables1"],
  ...["iproute2", "python3", "curl", "iputils-ping"],
];
/** Where the machine sees this machine's files. */
const HERE = "/mnt";

const INSTALLATION_MS = 3_600_000;

const copy = (from: string, to: string): unknown => execFileSync("cp", ["--sparse=always", from, to]);

const DEBIAN: System = {
  platform: ARM64,
  bootMs: BOOT_MS,
  makeDisk: (path) => copy(DISK, path),
  mount: `$B mount -t ext4 /dev/vda /root || echo "@@broken disk"
$B mkdir -p /root${HERE}
$B mount -o move /lower /root${HERE}`,
};

/** All packages are unpacked when the machine starts, but none is installed. `--force-depends` lets dpkg choose the order. */
async function installDebian(lab: Lab, host: Host): Promise<void> {
  const folder = mkdtempSync(join(ROOT, "build/arm64-"));
  try {
    const apt = await unpackPackages(folder, { suites: ["trixie"], packages: PACKAGES }, "arm64");
    await guestKernel(ARM64.folder, "arm64", apt);
    let disk = "";
    const guest = await SystemGuest.start(lab, host, "debian", {
      ...DEBIAN,
      bootMs: INSTALLATION_MS,
      makeDisk: (path, megabytes) => {
        execFileSync("mkfs.ext4", ["-q", "-d", join(folder, "root"), path, `${megabytes}M`]);
        disk = path;
      },
      prepare: `export PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive
  $B chroot /root /bin/sh -c 'dpkg --install --force-depends --force-unsafe-io ${HERE}${folder}/apt/archives/*.deb' || echo "@@broken dpkg"`,
    });
    await guest.end();
    copy(disk, `${DISK}.new`);
    renameSync(`${DISK}.new`, DISK);
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** Makes the disk, unless it exists. */
export async function arm64Disk(): Promise<void> {
  if (existsSync(DISK)) return;
  const lab = new Lab();
  try {
    await installDebian(lab, await lab.host("installer"));
  } finally {
    await lab.dispose();
  }
}

/** `host`: where QEMU runs. */
export async function startArm64(lab: Lab, host: Host): Promise<SystemGuest> {
  await arm64Disk();
  return await SystemGuest.start(lab, host, "debian", DEBIAN);
}

/** Returns the path of one of this machine's files inside the guest. */
export const inArm64 = (path: string): string => join(HERE, path);
