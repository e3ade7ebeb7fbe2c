// What `weft policy suggest --write` prints: the new entries, the notes that a printed override has as comments, and how to apply the file.
import { allowlistWords } from "../../policy/words.ts";
import { optionsFor } from "../compose/commands.ts";
import { defaultFiles } from "../compose/files.ts";
import type { Invocation } from "../compose/invocation.ts";
import { shellPrefix } from "../compose/shell-variables.ts";
import { documentsOf, fieldsOf, lastValue } from "../compose/without-compose.ts";
import type { Environment } from "../docker-programs.ts";
import { applyLine, movedNetworks, recreatingCommand, type Usage } from "./apply.ts";
import type { Deployment } from "./deployment.ts";
import type { Destination } from "./destination.ts";
import type { Suggested, Suggestion } from "./override.ts";
import { type Project, shortName } from "./project.ts";

/** Compose reads the file from now on. If it finds a changed network, even `run` stops the services that it needs, and then fails. */
const PENDING = [
  "The file changes a network. Until you apply it or undo the change, other Compose commands",
  "can stop your services, also those of cron jobs and update scripts. Don't use `down`: anonymous volumes would start empty.",
];

export interface Outcome {
  readonly project: Project;
  readonly destination: Destination;
  /** With the written file. */
  readonly invocation: Invocation;
  readonly isChanged: boolean;
  readonly suggestion: Suggestion;
  readonly deployment: Deployment | null;
  readonly env: Environment;
}

function usageOf({ project, destination: { target, files, isKnown }, invocation, deployment, env }: Outcome): Usage {
  const documents = documentsOf(files);
  const hasProfile = (name: string): boolean =>
    Object.keys(fieldsOf(lastValue(documents, ["services", shortName(name), "profiles"]))).length > 0;
  const options = optionsFor(invocation, env);
  // Without the placeholder, the command would succeed with the wrong files.
  const guessed = defaultFiles(invocation.folder)?.includes(target.path) ? [] : ["-f YOUR_FILES"];
  return {
    profiled: project.services.filter(({ name }) => hasProfile(name)),
    prefix: shellPrefix(invocation, env),
    options: isKnown ? options : [...options.filter((one) => one.startsWith("-p ")), ...guessed],
    deployment,
  };
}

/** Reports whether the service's containers still have another list. */
function isPending({ service, entries }: Suggested): boolean {
  const present = service.lists.filter(({ key }) => key === "weft.egress").flatMap(({ text }) => allowlistWords(text));
  return present.some((one) => !entries.includes(one)) || entries.some((one) => !present.includes(one));
}

function applyingLines(outcome: Outcome): string[] {
  const { project, destination, invocation, suggestion, deployment } = outcome;
  const usage = usageOf(outcome);
  const command = recreatingCommand(suggestion);
  // Both commands do their own checks, and find default files themselves.
  if (command !== null) {
    const files = destination.isKnown && invocation.chosenBy === "option" ? usage.options.filter((one) => one.startsWith("-f ")) : [];
    return [`To apply it, run \`${["weft project", command, project.name, ...files].join(" ")}\``];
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
  if (!destination.isKnown)
    lines.unshift(`Weft can't tell which files project ${project.name} runs with, so add your usual -f and --env-file options.`);
  return lines;
}

export function summary(outcome: Outcome): string {
  const { destination, invocation, isChanged, suggestion } = outcome;
  const { path: file, list } = destination.target;
  const lines = suggestion.suggested.flatMap(({ service, entries, added, notes, isNew }) => [
    `${shortName(service.name)}: ${isNew ? entries.join(", ") : `added ${added.join(", ") || "nothing"}`}`,
    ...notes.map((note) => `  ${note}`),
  ]);
  lines.push(...suggestion.steps);
  if (isChanged) {
    lines.push(`Wrote ${file}. Read the lists before you apply them: they also allow what an intruder did.`);
    if (list !== undefined) lines.push(`Added it to COMPOSE_FILE in ${list.envFile}.`);
    if (file !== invocation.files[0]) {
      lines.push(`If you start the project with -f, ${file} must be among those files, or the lists have no effect.`);
      lines.push("If an update removes or renames a service, do the same there, or Compose refuses the project.");
    }
    if (destination.sharedWith.length > 0)
      lines.push(`These projects read that file too, and get the same lists at their next deploy: ${destination.sharedWith.join(", ")}.`);
    lines.push(`Add later entries to ${file} too, and not to another Compose file.`);
  } else lines.push(`${file} needs no change.`);
  const isMoving = movedNetworks(suggestion).length > 0;
  if (isMoving) lines.push(...PENDING);
  if (isMoving || isChanged || suggestion.suggested.some(isPending)) lines.push(...applyingLines(outcome));
  return `${lines.join("\n")}\n`;
}
