// The groups that this host's sandboxes have joined and not left. A member whose firewall drops queries only says so once, so this has no
// timers, and a file passes it on to the next daemon. The file is on an in-memory file system, and only exists while there are members.
//
// A member that goes without a leave, such as a virtual machine that is reset, gets its groups for as long as its port exists. Weft can't
// tell it from one behind a firewall, and needless packets do less harm than a stream that stops.
import { readFileSync, rmSync } from "node:fs";
import { z } from "zod";
import { type Clock, systemClock, systemTimers, type Timers } from "../../base/clock.ts";
import { replaceFileSync } from "../../base/replace-file.ts";
import { groupsPath } from "../../config/defaults.ts";
import { type Address, type Family, formatAddress, parseAddress } from "../../net/address.ts";
import type { DatapathState } from "../datapath-state.ts";
import { PORT_INDEXES, ports } from "../tables/ports.ts";

/** Beyond these, the member that was silent longest has to answer queries. */
const PER_PORT = 1024;
/** Changes are saved together. The wait grows with the file, so that no sandbox can keep the main thread busy. */
const SAVE_MS = 100;
const SAVE_MS_PER_MEMBER = 0.1;
/** For so long, a port that doesn't exist may be one that a starting daemon has yet to open. */
const START_MS = 60_000;

/** For each domain and family, its ports with their members. */
const fileSchema = z.array(z.tuple([z.string(), z.array(z.tuple([z.string(), z.array(z.string())]))]));

export interface Member {
  /** The engine's number. */
  readonly port: number;
  readonly group: Address;
  /** Its MAC. */
  readonly sender: number;
}

export interface JoinedOptions {
  /** Undefined: there is no file. */
  readonly path: () => string | undefined;
  /** The id of a sandbox's port. Undefined: it is gone, or it is an uplink or the host's, which get all groups anyway. */
  readonly portName: (port: number) => string | undefined;
  readonly portNumber: (name: string) => number | undefined;
  readonly warn: (message: string) => void;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly timers: Timers;
}

/** By the port's id: "GROUP SENDER", the one that was heard last at the end. */
type Ports = Map<string, Set<string>>;

export class Joined {
  readonly #options: JoinedOptions;
  /** By "FAMILY DOMAIN". Null: the file hasn't been read yet. */
  #read: Map<string, Ports> | null = null;
  #readMs = 0;
  #path: string | undefined;
  #cancelSave: (() => void) | null = null;
  #savedMembers = 0;

  constructor(options: JoinedOptions) {
    this.#options = options;
  }

  get #links(): Map<string, Ports> {
    if (this.#read !== null) return this.#read;
    this.#path = this.#options.path();
    this.#readMs = this.#options.clock.monotonicMs();
    this.#read = load(this.#path);
    return this.#read;
  }

  /** Adds or removes a member. `domain`: its id. */
  set(domain: string, { port, group, sender }: Member, isMember: boolean): void {
    const name = this.#options.portName(port);
    if (name === undefined) return;
    const [link, member] = [`${group.family} ${domain}`, `${formatAddress(group)} ${sender}`];
    const byPort: Ports = this.#links.get(link) ?? new Map();
    const members = byPort.get(name) ?? new Set<string>();
    const wasMember = members.delete(member);
    if (isMember) this.#links.set(link, byPort.set(name, members.add(member)));
    if (members.size > PER_PORT) members.delete(members.values().next().value!);
    if (wasMember !== isMember) this.#saveSoon();
  }

  /** Reports whether the domain has members. */
  has(domain: string, family: Family): boolean {
    return this.#links.has(`${family} ${domain}`);
  }

  /** The members whose ports exist. */
  *of(domain: string, family: Family): Generator<Member> {
    for (const [name, members] of this.#links.get(`${family} ${domain}`) ?? []) {
      const port = this.#options.portNumber(name);
      if (port === undefined) continue;
      for (const member of members) {
        const [group, sender] = member.split(" ");
        yield { port, group: parseAddress(group!), sender: Number(sender) };
      }
    }
  }

  /** Leaves the file to the next daemon. */
  end(): void {
    if (this.#cancelSave !== null) this.#save();
    this.#read = null;
  }

  #saveSoon(): void {
    this.#cancelSave ??= this.#options.timers.after(SAVE_MS + SAVE_MS_PER_MEMBER * this.#savedMembers, () => this.#save());
  }

  #save(): void {
    this.#cancelSave?.();
    this.#cancelSave = null;
    this.#savedMembers = 0;
    const hasStarted = this.#options.clock.monotonicMs() - this.#readMs >= START_MS;
    for (const [link, byPort] of this.#links) {
      for (const [name, members] of byPort) {
        if (members.size === 0 || (hasStarted && this.#options.portNumber(name) === undefined)) byPort.delete(name);
        else this.#savedMembers += members.size;
      }
      if (byPort.size === 0) this.#links.delete(link);
    }
    if (this.#path === undefined) return;
    try {
      store(this.#path, this.#links);
    } catch (error) {
      this.#options.warn(`cannot save the members of multicast groups: ${(error as Error).message}`);
    }
  }
}

function store(path: string, links: ReadonlyMap<string, Ports>): void {
  if (links.size === 0) {
    rmSync(path, { force: true });
    return;
  }
  const all = [...links].map(([link, byPort]) => [link, [...byPort].map(([name, members]) => [name, [...members]])]);
  replaceFileSync(path, JSON.stringify(all), { mode: 0o600 });
}

function load(path: string | undefined): Map<string, Ports> {
  try {
    const all = path === undefined ? [] : fileSchema.parse(JSON.parse(readFileSync(path, "utf8")));
    for (const [, byPort] of all) for (const [, members] of byPort) for (const member of members) parseAddress(member.split(" ")[0]!);
    return new Map(all.map(([link, byPort]) => [link, new Map(byPort.map(([name, members]) => [name, new Set(members)]))]));
  } catch {
    return new Map(); // there were no members, or the file is damaged
  }
}

/** The members on the data path's ports. */
export function joinedOf(state: DatapathState): Joined {
  return new Joined({
    path: () => state.settings?.options.flowsPath && groupsPath(state.settings.options.flowsPath),
    portName(number) {
      const port = state.desired.get(ports, state.names.port(number) ?? "");
      return port === undefined || port.kind === "uplink" || (port.kind === "tap" && port.isHost === true) ? undefined : port.id;
    },
    portNumber: (name) => state.rows.indexes.of(PORT_INDEXES).indexOf(name),
    warn: (message) => state.log("warn", message),
    clock: systemClock,
    timers: systemTimers,
  });
}
