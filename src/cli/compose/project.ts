// Finds the project that a user means among Docker's containers, and opens its files with Compose.
import { realpathSync } from "node:fs";
import { resolve } from "node:path";
import { forbidden, notFound, orNull } from "../../base/errors.ts";
import { someOf } from "../../base/text.ts";
import { type ComposeStart, startOf } from "../../records/compose-start.ts";
import type { Environment } from "../docker-programs.ts";
import { UsageError } from "../errors.ts";
import { Compose, type Resolved } from "./compose.ts";
import { lostBindMount } from "./differences/mounts.ts";
import { type Container, composeLabel, type Docker, type Network, nameOf, projectOf, serviceOf } from "./docker.ts";
import { defaultFiles, exists, isSamePath } from "./files.ts";
import { type Invocation, invocationOf } from "./invocation.ts";

export interface Project {
  readonly name: string;
  /** The containers of its services, the oldest first. */
  readonly containers: readonly Container[];
  /** All other containers of the host, including the project's own from `docker compose run`, and its helpers. */
  readonly others: readonly Container[];
  /** All networks of the host. */
  readonly networks: readonly Network[];
}

/** Panels keep a project's file in their own database, or start it with -f. Either way, they would ignore or undo a change. */
const PANEL_FOLDERS: Readonly<Record<string, RegExp>> = {
  Portainer: /^\/data\/compose\/\d+/,
  Coolify: /^\/(data\/coolify|artifacts)\//,
  Dokploy: /^\/etc\/dokploy\//,
  Komodo: /^\/etc\/komodo\//,
  CasaOS: /^\/var\/lib\/casaos\//,
  TrueNAS: /^\/mnt\/\.ix-apps\//,
  "1Panel": /\/1panel\/(apps|docker)\//,
};

/** A hook's container, a provider's relay and a job's run also have the labels of a service. But `up` doesn't recreate them like one. */
const HELPER_LABELS = ["com.docker.compose.hook", "com.docker.compose.relay", "com.docker.job.id"];

/** Reports whether the container is a replica of one of the project's services. */
export function isService(one: Container, project: string): boolean {
  const isHelper = HELPER_LABELS.some((label) => one.Config.Labels?.[label] !== undefined);
  return projectOf(one) === project && composeLabel(one, "oneoff") !== "True" && !isHelper;
}

/** How Compose was run when it created the container. */
export const startedWith = (one: Container): ComposeStart => startOf(one.Config.Labels);
const folderOf = (one: Container): string => startedWith(one).folder;

function nameAt(folder: string, all: readonly Container[]): string {
  const isHere = (path: string): boolean => path !== "" && orNull(() => realpathSync(path)) === folder;
  const names = (some: readonly Container[]): string[] => [...new Set(some.map(projectOf))].filter((name) => name !== "").sort();
  const here = names(all.filter((one) => isHere(folderOf(one))));
  if (here.length === 1) return here[0]!;
  if (here.length > 1)
    throw new UsageError(`the projects ${someOf(here)} were started in ${folder}: add one of these names to the command`);
  const others = names(all).length > 0 ? `, or name it: this host has ${someOf(names(all))}` : "";
  throw notFound(
    `no container was started in ${folder}: run this in the project's folder${others}. A project that is down only needs ` +
      "`networks: { default: { driver: weft } }` in its file",
  );
}

/** `given`: its name. Undefined: the project that was started in the current folder. */
export async function findProject(docker: Docker, given: string | undefined): Promise<Project> {
  const all = await docker.containers();
  const name = given ?? nameAt(realpathSync("."), all);
  const containers = all.filter((one) => isService(one, name));
  if (containers.length === 0)
    throw notFound(`this host has no container of the Compose project ${name}: check its name with \`docker compose ls --all\``);
  return { name, containers, others: all.filter((one) => !containers.includes(one)), networks: await docker.networks() };
}

/** Returns the name of the panel that deploys the project. Null: none does. */
export function panelOf({ containers }: Project): string | null {
  const newest = containers.at(-1)!;
  if (newest.Config.Labels?.["coolify.managed"] !== undefined) return "Coolify";
  return Object.keys(PANEL_FOLDERS).find((panel) => PANEL_FOLDERS[panel]!.test(folderOf(newest))) ?? null;
}

/** Returns the other projects whose next deploy may read this file, which needn't exist yet. */
export function othersUsing({ name, others }: Project, path: string): string[] {
  const newest = new Map(others.filter((one) => ![name, ""].includes(projectOf(one))).map((one) => [projectOf(one), startedWith(one)]));
  const mayRead = (other: string, start: ComposeStart): boolean => {
    const { files = start.files, chosenBy } = orNull(() => invocationOf(other, start, {})) ?? {};
    const defaults = chosenBy === "default" ? defaultFiles(start.folder)! : [];
    const listing = typeof chosenBy === "object" ? [chosenBy.envFile!] : [];
    return [...files, ...defaults, ...listing].some((one) => isSamePath(one, path));
  };
  return [...newest].flatMap(([other, start]) => (mayRead(other, start) ? other : [])).sort();
}

/** Reports whether Compose has joined the project's name and the service's with an underscore, for containers and built images. */
export function hasOldNames(containers: readonly Container[]): boolean {
  const have = (separator: string): boolean =>
    containers.some((one) => {
      const stem = `${projectOf(one)}${separator}${serviceOf(one)}`;
      return nameOf(one) === `${stem}${separator}${composeLabel(one, "container-number")}` || one.Config.Image === stem;
    });
  return have("_") && !have("-");
}

/** The newest container tells, because `up` leaves unchanged containers alone. `givenFiles`: those that the user has named, if any. */
export function invocationFor({ name, containers }: Project, givenFiles: readonly string[], env: Environment): Invocation {
  const start = startedWith(containers.at(-1)!);
  const files = givenFiles.map((one) => resolve(one));
  const found: Invocation = files.length > 0 ? { ...start, name, files, chosenBy: "option" } : invocationOf(name, start, env);
  return { ...found, hasOldNames: hasOldNames(containers) };
}

/** Reads the project's files. */
export async function resolveProject({ containers }: Project, invocation: Invocation, env: Environment): Promise<Resolved> {
  const { folder, files, envFiles } = invocation;
  const missing = [folder, files[0] ?? "its Compose file", ...files, ...envFiles].find((path) => !exists(path));
  if (missing !== undefined) throw forbidden(`it was started with ${missing}, which isn't there, or needs sudo`);
  const compose = await Compose.find(invocation, composeLabel(containers.at(-1)!, "version"), env);
  const services = [...new Set(containers.map(serviceOf))];
  const losesMount = ({ config }: Resolved): boolean =>
    containers.some((one) => serviceOf(one) in config.services && lostBindMount(config, one, { home: env.HOME, hasSameHash: false }));
  const inFolder = await compose.resolve(services);
  if (env.PWD === undefined || isSamePath(env.PWD, folder) || !losesMount(inFolder)) return inFolder;
  // It may have been started from the current folder, with -f and a path that has ${PWD}.
  const fromHere = await compose.with({}, { PWD: env.PWD }).resolve(services);
  return losesMount(fromHere) ? inFolder : fromHere;
}
