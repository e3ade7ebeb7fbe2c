// What `weft project convert` says at its end, if nothing has failed.
import { AS_USUAL, recreateLine } from "../../diagnostics/recreate.ts";
import { dockerName, isWeftKey, networksIn } from "./config.ts";
import type { DaemonFacts } from "./daemon.ts";
import { type Labels, networksOf } from "./docker.ts";
import type { Prepared, Request } from "./prepare.ts";
import type { Preview } from "./preview.ts";
import type { Project } from "./project.ts";
import type { Goal } from "./scope.ts";

/** Docker's names of the project's Weft networks whose options differ from the files. */
function withOtherOptions({ config }: Prepared, { name: project, networks }: Project): string[] {
  const weftOptions = (options: Labels | null | undefined): string =>
    String(
      Object.entries(options ?? {})
        .filter(([key]) => isWeftKey(key))
        .sort(),
    );
  return [...networksIn(config)].flatMap(([key, defined]) => {
    const live = networks.find(({ Name }) => Name === dockerName(project, key, defined));
    return live?.Driver === "weft" && !defined.external && weftOptions(live.Options) !== weftOptions(defined.driver_opts) ? live.Name : [];
  });
}

function whyUnchanged(prepared: Prepared, { project, goal }: Request): string {
  if (goal === "bridge") return "has no Weft network of its own.";
  const outdated = withOtherOptions(prepared, project);
  const line = recreateLine(outdated, prepared.compose.program);
  if (outdated.length > 0) return `is already converted. To apply its new driver_opts, run \`${line}\` ${AS_USUAL}.`;
  const used = project.networks.filter(({ Name }) => project.containers.some((one) => networksOf(one).includes(Name)));
  if (used.some(({ Driver }) => Driver === "weft")) return "is already converted. `docker compose up -d` applies new labels.";
  return `has no bridge of its own to convert. Its containers use ${used.map(({ Name }) => Name).join(", ")}.`;
}

export function unchangedText(prepared: Prepared, request: Request): string {
  const external = (prepared.scope?.external ?? []).map(
    (name) => `The network ${name} keeps its driver, because this project hasn't created it. docs/own-proxy.md has the steps for it.\n`,
  );
  return `Project ${request.project.name} ${whyUnchanged(prepared, request)}\n${external.join("")}`;
}

export function doneText({ Project, Networks, Ending }: Preview, goal: Goal, { remoteData }: DaemonFacts): string {
  const labels = Ending.length > 0 ? " `weft status` names any of Weft's labels that now have no effect." : "";
  const state = remoteData.length > 0 ? `without ${remoteData.map(({ service }) => service).join(", ")}` : "and works";
  if (goal === "bridge") return `Project ${Project} is on Docker's bridge again, ${state}.${labels}\n`;
  const lines = [`Project ${Project} runs on Weft, and works as before. \`weft project convert --undo\` goes back.`];
  if (goal === "cluster" && !Networks.some(({ To }) => To.endsWith("cluster")))
    lines.push("That was the interrupted conversion. Run this command again for --cluster.");
  if (goal === "weft") lines.push(`Now you can add a domain, or lock it down with \`weft policy suggest ${Project} --write\`.`);
  return `${lines.join("\n")}\n`;
}
