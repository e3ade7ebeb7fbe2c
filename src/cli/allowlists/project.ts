// A Compose project as `weft policy suggest` and `check` see it: its services and networks, and their connections in the history.
//
// Lists belong to a network namespace. So a service with `network_mode: service:vpn` counts as vpn, as a client and as a server.
import type { DescribeProjectResponse__Output } from "../../api/generated/weft/v1/DescribeProjectResponse.ts";
import type { HistoryRow__Output } from "../../api/generated/weft/v1/HistoryRow.ts";
import type { ListHistoryResponse__Output } from "../../api/generated/weft/v1/ListHistoryResponse.ts";
import { someOf } from "../../base/text.ts";
import { covers, isPrivateName } from "../../net/domain.ts";
import { DOOR, HOST_DOOR } from "../../records/doors.ts";
import { roughly } from "../text.ts";

export type Layout = DescribeProjectResponse__Output;
export type Service = Layout["services"][number];
export type Network = Layout["networks"][number];
export type History = ListHistoryResponse__Output;

/** As the peer of a row. `kind`: service, name, address, host, internet or others. */
export interface End {
  readonly kind: string;
  readonly name: string;
  readonly isPublic: boolean;
}

/** A row of the history, whichever end has recorded it. */
export interface Flow {
  readonly client: End;
  readonly server: End;
  readonly row: HistoryRow__Output;
  readonly hasWorked: boolean;
}

/** The sandboxes of front doors are named after their hosts. Lists know them all as `door`. */
const FRONT_DOOR = new RegExp(`^(${DOOR}|${HOST_DOOR})-[^/]+$`);

export const DAY_MS = 86_400_000;

/** "db" for "shop/db". */
export const shortName = (service: string): string => service.slice(service.indexOf("/") + 1);

export const endText = ({ kind, name }: End): string => name || (kind === "others" ? "other peers" : kind);

/** Syslog and StatsD never answer. */
const hasWorked = ({ workedAt, protocol, sentBytes, result }: HistoryRow__Output): boolean =>
  workedAt !== "" || (protocol === "udp" && Number(sentBytes) > 0 && result === "unanswered");

/** The name of one of this host's domains opens its ports like that of any other server. */
function withSites(row: HistoryRow__Output, { sites }: Layout): HistoryRow__Output {
  const isOpened = ({ name, protocol, first, last }: Layout["sites"][number]): boolean =>
    covers(name, row.peer) && protocol === row.protocol && first <= row.port && row.port <= last;
  return row.hostAddress !== "" && sites.some(isOpened) ? { ...row, hostAddress: "", public: !isPrivateName(row.peer) } : row;
}

export class Project {
  readonly name: string;
  readonly layout: Layout;
  readonly history: History;
  /** Its own services that have containers. */
  readonly services: readonly Service[];
  readonly flows: readonly Flow[];
  /** Not among `flows`: connections that were open before the recording began, and that one to a name has replaced. */
  readonly outdated: readonly Flow[];
  readonly #byName: ReadonlyMap<string, Service>;

  constructor(name: string, layout: Layout, history: History) {
    [this.name, this.layout, this.history] = [name, layout, history];
    this.services = layout.services.filter((one) => one.name.startsWith(`${name}/`)).sort((a, b) => a.name.localeCompare(b.name, "en"));
    this.#byName = new Map(layout.services.map((one) => [one.name, one]));
    const flows = new Map<string, Flow>();
    // Both ends of a connection between services have a row.
    for (const row of history.rows.map((one) => withSites(one, layout)).sort((a, b) => a.direction.localeCompare(b.direction))) {
      const isDoor = row.peerKind === "service" && FRONT_DOOR.test(row.peer) && !this.#byName.has(row.peer);
      const ends = [
        { kind: "service", name: row.service, isPublic: false },
        { kind: row.peerKind, name: isDoor ? DOOR : row.peer, isPublic: row.public && row.hostAddress === "" },
      ];
      const [client, server] = (row.direction === "out" ? ends : ends.reverse()) as [End, End];
      const key = JSON.stringify([client, server, row.protocol, row.port]);
      if (hasWorked(row) || flows.get(key)?.hasWorked !== true) flows.set(key, { client, server, row, hasWorked: hasWorked(row) });
    }
    // A connection from before the recording has no name. After a recorded start, the service has made it again if it still needs it.
    const started = new Set(history.services.flatMap(({ name, startRecorded }) => (startRecorded ? name : [])));
    const all = [...flows.values()];
    const callOf = ({ client, row }: Flow): string => `${client.name} ${row.protocol} ${row.port}`;
    const named = new Set(all.filter((one) => one.hasWorked && one.server.kind === "name").map(callOf));
    const isOutdated = (flow: Flow): boolean =>
      flow.hasWorked &&
      flow.server.kind === "address" &&
      flow.server.isPublic &&
      flow.row.protocol === "tcp" &&
      Number(flow.row.connections) === 0 &&
      started.has(flow.client.name) &&
      named.has(callOf(flow));
    this.outdated = all.filter(isOutdated);
    this.flows = all.filter((one) => !isOutdated(one));
  }

  /** The service whose namespace this end uses. Undefined: it is no service, or has no container near the project. */
  serviceAt({ kind, name }: End): Service | undefined {
    const service = kind === "service" ? this.#byName.get(name) : undefined;
    return service?.sharesWith ? this.#byName.get(service.sharesWith) : service;
  }

  /** The names in the service's `extra_hosts` for an address of this host. `host-gateway` is its address on Docker's bridge. */
  namesOfHost({ extraHosts }: Service, address: string): string[] {
    const meant = this.layout.hostAddresses.includes(address) ? [address] : [address, "host-gateway"];
    return Object.keys(extraHosts).filter((name) => meant.includes(extraHosts[name]!));
  }

  /** Reports whether a container in the service's namespace isn't being recorded. */
  isUnseen({ name }: Service): boolean {
    return this.history.unseenServices.some((one) => (this.#byName.get(one)?.sharesWith || one) === name);
  }

  /** Says why the history may lack connections of these services. */
  doubts(services: readonly Service[]): string[] {
    const { at, gaps } = this.history;
    const all = this.layout.services.filter((one) => services.some(({ name }) => name === (one.sharesWith || one.name)));
    const known = new Map(this.history.services.map((one) => [one.name, one]));
    const ageMs = ({ name }: Service): number => Date.parse(at) - Date.parse(known.get(name)?.firstAt ?? at);
    const names = (some: readonly Service[]): string => someOf(some.map(({ name }) => name).sort());
    const unknown = all.filter(({ name }) => !known.has(name));
    const young = all.filter((one) => known.has(one.name) && ageMs(one) < 7 * DAY_MS);
    const unstarted = all.filter(({ name }) => known.get(name)?.startRecorded === false);
    const gapS = gaps.reduce((sum, { from, until }) => sum + Date.parse(until) - Date.parse(from), 0) / 1000;
    return [
      ...(this.services.some((one) => this.isUnseen(one)) ? this.history.unseen : []),
      unknown.length > 0 && `the history has nothing on ${names(unknown)}`,
      young.length > 0 &&
        `the history of ${names(young)} covers only ${roughly(Math.max(...young.map(ageMs)) / 1000).toLowerCase()}, so it lacks weekly and monthly calls`,
      unstarted.length > 0 &&
        `no start of ${names(unstarted)} was recorded, so the history lacks calls at the start, and connections that have been idle since: run \`docker compose restart\`, and ask again`,
      this.outdated.length > 0 &&
        `connections to ${someOf(this.outdated.map(({ server }) => server.name))} don't count: they are older than the history, and a name has been used on their port since`,
      gapS >= 60 && `nothing was recorded for ${roughly(gapS).toLowerCase()} in all`,
    ].flatMap((one) => one || []);
  }
}
