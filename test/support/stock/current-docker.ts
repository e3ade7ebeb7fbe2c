// Docker 29 with Compose 5, which most users install from Docker's own repository, and which Debian doesn't have. Go builds the engine
// and Compose from their modules, the client is conda-forge's, and runc is that of Debian's testing, because Debian 13's is too old.
// conda-forge's Compose calls its version "dev", and Weft writes other allowlists for it than for a version that users have.
import { copyFileSync, mkdirSync, realpathSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { onPath } from "../../../scripts/on-path.mjs";
import { download } from "../../../scripts/release/caddy.ts";
import { run, StepError } from "../../../scripts/steps.mjs";
import { ROOT } from "../../../src/base/paths.ts";
import { hasGo, MOBY } from "../oracle/engines.ts";
import { unpackPackages } from "../packages/partners.ts";

const DOCKER_VERSION = "29.5.2";
const COMPOSE_VERSION = "5.5.1";
const COMPOSE_MODULE = "github.com/docker/compose/v5";
const COMPOSE_SUM = "h1:saWlMxB0tfQ+FVUlWGIUjLvR0jF5cfTU18KI5zKLD/M=";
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
  const flags = [
    "-tags",
    "exclude_graphdriver_btrfs",
    "-ldflags",
    `-s -w -X github.com/moby/moby/v2/dockerversion.Version=${DOCKER_VERSION}`,
  ];
  const programs = ["dockerd", "docker-proxy"].map((name) => `github.com/moby/moby/v2/cmd/${name}@${MOBY}`);
  await run(["go", "install", ...flags, ...programs], { cwd: folder, env: { GOBIN: folder, CGO_ENABLED: "0" } });
}

/** `go install` refuses this module, because its go.mod has exclusions. */
async function buildCompose(folder: string): Promise<void> {
  const source = await download(`${COMPOSE_MODULE}@v${COMPOSE_VERSION}`, COMPOSE_SUM);
  const linking = `-s -w -X ${COMPOSE_MODULE}/internal.Version=v${COMPOSE_VERSION}`;
  const argv = ["go", "build", "-buildvcs=false", "-ldflags", linking, "-o", join(folder, "docker-compose"), "./cmd"];
  await run(argv, { cwd: source, env: { CGO_ENABLED: "0" } });
}

async function downloadClient(folder: string): Promise<void> {
  if (!onPath("micromamba")) throw new StepError("Docker's client comes from conda-forge: install micromamba, and put it into PATH");
  const channel = ["--override-channels", "--channel", "conda-forge"];
  const places = ["--root-prefix", folder, "--prefix", join(folder, "env")];
  // With the user's home, micromamba would list the environment there.
  await run(["micromamba", "create", "--yes", "--no-deps", ...channel, ...places, `docker-cli=${DOCKER_VERSION}`], {
    env: { HOME: folder },
  });
}

async function make(layer: string): Promise<void> {
  if (!hasGo()) throw new StepError("go is missing: it builds Docker 29, which Debian doesn't have. Install it from https://go.dev");
  const work = join(layer, "work");
  mkdirSync(work);
  await Promise.all([
    buildEngine(work).then(() => buildCompose(work)),
    downloadClient(join(work, "conda")),
    unpackPackages(join(work, "testing"), { suites: ["testing"], packages: ["runc"] }),
  ]);
  const sources = {
    "/usr/sbin/dockerd": "dockerd",
    "/usr/sbin/docker-proxy": "docker-proxy",
    "/usr/sbin/runc": "testing/root/usr/sbin/runc",
    "/usr/bin/docker": "conda/env/bin/docker",
    "/usr/libexec/docker/cli-plugins/docker-compose": "docker-compose",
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
  return makeOnce(join(ROOT, "build/stock", `docker-${DOCKER_VERSION}-compose-v${COMPOSE_VERSION}`), make);
}
