// The command line that applies suggested allowlists. It follows how the project runs: with which Compose, profiles, name and hosts.
import { recreateLine, removalLine } from "../../diagnostics/recreate.ts";
import { GATEWAY } from "./bypasses.ts";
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

interface DeployedService {
  readonly name: string;
  readonly isUp: boolean;
  /** It has a `pull_policy`, so `up` may pull or build another image. */
  readonly mayUpdate: boolean;
  /** The number of its containers. Null: it is that of the files. */
  readonly scale: number | null;
  /** It must be recreated after the others, because it has `network_mode: container:NAME` or the like. */
  readonly isLast: boolean;
}

/** How the project's containers compare with its files, apart from Weft's settings. */
export interface Deployment {
  /** What a deploy would change, such as "web: it runs with another value of MODE". */
  readonly differences: readonly string[];
  /** There are no others. */
  readonly isCertain: boolean;
  /** Those that have containers. */
  readonly services: readonly DeployedService[];
  /** A plain `up` would start, pull and remove nothing else. */
  readonly isPlain: boolean;
}

/** What only the project's folder and files tell. */
export interface Usage {
  /** The services with containers that belong to a profile. A plain `up` leaves them out. */
  readonly profiled: readonly Service[];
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
 * Reports whether `weft project convert` is the way to apply it. That only recreates networks for another driver. With Compose 1, it can't
 * tell new lists from other changes.
 */
export function canConvert(suggestion: Changed): boolean {
  const networks = recreated(suggestion);
  return networks.length > 0 && networks.every(({ driver }) => driver !== "weft") && !isOfFirstCompose(suggestion);
}

const namesOf = (services: readonly Service[]): string => services.map(({ name }) => shortName(name)).join(" ");

/** The commands that keep each service's image, its number of replicas, and whether it runs. */
function exactLines(compose: string, suggestion: Changed, { services }: Deployment): string[] {
  const moved = movedNetworks(suggestion);
  const lines = moved.length > 0 ? [removalLine(moved, compose)] : [];
  // In a project on several hosts, a stopped service may be a spare, which is left alone.
  const states = suggestion.ownPart === null || moved.length > 0 ? [true, false] : [true];
  for (const isLast of [false, true]) {
    for (const isUp of states) {
      const some = services.filter((one) => one.isLast === isLast && one.isUp === isUp);
      const flags = [isUp ? "-d" : "--no-start", ...(isLast || moved.length > 0 ? ["--force-recreate"] : []), "--no-deps"];
      if (some.some(({ mayUpdate }) => mayUpdate)) flags.push("--no-build --pull never");
      const scales = some.flatMap(({ name, scale }) => (scale === null ? [] : `--scale ${name}=${scale}`));
      if (some.length > 0) lines.push([compose, "up", ...flags, ...scales, ...some.map(({ name }) => name)].join(" "));
    }
  }
  return lines;
}

const UNKNOWN_USAGE: Usage = { profiled: [], options: [], deployment: null };

export function applyLine(suggestion: Changed, { profiled, options, deployment }: Usage = UNKNOWN_USAGE): string {
  const program = isOfFirstCompose(suggestion) ? "docker-compose" : "docker compose";
  const compose = [program, ...options].join(" ");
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
