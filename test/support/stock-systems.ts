// Debian and Ubuntu as they are after their installation, with no package that Weft needs, as machines for SystemdHost. debootstrap makes them, and
// build/stock keeps them; remove that folder to get newer ones.
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { debianPackages } from "../../scripts/setup.mjs";
import { run } from "../../scripts/steps.mjs";
import { ROOT } from "../../src/base/paths.ts";

const DEBIAN = { mirror: "http://deb.debian.org/debian", keys: "/usr/share/keyrings/debian-archive-keyring.gpg" };
/** Debian has no package with Ubuntu's keys. This one is F6EC B376 2474 EDA9 D21B 7022 8719 20D1 991B C93C. */
const UBUNTU = {
  mirror: "http://archive.ubuntu.com/ubuntu",
  keys: fileURLToPath(new URL("../fixtures/ubuntu-archive-2018.gpg", import.meta.url)),
};
export const STOCK = { bookworm: DEBIAN, trixie: DEBIAN, jammy: UBUNTU } as const;

/** What installers add to the smallest system, and the programs of README.md's examples. */
const PACKAGES = ["systemd-sysv", "dbus", "iproute2", "python3", "curl"];
/** What apt may have to download for Weft. The machines have no network, so it is there already. */
const WANTED = ["libnftables1", "libstdc++6", "libgcc-s1"];

/** Makes all of them. */
export async function stockSystems(): Promise<void> {
  for (const suite of Object.keys(STOCK)) await stockSystem(suite as keyof typeof STOCK);
}

/** Returns the root folder. */
export async function stockSystem(suite: keyof typeof STOCK): Promise<string> {
  const folder = join(ROOT, "build/stock", suite);
  if (existsSync(folder)) return folder;
  await debianPackages({ debootstrap: "debootstrap", gpgv: "gpgv" });
  const { mirror, keys } = STOCK[suite];
  const made = `${folder}.${process.pid}`;
  mkdirSync(made, { recursive: true });
  try {
    const options = ["--variant=minbase", `--include=${PACKAGES.join(",")}`, `--keyring=${keys}`, "--force-check-gpg"];
    // debootstrap mounts file systems of this machine there, which must be gone before anything removes the folder.
    const alone = ["unshare", "--mount", "--pid", "--fork", "--kill-child"];
    await run([...alone, "debootstrap", ...options, suite, made, mirror]);
    // This machine's apt knows how to reach the mirror, which may take a proxy.
    const apt = ["apt-get", "-q", "-y", "-o", `Dir=${made}`, "-o", `Dir::State::status=${made}/var/lib/dpkg/status`];
    await run([...apt, "-o", "APT::Sandbox::User=root", "update"]);
    await run([...apt, "-o", "APT::Sandbox::User=root", "install", "--download-only", "--no-install-recommends", ...WANTED]);
    renameSync(made, folder);
  } finally {
    rmSync(made, { recursive: true, force: true });
  }
  return folder;
}
