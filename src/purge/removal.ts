// What the package does before it is removed. Unlike a purge, this keeps all state, so a later installation continues with it.
//
//   check, while the daemon runs ─> the package stops the daemon ─> finish
//
// Docker needs the driver even to remove a network, so that has to happen first. A daemon that isn't running can't help with that, and must
// not block its own removal: the package then skips the check.

import { existsSync } from "node:fs";
import { basename } from "node:path";
import { forbidden } from "../base/errors.ts";
import { shellWord } from "../base/shell-word.ts";
import { someOf } from "../base/text.ts";
import { DOCKER_PLUGIN, vethsPath } from "../config/defaults.ts";
import type { Config } from "../config/load.ts";
import { endHelpers } from "../dns/helper/processes.ts";
import type { NetworkAnswer } from "../docker/mirror/answers.ts";
import { DockerApi } from "../docker/mirror/api.ts";
import { CREATED_LABEL } from "../docker/networks/shared-networks.ts";
import { endAnchorHolder } from "../nat/anchor-holder.ts";
import { HostClaim } from "../nat/claim.ts";
import { Forwarding } from "../nat/forwarding.ts";
import { Nft } from "../nat/nft.ts";
import { Programs } from "../netns/programs.ts";
import type { Native } from "../ports/native.ts";
import { findLeftovers } from "./leftovers.ts";
import { endPrograms } from "./programs.ts";

/** EX_TEMPFAIL of sysexits(3). The package only stops for this code, so that no other failure prevents a removal. */
const EXIT_IN_USE = 75;
const PROJECT_LABEL = "com.docker.compose.project";
const NAMES_MAX = 10;

type Settings = Pick<Config, "stateDir"> & { readonly docker: Pick<Config["docker"], "api" | "plugin"> };
type Say = (line: string) => void;

interface ListedContainer {
  readonly Names: readonly string[];
  readonly State?: string;
  readonly Labels?: Readonly<Record<string, string>> | null;
  readonly NetworkSettings?: { readonly Networks?: Readonly<Record<string, unknown>> | null } | null;
}

/** Returns a line for each of Docker's networks that needs Weft. A purge removes those that Weft has created and no container uses. */
async function networksInUse({ docker }: Settings): Promise<string[]> {
  const api = new DockerApi(docker.api);
  if (!api.isDockerRunning) return [];
  const [networks, containers] = await Promise.all([
    api.get<NetworkAnswer[]>("/networks"),
    api.get<ListedContainer[]>("/containers/json?all=1"),
  ]);
  const used = new Set(containers.flatMap(({ NetworkSettings }) => Object.keys(NetworkSettings?.Networks ?? {})));
  const driver = basename(docker.plugin ?? DOCKER_PLUGIN, ".sock");
  return networks
    .filter(({ Driver, Name, Labels }) => Driver === driver && (Labels?.[CREATED_LABEL] === undefined || used.has(Name)))
    .map((network) => `  ${network.Name}: ${remedyFor(network, containers)}`)
    .sort();
}

function remedyFor({ Name, Labels }: NetworkAnswer, containers: readonly ListedContainer[]): string {
  const project = Labels?.[PROJECT_LABEL];
  if (project !== undefined) {
    const guests = containers
      .filter((one) => one.NetworkSettings?.Networks?.[Name] !== undefined && one.Labels?.[PROJECT_LABEL] !== project)
      .filter(({ State }) => State === "running" || State === "paused")
      .map(({ Names: [name = ""] }) => name.slice(1));
    const stopGuests = guests.length > 0 ? `docker stop ${guests.sort().join(" ")}; ` : "";
    // Not `down`: the stopped containers pass their anonymous volumes on (diagnostics/recreate.ts).
    return `run \`${stopGuests}docker compose --project-name ${shellWord(project)} stop; docker network rm ${shellWord(Name)}\``;
  }
  if (Labels?.[CREATED_LABEL] !== undefined) return "move its containers to another network, or remove them";
  // Compose doesn't create an external network, so its projects couldn't start without a new one.
  return `stop its containers, and run \`docker network rm ${shellWord(Name)}; docker network create ${shellWord(Name)}\``;
}

/** Returns the exit code, which isn't 0 while Docker needs Weft. */
export async function checkRemoval(settings: Settings, say: Say): Promise<number> {
  const networks = await networksInUse(settings);
  if (networks.length === 0) return 0;
  say("weft: not removed, because these Docker networks use it, and Docker can't remove them without it:");
  for (const line of networks) say(line);
  say("To keep a project with its data, run `weft project convert --undo` in its folder instead.");
  say("Or, after those commands, remove each `driver: weft` from its files, and any `ipam:` that is then empty.");
  say("Then run `docker compose up -d --force-recreate`.");
  say("To remove Weft anyway, first run `systemctl stop weft.service weft.socket weft-docker.socket`.");
  return EXIT_IN_USE;
}

/** Throws FORBIDDEN while containers run on Weft's networks. Weft's own container has no package that could check before a purge. */
export async function requireNoContainers({ docker }: Settings): Promise<void> {
  const api = new DockerApi(docker.api);
  if (!api.isDockerRunning) return;
  const driver = basename(docker.plugin ?? DOCKER_PLUGIN, ".sock");
  const networks = (await api.get<NetworkAnswer[]>("/networks")).filter(({ Driver }) => Driver === driver);
  const names = (await api.get<ListedContainer[]>("/containers/json"))
    .filter(({ NetworkSettings }) => networks.some(({ Name }) => NetworkSettings?.Networks?.[Name] !== undefined))
    .map(({ Names: [name = ""] }) => name.slice(1));
  if (names.length === 0) return;
  throw forbidden(
    `nothing was removed, because containers still run on Weft's networks: ${someOf(names.sort())}. Start Weft with \`docker compose -f weft.yaml up -d\`, and move them to Docker's bridge, or stop them`,
  );
}

/** A daemon leaves the host's interfaces open for the next one, and the fast path's program on the uplinks. */
async function closeForwarding(stateDir: string, native: Native): Promise<void> {
  if (existsSync(vethsPath(stateDir))) await native.releaseUplinks();
  const claim = new HostClaim(native, "weft daemon --removal");
  if (claim.take() !== null) return;
  try {
    await new Forwarding(stateDir).restore(await native.links(null), () => new Nft(native).listTable().catch(() => ""));
    await endAnchorHolder(stateDir);
  } finally {
    claim.release();
  }
}

/** Stops the front door, the DNS helper and forwarding, which outlive a daemon, and names what has lost its network. */
export async function finishRemoval(settings: Settings, native: Native, say: Say): Promise<number> {
  await endHelpers(settings.stateDir).catch((error: Error) => say(`weft: cannot stop the DNS helper: ${error.message}`));
  const { sandboxes } = await findLeftovers(settings.stateDir, [], "");
  const programs = new Programs(native, settings.stateDir);
  const doors = sandboxes.filter(({ isDoor }) => isDoor);
  if ((await endPrograms(programs, doors, [])).length > 0) say("weft: stopped the front door");
  await closeForwarding(settings.stateDir, native).catch((error: Error) => say(`weft: cannot switch forwarding off: ${error.message}`));
  const names = sandboxes
    .filter(({ isDoor, isContainer, process }) => !isDoor && (isContainer || (process !== null && programs.alive(process))))
    .map(({ name }) => name)
    .sort();
  const shown = names.length > NAMES_MAX ? [...names.slice(0, NAMES_MAX), `and ${names.length - NAMES_MAX} more`] : names;
  if (names.length > 0) say(`weft: these containers and programs have lost their Weft networks: ${shown.join(", ")}`);
  const networks = await networksInUse(settings);
  if (networks.length > 0) say("weft: these Docker networks still use Weft. To remove them, install Weft again, and then:");
  for (const line of networks) say(line);
  return 0;
}
