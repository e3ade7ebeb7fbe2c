// Decides which of a project's networks change, which containers that takes with it, and what stands in the way. It reads nothing itself.
import { someOf } from "../../base/text.ts";
import { canonicalAddress } from "../../net/address.ts";
import { bareAddress } from "../../net/text.ts";
import { PROJECT_LABEL } from "../../records/projects.ts";
import { BRIDGE, type Config, type Drivers, dockerName, driversOf, type NetworkConfig, networksIn, sameDrivers } from "./config.ts";
import { type Container, type Network, nameOf, networksOf, projectOf, serviceOf, subnetsOf } from "./docker.ts";
import type { Project } from "./project.ts";
import { isAsleep, type Sleepers } from "./sleepers.ts";

export type Goal = "weft" | "cluster" | "bridge";

export interface NetworkChange {
  /** Empty: no container has needed it yet. */
  readonly id: string;
  /** In the project's files. */
  readonly key: string;
  /** Docker's. */
  readonly name: string;
  readonly from: Drivers;
  readonly to: Drivers;
  /** Empty: Docker doesn't manage them. */
  readonly subnets: string[];
}

export interface Scope {
  readonly networks: readonly NetworkChange[];
  /** The project's containers that Compose must recreate. */
  readonly containers: readonly Container[];
  /** Other containers on these networks, all of them stopped. They remember the old network, and couldn't start unless reconnected. */
  readonly guests: readonly Container[];
  /** The networks that stay as they are, because other containers are using them. */
  readonly held: readonly { readonly id: string; readonly name: string; readonly by: readonly Container[] }[];
  /** The networks that stay as they are, because the project hasn't created them. */
  readonly external: readonly string[];
  /** Other containers that name one of these networks or containers by its id. Only recreating them changes that. */
  readonly stranded: readonly Container[];
  readonly obstacles: readonly string[];
}

export const liveDrivers = ({ Driver, IPAM }: Network): Drivers => ({ driver: Driver, ipam: IPAM.Driver || BRIDGE.ipam });

/** Other drivers, such as macvlan, and other IPAM plugins stay. */
export function driversFor(goal: Goal, from: Drivers): Drivers {
  if (!["bridge", "weft"].includes(from.driver)) return from;
  if (goal === "bridge") return { driver: "bridge", ipam: from.ipam === "weft" ? BRIDGE.ipam : from.ipam };
  return { driver: "weft", ipam: goal === "cluster" && from.ipam === BRIDGE.ipam ? "weft" : from.ipam };
}

/** "the project wiki, the container backup" */
export function holdersText(holders: readonly Container[], project: string): string {
  const named = (one: Container): string =>
    ["", project].includes(projectOf(one)) ? `the container ${nameOf(one)}` : `the project ${projectOf(one)}`;
  return [...new Set(holders.map(named))].join(", ");
}

/** Reports whether the container uses a namespace or the volumes of the other. */
function leansOn({ HostConfig }: Container, other: Container): boolean {
  const modes = [HostConfig.NetworkMode, HostConfig.IpcMode, HostConfig.PidMode].flatMap((mode) => /^container:(.+)/.exec(mode)?.[1] ?? []);
  const lenders = (HostConfig.VolumesFrom ?? []).map((one) => one.split(":")[0]);
  return [...modes, ...lenders].some((reference) => reference === other.Id || reference === nameOf(other));
}

/** Adds the other replicas, and the containers that use their namespaces or volumes. */
function withDependents(all: readonly Container[], first: readonly Container[]): Container[] {
  const next = all.filter((one) => first.some((other) => serviceOf(one) === serviceOf(other) || leansOn(one, other)));
  return next.length === first.length ? next : withDependents(all, next);
}

const sameSubnet = (a: string, b: string): boolean => canonicalAddress(bareAddress(a)) === canonicalAddress(bareAddress(b));

/** Compose before 2.31 never applies a network's new definition, so it may have waited in the file for years. */
function definitionDiffers({ internal = false, ipam }: NetworkConfig, live: Network): string | null {
  if (internal !== live.Internal) return `\`internal\` of the network ${live.Name} differs from the files: make them match first`;
  const lacking = (ipam?.config ?? []).find(
    ({ subnet }) => subnet !== undefined && !subnetsOf(live).some((one) => sameSubnet(one, subnet)),
  );
  if (lacking === undefined) return null;
  return `the network ${live.Name} has ${someOf(subnetsOf(live))}, but the files say ${lacking.subnet}: make them match first`;
}

export function scopeOf(project: Project, config: Config, goal: Goal, sleepers: Sleepers): Scope {
  const networks: NetworkChange[] = [];
  const held: Scope["held"][number][] = [];
  const external: string[] = [];
  const obstacles: string[] = [];
  // Compose leaves the containers of a removed service alone, like those of other projects.
  const own = project.containers.filter((one) => serviceOf(one) in config.services);
  const others = [...project.others, ...project.containers.filter((one) => !own.includes(one))];
  const on = (some: readonly Container[], name: string): Container[] => some.filter((one) => networksOf(one).includes(name));

  for (const [key, defined] of networksIn(config)) {
    const name = dockerName(project.name, key, defined);
    const live = project.networks.find(({ Name }) => Name === name);
    const inFiles = driversOf(defined);
    const from = live === undefined ? inFiles : liveDrivers(live);
    // The files may already have the `ipam` line.
    const to = driversFor(goal === "weft" && inFiles.ipam === "weft" ? "cluster" : goal, from);
    const isOwn = !defined.external && (live === undefined || live.Labels?.[PROJECT_LABEL] === project.name);
    if (sameDrivers(from, to) && (!isOwn || sameDrivers(inFiles, to))) continue;
    if (!isOwn) {
      if (on(own, name).length > 0 && from.driver !== to.driver) external.push(name);
      continue;
    }
    if (!["bridge", "weft"].includes(inFiles.driver) || !["bridge", "weft"].includes(from.driver)) continue;
    // Compose only creates a network for a container of its own.
    const by = on(others, name).filter(({ State }) => State.Running || on(own, name).length === 0);
    const subnets = live !== undefined && from.ipam === BRIDGE.ipam ? subnetsOf(live) : [];
    if (by.length > 0) held.push({ id: live?.Id ?? "", name, by });
    else networks.push({ id: live?.Id ?? "", key, name, from, to, subnets });
    if (by.length > 0 && !sameDrivers(inFiles, from))
      obstacles.push(`the files already change the network ${name}, which is in use by ${holdersText(by, project.name)}`);
    const differs = by.length === 0 && live !== undefined && definitionDiffers(defined, live);
    if (differs) obstacles.push(differs);
  }

  const isMoved = (one: Container): boolean => networks.some(({ name }) => networksOf(one).includes(name));
  const containers = withDependents(own, own.filter(isMoved));
  const sidecars = others.filter((one) => containers.some(({ Id }) => one.HostConfig.NetworkMode === `container:${Id}`));
  const running = sidecars.filter(({ State }) => State.Running);
  if (running.length > 0)
    obstacles.push(
      `its network namespace is shared with ${holdersText(running, project.name)}: stop that first, and recreate it afterwards`,
    );
  for (const one of containers)
    if (one.State.Status === "paused" && !isAsleep(sleepers, one))
      obstacles.push(`${nameOf(one)} is paused: run \`docker unpause ${nameOf(one)}\``);
  const stranded = others.filter((one) => sidecars.includes(one) || networks.some(({ id }) => id === one.HostConfig.NetworkMode));
  const guests = others.filter((one) => isMoved(one) && !stranded.includes(one));
  return { networks, containers, guests, held, external, stranded, obstacles };
}
