// Debian and Ubuntu as they are after their installation, with no package that Weft needs, as root folders for SystemdHost. mmdebstrap
// makes them, and build/stock keeps them under the hash of their recipe; remove that folder to get newer ones.
import { createHash } from "node:crypto";
import { join, resolve } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { debianPackages } from "../../../scripts/setup.ts";
import { run } from "../../../scripts/steps.mjs";
import { ROOT } from "../../../src/base/paths.ts";
import { currentDockerLayer } from "./current-docker.ts";

interface Recipe {
  readonly mirror: string;
  /** Absolute, or below ROOT. */
  readonly keys: string;
  readonly installed: readonly string[];
  /**
   * Packages that wait in apt's cache with their dependencies, because the machines can't reach a mirror. Each group is resolved by itself,
   * because apt chooses between alternatives by what else it installs.
   */
  readonly cached: readonly (readonly string[])[];
}

/** What installers add to the smallest system, and the programs of the examples in docs/sandboxes.md. */
const BASE = ["systemd-sysv", "dbus", "iproute2", "python3", "curl"];
/** What Node loads, and a small system lacks. */
export const FOR_NODE = ["libatomic1"];
const FOR_WEFT = [...FOR_NODE, "libnftables1", "libstdc++6", "libgcc-s1"];
/** What else a server has, for stock-machine.ts. */
const SERVER = ["systemd-resolved", "libpam-systemd", "login", "sudo", "procps", "iputils-ping", "ca-certificates", "netbase"];
export const DOCKER = ["docker.io", "docker-cli", "docker-compose"];
/** What tests and pages may install there. */
const OPTIONAL = [DOCKER, ["podman"], ["busybox-static", "dnsmasq-base", "nftables", "openssh-server", "passt", "ufw"]];

export const DEBIAN = { mirror: "http://deb.debian.org/debian", keys: "/usr/share/keyrings/debian-archive-keyring.gpg" };
/** Debian has no package with Ubuntu's keys. This one is F6EC B376 2474 EDA9 D21B 7022 8719 20D1 991B C93C. */
export const UBUNTU = { mirror: "http://archive.ubuntu.com/ubuntu", keys: "test/fixtures/ubuntu-archive-2018.gpg" };

const STOCK = {
  bookworm: { ...DEBIAN, installed: BASE, cached: [FOR_WEFT] },
  trixie: { ...DEBIAN, installed: [...BASE, ...SERVER], cached: [FOR_WEFT, ...OPTIONAL] },
  testing: { ...DEBIAN, installed: [...BASE, ...SERVER, "mount", "passwd"], cached: [FOR_WEFT, DOCKER, ["busybox-static"]] },
  // Ubuntu's smallest system has no apt.
  jammy: { ...UBUNTU, installed: [...BASE, "apt"], cached: [FOR_WEFT] },
} as const satisfies Readonly<Record<string, Recipe>>;

/** `current` is Debian 13 with Docker 29 and Compose 5. */
export type Suite = keyof typeof STOCK | "current";

/** Installs a system into an empty folder. */
export async function bootstrap(folder: string, suite: string, { mirror, keys, installed, cached }: Recipe): Promise<void> {
  await debianPackages({ mmdebstrap: "mmdebstrap", gpgv: "gpgv", "debian-archive-keyring": null });
  const download = "APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get -q -y install --download-only --no-install-recommends";
  // A machine whose mirror is a snapshot has these settings. mmdebstrap doesn't read them.
  const ofMirror = (await run(["apt-config", "dump"])).match(/^Acquire::Check-(Valid-Until|Date) ".*"/gm) ?? [];
  await run([
    // mmdebstrap mounts file systems of this machine there, which must be gone before anything removes the folder.
    ...["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"],
    ...["mmdebstrap", "--mode=root", "--variant=minbase", `--include=${installed.join(",")}`, "--skip=cleanup/apt,check/qemu"],
    ...["--dpkgopt=force-unsafe-io", '--aptopt=Acquire::Languages "none"', '--aptopt=APT::Sandbox::User "root"'],
    ...ofMirror.map((setting) => `--aptopt=${setting}`),
    ...cached.map((group) => `--customize-hook=${download} ${group.join(" ")}`),
    ...[suite, folder, `deb [signed-by=${resolve(ROOT, keys)}] ${mirror} ${suite} main`],
  ]);
}

/** Returns the root folder. For `current`, that is two layers, as overlayfs takes them. */
export async function stockSystem(suite: Suite): Promise<string> {
  if (suite === "current") return (await Promise.all([currentDockerLayer(), stockSystem("trixie")])).join(":");
  const key = createHash("sha256").update(JSON.stringify(STOCK[suite])).digest("hex").slice(0, 8);
  return makeOnce(join(ROOT, "build/stock", `${suite}-${key}`), (made) => bootstrap(made, suite, STOCK[suite]));
}
