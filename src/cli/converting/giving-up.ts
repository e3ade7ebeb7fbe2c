// The commands for a user whose interrupted plan can't be finished. They start what was running, and keep the files outside volumes.
import { shellWord } from "../../base/shell-word.ts";
import { deployedServices, deployLines } from "../compose/commands.ts";
import type { Resolved } from "../compose/compose.ts";
import { type Container, nameOf, replicaOf } from "../compose/docker.ts";
import { profilesFor, withProfiles } from "../compose/profiles.ts";
import { archivePath, copiesIn, soleCopies } from "./layers/copies.ts";
import { type Before, type Plan, servicesOf } from "./plan.ts";
import { refusal } from "./refusal.ts";
import type { Request } from "./request.ts";

/** A failed step must keep the last one from removing the copies. */
const chained = (commands: readonly string[]): string[] => commands.map((one, at) => `  ${one}${at < commands.length - 1 ? " &&" : ""}`);

const unpacking = (copies: string, name: string): string =>
  `docker stop ${name} && docker cp - ${name}:/ < ${shellWord(archivePath(copies, name))}`;

/** `down`: the containers that should run, and don't. `path`: the plan's file. `copies`: the folder of saved files. */
export async function givingUpLines(
  { docker, project }: Request,
  { compose, config }: Resolved,
  { plan, down, path, copies }: { plan: Plan; down: readonly Before[]; path: string; copies: string },
): Promise<string[]> {
  const networkIds = (await docker.networks()).map(({ Id }) => Id);
  const now = ({ replica }: Before): Container | undefined => project.containers.find((one) => replicaOf(one) === replica);
  const hasNetworks = ({ NetworkSettings }: Container): boolean =>
    Object.values(NetworkSettings.Networks ?? {}).every(({ NetworkID }) => !NetworkID || networkIds.includes(NetworkID));
  // All files are saved before a network is removed. Until then, containers may have no copy, and mustn't be recreated.
  const isHalfway = !plan.containers.flatMap((one) => now(one) ?? []).every(hasNetworks);
  const cannotStart = (one: Before): boolean => now(one) === undefined || !hasNetworks(now(one)!) || (isHalfway && one.sharesNamespace);
  const services = servicesOf(plan.containers.filter(cannotStart));
  const recreated = isHalfway ? plan.containers.filter(({ service }) => services.includes(service)) : [];
  const known = deployedServices(config, project.containers);
  const creating = services.map((name) => ({
    ...(known.find((one) => one.name === name) ?? { name, mayUpdate: true, scale: null, stage: 0, profiles: profilesFor(config, [name]) }),
    isUp: false,
  }));
  const waiting = [...soleCopies(copies, project.containers), ...recreated].map(({ name }) => name);
  const saved = copiesIn(copies).flatMap(({ name }) => (waiting.includes(name) ? name : []));
  const starting = servicesOf(
    plan.containers.filter((one) => down.includes(one) || (one.state !== "stopped" && waiting.includes(one.name))),
  );
  const line = await compose.commandLine();
  return chained([
    ...deployLines(line, creating, isHalfway),
    ...saved.map((name) => unpacking(copies, name)),
    ...(starting.length > 0 ? [`${withProfiles(line, profilesFor(config, starting))} start ${starting.map(shellWord).join(" ")}`] : []),
    `rm -rf ${shellWord(path)} ${shellWord(copies)}`,
  ]);
}

/** A new plan mustn't begin while the files of an earlier one wait. Their containers may have another image by now. */
export function requireNoSoleCopies({ project }: Request, copies: string): void {
  const names = soleCopies(copies, project.containers).map(({ name }) => name);
  if (names.length === 0) return;
  const running = project.containers.filter(({ State }) => State.Running).map(nameOf);
  const steps = names.map((name) => `${unpacking(copies, name)}${running.includes(name) ? ` && docker start ${name}` : ""}`);
  throw refusal(
    project,
    [`an interrupted conversion has left files in ${copies} that its containers lack`],
    ["Put them back, or only remove that folder if you don't need them:", ...chained([...steps, `rm -r ${shellWord(copies)}`])],
  );
}
