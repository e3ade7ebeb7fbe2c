// Docker 29 with Compose 5, which most users install from Docker's own repository, and which Debian doesn't have. Go builds the engine
// from moby's module, the client and Compose are conda-forge's, and runc is that of Debian's testing, because Debian 13's is too old.
import { copyFileSync, mkdirSync, realpathSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { hasGo, MOBY } from "../../../scripts/oracle/engines.mjs";
import { onPath } from "../../../scripts/setup.mjs";
import { run, StepError } from "../../../scripts/steps.mjs";
import { ROOT } from "../../../src/base/paths.ts";
import { unpackPackages } from "../packages/partners.ts";

const DOCKER_VERSION = "29.5.2";
const COMPOSE_VERSION = "5.5.1";
/** Where the programs wait on a machine. Below it, each has the path of the Debian program that it replaces. */
const WAITING = "/opt/current-docker";

/** A script for root. After it, Debian's packages install their units and helpers, but leave these programs in place. */
export const USE_CURRENT_DOCKER = `cd ${WAITING}
for path in $(find . -type f | cut -c2-); do
  dpkg-divert --quiet --no-rename --add "$path"
  mkdir -p "$(dirname "$path")"
  ln -s "${WAITING}$path" "$path"
done`;

async function buildEngine(folder: string): Promise<void> {
  if (!hasGo()) throw new StepError("go is missing: it builds Docker 29, which Debian doesn't have. Install it from https://go.dev");
  const flags = [
    "-tags",
    "exclude_graphdriver_btrfs",
    "-ldflags",
    `-s -w -X github.com/moby/moby/v2/dockerversion.Version=${DOCKER_VERSION}`,
  ];
  const programs = ["dockerd", "docker-proxy"].map((name) => `github.com/moby/moby/v2/cmd/${name}@${MOBY}`);
  await run(["go", "install", ...flags, ...programs], { cwd: folder, env: { GOBIN: folder, CGO_ENABLED: "0" } });
}

async function downloadClients(folder: string): Promise<void> {
  if (!onPath("micromamba")) throw new StepError("Compose 5 comes from conda-forge: install micromamba, and put it into PATH");
  const channel = ["--override-channels", "--channel", "conda-forge"];
  const places = ["--root-prefix", folder, "--prefix", join(folder, "env")];
  const packages = [`docker-cli=${DOCKER_VERSION}`, `docker-compose=${COMPOSE_VERSION}`];
  // With the user's home, micromamba would list the environment there.
  await run(["micromamba", "create", "--yes", "--no-deps", ...channel, ...places, ...packages], { env: { HOME: folder } });
}

async function make(layer: string): Promise<void> {
  const work = join(layer, "work");
  mkdirSync(work);
  await Promise.all([
    buildEngine(work),
    downloadClients(join(work, "conda")),
    unpackPackages(join(work, "testing"), { suites: ["testing"], packages: ["runc"] }),
  ]);
  const sources = {
    "/usr/sbin/dockerd": "dockerd",
    "/usr/sbin/docker-proxy": "docker-proxy",
    "/usr/sbin/runc": "testing/root/usr/sbin/runc",
    "/usr/bin/docker": "conda/env/bin/docker",
    "/usr/libexec/docker/cli-plugins/docker-compose": "conda/env/bin/docker-compose",
  };
  for (const [path, source] of Object.entries(sources)) {
    const target = join(layer, WAITING, path);
    mkdirSync(dirname(target), { recursive: true });
    copyFileSync(realpathSync(join(work, source)), target);
  }
  rmSync(work, { recursive: true });
}

/** Returns a folder to lay over Debian 13's root folder. */
export function currentDockerLayer(): Promise<string> {
  return makeOnce(join(ROOT, "build/stock", `docker-${DOCKER_VERSION}-compose-${COMPOSE_VERSION}`), make);
}
