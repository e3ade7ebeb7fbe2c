// weft project data: says beforehand what `docker compose up -d` would do with a project's data on this host. It changes nothing.

import type { Command } from "commander";
import { addCommand, collect } from "../command.ts";
import { type EnvFromFlags, envFilesOf, envFromOption } from "../env-from.ts";
import type { CliRun } from "../session.ts";

interface Options extends EnvFromFlags {
  readonly file?: string[];
  readonly projectName?: string;
  readonly profile?: string[];
}

/** Adds the command to `weft project`. */
export function registerData(parent: Command, host: CliRun): void {
  const command = addCommand<Options>(parent, host, {
    usage: "data [compose-service...]",
    summary: "Show which mounts count as data, who owns them, and what `docker compose up -d` would do here",
    examples: [
      "weft project data          # in the project's folder, before `docker compose up -d`",
      "weft project data web      # before `docker compose up -d --no-deps web`",
      "weft project data -p staging -f compose.yaml -f staging.yaml",
      "weft project data --format json",
    ],
    remote: "refused",
    async run(session, services, flags) {
      const { file = [], projectName, profile = [] } = flags;
      // It has large libraries.
      const { showData } = await import("./show.ts");
      await showData(session, { name: projectName, files: file, envFiles: envFilesOf(flags), profiles: profile, services });
    },
  })
    .option("-f, --file <path>", "a Compose file; repeatable (default: those it was started with, or else the folder's)", collect)
    .option("-p, --project-name <name>", "the project's name, as for Compose")
    .option("--profile <name>", "also start the services of this profile; repeatable", collect);
  envFromOption(command, "a file with variables instead of .env, like Compose's --env-file; repeatable");
}
