// Provides Docker's programs without installing them: downloads Debian's packages, and unpacks them under build/. An installation would
// start a dockerd on the machine itself, with a bridge and firewall rules, and again at each boot.
//
// The programs always come from these packages. The machine's own may be other versions, or differ in other ways: the busybox of the
// package busybox needs libraries that an image doesn't have. Only libraries and other dependencies are taken from the machine.
import { existsSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { ROOT, run, StepError } from "../../../scripts/steps.mjs";

const DOCKER = join(ROOT, "build/docker-programs");
const COMPOSE = join(ROOT, "build/compose-programs");
const PACKAGES = ["docker.io", "containerd", "runc", "tini", "iptables", "busybox-static"];
/** From Debian 13 on, the client has a package of its own. */
const CLIENT_PACKAGE = "docker-cli";
const PROGRAMS = ["dockerd", "docker", "containerd", "runc", "tini", "busybox", "iptables"];

/** Debian 12's docker-compose is written in Python. It gets its own, which sees none of the machine's modules. */
const COMPOSE_START = `#!/bin/sh
usr=\${0%/*}/usr
[ -e "$usr/bin/python3" ] || exec "$usr/bin/docker-compose" "$@"
exec "$usr/bin/python3" -I "$usr/bin/docker-compose" "$@"
`;

const programFolders = (root: string) => ["usr/sbin", "usr/bin", "sbin", "bin"].map((name) => join(root, name));

/** Returns the path of an unpacked program. */
export function programPath(program: string, root = DOCKER): string {
  const path = programFolders(root)
    .map((folder) => join(folder, program))
    .find((one) => existsSync(one));
  if (path === undefined) throw new StepError(`${program} is missing in ${root}: remove that folder and run again`);
  return path;
}

/** Returns the environment for unpacked programs. */
export function programEnvironment(): Record<string, string> {
  const libraries = join(DOCKER, "usr/lib");
  const architecture = existsSync(libraries) ? readdirSync(libraries).find((name) => name.endsWith("-linux-gnu")) : undefined;
  const PATH = [...programFolders(DOCKER), process.env.PATH ?? ""].join(delimiter);
  if (architecture === undefined) return { PATH };
  const folders = [join(libraries, architecture), join(DOCKER, "lib", architecture)];
  return { PATH, LD_LIBRARY_PATH: folders.join(delimiter), XTABLES_LIBDIR: join(libraries, architecture, "xtables") };
}

/** Returns the packages with all their dependencies, whatever is installed or conflicts with them. */
export async function withDependencies(packages: string[]): Promise<string[]> {
  const empty = ["-o", "Dir::State::status=/dev/null", "-o", "Dir::Cache::pkgcache="];
  const plan = () => run(["apt-get", "-s", "-q", ...empty, "install", "--no-install-recommends", ...packages]);
  const text = await plan().catch(async () => {
    await run(["apt-get", "-q", "update"]);
    return plan();
  });
  return [...text.matchAll(/^Inst (\S+)/gm)].map((match) => match[1] ?? "");
}

/** Unpacks the packages that are `own`, and the others if the machine lacks them. */
export async function unpack(root: string, names: string[], own: (name: string) => boolean): Promise<void> {
  const installed = (await run(["dpkg-query", "--show", "--showformat", `\${db:Status-Status} \${Package}\n`])).split("\n");
  await run(["apt-get", "-q", "download", ...names.filter((name) => own(name) || !installed.includes(`installed ${name}`))], { cwd: root });
  for (const file of readdirSync(root).filter((name) => name.endsWith(".deb"))) {
    await run(["dpkg-deb", "-x", join(root, file), root]);
    rmSync(join(root, file));
  }
}

/** Provides dockerd, its client and what they run, and a busybox for images. Returns null if they were there. */
export async function dockerPackages(): Promise<string | null> {
  if (existsSync(DOCKER)) return null;
  await makeOnce(DOCKER, async (root) => {
    await unpack(root, await withDependencies(PACKAGES), (name) => PACKAGES.includes(name));
    if (!existsSync(join(root, "usr/bin/docker"))) await unpack(root, [CLIENT_PACKAGE], () => true);
    // The packages' install scripts would normally create these links.
    for (const family of ["iptables", "ip6tables"]) {
      for (const suffix of ["", "-save", "-restore"]) symlinkSync("xtables-nft-multi", join(root, "usr/sbin", `${family}${suffix}`));
    }
    for (const program of PROGRAMS) programPath(program, root);
  });
  return "unpacked under build/docker-programs";
}

/** Also provides docker-compose, and returns its path. */
export async function composePackages(): Promise<string> {
  await dockerPackages();
  await makeOnce(COMPOSE, async (root) => {
    await unpack(root, await withDependencies(["docker-compose"]), (name) => /python|^docker-compose$/.test(name));
    writeFileSync(join(root, "docker-compose"), COMPOSE_START, { mode: 0o755 });
  });
  return join(COMPOSE, "docker-compose");
}
