// Finds the project that the user means, and has Compose resolve its files. Unlike a conversion, this needs no container: a project that
// has some was started with certain files, and one that has none gets those that Compose would choose.
import { basename, dirname, resolve } from "node:path";
import { notFound } from "../../base/errors.ts";
import { someOf } from "../../base/text.ts";
import { Compose } from "../compose/compose.ts";
import type { Config } from "../compose/config.ts";
import { type Container, composeLabel, type Docker, projectOf } from "../compose/docker.ts";
import { fileListOf } from "../compose/file-list.ts";
import { defaultFiles, exists, isSamePath } from "../compose/files.ts";
import { type Invocation, invocationOf } from "../compose/invocation.ts";
import { hasOldNames, isService, startedWith } from "../compose/project.ts";
import { variableFiles, variablesIn } from "../compose/without-compose.ts";
import type { Environment } from "../docker-programs.ts";
import { UsageError } from "../errors.ts";

/** What the user would pass to `docker compose up -d`. */
export interface UpOptions {
  readonly name: string | undefined;
  readonly files: readonly string[];
  readonly envFiles: readonly string[];
  readonly profiles: readonly string[];
  /** Empty: all services. */
  readonly services: readonly string[];
}

export interface ProjectFiles {
  readonly compose: Compose;
  /** It also has the services of inactive profiles. */
  readonly config: Config;
  readonly activeProfiles: readonly string[];
  /** The services that have containers on this host. */
  readonly withContainers: readonly string[];
}

/** Compose takes an empty name for none, and then chooses one itself. */
const NO_NAME = "";

/** Returns the files that Compose would find in this folder or above it. Null: there are none. */
function filesFrom(folder: string, envFiles: readonly string[], env: Environment): Pick<Invocation, "folder" | "files"> | null {
  const listed = fileListOf({ folder, envFiles }, env)?.files;
  if (listed !== undefined) return { folder: dirname(listed[0]!), files: listed };
  const usual = defaultFiles(folder);
  if (usual !== null) return { folder, files: usual.filter(exists) };
  return dirname(folder) === folder ? null : filesFrom(dirname(folder), envFiles, env);
}

/** Returns the containers of the project that was started in the folder. Null as `folder`: in any. */
function startedIn(folder: string | null, name: string | undefined, all: readonly Container[]): Container[] {
  const isInFolder = (one: Container): boolean => folder === null || isSamePath(startedWith(one).folder, folder);
  const found = all.filter((one) => projectOf(one) !== "" && isService(one, name ?? projectOf(one)) && isInFolder(one));
  const names = [...new Set(found.map(projectOf))].sort();
  if (names.length > 1) throw new UsageError(`the projects ${someOf(names)} were started in ${folder}: choose one with -p`);
  return found;
}

function invocationFor(options: UpOptions, all: readonly Container[], env: Environment): Invocation {
  const name = options.name ?? NO_NAME;
  const files = options.files.map((one) => resolve(one));
  const envFiles = options.envFiles.map((one) => resolve(one));
  if (files.length > 0) return { name, folder: dirname(files[0]!), files, envFiles, chosenBy: "option" };

  const here = resolve(".");
  const usual = filesFrom(here, envFiles, env);
  // Away from any Compose file, -p can only mean the containers with that name. Otherwise those of another folder don't count.
  const otherFolder = usual?.folder ?? (options.name === undefined ? here : null);
  const newest = startedIn(here, options.name, all).at(-1) ?? startedIn(otherFolder, options.name, all).at(-1);
  if (newest !== undefined && startedWith(newest).files.length > 0) {
    const start = startedWith(newest);
    return invocationOf(projectOf(newest), envFiles.length > 0 ? { ...start, envFiles } : start, env);
  }
  if (usual === null) throw notFound(`${here} has no Compose file: run this in the project's folder, or name its files with -f`);
  return { ...usual, name, envFiles, chosenBy: "default" };
}

/** Compose 1 doesn't print the name that it has chosen. */
function nameOf(config: Config & { readonly name?: string }, { name, folder }: Invocation, variables: Environment): string {
  const chosen = name || config.name || variables.COMPOSE_PROJECT_NAME || basename(folder);
  return chosen.toLowerCase().replace(/[^\w-]/g, "");
}

/** Throws if there are no files, or if Compose can't resolve them. */
export async function openFiles(docker: Docker, options: UpOptions, env: Environment): Promise<ProjectFiles> {
  if (options.files.includes("-")) throw new UsageError('-f "-" is not supported, because the files are read several times: name a file');
  const all = await docker.containers();
  const invocation = invocationFor(options, all, env);
  const { folder, files, envFiles } = invocation;
  if (files.length === 0) throw notFound(`${folder} has no Compose file: name the project's files with -f`);
  const missing = [...files, ...envFiles].find((path) => !exists(path));
  if (missing !== undefined) throw notFound(`${missing} isn't there, or needs sudo: name the project's files with -f and --env-from`);

  const variables = variablesIn(variableFiles(folder, envFiles), env);
  const profiles = options.profiles.length > 0 ? options.profiles.join(",") : (variables.COMPOSE_PROFILES ?? "");
  const containersOf = (name: string): Container[] => all.filter((one) => name !== NO_NAME && isService(one, name));
  const newest = containersOf(invocation.name).at(-1);
  const version = newest === undefined ? "" : composeLabel(newest, "version");
  const compose = await Compose.find(invocation, version, { ...env, COMPOSE_PROFILES: profiles });
  const { config } = await compose.resolve(options.services);
  const name = nameOf(config, invocation, variables);
  return {
    compose: compose.with({ name, hasOldNames: hasOldNames(containersOf(name)) }),
    config,
    activeProfiles: profiles.split(",").map((one) => one.trim()),
    withContainers: [...new Set(containersOf(name).map((one) => composeLabel(one, "service")))],
  };
}
