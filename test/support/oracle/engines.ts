// The versions of Docker that Weft is compared with.
//
//   debian   the distribution's docker.io (20.10 in bookworm). Needs apt, and is ready in seconds
//   moby     the newest engine that is a Go module. It is built here in some minutes. Where the two differ, Weft follows this one.
//            It uses Debian's containerd, iptables and busybox; runc is built too, because Debian's is too old
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { ROOT, run } from "../../../scripts/steps.mjs";
import { programEnvironment, programPath } from "./packages.ts";

export const MOBY = "v2.0.0-beta.24";
const RUNC = "v1.6.1";
const FOLDER = join(ROOT, `build/oracle-moby-${MOBY}`);
const BUILT = ["dockerd", "docker-proxy", "runc"];

export interface Engine {
  dockerd: string;
  docker: string;
  arguments: string[];
  environment: Record<string, string>;
}

export const hasGo = () => (process.env.PATH ?? "").split(delimiter).some((folder) => folder !== "" && existsSync(join(folder, "go")));

/** The programs that make up the engine. */
export function engine(name: string): Engine {
  const environment = programEnvironment();
  if (name === "debian") return { dockerd: programPath("dockerd"), docker: programPath("docker"), arguments: [], environment };
  return {
    dockerd: join(FOLDER, "dockerd"),
    // Debian's client omits fields that it doesn't know, so WEFT_DOCKER_CLIENT can name a recent one.
    docker: process.env.WEFT_DOCKER_CLIENT ?? programPath("docker"),
    // runc is built without libseccomp.
    arguments: ["--seccomp-profile", "unconfined"],
    // By default, this engine refuses the older API of Debian's client.
    environment: { ...environment, DOCKER_MIN_API_VERSION: "1.41", PATH: `${FOLDER}${delimiter}${environment.PATH}` },
  };
}

/** Returns null if it has already been built. */
export async function buildMoby() {
  if (BUILT.every((program) => existsSync(join(FOLDER, program)))) return null;
  mkdirSync(FOLDER, { recursive: true });
  const nicely = ["nice", "-n", "10"];
  for (const program of ["dockerd", "docker-proxy"]) {
    const tags = ["-tags", "exclude_graphdriver_btrfs no_systemd"];
    await run([...nicely, "go", "install", ...tags, `github.com/moby/moby/v2/cmd/${program}@${MOBY}`], {
      cwd: FOLDER,
      env: { GOBIN: FOLDER },
    });
  }
  // Its go.mod has replacements, which `go install` refuses, so it is built as a dependency of another module.
  const module = join(FOLDER, "runc-module");
  mkdirSync(module, { recursive: true });
  writeFileSync(join(module, "go.mod"), "module oracle\n");
  await run(["go", "get", `github.com/opencontainers/runc@${RUNC}`], { cwd: module });
  await run([...nicely, "go", "build", "-o", join(FOLDER, "runc"), "github.com/opencontainers/runc"], { cwd: module });
  return "built";
}
