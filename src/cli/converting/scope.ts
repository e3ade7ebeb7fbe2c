// Decides which of a project's networks change, which containers that takes with it, and what stands in the way. It reads nothing itself.

import { shellWord } from "../../base/shell-word.ts";
import { isIpv6 } from "../../net/text.ts";
import { ID_LABEL } from "../../records/project-ids.ts";
import { PROJECT_LABEL } from "../../records/projects.ts";
import {
  BRIDGE,
  type Config,
  type Drivers,
  dockerName,
  driversOf,
  type NetworkConfig,
  networksIn,
  sameDrivers,
} from "../compose/config.ts";
import { lackingNetworks } from "../compose/differences/endpoints.ts";
import { addressChanges, isSameSubnet, labelChangePrefix, networkChanges } from "../compose/differences/networks.ts";
import { type Container, type Network, nameOf, networksOf, projectOf, serviceOf, subnetsOf } from "../compose/docker.ts";
import type { Project } from "../compose/project.ts";
import type { DaemonFacts } from "./daemon.ts";
import { isAsleep } from "./sleepers.ts";
import { unstartedAmong } from "./unstarted.ts";
import { commandFor, type Goal, plainWish, type Wish } from "./wish.ts";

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
  /** Those among them that the new network gets too. */
  readonly keptSubnets: string[];
  /** Its other settings that differ in the files, and that this command applies. */
  readonly changes: string[];
  /** Those among them that may close published ports at some of the host's addresses. */
  readonly portChanges: string[];
  /** Docker's network is right already, so only the files change. */
  readonly isKept?: boolean;
}

export interface Scope {
  readonly networks: readonly NetworkChange[];
  /** The project's containers that Compose must recreate. */
  readonly containers: readonly Container[];
  /** Those among them that are only down because Weft has refused a start. They start too. */
  readonly unstarted: readonly Container[];
  /** Other containers on these networks, all of them stopped. They remember the old network, and couldn't start unless reconnected. */
  readonly guests: readonly Container[];
  /** The networks that stay as they are, because other containers are using them. */
  readonly held: readonly { readonly id: string; readonly name: string; readonly by: readonly Container[] }[];
  /** The networks that stay as they are, because the project hasn't created them. */
  readonly external: readonly string[];
  /** Other containers that name one of these networks or containers by its id. Only recreating them changes that. */
  readonly stranded: readonly Container[];
  /** The networks that the files have replaced with others, as by a new `name:`. */
  readonly abandoned: readonly string[];
  readonly obstacles: readonly string[];
}

/** Reports whether one of the scope's containers is started after the change. */
export const willRun = ({ sleepers }: Pick<DaemonFacts, "sleepers">, { unstarted }: Scope, container: Container): boolean =>
  container.State.Running || isAsleep(sleepers, container) || unstarted.includes(container);

export const liveDrivers = ({ Driver, IPAM }: Network): Drivers => ({ driver: Driver, ipam: IPAM.Driver || BRIDGE.ipam });

/** Other drivers, such as macvlan, and other IPAM plugins stay. */
export function driversFor(goal: Exclude<Goal, "files">, from: Drivers): Drivers {
  if (!["bridge", "weft"].includes(from.driver)) return from;
  if (goal === "bridge") return { driver: "bridge", ipam: from.ipam === "weft" ? BRIDGE.ipam : from.ipam };
  return { driver: "weft", ipam: goal === "cluster" && from.ipam === BRIDGE.ipam ? "weft" : from.ipam };
}

/** Reports whether a network with these drivers spans the cluster. */
export const spans = ({ driver, ipam }: Drivers): boolean => driver === "weft" && ipam === "weft";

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

/** The subnets that the files neither replace nor switch off. */
function subnetsToKeep(
  { ipam, enable_ipv4: hasIpv4 = true, enable_ipv6: hasIpv6 = false }: NetworkConfig,
  subnets: readonly string[],
): string[] {
  const declared = (ipam?.config ?? []).flatMap(({ subnet }) => subnet ?? []);
  return subnets.filter((one) => {
    const sameFamily = declared.filter((other) => isIpv6(other) === isIpv6(one));
    return sameFamily.length > 0 ? sameFamily.some((other) => isSameSubnet(other, one)) : isIpv6(one) ? hasIpv6 : hasIpv4;
  });
}

/** The lines of `networkChanges` after which a port may be closed on purpose. */
const MOVES_PORTS = /^(internal: false|enable_ipv[46]: true|com\.docker\.network\.bridge\.(gateway_mode_ipv[46]|host_binding_ipv4):)/;

/** Reports whether a line of `changes` is about the project's id, which needn't change on all hosts at once. */
export const isIdChange = (line: string): boolean => line.startsWith(labelChangePrefix(ID_LABEL));

function changeOf(project: Project, key: string, defined: NetworkConfig, wish: Wish): NetworkChange {
  const name = dockerName(project.name, key, defined);
  const live = project.networks.find(({ Name }) => Name === name);
  const inFiles = driversOf(defined);
  const from = live === undefined ? inFiles : liveDrivers(live);
  const subnets = live !== undefined && from.ipam === BRIDGE.ipam ? subnetsOf(live) : [];
  const known = { id: live?.Id ?? "", key, name, from, subnets };
  if (wish.goal !== "files") {
    // The files may already have the `ipam` line.
    const to = driversFor(wish.goal === "weft" && inFiles.ipam === "weft" ? "cluster" : wish.goal, from);
    // --cluster also applies an id that the user has typed.
    const appliesId = wish.goal === "cluster" && live !== undefined && spans(from) && Boolean(defined.labels?.[ID_LABEL]);
    const changes = appliesId ? networkChanges(defined, live).filter(isIdChange) : [];
    return { ...known, to, keptSubnets: subnets, changes, portChanges: [] };
  }
  const changes = live === undefined ? [] : networkChanges(defined, live);
  const isRenumbered = wish.mayRenumber && (wish.networks.length === 0 || wish.networks.includes(name));
  return {
    ...known,
    to: inFiles,
    keptSubnets: isRenumbered ? [] : subnetsToKeep(defined, subnets),
    changes,
    portChanges: changes.filter((one) => MOVES_PORTS.test(one)),
  };
}

const isOwnNetwork = ({ name }: Project, defined: NetworkConfig, live: Network | undefined): boolean =>
  !defined.external && (live === undefined || live.Labels?.[PROJECT_LABEL] === name);

/** The settings in the files that converting mustn't apply along the way. Other hosts may have a network that only gets its id. */
function waitingChanges({ from, to }: NetworkChange, defined: NetworkConfig, live: Network): string[] {
  return spans(from) && spans(to) ? networkChanges(defined, live).filter((one) => !isIdChange(one)) : addressChanges(defined, live);
}

/** Compose may have kept a container when it changed the network's driver, and then it has lost its aliases. */
const hasLostName = (one: Container, network: string): boolean =>
  one.NetworkSettings.Networks?.[network]?.Aliases?.includes(serviceOf(one)) !== true;

function abandonedNetworks({ name: project, networks }: Project, config: Config, containers: readonly Container[]): string[] {
  const defined = [...networksIn(config)].map(([key, one]) => dockerName(project, key, one));
  const used = containers.filter((one) => lackingNetworks(config, one).length > 0).flatMap(networksOf);
  return networks.flatMap(({ Name, Labels }) =>
    Labels?.[PROJECT_LABEL] === project && used.includes(Name) && !defined.includes(Name) ? Name : [],
  );
}

export function scopeOf(project: Project, config: Config, wish: Wish, facts: Pick<DaemonFacts, "sleepers" | "conversion">): Scope {
  const networks: NetworkChange[] = [];
  const held: Scope["held"][number][] = [];
  const external: string[] = [];
  const obstacles: string[] = [];
  // Compose leaves the containers of a removed service alone, like those of other projects.
  const own = project.containers.filter((one) => serviceOf(one) in config.services);
  const others = [...project.others, ...project.containers.filter((one) => !own.includes(one))];
  const on = (some: readonly Container[], name: string): Container[] => some.filter((one) => networksOf(one).includes(name));

  for (const [key, defined] of networksIn(config)) {
    const change = changeOf(project, key, defined, wish);
    const { id, name, from, to } = change;
    const live = project.networks.find(({ Id }) => Id === id);
    const inFiles = driversOf(defined);
    if (!isOwnNetwork(project, defined, live)) {
      if (wish.goal !== "files" && on(own, name).length > 0 && from.driver !== to.driver) external.push(name);
      continue;
    }
    const isNamed = wish.networks.includes(name) || (wish.mayRenumber && wish.networks.length === 0 && live !== undefined);
    const isDamaged =
      facts.conversion?.networks.includes(name) && from.driver === "bridge" && on(own, name).some((one) => hasLostName(one, name));
    const isRight = sameDrivers(from, to) && change.changes.length === 0 && !isDamaged && !isNamed;
    if (isRight && sameDrivers(inFiles, to)) continue;
    if (wish.goal !== "files" && ![inFiles, from].every(({ driver }) => ["bridge", "weft"].includes(driver))) continue;
    if (wish.goal !== "files" && isRight) {
      networks.push({ ...change, isKept: true });
      continue;
    }
    // Compose only creates a network for a container of its own.
    const by = on(others, name).filter(({ State }) => State.Running || on(own, name).length === 0);
    if (by.length > 0) held.push({ id, name, by });
    else networks.push(change);
    if (by.length > 0 && (!sameDrivers(inFiles, from) || change.changes.length > 0))
      obstacles.push(`the files already change the network ${name}, which is in use by ${holdersText(by, project.name)}`);
    // Compose before 2.31 never applies a network's new definition, so it may have waited in the file for years.
    const waiting = wish.goal !== "files" && by.length === 0 && live !== undefined ? waitingChanges(change, defined, live) : [];
    if (waiting.length > 0) {
      const applying = commandFor(project.name, { ...plainWish("files"), files: wish.files });
      obstacles.push(
        `the files have other settings for the network ${name} (${waiting.join("; ")}): make them match, or run \`${applying}\` first`,
      );
    }
  }
  for (const name of wish.networks.filter((one) => ![...networks, ...held].some((other) => other.name === one)))
    obstacles.push(`its files define no network ${name} of its own: \`docker network ls\` shows Docker's names`);

  const recreated = networks.filter(({ isKept }) => !isKept);
  const isMoved = (one: Container): boolean => recreated.some(({ name }) => networksOf(one).includes(name));
  const containers = withDependents(own, own.filter(isMoved));
  const sidecars = others.filter((one) => containers.some(({ Id }) => one.HostConfig.NetworkMode === `container:${Id}`));
  const running = sidecars.filter(({ State }) => State.Running);
  if (running.length > 0)
    obstacles.push(
      `its network namespace is shared with ${holdersText(running, project.name)}: stop that first, and recreate it afterwards`,
    );
  for (const one of containers)
    if (one.State.Status === "paused" && !isAsleep(facts.sleepers, one))
      obstacles.push(`${nameOf(one)} is paused: run \`docker unpause ${shellWord(nameOf(one))}\``);
  const stranded = others.filter((one) => sidecars.includes(one) || recreated.some(({ id }) => id === one.HostConfig.NetworkMode));
  const guests = others.filter((one) => isMoved(one) && !stranded.includes(one));
  // On the bridge, they would run without the allowlists for which Weft has refused them.
  const unstarted = wish.goal === "bridge" ? [] : unstartedAmong(config, containers);
  return {
    networks,
    containers,
    unstarted,
    guests,
    held,
    external,
    stranded,
    abandoned: abandonedNetworks(project, config, own),
    obstacles,
  };
}
