// `npm run package`: builds Weft, and packs the two Debian packages into build/packages. `npm run package -- KIND...` makes others: `npm`,
// the tarball with what `files` in package.json lists; `cli`, the one for laptops and programs (package-client.ts); `image`; or `all`.
//
// The .deb brings its own Node, since Debian 12 and Ubuntu have none that is new enough. The first run fetches it; the others need no
// network. The Caddy for domains is a package of its own (package-caddy.ts).
//
// `npm run release` makes the same packages for both architectures. Its tarball has the programs for arm64 in build/arm64.
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { gzipSync } from "node:zlib";
import { billWithNode } from "./bill-of-materials.ts";
import { build, isTcpModuleCurrent, whyNoTcp } from "./build.ts";
import { addLmdbAddons } from "./lmdb-addons.ts";
import { makeCaddyDeb } from "./package-caddy.ts";
import { makeClientTarball } from "./package-client.ts";
import { makeImage, type System, thisSystem } from "./package-image.ts";
import { caddyFor } from "./release/caddy.ts";
import { lmdbAddons, nodeFor } from "./release/inputs.ts";
import { debianPackages, setup } from "./setup.ts";
import { bold, elapsed, ROOT, report, run, StepError, step } from "./steps.mjs";
import { provideTcpToolchain } from "./tcp-toolchain.mjs";

export const OUTPUT = join(ROOT, "build/packages");
const PACKAGING = join(ROOT, "packaging");
/** Debian's name, which OCI has as well. */
export type Architecture = "amd64" | "arm64";

const ARCHITECTURES: Partial<Record<NodeJS.Architecture, Architecture>> = { x64: "amd64", arm64: "arm64" };
/** The programs and addons that the build links, and the oldest C library that any of them can need: that of Ubuntu 22.04 is 2.35. */
const LINKED = ["weft.node", "weft-shim", "lmdb.node"];
const OLDEST_LIBC = 34;

/** Where the shells look for completions, below /usr/share. */
const COMPLETIONS = {
  bash: "bash-completion/completions/weft",
  zsh: "zsh/vendor-completions/_weft",
  fish: "fish/vendor_completions.d/weft.fish",
};

/**
 * Where container runtimes look for plugins: those that use CNI, Debian's ones, and netavark. Copies, because some mount only the folder.
 */
const PLUGINS = ["opt/cni/bin/weft", "usr/lib/cni/weft", "usr/lib/netavark/weft"];

const { version, description }: { version: string; description: string } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));

/**
 * Returns the name of the tarball in `output`. Without `lmdb`, it only runs on systems like this one, which is enough to make the others.
 * @param lmdb the folder of `lmdbAddons`
 */
export async function makeTarball(output: string = OUTPUT, lmdb?: string) {
  // npm would leave out a missing file without a word.
  if (!isTcpModuleCurrent())
    throw new StepError(`packages must contain the TCP module, which isn't built: ${whyNoTcp() ?? "run `npm run build`"}`);
  // Scripts would build again. Their output is in `files`.
  const pack = (...from: string[]) => run(["npm", "pack", "--ignore-scripts", "--pack-destination", output, ...from]);
  const tarball = `weft-${version}.tgz`;
  await pack();
  // npm warns at each installation about scripts that aren't in the package.
  const folder = join(output, "package");
  await run(["tar", "-xzf", join(output, tarball), "-C", output]);
  const { scripts: _, ...description } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));
  write(join(folder, "package.json"), `${JSON.stringify(description, null, 2)}\n`);
  // Only an installation from git may have to add the TCP module.
  for (const name of ["native", "scripts"]) rmSync(join(folder, name), { recursive: true });
  if (lmdb !== undefined) addLmdbAddons(join(folder, "build"), lmdb);
  await pack(folder);
  rmSync(folder, { recursive: true });
  return tarball;
}

function write(path: string, content: string | Buffer, mode = 0o644) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
  chmodSync(path, mode);
}

/**
 * Node doesn't start without this library, which small systems lack. As a plain dependency, it wouldn't keep `dpkg --install` from
 * replacing a Node that works.
 */
export const PRE_DEPENDS = "libatomic1";

/**
 * Returns what else Node and the addons load. On a newer Debian, the addons need its newer C library.
 * @param build the folder with them
 */
export function depends(build: string) {
  const versions = LINKED.flatMap((name) => [...readFileSync(join(build, name), "latin1").matchAll(/\0GLIBC_2\.(\d+)(?=\0)/g)]);
  const libc = Math.max(OLDEST_LIBC, ...versions.map(([, minor]) => Number(minor)));
  return `libc6 (>= 2.${libc}), libgcc-s1, libstdc++6 (>= 11), libnftables1`;
}

/** Asks another process, because benchmarks load this file without the sources, and tests load it where later imports fail. */
async function storeFormat() {
  const program = "console.log(String(require(process.argv[1]).FORMAT))";
  return Number(await run([process.execPath, "--no-warnings", "--eval", program, join(ROOT, "src/store/migrations/index.ts")]));
}

const APT_HOOK = "/etc/apt/apt.conf.d/50weft-downgrade";

const control = (architecture: Architecture, kilobytes: number, needs: string, format: number) => `Package: weft
Version: ${version}
Architecture: ${architecture}
Maintainer: Weft maintainers <maintainers@weft.invalid>
Section: net
Priority: optional
Installed-Size: ${kilobytes}
Pre-Depends: ${PRE_DEPENDS}
Depends: ${needs}
Recommends: weft-caddy
Suggests: bash-completion, passt
Weft-Store-Format: ${format}
Description: ${description.split(":")[0]}
 Weft provides Docker-style networks for containers, virtual machines and plain
 programs: bridge networks, published ports, DNS, load balancing, and encrypted
 overlays across hosts.
 .
 The kernel needs TUN/TAP and nftables. The fast path also needs Linux 5.10 or
 newer with veth and tc BPF.
`;

/** The licence of Weft, and those of the code that is linked into it and of Node. */
const copyright = (node: string) =>
  [
    "Weft is licensed under the Apache License, Version 2.0: see /usr/share/common-licenses/Apache-2.0.\nIt contains the following packages.",
    ...["LICENSES", "LICENSES.native", "LICENSES.tcp"].map((name) => readFileSync(join(ROOT, "build", name), "utf8")),
    readFileSync(join(node, "LICENSE"), "utf8"),
  ].join(`\n\n${"-".repeat(80)}\n\n`);

/**
 * Unpacks what is for this architecture.
 * @param tarball its path
 */
async function unpack(tarball: string, root: string, architecture: Architecture) {
  const folder = join(root, "usr/lib/weft");
  mkdirSync(folder, { recursive: true });
  await run(["tar", "-xzf", tarball, "--strip-components=1", "-C", folder]);
  const other = join(folder, "build/arm64");
  if (architecture === "arm64" && existsSync(other)) cpSync(other, join(folder, "build"), { recursive: true });
  // Programs import the library only from npm's package.
  const forNpm = readdirSync(join(folder, "build")).filter((name) => /^(arm64|lmdb-addons|library\..*)$/.test(name));
  for (const name of forNpm) rmSync(join(folder, "build", name), { recursive: true });
  return folder;
}

/** Returns the bytes of all files below a folder. Disks differ in how much they need for a file. */
function sizeOf(folder: string) {
  const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((one) => one.isFile());
  return files.reduce((sum, one) => sum + statSync(join(one.parentPath, one.name)).size, 0);
}

/** Returns Debian's name for this machine's architecture. */
export function debianArchitecture() {
  const architecture = ARCHITECTURES[process.arch];
  if (architecture === undefined) throw new StepError(`only x64 and arm64 have packages, not ${process.arch}`);
  return architecture;
}

/** Returns the name of the image in `folder`, which has the tarball. `caddy` and `system`: by default, this machine's. */
export async function packImage(tarball: string, architecture: Architecture, folder = OUTPUT, caddy?: string, system?: System) {
  const root = join(folder, "root");
  const output = join(folder, `weft-image-${version}-${architecture}.tar.gz`);
  if (system === undefined && existsSync("/usr/bin/apt-get")) {
    await debianPackages({ libatomic1: null, libnftables1: null, "busybox-static": "busybox" });
  }
  const parts = { caddy: caddy ?? (await caddyFor(architecture)), system: system ?? thisSystem(await nodeFor(architecture)) };
  try {
    const weft = await unpack(join(folder, tarball), root, architecture);
    return await makeImage({ root, weft, version, architecture, output, ...parts });
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
}

/** @param node the folder with Node for this architecture */
export async function makeDeb(tarball: string, architecture: Architecture, node: string, output = OUTPUT, compression = ["-Zxz", "-z1"]) {
  const root = join(output, "root");
  const installed = await unpack(join(output, tarball), root, architecture);
  rmSync(join(installed, "packaging"), { recursive: true });
  copyFileSync(join(node, "bin/node"), join(installed, "bin/node"));
  const list = join(installed, "build/weft.cdx.json");
  write(list, billWithNode(readFileSync(list, "utf8"), node));

  mkdirSync(join(root, "usr/bin"), { recursive: true });
  symlinkSync("../lib/weft/bin/weft", join(root, "usr/bin/weft"));
  cpSync(join(PACKAGING, "systemd"), join(root, "lib/systemd/system"), { recursive: true });
  cpSync(join(PACKAGING, "systemd-user"), join(root, "usr/lib/systemd/user"), { recursive: true });
  cpSync(join(PACKAGING, "systemd-networkd"), join(root, "lib/systemd/network"), { recursive: true });
  cpSync(join(PACKAGING, "networkmanager"), join(root, "usr/lib/NetworkManager/conf.d"), { recursive: true });
  for (const name of readdirSync(join(installed, "build/man"))) {
    write(join(root, "usr/share/man/man1", `${name}.gz`), gzipSync(readFileSync(join(installed, "build/man", name)), { level: 9 }));
  }
  rmSync(join(installed, "build/man"), { recursive: true });
  for (const [shell, path] of Object.entries(COMPLETIONS)) {
    write(join(root, "usr/share", path), await run([join(ROOT, "bin/weft"), "completion", shell]));
  }
  write(join(root, "etc/weft/weft.json"), readFileSync(join(PACKAGING, "weft.json")));
  write(join(root, APT_HOOK), readFileSync(join(PACKAGING, "apt.conf")));
  const plugin = readFileSync(join(installed, "build/weft-cni"));
  rmSync(join(installed, "build/weft-cni"));
  for (const path of PLUGINS) write(join(root, path), plugin, 0o755);
  renameSync(join(installed, "build/docker-plugin"), join(installed, "docker-plugin"));
  write(join(root, "usr/share/doc/weft/examples/10-weft.conflist"), readFileSync(join(PACKAGING, "cni/10-weft.conflist")));
  write(join(root, "usr/share/doc/weft/examples/grafana.json"), readFileSync(join(PACKAGING, "grafana/weft.json")));
  write(join(root, "usr/share/doc/weft/copyright"), copyright(node));
  // Links, because minimal installations of Debian leave out most of this folder.
  symlinkSync("../../../lib/weft/build/weft.cdx.json", join(root, "usr/share/doc/weft/weft.cdx.json"));
  symlinkSync("../../../lib/weft/docs", join(root, "usr/share/doc/weft/docs"));
  for (const name of readdirSync(join(installed, "examples"))) {
    symlinkSync(join("../../../../lib/weft/examples", name), join(root, "usr/share/doc/weft/examples", name));
  }
  write(join(root, "usr/share/doc/weft/changelog.gz"), gzipSync(readFileSync(join(ROOT, "CHANGELOG.md")), { level: 9 }));
  await run(["chmod", "-R", "u=rwX,go=rX", root]);

  const format = await storeFormat();
  write(join(root, "DEBIAN/control"), control(architecture, Math.ceil(sizeOf(root) / 1024), depends(join(installed, "build")), format));
  write(join(root, "DEBIAN/conffiles"), `/etc/weft/weft.json\n${APT_HOOK}\n`);
  for (const name of readdirSync(join(PACKAGING, "debian"))) {
    copyFileSync(join(PACKAGING, "debian", name), join(root, "DEBIAN", name));
    chmodSync(join(root, "DEBIAN", name), 0o755);
  }
  const name = `weft_${version}_${architecture}.deb`;
  await run(["dpkg-deb", "--root-owner-group", ...compression, "--build", root, join(output, name)]);
  rmSync(root, { recursive: true });
  return name;
}

const KINDS = ["npm", "cli", "deb", "image", "caddy"];
const FOR_APT = ["deb", "caddy"];
const HAS_DPKG = existsSync("/usr/bin/dpkg-deb");

async function main(wanted: string[]) {
  const unknown = wanted.find((kind) => !KINDS.includes(kind));
  if (unknown !== undefined) throw new StepError(`there is no package ${unknown}: choose from ${KINDS.join(", ")}, or all`);
  if (!HAS_DPKG && wanted.some((kind) => FOR_APT.includes(kind)))
    throw new StepError("Debian's packages need dpkg-deb: choose npm or image");
  const started = performance.now();
  console.log(`Makes packages of Weft ${version} in build/packages. The first build takes some minutes.\n`);
  await setup();
  await step("Rust for WebAssembly", provideTcpToolchain);
  rmSync(OUTPUT, { recursive: true, force: true });
  mkdirSync(OUTPUT, { recursive: true });
  const architecture = debianArchitecture();
  const has = (...kinds: string[]) => kinds.some((kind) => wanted.includes(kind));
  // These download and compile while Weft is built. Their failures are reported by their steps.
  const node = has("deb", "image") ? nodeFor(architecture) : null;
  const caddy = has("caddy", "image") ? caddyFor(architecture) : null;
  const caddyDeb = has("caddy") ? caddy?.then((folder) => makeCaddyDeb(architecture, folder, OUTPUT)) : null;
  const lmdb = has("npm") ? lmdbAddons() : undefined;
  void Promise.allSettled([node, caddy, caddyDeb, lmdb]);
  await build();
  // The others are made from it.
  const tarball = await step("npm tarball", async () => makeTarball(OUTPUT, await lmdb));
  if (has("cli")) await step("npm tarball of weft-cli", () => makeClientTarball(OUTPUT));
  if (has("deb")) await step("Debian package, with Node", async () => await makeDeb(tarball, architecture, (await node) ?? ""));
  if (has("caddy")) await step("Debian package of Caddy (Go)", () => caddyDeb);
  if (has("image")) await step("container image", () => Promise.all([node, caddy]).then(() => packImage(tarball, architecture)));
  console.log(`\nAfter ${elapsed(started)}, ${OUTPUT} has:`);
  for (const name of readdirSync(OUTPUT).sort()) {
    const megabytes = (statSync(join(OUTPUT, name)).size / 1e6).toFixed(1);
    console.log(`${megabytes.padStart(6)} MB  ${name}`);
  }
  if (wanted.includes("deb")) console.log(`\nInstall it as root: ${bold("apt install ./build/packages/weft*.deb")}`);
}

if (import.meta.main) {
  try {
    const words = process.argv.slice(2);
    await main(words.includes("all") ? KINDS : words.length > 0 ? words : HAS_DPKG ? FOR_APT : ["npm"]);
  } catch (error) {
    report(error);
    process.exit(1);
  }
}
