// Downloads a kernel for the tests' virtual machine, and a static busybox as its first program. Both are unpacked into a folder of build/
// and not installed, so the host's boot loader isn't changed. Of the kernel's modules, only those that the tests load are kept, numbered in
// the order of loading.
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { ROOT, run, StepError } from "../../../scripts/steps.mjs";

export const GUEST_FOLDER = join(ROOT, "build/guest");
export const GUEST_BUSYBOX = join(GUEST_FOLDER, "busybox");

export const OLDEST_FOLDER = join(ROOT, "build/guest-5.10");
/**
 * The oldest kernel that Weft supports, from Debian 11. It is pinned, because later updates have fixes that many hosts lack, such as the
 * one of May 2025 for bpf_redirect_peer. Debian moves old releases to its archive.
 */
const OLDEST = {
  mirror: "http://deb.debian.org/debian",
  archive: "http://archive.debian.org/debian",
  path: "pool/main/l/linux-signed-amd64/linux-image-5.10.0-32-amd64_5.10.223-1_amd64.deb",
  sha256: "86a6792f3a03ab15a643f385830cdaa921f15e3e9c8bf63aa55a9243c62fc797",
};

/**
 * For a NIC, the host's files, ESP with AES-GCM and ChaCha20-Poly1305, VXLAN and ipvlan. Without drbg, security associations have no IV
 * generator.
 */
export const GUEST_MODULES = [
  ...["virtio_pci", "virtio_net", "9p", "9pnet_virtio"],
  ...["drbg", "ctr", "ghash-generic", "gcm", "seqiv", "chacha_generic", "poly1305_generic", "chacha20poly1305"],
  ...["xfrm_user", "esp4", "esp6", "vxlan", "ipvlan", "veth"],
];

/**
 * For a complete Debian: a disk, an overlay over the host's files, and everything that Weft's service needs, last what known flows need.
 * nf_conntrack and ext4 request crc32c by name.
 */
export const SYSTEM_MODULES = [
  ...["virtio_pci", "virtio_net", "virtio_blk", "9p", "9pnet_virtio", "crc32c_generic", "ext4", "overlay", "tun", "wireguard"],
  ...[
    "nf_tables",
    "nft_chain_nat",
    "nft_nat",
    "nft_masq",
    "nft_redir",
    "nft_ct",
    "nft_fib_inet",
    "nft_limit",
    "nft_log",
    "nft_reject_inet",
    "nf_conntrack_netlink",
  ],
  ...["veth", "sch_ingress", "cls_bpf", "vxlan"],
];

/** The folders in GUEST_FOLDER with these modules. */
const SETS: Readonly<Record<string, readonly string[]>> = {
  modules: GUEST_MODULES,
  "system-modules": SYSTEM_MODULES,
  "nic-modules": ["e1000e", "vmxnet3"],
};

const MODULE_ENDING = /\.ko(\.xz|\.zst)?$/;

function modulesBelow(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((name) => MODULE_ENDING.test(name))
    .map((name) => join(folder, name));
}

const moduleName = (path: string) => basename(path).replace(MODULE_ENDING, "").replaceAll("-", "_");

/** Newer packages have compressed modules. */
function readModule(path: string): Buffer {
  if (path.endsWith(".ko")) return readFileSync(path);
  return execFileSync(path.endsWith(".xz") ? "xz" : "zstd", ["--decompress", "--stdout", path], { maxBuffer: Infinity });
}

/** Returns the modules' contents by file name in loading order, each after its dependencies. */
function inOrder(folder: string, wanted: readonly string[]) {
  const paths = new Map(modulesBelow(folder).map((path) => [moduleName(path), path]));
  const order = new Map<string, Buffer>();
  const add = (name: string) => {
    const path = paths.get(name);
    if (path === undefined) return; // built into the kernel
    const file = basename(path).replace(MODULE_ENDING, ".ko");
    if (order.has(file)) return;
    const module = readModule(path);
    const needs = /\0depends=([^\0]*)\0/.exec(module.toString("latin1"))?.[1] ?? "";
    for (const need of needs.split(",").filter((one) => one !== "")) add(need.replaceAll("-", "_"));
    order.set(file, module);
  };
  for (const name of wanted) add(name.replaceAll("-", "_"));
  return [...order];
}

/** Newer packages have their files below /usr. */
const UNPACK = `mkdir -p usr/bin usr/lib
ln -s usr/bin usr/lib .
for package in *.deb; do dpkg-deb -x "$package" .; done
rm *.deb`;

/** Returns the package of the kernel that a metapackage stands for. */
async function imageOf(metapackage: string, apt: readonly string[]) {
  const name = /Depends: (linux-image-\S+)/.exec(await run(["apt-cache", ...apt, "depends", metapackage]))?.[1];
  if (name === undefined) throw new Error(`apt-cache knows no ${metapackage}`);
  return name;
}

/**
 * `apt`: apt options for a Debian other than this machine's.
 * @returns null: it already exists
 */
export function guestKernel(folder = GUEST_FOLDER, architecture = "amd64", apt: readonly string[] = []): Promise<string | null> {
  return unpackKernel(folder, async (work) => {
    const name = await imageOf(`linux-image-${architecture}`, apt);
    await run(["apt-get", ...apt, "-q", "download", name, "busybox-static"], { cwd: work });
    return name;
  });
}

/**
 * The same for the current kernel of a distribution. Ubuntu has the modules in a package of their own.
 * @param aptIn fetches the distribution's lists into a folder, and returns apt's options
 */
export function distributionKernel(
  folder: string,
  metapackage: string,
  aptIn: (work: string) => Promise<readonly string[]>,
): Promise<string | null> {
  return unpackKernel(folder, async (work) => {
    const apt = await aptIn(join(work, "apt"));
    const name = await imageOf(metapackage, apt);
    const modules = (await run(["apt-cache", ...apt, "depends", name])).match(/(?<=Depends: )linux-modules-\S+/g) ?? [];
    await run(["apt-get", ...apt, "-q", "download", name, ...modules], { cwd: work });
    await run(["apt-get", "-q", "download", "busybox-static"], { cwd: work });
    return name;
  });
}

/** The same for the oldest kernel. */
export function oldestKernel(): Promise<string | null> {
  return unpackKernel(OLDEST_FOLDER, async (work) => {
    const { mirror, archive, path, sha256 } = OLDEST;
    // apt's helper knows this machine's proxy, and compares the hash.
    const fetch = (from: string) =>
      run(["/usr/lib/apt/apt-helper", "download-file", `${from}/${path}`, join(work, basename(path)), `SHA256:${sha256}`]);
    await fetch(mirror).catch(() => fetch(archive));
    await run(["apt-get", "-q", "download", "busybox-static"], { cwd: work });
    return basename(path, ".deb");
  });
}

/** @param download puts the packages into a folder, and returns the kernel's name */
async function unpackKernel(folder: string, download: (work: string) => Promise<string>): Promise<string | null> {
  /** Records which sets exist. */
  const list = join(folder, "modules.json");
  if (existsSync(list) && readFileSync(list, "utf8") === JSON.stringify(SETS)) return null;
  const work = `${folder}-work`;
  rmSync(work, { recursive: true, force: true });
  mkdirSync(work, { recursive: true });
  try {
    const name = await download(work);
    await run(["sh", "-ec", UNPACK], { cwd: work });
    const made = join(work, "guest");
    for (const [set, wanted] of Object.entries(SETS)) {
      mkdirSync(join(made, set), { recursive: true });
      for (const [i, [file, module]] of inOrder(join(work, "lib/modules"), wanted).entries())
        writeFileSync(join(made, set, `${String(i).padStart(2, "0")}-${file}`), module);
    }
    writeFileSync(join(made, basename(list)), JSON.stringify(SETS));
    const [image] = readdirSync(join(work, "boot")).filter((one) => one.startsWith("vmlinuz-"));
    renameSync(join(work, "boot", image ?? "vmlinuz"), join(made, "vmlinuz"));
    renameSync(join(work, "bin/busybox"), join(made, "busybox"));
    rmSync(folder, { recursive: true, force: true });
    renameSync(made, folder);
    return `unpacked ${name} and busybox-static`;
  } catch (error) {
    const output = error instanceof StepError ? error.output : String(error);
    throw new StepError("A kernel could not be downloaded. Tests run it in a virtual machine. Is the network reachable?", output);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}
