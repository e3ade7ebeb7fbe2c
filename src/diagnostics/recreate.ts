// The one way in which messages tell users to recreate a Compose project's network, as for another driver. The shorter ways do harm:
//
//   down, then up           the new containers get new anonymous volumes, so a database whose image has a VOLUME starts empty
//   up alone                from Compose 2.31, unchanged containers lose their fixed addresses and aliases
//   up --force-recreate     Compose keeps a network that a version before 2.31 has created, such as Debian 13's
//
// Stopped containers don't hold their network, and Compose passes their volumes on to the containers that replace them.
// test/nightly/installed-readme.test.ts runs these steps on a database, and docker-suggestions.test.ts with the oldest and newest Compose.
import { command, type Phrase, say } from "../base/phrase.ts";

/** The first two steps, for the project's folder. A running service of a profile would keep its network. `networks`: Docker's names. */
export const removalLine = (networks: readonly string[], compose = "docker compose"): string =>
  `${compose} --profile '*' stop; docker network rm ${networks.join(" ")}`;

/** All steps. The last one also runs after a failure, such as for a network that an earlier attempt has removed. */
export const recreateLine = (networks: readonly string[], compose = "docker compose"): string =>
  `${removalLine(networks, compose)}; ${compose} up -d --force-recreate`;

/** Follows these steps in a message. The daemon doesn't know how the user runs Compose, and the first step stops all profiles. */
export const AS_USUAL = "in the project's folder, with your usual -f and -p options, and with your --profile options for `up`";

/** All steps as a part of a message. */
export const recreateCommand = (...networks: string[]): Phrase => say`${command(recreateLine(networks))} ${AS_USUAL}`;

/** For a network that may not be a project's. */
export const recreateNetwork = (network: string): Phrase => say`recreate that network: for Compose, run ${recreateCommand(network)}`;

/** Follows advice to remove a network with `docker network rm`. */
export const AROUND_REMOVAL =
  "For a project, run `docker compose stop` before, and `docker compose up -d --force-recreate` afterwards, both with your usual options";

/** Follows advice that needs `docker compose down`. */
export const DOWN_CAUTION = "After `down`, anonymous volumes start empty, so back up their data first";

/** Follows advice to rename a project. */
export const RENAME_CAUTION = "Under another project name, its volumes start empty";
