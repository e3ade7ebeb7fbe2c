// What `weft policy suggest --write` prints: the new entries, the notes that a printed override has as comments, and how to apply the file.
import { basename, dirname, resolve } from "node:path";
import { callersPath } from "../callers-files.ts";
import { applyLine, canConvert, movedNetworks, type Usage } from "./apply.ts";
import { type Files, namingIn } from "./compose-files.ts";
import type { Suggestion } from "./override.ts";
import { type Project, shortName } from "./project.ts";

/** Compose reads the file from now on. If it finds a changed network, even `run` stops the services that it needs, and then fails. */
const PENDING = [
  "The file changes a network. Until you apply it or undo the change, other Compose commands",
  "can stop your services, also those of cron jobs and update scripts. Don't use `down`: anonymous volumes would start empty.",
];

/** Without `name:` or -p, Compose names a project after its folder. The commands would then start a second project. */
export function usageOf(project: Project, file: string, files: Files): Usage {
  const { name = basename(dirname(resolve(callersPath(file)))), profiled } = namingIn(files);
  return {
    profiled: project.services.filter((one) => profiled.includes(shortName(one.name))),
    givenName: name === project.name ? undefined : project.name,
  };
}

export function summary(project: string, file: string, isChanged: boolean, suggestion: Suggestion, usage: Usage): string {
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
  const line = canConvert(suggestion) ? `weft project convert ${project}` : applyLine(suggestion, usage);
  if (isMoving || isChanged) lines.push(`To apply it, run \`${line}\``);
  return `${lines.join("\n")}\n`;
}
