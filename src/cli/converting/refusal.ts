// Why converting has changed nothing, and what the user can do instead.
import { forbidden, type WeftError } from "../../base/errors.ts";
import { groupBy } from "../../base/group-by.ts";
import { recreateLine } from "../../diagnostics/recreate.ts";
import { givesNetAdmin } from "../../net/capabilities.ts";
import { PROJECT_LABEL } from "../../records/projects.ts";
import type { Attached } from "./attached.ts";
import { type Container, composeLabel, nameOf, networksOf, projectOf, serviceOf } from "./docker.ts";
import { MASQUERADE } from "./override.ts";
import { isService, type Project, startedWith, usualOptions } from "./project.ts";
import { driversFor, type Goal, holdersText, liveDrivers, type Scope } from "./scope.ts";

/** A container that sets its own routes may answer other projects' addresses through a tunnel, where the bridge has shown its gateway. */
export function needsMasquerade(network: string, containers: readonly Container[]): boolean {
  return containers.some((one) => {
    const { Privileged, CapAdd, PortBindings } = one.HostConfig;
    const setsRoutes = Privileged || (CapAdd ?? []).some(givesNetAdmin);
    return setsRoutes && Object.keys(PortBindings ?? {}).length > 0 && networksOf(one).includes(network);
  });
}

/** The lines for the project's file, from its networks alone, because the files may be out of reach. Also returns their names. */
function linesToAdd({ name: project, containers, others, networks }: Project, goal: Goal): { lines: string[]; names: string[] } {
  const changed = networks.filter((one) => {
    const isShared = others.some((other) => projectOf(other) !== project && networksOf(other).includes(one.Name));
    const from = liveDrivers(one);
    const to = driversFor(goal, from);
    return one.Labels?.[PROJECT_LABEL] === project && !isShared && (to.driver !== from.driver || to.ipam !== from.ipam);
  });
  const lines = changed.map(({ Name, Labels }) => {
    const settings = [
      "driver: weft",
      ...(goal === "cluster" ? ["ipam: { driver: weft }"] : []),
      ...(needsMasquerade(Name, containers) ? [`driver_opts: { ${MASQUERADE}: "true" }`] : []),
    ];
    return `    ${Labels?.["com.docker.compose.network"]}: { ${settings.join(", ")} }`;
  });
  return { lines: ["  networks:", ...lines], names: changed.map(({ Name }) => Name) };
}

const FLAGS: Readonly<Record<Goal, string>> = { weft: "", cluster: " --cluster", bridge: " --undo" };
export const convertLine = (project: string, goal: Goal): string => `weft project convert ${project}${FLAGS[goal]}`;
const quoted = (path: string): string => (/^[\w./-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`);

const TO_REMOVE = "remove `driver: weft` and `ipam: { driver: weft }` from";

/** The steps of docs/converting.md. */
export function byHand(project: Project, goal: Goal): string[] {
  const { lines, names } = linesToAdd(project, goal);
  if (names.length === 0) return [];
  const program = composeLabel(project.containers.at(-1)!, "version").startsWith("1.") ? "docker-compose" : "docker compose";
  const edit =
    goal === "bridge" ? [`To go back by hand, ${TO_REMOVE} its files.`] : ["To convert it by hand, its files need these lines:", ...lines];
  return [
    ...edit,
    "Then run this at once, as the user who starts the project, and with your usual variables and profiles.",
    "It also applies whatever else has changed, and starts stopped services:",
    `  ${recreateLine(names, [program, ...usualOptions(project)].join(" "))}`,
  ];
}

export function inPanel(project: Project, goal: Goal): string[] {
  const { lines, names } = linesToAdd(project, goal);
  if (names.length === 0) return ["It has no network of its own to change."];
  const edit =
    goal === "bridge" ? [`In the panel, ${TO_REMOVE} the stack's file.`] : ["In the panel, add these lines to the stack's file:", ...lines];
  const anonymous = project.containers.filter(({ Mounts }) => Mounts?.some(({ Name = "" }) => /^[0-9a-f]{64}$/.test(Name)));
  const caution = `That empties the anonymous volumes of ${anonymous.map(nameOf).join(", ")}, so first move their data to named ones.`;
  return [...edit, "Then stop the stack, and deploy it again.", ...(anonymous.length > 0 ? [caution] : [])];
}

/** How to make these containers match their files, without starting or stopping anything else. */
export function updateLines(program: string, containers: readonly Container[]): string[] {
  const names = (some: readonly Container[]): string => [...new Set(some.map(serviceOf))].join(" ");
  const running = containers.filter(({ State }) => State.Running);
  const stopped = containers.filter((one) => !running.some((other) => serviceOf(other) === serviceOf(one)));
  return [
    ...(running.length > 0 ? [`  ${program} up -d --force-recreate --no-deps ${names(running)}`] : []),
    ...(stopped.length > 0 ? [`  ${program} up --no-start --force-recreate --no-deps ${names(stopped)}`] : []),
  ];
}

/** How to recreate and start containers of other projects. */
export function recreatingLines(containers: readonly Container[]): string[] {
  return [...groupBy(containers, projectOf)].map(([name, some]) => {
    if (name === "") return `  # remove ${some.map(nameOf).join(", ")}, and create it again with its volumes`;
    const { folder, files, envFiles } = startedWith(some.at(-1)!);
    const options = [...files.map((one) => `-f ${quoted(one)}`), ...envFiles.map((one) => `--env-file ${quoted(one)}`)];
    const services = [...new Set(some.map(serviceOf))].join(" ");
    return `  docker compose -p ${name} --project-directory ${quoted(folder)} ${options.join(" ")} up -d --force-recreate --no-deps ${services}`;
  });
}

/** Says who keeps a network as it is, and how to change that. */
export function heldLines(project: string, goal: Goal, { id, name, by }: Scope["held"][number]): string[] {
  const first = `The network ${name} is in use by ${holdersText(by, project)}.`;
  if (by.some(({ State }) => !State.Running)) return [`${first} Start one of this project's services on it, and run this command again.`];
  if (by.every((one) => isService(one, project)))
    return [`${first} The files no longer have that service: put it back, or run \`docker rm -f ${by.map(nameOf).join(" ")}\`.`];
  const stranded = by.filter(({ HostConfig }) => HostConfig.NetworkMode === id);
  const others = by.filter((one) => !stranded.includes(one));
  return [
    `${first} To change it too, run:`,
    `  docker stop ${by.map(nameOf).join(" ")}`,
    `  ${convertLine(project, goal)}`,
    ...(others.length > 0 ? [`  docker start ${others.map(nameOf).join(" ")}`] : []),
    ...recreatingLines(stranded),
  ];
}

export function attachedRefusal(project: Project, goal: Goal, { pid, unit, isCertain }: Attached): WeftError {
  if (!isCertain)
    return refusal(
      project,
      [`process ${pid} runs \`docker compose up\`, maybe for this project`],
      ["Run this command with sudo, so that Weft can tell."],
    );
  const why = `${unit ?? `process ${pid}`} runs \`docker compose up\` for it in the foreground, and would interfere`;
  const stopping = unit === null ? "End that with Ctrl-C" : `Stop ${unit}`;
  const edit = goal === "bridge" ? [`${TO_REMOVE} its files.`] : ["add these lines to its file:", ...linesToAdd(project, goal).lines];
  return refusal(
    project,
    [why],
    [`${stopping}, run this command, and start it again. If stopping removes its containers, as \`down\` does, instead`, ...edit],
  );
}

export function refusal({ name }: Project, reasons: readonly string[], advice: readonly string[]): WeftError {
  const why = reasons.length === 1 ? [`, because ${reasons[0]}.`] : [", because:", ...reasons.map((one) => `  ${one}`)];
  return forbidden([`project ${name} stays as it is${why[0]}`, ...why.slice(1), ...advice].join("\n"));
}
