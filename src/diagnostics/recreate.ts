// How messages tell users to recreate a Compose project's network. They name `weft project apply`, which checks its result and can go back.
// Where that can't do the job, as in Weft's container, which has no Compose, they print three steps. The shorter ways do harm:
//
//   down, then up           the new containers get new anonymous volumes, so a database whose image has a VOLUME starts empty
//   up alone                from Compose 2.31, unchanged containers lose their fixed addresses and aliases
//   up --force-recreate     Compose keeps a network that a version before 2.31 has created, such as Debian 13's
//
// Stopped containers don't hold their network, and Compose passes their volumes on to the containers that replace them.
import { command, type Phrase, say } from "../base/phrase.ts";
import { SERVES_HOST } from "../base/platform.ts";
import { shellWord } from "../base/shell-word.ts";

/** The first two steps, for the project's folder. A running service of a profile would keep its network. `networks`: Docker's names. */
export const removalLine = (networks: readonly string[], compose = "docker compose"): string =>
  `${compose} --profile '*' stop; docker network rm ${networks.map(shellWord).join(" ")}`;

/** All steps. The last one also runs after a failure, such as for a network that an earlier attempt has removed. */
export const recreateLine = (networks: readonly string[], compose = "docker compose"): string =>
  `${removalLine(networks, compose)}; ${compose} up -d --force-recreate`;

/** Recreates these networks, and keeps their subnets. It finds their project, so it works in any folder. */
export const applyCommandLine = (networks: readonly string[]): string =>
  ["weft project apply", ...networks.map((name) => `--network ${shellWord(name)}`)].join(" ");

/** Follows the steps in a message. The daemon doesn't know how the user runs Compose, and the first step stops all profiles. */
const AS_USUAL = "in the project's folder, with your usual -f and -p options, and with your --profile options for `up`";

/** All steps as a part of a message. Unlike `weft project apply`, they also deploy changes to services. */
export const recreateSteps = (networks: readonly string[]): Phrase => say`${command(recreateLine(networks))} ${AS_USUAL}`;

/** What recreates these networks on this host, as a part of a message. */
export const recreateCommand = (networks: readonly string[], isInContainer = SERVES_HOST): Phrase =>
  isInContainer ? recreateSteps(networks) : [command(applyCommandLine(networks))];

/** The same for networks that need another subnet, as when they enter or leave the cluster. */
export const newSubnetCommand = (networks: readonly string[], isInContainer = SERVES_HOST): Phrase =>
  isInContainer ? recreateSteps(networks) : [command(`${applyCommandLine(networks)} --new-subnet`)];

/** The same after Weft has refused a container's start. `weft project apply` leaves stopped services stopped. */
export const newSubnetAndStart = (network: string, isInContainer = SERVES_HOST): Phrase =>
  say`${newSubnetCommand([network], isInContainer)}${isInContainer ? "" : ", and start the project again"}`;

/** The same for a project whose services may be spread over hosts. A plain `up` would also start those that run elsewhere. */
export function newSubnetOnThisHost(networks: readonly string[], isInContainer = SERVES_HOST): Phrase {
  if (!isInContainer) return newSubnetCommand(networks, isInContainer);
  return say`${command(removalLine(networks))} ${AS_USUAL}, and start its services again with --force-recreate`;
}

/** For a network that may not be a project's. */
export const recreateNetwork = (network: string, isInContainer = SERVES_HOST): Phrase =>
  say`recreate that network: for Compose, run ${recreateCommand([network], isInContainer)}`;

/** Follows advice to remove a network with `docker network rm` and to create it again, after Weft has refused a container's start. */
export const forAProject = (isInContainer = SERVES_HOST): string =>
  isInContainer
    ? "For a project, run `docker compose stop` before, and `docker compose up -d --force-recreate` afterwards, both with your usual options"
    : "For a Compose project, `weft project apply --network NAME` does both. Then start the project again";

/** Follows advice that needs `docker compose down`. */
export const DOWN_CAUTION = "After `down`, anonymous volumes start empty, so back up their data first";

/** Follows advice to rename a project. */
export const RENAME_CAUTION = "Under another project name, its volumes start empty";
