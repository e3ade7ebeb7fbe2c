// Finds the project that a user means, and how it was started. Compose writes the folder and the files into each container's labels.
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { resolve } from "node:path";
import { notFound, orNull } from "../../base/errors.ts";
import { someOf } from "../../base/text.ts";
import { type ComposeStart, startOf } from "../../records/compose-start.ts";
import { defaultFiles } from "../allowlists/amend.ts";
import { variablesIn } from "../allowlists/compose-files.ts";
import { hasOnlyWeftSettings } from "../allowlists/started.ts";
import type { Environment } from "../docker-programs.ts";
import { UsageError } from "../errors.ts";
import { type Invocation, optionsFor } from "./compose.ts";
import { type Container, composeLabel, type Docker, type Network, projectOf } from "./docker.ts";

export interface Project {
  readonly name: string;
  /** The containers of its services, the oldest first. */
  readonly containers: readonly Container[];
  /** All other containers of the host, including the project's own from `docker compose run`. */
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

export const isService = (one: Container, project: string): boolean => projectOf(one) === project && composeLabel(one, "oneoff") !== "True";

/** How Compose was run when it created the container. */
export const startedWith = (one: Container): ComposeStart => startOf(one.Config.Labels);
const folderOf = (one: Container): string => startedWith(one).folder;

function nameAt(folder: string, all: readonly Container[]): string {
  const isHere = (path: string): boolean => path !== "" && orNull(() => realpathSync(path)) === folder;
  const names = (some: readonly Container[]): string[] => [...new Set(some.map(projectOf))].filter((name) => name !== "").sort();
  const here = names(all.filter((one) => isHere(folderOf(one))));
  if (here.length === 1) return here[0]!;
  if (here.length > 1)
    throw new UsageError(`the projects ${someOf(here)} were started in ${folder}: name one, as in \`weft project convert ${here[0]}\``);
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

/**
 * The newest container tells, because `up` leaves unchanged containers alone. If it has Compose's default files, they are taken as they
 * are today, with an override to amend. Otherwise the user names them with -f, and Compose would ignore a new one.
 */
export function invocationOf({ name, containers }: Project, givenFiles: readonly string[], env: Environment): Invocation {
  const { folder, files: started, envFiles } = startedWith(containers.at(-1)!);
  if (givenFiles.length > 0) return { name, folder, envFiles, files: givenFiles.map((one) => resolve(one)) };
  const usual = defaultFiles(folder);
  // --undo may have removed the override, and a user may have written one since.
  const isUsual = usual !== null && started[0] === usual[0] && started.every((one) => usual.includes(one));
  return { name, folder, envFiles, files: isUsual && !variablesIn(folder, env).COMPOSE_FILE ? usual : started };
}

/** Reports whether a file can be read, and gives the services nothing but Weft's settings. */
export const isWeftsFile = (path: string): boolean => orNull(() => hasOnlyWeftSettings([[path, readFileSync(path)]])) === true;

/** Returns the project's Compose options, including an override that Weft wrote after its start. Empty: its labels name no files. */
export function usualOptions({ name, containers }: Project): string[] {
  const { folder, files, envFiles } = startedWith(containers.at(-1)!);
  if (files.length === 0) return [];
  const [main, override] = defaultFiles(folder) ?? [];
  const isUsual = files[0] === main && files.every((one) => one === main || one === override);
  if (!isUsual) return optionsFor({ name, folder, files, envFiles });
  const hasOverride = files.includes(override!) ? existsSync(override!) : isWeftsFile(override!);
  return optionsFor({ name, folder, files: hasOverride ? [main!, override!] : [main!], envFiles });
}
