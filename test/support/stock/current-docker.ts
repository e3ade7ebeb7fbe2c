// Docker 29 with Compose 5, which most users install from Docker's own repository, and which Debian doesn't have. Go builds the
// engine, the client and Compose from their modules, which are newer than conda-forge's packages. runc is that of Debian's testing,
// because Debian 13's is too old.
import { copyFileSync, mkdirSync, realpathSync, renameSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { download } from "../../../scripts/release/caddy.ts";
import { run, StepError } from "../../../scripts/steps.mjs";
import { ROOT } from "../../../src/base/paths.ts";
import { hasGo, MOBY } from "../oracle/engines.ts";
import { unpackPackages } from "../packages/partners.ts";

/** The release that MOBY belongs to, from releases/versions.yaml of that module. */
const DOCKER_VERSION = "29.8.0";
const CLIENT_VERSION = "29.10.2";
const CLIENT_MODULE = "github.com/docker/cli";
const CLIENT_SUM = "h1:7dq1q3Hf/P7cnj/mmNZrFWJr6QGeHzC98+pfZkyhpPY=";
const COMPOSE_VERSION = "5.8.1";
const COMPOSE_MODULE = "github.com/docker/compose/v5";
const COMPOSE_SUM = "h1:b6Y695MqWVstDjC3QWbKq2N8Gd3Au8rt5+qMao00xD8=";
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

/** This module has its go.mod and go.sum under other names, and its folder of vendored modules is empty. */
async function buildClient(folder: string): Promise<void> {
  const source = join(folder, "client");
  await run(["cp", "-R", "--no-preserve=mode", await download(`${CLIENT_MODULE}@v${CLIENT_VERSION}+incompatible`, CLIENT_SUM), source]);
  for (const kind of ["mod", "sum"]) renameSync(join(source, `vendor.${kind}`), join(source, `go.${kind}`));
  const linking = `-s -w -X ${CLIENT_MODULE}/cli/version.Version=${CLIENT_VERSION}`;
  const argv = ["go", "build", "-mod=readonly", "-buildvcs=false", "-ldflags", linking, "-o", join(folder, "docker"), "./cmd/docker"];
  await run(argv, { cwd: source, env: { CGO_ENABLED: "0" } });
}

/** One after the other, so that each finds the shared packages in Go's cache. */
async function buildPrograms(folder: string): Promise<void> {
  for (const build of [buildCompose, buildClient, buildEngine]) await build(folder);
}

async function make(layer: string): Promise<void> {
  if (!hasGo()) throw new StepError("go is missing: it builds Docker 29, which Debian doesn't have. Install it from https://go.dev");
  const work = join(layer, "work");
  mkdirSync(work);
  await Promise.all([buildPrograms(work), unpackPackages(join(work, "testing"), { suites: ["testing"], packages: ["runc"] })]);
  const sources = {
    "/usr/sbin/dockerd": "dockerd",
    "/usr/sbin/docker-proxy": "docker-proxy",
    "/usr/sbin/runc": "testing/root/usr/sbin/runc",
    "/usr/bin/docker": "docker",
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
  return makeOnce(join(ROOT, "build/stock", `docker-${DOCKER_VERSION}-cli-${CLIENT_VERSION}-compose-v${COMPOSE_VERSION}`), make);
}
