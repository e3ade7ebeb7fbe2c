// `npm run release`: makes in build/release all that the project publishes, for amd64 and arm64, from the last commit. Equal commits give
// equal bytes, because everything is built and packed in a separate root folder, with the compilers and packages that release/inputs.ts
// names by hash, under the same paths, without a network and at the commit's time.
//
// `npm run release -- lock` names the newest packages of Debian instead.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { onPath } from "./on-path.mjs";
import { caddyFor } from "./release/caddy.ts";
import { fetchPackages, MOUNTS, unpackInputs, writeLock } from "./release/inputs.ts";
import { checkCargo, debianPackages } from "./setup.ts";
import { ROOT, report, run, StepError, step } from "./steps.mjs";

const OUTPUT = join(ROOT, "build/release");
/** The packages that have the programs. */
const PACKAGES: Record<string, string | null> = {
  git: "git",
  npm: "npm",
  tar: "tar",
  "util-linux": "unshare",
  mount: "mount",
};

function checkMachine() {
  if (process.arch !== "x64")
    throw new StepError(`a release is made on x64, and this machine is ${process.arch}: its compilers are for x64`);
  if (!onPath("apt-get") || !onPath("dpkg-deb")) throw new StepError("apt-get or dpkg-deb is missing: a release is made on Debian 12");
  if (!onPath("micromamba"))
    throw new StepError("micromamba is missing: put it into PATH, because the TCP module's compiler is conda-forge's");
  return null;
}

/** Copies the files of the commit. */
async function checkOut(folder: string, commit: string) {
  await run(["sh", "-ec", 'git archive --output "$1.tar" "$2"; tar -xf "$1.tar" -C "$1"; rm "$1.tar"', "sh", folder, commit]);
  const isChanged = (await run(["git", "status", "--porcelain"])) !== "";
  return isChanged ? `${commit}, without the changes that aren't committed` : commit;
}

/** Mounts what the builder needs into its root folder, and replaces itself by Node there. The mounts end with it. */
const ENTER = `set -e
umask 022
root=$1 epoch=$2 commit=$3
shift 3
mount --rbind "$root" "$root"
cd "$root"
mount -t proc proc "$root/proc"
mount -t tmpfs tmpfs "$root/tmp"
for name in null urandom zero; do mount --bind /dev/$name "$root/dev/$name"; done
while [ $# -gt 0 ]; do mount --rbind "$1" "$root$2"; shift 2; done
exec chroot "$root" /usr/bin/env -i --chdir=${MOUNTS.source} PATH=/usr/local/bin:/usr/bin HOME=/tmp LANG=C.UTF-8 SOURCE_DATE_EPOCH="$epoch" \\
  node ${MOUNTS.source}/scripts/release/make.ts "$commit"`;

async function make(source: string, commit: string, { root, ...inputs }: Record<"root" | Exclude<keyof typeof MOUNTS, "source">, string>) {
  const epoch = (await run(["git", "log", "-1", "--format=%ct", commit])).trim();
  mkdirSync(join(source, "node_modules"));
  const folders: Record<keyof typeof MOUNTS, string> = { source, ...inputs };
  // In the order of MOUNTS, because one is within another.
  const mounts = Object.entries(MOUNTS).flatMap(([name, place]) => [folders[name as keyof typeof MOUNTS], place]);
  const user = process.getuid?.() === 0 ? [] : ["--map-root-user"];
  const argv = [...user, "--mount", "--pid", "--net", "--fork", "--kill-child", "sh", "-c", ENTER, "sh", root, epoch, commit, ...mounts];
  const [code, signal] = await once(spawn("unshare", argv, { stdio: ["ignore", "inherit", "inherit"] }), "exit");
  // It has said why.
  if (code !== 0) throw new StepError(`the release isn't made: the builder ended with ${signal ?? `exit code ${code}`}`);
}

async function main(words: string[]) {
  if (words.length > 1 || (words[0] ?? "lock") !== "lock")
    throw new StepError(`\`npm run release\` takes nothing but \`lock\`, not ${words.join(" ")}`);
  await step("machine", checkMachine);
  await step("Rust", checkCargo); // it downloads the crates
  await step("Debian packages", () => debianPackages(PACKAGES));
  if (words[0] === "lock") {
    await step("scripts/release/lock.json", writeLock);
    return;
  }
  mkdirSync(join(ROOT, "build"), { recursive: true });
  // There may be a new commit before the release is made.
  const commit = (await run(["git", "rev-parse", "--short=12", "HEAD"])).trim();
  const source = mkdtempSync(join(ROOT, "build/release-"));
  try {
    await step("files of the commit", () => checkOut(source, commit));
    await step("packages with the locked hashes", fetchPackages);
    const inputs = await step("compilers, Node, crates and npm packages", () => unpackInputs(source));
    const caddys = await step("Caddy (Go)", async () => ({ caddyAmd64: await caddyFor("amd64"), caddyArm64: await caddyFor("arm64") }));
    await make(source, commit, { ...inputs, ...caddys });
    rmSync(OUTPUT, { recursive: true, force: true });
    renameSync(join(source, "build/packages"), OUTPUT);
  } finally {
    rmSync(source, { recursive: true, force: true });
  }
  console.log(`\nin ${OUTPUT}: ${readdirSync(OUTPUT).join(", ")}`);
}

try {
  await main(process.argv.slice(2));
} catch (error) {
  report(error);
  process.exit(1);
}
