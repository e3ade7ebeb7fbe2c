// The Compose commands that Weft prints. Each is complete for the current folder. Without the project's options, it would deploy the
// folder's default files, which may be those for development, or start a second project.
import { basename, dirname, join, resolve } from "node:path";
import { orNull } from "../../base/errors.ts";
import { shellWord } from "../../base/shell-word.ts";
import { callersPath } from "../callers-files.ts";
import type { Environment } from "../docker-programs.ts";
import { type Config, scaleOf, weftSettingsOf } from "./config.ts";
import { type Container, nameOf, serviceOf } from "./docker.ts";
import { fileListOf } from "./file-list.ts";
import { areSamePaths, defaultFiles, exists, isSamePath } from "./files.ts";
import { type Invocation, movedTo } from "./invocation.ts";
import { profilesFor, withProfiles } from "./profiles.ts";
import { stagesOf } from "./stages.ts";
import { documentsOf, filesIn, lastValue, variableFiles, variablesIn } from "./without-compose.ts";

type Chosen = Omit<Invocation, "chosenBy">;

/** What Compose would choose without -p and -f. Null: a file that tells can't be read, or this shell has a say that another may lack. */
function defaultsOf({ folder, files, envFiles }: Chosen, env: Environment): { name: unknown; files: readonly string[] } | null {
  if (files.length === 0 || env.COMPOSE_FILE || env.COMPOSE_PROJECT_NAME) return null;
  return orNull(() => {
    const { COMPOSE_PROJECT_NAME: name } = variablesIn(variableFiles(folder, envFiles), env);
    const usual = fileListOf({ folder, envFiles }, env)?.files ?? (defaultFiles(folder) ?? []).filter(exists);
    return {
      name: name || (lastValue(documentsOf(filesIn(files)), ["name"]) ?? basename(resolve(callersPath(folder)))),
      files: folder === "." ? usual : [],
    };
  });
}

/** Returns the options that choose this project and its files from the current folder. */
export function optionsFor(given: Chosen, env: Environment): string[] {
  const invocation = isSamePath(".", given.folder) ? movedTo(".", given) : given;
  const { name, folder, files, envFiles, hasOldNames } = invocation;
  const usual = defaultsOf(invocation, env);
  const hasOwnVariables = envFiles.some((one) => !isSamePath(one, join(folder, ".env")));
  return [
    ...(name === usual?.name ? [] : [`-p ${shellWord(name)}`]),
    ...(files.length === 0 || isSamePath(dirname(files[0]!), folder) ? [] : [`--project-directory ${shellWord(folder)}`]),
    ...(areSamePaths(files, usual?.files ?? []) ? [] : files.map((one) => `-f ${shellWord(one)}`)),
    ...(hasOwnVariables ? envFiles.map((one) => `--env-file ${shellWord(one)}`) : []),
    ...(hasOldNames ? ["--compatibility"] : []),
  ];
}

/** A service as a deploy must leave it. */
export interface DeployedService {
  readonly name: string;
  readonly isUp: boolean;
  /** It has a `pull_policy`, so `up` may pull or build another image. */
  readonly mayUpdate: boolean;
  /** The number of its containers. Null: it is that of the files. */
  readonly scale: number | null;
  /** See stages.ts. */
  readonly stage: number;
  /** Those that a command for it must activate. */
  readonly profiles: readonly string[];
}

/** The services of these containers. */
export function deployedServices(config: Config, containers: readonly Container[]): DeployedService[] {
  const replicas = Map.groupBy(
    containers.filter((one) => serviceOf(one) in config.services),
    serviceOf,
  );
  const stages = stagesOf(
    config,
    containers.map((one) => ({ name: nameOf(one), service: serviceOf(one) })),
  );
  return [...replicas.keys()].sort().map((name) => {
    const service = config.services[name]!;
    const members = replicas.get(name)!;
    return {
      name,
      // Weft wouldn't wake the successor of a container that sleeps.
      isUp: members.some(({ State }) => State.Running) || "weft.sleep" in weftSettingsOf(service),
      mayUpdate: service.pull_policy !== undefined,
      scale: members.length === scaleOf(service) ? null : members.length,
      stage: stages.findIndex((stage) => stage.includes(name)),
      profiles: profilesFor(config, [name]),
    };
  });
}

/**
 * Returns the commands that keep each service's image, its number of replicas, and whether it runs. `compose`: the program with its
 * options. `isForced`: unchanged containers are recreated too.
 */
export function deployLines(compose: string, services: readonly DeployedService[], isForced: boolean): string[] {
  const inOrder = services.toSorted((a, b) => a.stage - b.stage || Number(b.isUp) - Number(a.isUp));
  return Array.from(Map.groupBy(inOrder, ({ stage, isUp }) => `${stage} ${isUp}`).values(), (some) => {
    const { stage, isUp } = some[0]!;
    // Compose doesn't notice that the container which a sidecar names is new.
    const flags = [isUp ? "-d" : "--no-start", ...(isForced || stage > 0 ? ["--force-recreate"] : []), "--no-deps"];
    if (some.some(({ mayUpdate }) => mayUpdate)) flags.push("--no-build --pull never");
    const scales = some.flatMap(({ name, scale }) => (scale === null ? [] : `--scale ${name}=${scale}`));
    const profiles = [...new Set(some.flatMap((one) => one.profiles))];
    return [withProfiles(compose, profiles), "up", ...flags, ...scales, ...some.map(({ name }) => shellWord(name))].join(" ");
  });
}
