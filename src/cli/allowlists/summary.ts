// What `weft policy suggest --write` prints: the new entries, the notes that a printed override has as comments, and how to apply the file.
import { basename, dirname, resolve } from "node:path";
import type { ComposeStart } from "../../records/compose-start.ts";
import { callersPath } from "../callers-files.ts";
import { defaultFiles } from "./amend.ts";
import { applyLine, canConvert, movedNetworks, type Usage } from "./apply.ts";
import { type Files, namingIn } from "./compose-files.ts";
import type { Suggestion } from "./override.ts";
import { type Project, shortName } from "./project.ts";
import { composeOptions } from "./started.ts";

/** Compose reads the file from now on. If it finds a changed network, even `run` stops the services that it needs, and then fails. */
const PENDING = [
  "The file changes a network. Until you apply it or undo the change, other Compose commands",
  "can stop your services, also those of cron jobs and update scripts. Don't use `down`: anonymous volumes would start empty.",
];

export interface Applying extends Usage {
  /** Those of `weft project convert`. It only needs to be told of a file that the project doesn't run with yet. */
  readonly convertOptions: readonly string[];
  /** The options name all files that the project runs with. */
  readonly isComplete: boolean;
}

/** `start`: with the written file. Null: it is unknown how the project was started. */
export function usageOf(project: Project, file: string, files: Files, start: ComposeStart | null): Applying {
  // Without `name:` or -p, Compose names a project after its folder. The commands would then start a second project.
  const { name = basename(resolve(callersPath(start?.folder ?? dirname(file)))), profiled } = namingIn(files);
  // Without the placeholder, the command would succeed with the wrong files.
  const guessed = defaultFiles(dirname(file))?.includes(file) ? [] : ["-f YOUR_FILES"];
  const options = start === null ? guessed : composeOptions(start);
  const isNew = start !== null && start.files.length > (project.layout.start?.files.length ?? 0);
  return {
    profiled: project.services.filter((one) => profiled.includes(shortName(one.name))),
    options: [...(name === project.name ? [] : [`-p ${project.name}`]), ...options],
    convertOptions: isNew ? options.filter((one) => one.startsWith("-f ")) : [],
    isComplete: start !== null,
  };
}

/** A command of another user or with other files would deploy other settings, such as an empty ~/data. */
function cautions(project: string, { isComplete }: Applying): string[] {
  const unknown = `Weft can't tell which files project ${project} runs with, so give the next command your usual -f and --env-file options.`;
  return [...(isComplete ? [] : [unknown]), "Run the next command as the user who starts the project, with your usual variables."];
}

export function summary(project: string, file: string, isChanged: boolean, suggestion: Suggestion, usage: Applying): string {
  const lines = suggestion.suggested.flatMap(({ service, entries, added, notes, isNew }) => [
    `${shortName(service.name)}: ${isNew ? entries.join(", ") : `added ${added.join(", ") || "nothing"}`}`,
    ...notes.map((note) => `  ${note}`),
  ]);
  lines.push(...suggestion.steps);
  if (isChanged) {
    lines.push(`Wrote ${file}. Read the lists before you apply them: they also allow what an intruder did.`);
    lines.push(`If you start the project with -f, ${file} must be among those files, or the lists have no effect.`);
    lines.push(`Add later entries to ${file} too, and not to another Compose file.`);
  } else lines.push(`${file} needs no change.`);
  const isMoving = movedNetworks(suggestion).length > 0;
  if (isMoving) lines.push(...PENDING);
  const line = canConvert(suggestion) ? ["weft project convert", project, ...usage.convertOptions].join(" ") : applyLine(suggestion, usage);
  if (isMoving || isChanged) lines.push(...cautions(project, usage), `To apply it, run \`${line}\``);
  return `${lines.join("\n")}\n`;
}
