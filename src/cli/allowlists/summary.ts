// What `weft policy suggest --write` prints: the new entries, the notes that a printed override has as comments, and how to apply the file.
import { applyLine, movedNetworks, type Suggestion } from "./override.ts";
import { type Service, shortName } from "./project.ts";

/** Compose reads the file from now on. If it finds another driver there, even `run` stops the services that it needs, and then fails. */
const PENDING = [
  "The file changes the driver of a network. Until you apply it or undo the change, other Compose commands",
  "can stop your services, also those of cron jobs and update scripts. Don't use `down`: anonymous volumes would start empty.",
];

/** `profiled`: the services with containers that belong to a profile. */
export function summary(file: string, isChanged: boolean, suggestion: Suggestion, profiled: readonly Service[]): string {
  const lines = suggestion.suggested.flatMap(({ service, entries, added, notes, isNew }) => [
    `${shortName(service.name)}: ${isNew ? entries.join(", ") : `added ${added.join(", ") || "nothing"}`}`,
    ...notes.map((note) => `  ${note}`),
  ]);
  lines.push(...suggestion.steps);
  if (isChanged) {
    lines.push(`Wrote ${file}. Read the lists before you apply them: they also allow what an intruder did.`);
    lines.push(`If you start the project with -f, ${file} must be among those files, or the lists have no effect.`);
  } else lines.push(`${file} needs no change.`);
  const isMoving = movedNetworks(suggestion).length > 0;
  if (isMoving) lines.push(...PENDING);
  if (isMoving || isChanged) lines.push(`To apply it, run \`${applyLine(suggestion, profiled)}\``);
  return `${lines.join("\n")}\n`;
}
