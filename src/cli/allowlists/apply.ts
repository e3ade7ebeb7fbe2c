// The command line that applies suggested allowlists. It follows how the project runs: with which Compose, profiles, name and hosts.
import { SERVES_HOST } from "../../base/platform.ts";
import { recreateLine, removalLine } from "../../diagnostics/recreate.ts";
import { deployLines } from "../compose/commands.ts";
import { GATEWAY } from "./bypasses.ts";
import type { Deployment } from "./deployment.ts";
import { type Network, type Service, shortName } from "./project.ts";

/** What a suggestion (override.ts) changes. */
export interface Changed {
  readonly suggested: readonly { readonly service: Service }[];
  readonly networks: readonly Network[];
  /** Those among them that need `weft.gateway`, whether they have it or not. */
  readonly gateways: readonly Network[];
  /** If other hosts have services that this one lacks: those to start here. A plain `up` would start a second database. Otherwise null. */
  readonly ownPart: readonly Service[] | null;
}

/** What only the project's folder and files tell. */
export interface Usage {
  /** The services with containers that belong to a profile. A plain `up` leaves them out. */
  readonly profiled: readonly Service[];
  /** What goes before Compose's name, see shell-variables.ts. */
  readonly prefix: readonly string[];
  /** The options that choose the project and its files, such as `-p shop`. */
  readonly options: readonly string[];
  /** Null: Docker or Compose can't be asked. */
  readonly deployment: Deployment | null;
}

export const isOfFirstCompose = ({ suggested }: Changed): boolean =>
  suggested.some(({ service }) => service.composeVersion.startsWith("1."));

/** The networks that get another driver or option, so that they have to be recreated. */
const recreated = ({ networks, gateways }: Changed): Network[] =>
  networks.filter((one) => one.driver !== "weft" || (gateways.includes(one) && one.options[GATEWAY] !== "true"));

/** Docker's names of these networks. */
export const movedNetworks = (suggestion: Changed): string[] => recreated(suggestion).map(({ name }) => name);

/**
 * Returns the command of `weft project` that recreates the networks. Null: none needs that, or neither command can do it. Weft's container
 * has no Compose, and Compose 1 can't tell new lists from other changes.
 */
export function recreatingCommand(suggestion: Changed): "convert" | "apply" | null {
  const networks = recreated(suggestion);
  if (networks.length === 0 || isOfFirstCompose(suggestion) || SERVES_HOST) return null;
  return networks.every(({ driver }) => driver !== "weft") ? "convert" : "apply";
}

const namesOf = (services: readonly Service[]): string => services.map(({ name }) => shortName(name)).join(" ");

/** The commands that keep each service's image, its number of replicas, and whether it runs. */
function exactLines(compose: string, suggestion: Changed, { services }: Deployment): string[] {
  const moved = movedNetworks(suggestion);
  if (moved.length > 0) return [removalLine(moved, compose), ...deployLines(compose, services, true)];
  // In a project on several hosts, a stopped service may be a spare, which is left alone.
  return deployLines(compose, suggestion.ownPart === null ? services : services.filter(({ isUp }) => isUp), false);
}

const UNKNOWN_USAGE: Usage = { profiled: [], prefix: [], options: [], deployment: null };

/** The Compose commands that apply it. */
export function applyLine(suggestion: Changed, { profiled, prefix, options, deployment }: Usage = UNKNOWN_USAGE): string {
  const program = isOfFirstCompose(suggestion) ? "docker-compose" : "docker compose";
  const compose = deployment?.commandLine ?? [...prefix, program, ...options].join(" ");
  if (deployment?.isPlain === false) return exactLines(compose, suggestion, deployment).join("; ");
  const moved = movedNetworks(suggestion);
  const whole = moved.length > 0 ? recreateLine(moved, compose) : `${compose} up -d`;
  const unprofiled = suggestion.ownPart?.filter((one) => !profiled.includes(one));
  const named = unprofiled?.length === 0 ? profiled : unprofiled;
  const lines = [named === undefined ? whole : `${whole} --no-deps ${namesOf(named)}`];

  // Only a running container has addresses. A stopped one would still refer to the removed network.
  const running = profiled.filter(({ addresses }) => addresses.length > 0);
  const stopped = profiled.filter(({ addresses, networks }) => addresses.length === 0 && networks.length > 0);
  const flags = moved.length > 0 ? "--force-recreate --no-deps" : "--no-deps";
  if (running.length > 0) lines.push(`${compose} up -d ${flags} ${namesOf(running)}`);
  if (stopped.length > 0) lines.push(`${compose} up --no-start ${flags} ${namesOf(stopped)}`);
  return lines.join("; ");
}
