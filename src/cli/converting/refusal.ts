// Why a project has stayed as it is, and what the user can do instead.

import { forbidden, orNull, type WeftError } from "../../base/errors.ts";
import { shellWord } from "../../base/shell-word.ts";
import { someOf } from "../../base/text.ts";
import { recreateLine, removalLine } from "../../diagnostics/recreate.ts";
import { PROJECT_LABEL } from "../../records/projects.ts";
import { isAnonymous } from "../../records/volumes.ts";
import { optionsFor } from "../compose/commands.ts";
import { type Container, composeLabel, type Network, nameOf, networksOf, projectOf, serviceOf } from "../compose/docker.ts";
import { isSamePath } from "../compose/files.ts";
import { hasOldNames, invocationFor, isService, type Project, startedWith } from "../compose/project.ts";
import { shellPrefix } from "../compose/shell-variables.ts";
import { filesIn, hasOnlyWeftSettings } from "../compose/without-compose.ts";
import type { Environment } from "../docker-programs.ts";
import type { Attached } from "./attached.ts";
import { MASQUERADE } from "./drivers/settings.ts";
import type { Request } from "./request.ts";
import { driversFor, holdersText, liveDrivers, type NetworkChange, type Scope } from "./scope.ts";
import { commandFor } from "./wish.ts";

export type Refused = Pick<Request, "project" | "wish" | "env">;

const wordsOf = (names: readonly string[]): string => [...new Set(names)].map(shellWord).join(" ");

/** The networks that would change, from Docker's answers alone, because the files may be out of reach. */
export function changingNetworks({ project, wish }: Refused): Network[] {
  return project.networks.filter((one) => {
    const isShared = project.others.some((other) => projectOf(other) !== project.name && networksOf(other).includes(one.Name));
    if (one.Labels?.[PROJECT_LABEL] !== project.name || isShared) return false;
    if (wish.goal === "files") return wish.networks.length === 0 || wish.networks.includes(one.Name);
    const from = liveDrivers(one);
    const to = driversFor(wish.goal, from);
    return to.driver !== from.driver || to.ipam !== from.ipam || wish.networks.includes(one.Name);
  });
}

export const keyOf = ({ Labels }: Network): string => Labels?.["com.docker.compose.network"] ?? "default";

function linesToAdd(refused: Refused): string[] {
  const lines = changingNetworks(refused).map((one) => {
    const settings = [
      "driver: weft",
      ...(refused.wish.goal === "cluster" ? ["ipam: { driver: weft }"] : []),
      ...(one.Driver === "bridge" && !one.Internal ? [`driver_opts: { ${MASQUERADE}: "true" }`] : []),
    ];
    return `    ${keyOf(one)}: { ${settings.join(", ")} }`;
  });
  return ["  networks:", ...lines];
}

/** The program with the project's options, if Compose couldn't be asked. It leaves out an override that would deploy other settings. */
export function composeLine({ project, wish, env }: Refused): string {
  const newest = project.containers.at(-1)!;
  const started = { ...startedWith(newest), name: project.name };
  const isInUse = (path: string): boolean =>
    wish.files.length > 0 ||
    started.files.some((one) => isSamePath(one, path)) ||
    orNull(() => hasOnlyWeftSettings(filesIn([path]))) === true;
  const invocation = orNull(() => invocationFor(project, wish.files, env)) ?? started;
  const isFirst = composeLabel(newest, "version").startsWith("1.");
  const chosen = { ...invocation, files: invocation.files.filter(isInUse), hasOldNames: !isFirst && hasOldNames(project.containers) };
  const prefix = shellPrefix(chosen, { ...env, PWD: chosen.folder });
  return [...prefix, isFirst ? "docker-compose" : "docker compose", ...optionsFor(chosen, env)].join(" ");
}

/** For steps in which Compose replaces the containers without Weft. */
export const LOSES_FILES =
  "Like any update with Compose, that loses the files outside volumes: `docker diff` lists them, and `docker cp` saves them.";

const TO_REMOVE = "remove `driver: weft` and `ipam: { driver: weft }` from";

/** The steps of docs/converting.md. */
export function byHand(refused: Refused): string[] {
  const names = changingNetworks(refused).map(({ Name }) => Name);
  if (names.length === 0) return [];
  const { goal } = refused.wish;
  const edit =
    goal === "bridge"
      ? [`To go back by hand, ${TO_REMOVE} its files.`]
      : ["To convert it by hand, its files need these lines:", ...linesToAdd(refused)];
  return [
    ...(goal === "files" ? [] : edit),
    `${goal === "files" ? "To do it by hand, run this" : "Then run this at once,"} as the user who starts the project, and with your usual variables and profiles.`,
    LOSES_FILES,
    "It also applies whatever else has changed, and starts stopped services:",
    `  ${recreateLine(names, composeLine(refused))}`,
  ];
}

/** Some panels' Stop only stops the containers, and Compose would then keep them without their aliases. */
export function inPanel(refused: Refused): string[] {
  const { project, wish } = refused;
  const names = changingNetworks(refused).map(({ Name }) => Name);
  if (names.length === 0) return ["It has no network of its own to change."];
  const adding = ["In the panel, add these lines to the stack's file:", ...linesToAdd(refused)];
  const edit = wish.goal === "bridge" ? [`In the panel, ${TO_REMOVE} the stack's file.`] : adding;
  const anonymous = project.containers.filter(({ Mounts }) => Mounts?.some(isAnonymous));
  const caution = `That empties the anonymous volumes of ${anonymous.map(nameOf).join(", ")}, so first move their data to named ones.`;
  return [
    ...(wish.goal === "files" ? [] : edit),
    "Take the stack down in the panel, so that its containers and networks are removed, and deploy it again.",
    ...(wish.choice === "shared" ? ["While it is down, run this command again."] : []),
    "In Portainer, that is Stop. In Komodo, it is Destroy.",
    LOSES_FILES,
    ...(anonymous.length > 0 ? [caution] : []),
  ];
}

/** How to recreate and start containers of other projects. */
export function recreatingLines(containers: readonly Container[], env: Environment): string[] {
  return [...Map.groupBy(containers, projectOf)].flatMap(([name, some]) => {
    if (name === "") return `  # remove ${some.map(nameOf).join(", ")}, and create it again with its volumes`;
    const options = optionsFor({ ...startedWith(some.at(-1)!), name, hasOldNames: hasOldNames(some) }, env);
    const services = wordsOf(some.map(serviceOf));
    const line = `${["docker compose", ...options].join(" ")} up -d --force-recreate --no-deps ${services}`;
    return ["  # as the user who starts that project, and with its variables:", `  ${line}`];
  });
}

/** Says who keeps a network as it is, and how to change that. */
export function heldLines({ project, wish, env }: Refused, { id, name, by }: Scope["held"][number]): string[] {
  const first = `The network ${name} is in use by ${holdersText(by, project.name)}.`;
  if (by.some(({ State }) => !State.Running)) return [`${first} Start one of this project's services on it, and run this command again.`];
  if (by.every((one) => isService(one, project.name)))
    return [`${first} The files no longer have that service: put it back, or run \`docker rm -f ${wordsOf(by.map(nameOf))}\`.`];
  const stranded = by.filter(({ HostConfig }) => HostConfig.NetworkMode === id);
  const others = by.filter((one) => !stranded.includes(one));
  return [
    `${first} To change it too, run:`,
    `  docker stop ${wordsOf(by.map(nameOf))}`,
    `  ${commandFor(project.name, wish)}`,
    ...(others.length > 0 ? [`  docker start ${wordsOf(others.map(nameOf))}`] : []),
    ...recreatingLines(stranded, env),
  ];
}

/** The cluster keeps a network's settings while any host has it. */
export function onAllHosts({ project, facts }: Request, compose: string, networks: readonly NetworkChange[]): WeftError {
  const names = networks.map(({ name }) => name);
  const running = project.containers.filter(({ State }) => State.Running).map(serviceOf);
  return refusal(
    project,
    [`all hosts need the same settings for ${someOf(names)}, and the project also has containers on ${someOf(facts.hosts)}`],
    [
      "Change the files on all of them. Then run this on each host, with the options that the project has there:",
      `  ${removalLine(names, compose)}`,
      "When all are done, start each host's own services. On this one, run:",
      `  ${compose} up -d --force-recreate --no-deps ${wordsOf(running)}`,
    ],
  );
}

export function attachedRefusal(refused: Refused, { pid, unit, isCertain }: Attached): WeftError {
  const { project, wish } = refused;
  if (!isCertain)
    return refusal(
      project,
      [`process ${pid} runs \`docker compose up\`, maybe for this project`],
      ["Run this command with sudo, so that Weft can tell."],
    );
  const why = `${unit ?? `process ${pid}`} runs \`docker compose up\` for it in the foreground, and would interfere`;
  const stopping = unit === null ? "End that with Ctrl-C" : `Stop ${unit}`;
  const edits = { bridge: [`${TO_REMOVE} its files.`], files: ["just start it again."] };
  const edit =
    wish.goal === "bridge" || wish.goal === "files" ? edits[wish.goal] : ["add these lines to its file:", ...linesToAdd(refused)];
  return refusal(
    project,
    [why],
    [`${stopping}, run this command, and start it again. If stopping removes its containers, as \`down\` does, instead`, ...edit],
  );
}

export function refusal({ name }: Pick<Project, "name">, reasons: readonly string[], advice: readonly string[]): WeftError {
  const why = reasons.length === 1 ? [`, because ${reasons[0]}.`] : [", because:", ...reasons.map((one) => `  ${one}`)];
  return forbidden([`project ${name} stays as it is${why[0]}`, ...why.slice(1), ...advice].join("\n"));
}
