// What `weft project convert` and `apply` say at their end, if nothing has failed.
import { shellWord } from "../../base/shell-word.ts";
import { dockerName, networksIn } from "../compose/config.ts";
import { networkChanges } from "../compose/differences/networks.ts";
import { hasStarted, nameOf, networksOf, replicaOf } from "../compose/docker.ts";
import { clientNotes, closingNotes, folderNotes, lastingNotes, lostSettingNotes, sharingNotes } from "./file-notes.ts";
import type { Side } from "./plan.ts";
import type { Prepared } from "./prepare.ts";
import { otherHostsLines, type Preview, strandedLines } from "./preview.ts";
import type { Request } from "./request.ts";
import { commandFor } from "./wish.ts";

/** Reports whether the files have other settings for one of the project's Weft networks. */
function hasNewSettings({ config }: Prepared, { project }: Request): boolean {
  return [...networksIn(config)].some(([key, defined]) => {
    const live = project.networks.find(({ Name }) => Name === dockerName(project.name, key, defined));
    return live?.Driver === "weft" && !defined.external && networkChanges(defined, live).length > 0;
  });
}

async function whyUnchanged(prepared: Prepared, request: Request): Promise<string> {
  const { project, wish } = request;
  const labels = `\`${await prepared.compose.commandLine()} up -d\` applies new labels.`;
  if (wish.goal === "bridge") return "has no Weft network of its own.";
  if (wish.goal === "files") return `has no changed network settings, but --network NAME recreates a network anyway. ${labels}`;
  if (hasNewSettings(prepared, request))
    return `is already converted. To apply its new network settings, run \`${commandFor(project.name, { ...wish, goal: "files" })}\`.`;
  const used = project.networks.filter(({ Name }) => project.containers.some((one) => networksOf(one).includes(Name)));
  if (used.some(({ Driver }) => Driver === "weft")) return `is already converted. ${labels}`;
  return `has no bridge of its own to convert. Its containers use ${used.map(({ Name }) => Name).join(", ")}.`;
}

export async function unchangedText(prepared: Prepared, request: Request): Promise<string> {
  const external = (prepared.scope?.external ?? []).map(
    (name) => `The network ${name} keeps its driver, because this project hasn't created it. docs/behind-a-proxy.md has the steps for it.`,
  );
  const lines = [
    `Project ${request.project.name} ${await whyUnchanged(prepared, request)}`,
    ...external,
    ...folderNotes(prepared, request),
  ];
  return `${lines.join("\n")}\n`;
}

function nextStepsLine({ config }: Prepared, name: string): string {
  const hasDomain = Object.values(config.services).some(({ labels }) => labels?.["weft.domain"]);
  const locking = `lock it down with \`weft policy suggest ${shellWord(name)} --write\``;
  return hasDomain ? `Now you can ${locking}.` : `Now you can add a domain, or ${locking}.`;
}

function outcomeLines(prepared: Prepared, side: Side, { project, wish, facts }: Request, { Ending }: Preview): string[] {
  const { goal } = prepared.plan;
  const name = project.name;
  const staysOnWeft = wish.goal === "bridge" && prepared.plan.networks.some((one) => one[side].driver === "weft");
  if (goal !== wish.goal && (wish.goal === "cluster" || staysOnWeft || [goal, wish.goal].includes("files")))
    return [`The interrupted command for project ${name} is ${side === "to" ? "finished" : "undone"}. Now run this command again.`];
  if (prepared.plan.networks.length === 0)
    return [`The files of project ${name} have the drivers of its networks again. Nothing was restarted.`];
  const differences = [...clientNotes(prepared), ...closingNotes(prepared)];
  if (prepared.plan.choice === "shared" && side === "to")
    return [...differences, `Project ${name} runs on the cluster's networks, and works.`, ...lastingNotes(prepared)];
  const works = differences.length > 0 ? "and works, with that difference" : "and works as before";
  if (wish.goal === "files") return [...differences, `Project ${name} runs with the network settings of its files, ${works}.`];
  if (wish.goal === "bridge") {
    const labels = Ending.length > 0 ? " `weft status` names any of Weft's labels that now have no effect." : "";
    const state = facts.remoteData.length > 0 ? `without ${facts.remoteData.map(({ service }) => service).join(", ")}` : "and works";
    return [...otherHostsLines(name, facts), `Project ${name} is on Docker's bridge again, ${state}.${labels}`];
  }
  return [
    ...differences,
    `Project ${name} runs on Weft, ${works}. \`weft project convert --undo\` goes back.`,
    ...lastingNotes(prepared),
    ...(wish.goal === "weft" ? [nextStepsLine(prepared, name)] : []),
  ];
}

/** A refusal ends Compose's `up`, so it may also have left out containers that don't depend on the refused one. */
function unstartedLines({ plan }: Prepared, { project }: Request): string[] {
  const started = plan.containers.filter(({ unstarted }) => unstarted !== undefined);
  if (started.length === 0) return [];
  const others = project.containers.filter((one) => !hasStarted(one) && !started.some(({ replica }) => replica === replicaOf(one)));
  return [
    `Weft has started ${started.map(({ name }) => name).join(", ")}, which it had kept from starting.`,
    ...(others.length > 0
      ? [`These containers have never run, and start with your next \`docker compose up -d\`: ${others.map(nameOf).join(", ")}.`]
      : []),
  ];
}

export function doneLines(prepared: Prepared, side: Side, request: Request, preview: Preview): string[] {
  const held = (prepared.scope?.held ?? []).map((one) => `The network ${one.name} has stayed as it was, because other containers use it.`);
  const outcome = outcomeLines(prepared, side, request, preview);
  return [
    ...held,
    ...strandedLines(prepared, request),
    ...(side === "to" ? unstartedLines(prepared, request) : []),
    ...outcome,
    ...lostSettingNotes(prepared, request),
    ...sharingNotes(prepared, request),
  ];
}
