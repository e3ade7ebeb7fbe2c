// What `weft policy suggest --write` prints: the new entries, the notes that a printed override has as comments, and how to apply the file.
import { basename, dirname, resolve } from "node:path";
import { allowlistWords } from "../../policy/words.ts";
import type { ComposeStart } from "../../records/compose-start.ts";
import { callersPath } from "../callers-files.ts";
import { defaultFiles } from "./amend.ts";
import { applyLine, canConvert, movedNetworks, type Usage } from "./apply.ts";
import { type Files, namingIn } from "./compose-files.ts";
import type { Suggested, Suggestion } from "./override.ts";
import { type Project, shortName } from "./project.ts";
import { composeOptions } from "./started.ts";

/** Compose reads the file from now on. If it finds a changed network, even `run` stops the services that it needs, and then fails. */
const PENDING = [
  "The file changes a network. Until you apply it or undo the change, other Compose commands",
  "can stop your services, also those of cron jobs and update scripts. Don't use `down`: anonymous volumes would start empty.",
];

export interface Applying extends Usage {
  /** The options name all files that the project runs with. */
  readonly isComplete: boolean;
}

/** `start`: with the written file. Null: it is unknown how the project was started. */
export function usageOf(project: Project, file: string, files: Files, start: ComposeStart | null): Omit<Applying, "deployment"> {
  // Without `name:` or -p, Compose names a project after its folder. The commands would then start a second project.
  const { name = basename(resolve(callersPath(start?.folder ?? dirname(file)))), profiled } = namingIn(files);
  // Without the placeholder, the command would succeed with the wrong files.
  const guessed = defaultFiles(dirname(file))?.includes(file) ? [] : ["-f YOUR_FILES"];
  const options = start === null ? guessed : composeOptions(start);
  return {
    profiled: project.services.filter((one) => profiled.includes(shortName(one.name))),
    options: [...(name === project.name ? [] : [`-p ${project.name}`]), ...options],
    isComplete: start !== null,
  };
}

/** Reports whether the service's containers still have another list. */
function isPending({ service, entries }: Suggested): boolean {
  const present = service.lists.filter(({ key }) => key === "weft.egress").flatMap(({ text }) => allowlistWords(text));
  return present.some((one) => !entries.includes(one)) || entries.some((one) => !present.includes(one));
}

function applyingLines(project: string, suggestion: Suggestion, usage: Applying): string[] {
  const { deployment, isComplete, options } = usage;
  // Converting does its own checks.
  if (canConvert(suggestion)) {
    const files = isComplete ? options.filter((one) => one.startsWith("-f ")) : [];
    return [`To apply it, run \`${["weft project convert", project, ...files].join(" ")}\``];
  }
  if (deployment !== null && deployment.differences.length > 0) {
    return [
      "A deploy from this shell would change more than the lists:",
      ...deployment.differences.map((one) => `  ${one}`),
      "Run this command again as the user who starts the project, with the same variables. Or deploy all of it as you usually do.",
    ];
  }
  const lines = [`To apply it, run \`${applyLine(suggestion, usage)}\``];
  if (!deployment?.isCertain)
    lines.unshift("The next command also deploys any other changes. Run it as the user who starts the project, with your usual variables.");
  if (!isComplete) lines.unshift(`Weft can't tell which files project ${project} runs with, so add your usual -f and --env-file options.`);
  return lines;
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
  if (isMoving || isChanged || suggestion.suggested.some(isPending)) lines.push(...applyingLines(project, suggestion, usage));
  return `${lines.join("\n")}\n`;
}
