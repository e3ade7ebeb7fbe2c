// The names that the DNS helper answers while the daemon is away (native/src/programs/shim/dns/names.rs).
//
// A network's names are sent once for all its sandboxes. The few that mean something else in one sandbox are resolved here, by the daemon's
// own functions, and sent as its own names: links, its aliases if they lead others to a VIP, the names of Docker's containers, and
// those that its Compose project shares with others.
import { memo } from "../../base/memo.ts";
import type { EngineView } from "../../records/engine-names.ts";
import type { Id } from "../../records/records.ts";
import { areOfDocker } from "../before-docker.ts";
import { TYPE } from "../message.ts";
import type { ProjectNames } from "../project-view.ts";
import type { Server } from "../upstream.ts";
import { addressesOf, encodedFullName, findHosts, type Host, type NetworkNames, SHORT_ID_DIGITS, type Zone } from "../zone.ts";
import { Frame, TO_HELPER } from "./frames.ts";

/** Flags of a name. */
const OF_DOCKER = 1;
const HIDDEN = 2;
/** Flags of a view. */
const LIMITED = 1;
const BEFORE_DOCKER = 2;
const NDOTS = 4;

/** What one resolver sees. */
export interface Outlook {
  /** By the ids of its networks, in the order of the search. */
  readonly zones: ReadonlyMap<Id, Zone>;
  /** The same as the sandbox sees them, with what `engine` adds. */
  readonly networks: readonly NetworkNames[];
  /** This host's domains. */
  readonly siteNames: readonly string[];
  readonly linkAliases: readonly string[];
  readonly engine: EngineView | undefined;
  readonly project?: ProjectNames;
  readonly isBeforeDocker: boolean;
  readonly isLimited: boolean;
  readonly hasNdots: boolean;
  readonly servers: readonly Server[];
}

function addName(frame: Frame, name: string, flags: number, records: readonly (readonly [number, Uint8Array])[]): void {
  frame.text(name).counted(() => {
    frame.number(flags);
    for (const [type, data] of records) frame.number(type).number(data.length).raw(data);
  });
}

function addHosts(frame: Frame, name: string, found: readonly (readonly Host[])[]): void {
  const of = (type: number, family: "ipv4" | "ipv6") => addressesOf(found, family).map((data) => [type, data] as const);
  addName(frame, name, areOfDocker(found.flat(), name) ? OF_DOCKER : 0, [...of(TYPE.A, "ipv4"), ...of(TYPE.AAAA, "ipv6")]);
}

export function zoneFrame(id: Id, { network, hosts, addresses }: Zone): Buffer {
  const frame = new Frame(TO_HELPER.ZONE).text(id).text(network);
  for (const [name, all] of hosts) addHosts(frame, name, [all]);
  for (const [digits, host] of addresses) {
    const name = encodedFullName(host);
    addName(frame, ` ${digits}`, host.dockerNames === undefined ? 0 : OF_DOCKER, name === null ? [] : [[TYPE.PTR, name]]);
  }
  return frame.finish();
}

/** A sandbox with an allowlist has no upstream servers here. */
export function viewFrame(key: number, { zones, isBeforeDocker, isLimited, hasNdots, servers }: Outlook): Buffer {
  const flags = (isLimited ? LIMITED : 0) | (isBeforeDocker ? BEFORE_DOCKER : hasNdots ? NDOTS : 0);
  const frame = new Frame(TO_HELPER.VIEW).number(key).number(flags).number(zones.size);
  for (const id of zones.keys()) frame.text(id);
  for (const { address, namespacePath } of isLimited ? [] : servers) frame.text(address).number(namespacePath === null ? 0 : 1);
  return frame.finish();
}

/** A view in which all queries wait for the daemon. */
export const closedViewFrame = (key: number): Buffer => new Frame(TO_HELPER.VIEW).number(key).number(LIMITED).number(0).finish();

const namesWhere = ({ hosts }: Zone, isWanted: (host: Host) => boolean): Set<string> =>
  new Set([...hosts].flatMap(([name, all]) => (all.some(isWanted) ? name : [])));

/** The names of services, sandboxes and other hosts' containers. One of Docker's may take precedence. */
export const namesBeyondDocker = memo((zone: Zone) => namesWhere(zone, ({ dockerNames }) => dockerNames === undefined));
const sharedNames = memo((zone: Zone) => namesWhere(zone, ({ replaced }) => replaced !== undefined));

const engineNames = memo((engine: EngineView): readonly string[] =>
  engine.networks
    .flatMap(({ neighbours, stopped = [], links }) => [
      ...neighbours.flatMap(({ id, name, aliases, hostname }) => [name, ...aliases, id.slice(0, SHORT_ID_DIGITS), hostname]),
      ...stopped,
      ...links.map(({ alias }) => alias),
    ])
    .map((name) => name.toLowerCase()),
);

export function ownNamesFrame(key: number, { zones, networks, siteNames, linkAliases, engine, project, isBeforeDocker }: Outlook): Buffer {
  const all = [...zones.values()];
  // Docker's resolver answers the others itself.
  const isNeeded = (name: string): boolean => !isBeforeDocker || all.some((zone) => namesBeyondDocker(zone).has(name));
  const ofEngine = engine === undefined ? [] : engineNames(engine).filter(isNeeded);
  const names = new Set([...linkAliases.map((name) => name.toLowerCase()), ...all.flatMap((zone) => [...sharedNames(zone)]), ...ofEngine]);
  for (const name of project?.names().filter(project.isSpecial) ?? []) names.add(name);
  const networkNames = networks.flatMap(({ network, engineName = network }) => [network, engineName]);
  const suffixes = new Set(["", ...networkNames.filter((name) => name !== "").map((name) => `.${name}`)]);
  const frame = new Frame(TO_HELPER.OWN_NAMES).number(key);
  for (const name of [...names].flatMap((one) => [...suffixes].map((suffix) => one + suffix)).concat(siteNames)) {
    const found = findHosts(networks, name);
    // A hidden name is passed on to Docker's resolver.
    if (found === null) addName(frame, name, project?.isContested(project.unqualified(name)) ? 0 : HIDDEN, []);
    else addHosts(frame, name, found);
  }
  return frame.finish();
}
