// A Compose project as `weft policy suggest` and `check` see it: its services and networks, and their connections in the history.
//
// Lists belong to a network namespace. So a service with `network_mode: service:vpn` counts as vpn, as a client and as a server.
import type { DescribeProjectResponse__Output } from "../../api/generated/weft/v1/DescribeProjectResponse.ts";
import type { HistoryRow__Output } from "../../api/generated/weft/v1/HistoryRow.ts";
import type { ListHistoryResponse__Output } from "../../api/generated/weft/v1/ListHistoryResponse.ts";
import { someOf } from "../../base/text.ts";
import { covers, isPrivateName } from "../../net/domain.ts";
import { isListed } from "../../policy/listed.ts";
import { insideRules } from "../../policy/rules.ts";
import { readEgress } from "../../policy/words.ts";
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
export const OTHER_LOOKUPS = "it looks up names without connecting there, and the history doesn't keep such names";

/** "db" for "shop/db". */
export const shortName = (service: string): string => service.slice(service.indexOf("/") + 1);

export const endText = ({ kind, name }: End): string => name || (kind === "others" ? "other peers" : kind);

/** Syslog and StatsD never answer. Without observation, an audit only tells that the service has tried. */
const hasWorked = ({ workedAt, protocol, sentBytes, result, closed, unanswered }: HistoryRow__Output): boolean =>
  workedAt !== "" ||
  (protocol === "udp" && Number(sentBytes) > 0 && result === "unanswered") ||
  (result === "audited" && Number(closed) + Number(unanswered) === 0);

/** Reports whether the service only needs the answer for this name. */
export const isLookup = ({ row }: Flow): boolean => row.peerKind === "name" && row.protocol === "";

/** The names that the service has asked for to find the server. */
export const askedNames = ({ row }: Flow): readonly string[] => (row.askedNames.length > 0 ? row.askedNames : [row.peer]);

/** The server's addresses, as far as the history has them. */
export const addressesOf = ({ server, row }: Flow): readonly string[] => (server.kind === "address" ? [server.name] : row.calledAddresses);

/** A sandbox with `weft.egress` can't send to these, whatever the list has. */
export const isMulticast = ({ server }: Flow): boolean => server.kind === "address" && /^(22[4-9]\.|23\d\.|255\.|ff..:)/.test(server.name);

/**
 * The name of one of this host's domains opens its ports like that of any other server. A server that fails now may be such a site that is
 * down, and the host's address would open all others.
 */
function withSites(row: HistoryRow__Output, { sites }: Layout): HistoryRow__Output {
  const isOpened = ({ name, protocol, first, last }: Layout["sites"][number]): boolean =>
    covers(name, row.peer) && protocol === row.protocol && first <= row.port && row.port <= last;
  const isFailing = row.protocol === "tcp" && ["closed", "unanswered"].includes(row.result);
  return row.hostAddress !== "" && !row.direct && (sites.some(isOpened) || isFailing)
    ? { ...row, hostAddress: "", calledAddresses: [], public: !isPrivateName(row.peer) }
    : row;
}

/** Of a call through a tunnel, lists only see the lookup, and only if the container has asked its usual resolver. */
function outsideTunnels(row: HistoryRow__Output): HistoryRow__Output[] {
  if (!row.tunnelled) return [row];
  return row.peerKind === "name" && !row.direct ? [{ ...row, protocol: "", port: 0, workedAt: row.lastAt }] : [];
}

export class Project {
  readonly name: string;
  readonly layout: Layout;
  readonly history: History;
  /** Its own services that have containers. */
  readonly services: readonly Service[];
  /** Those among them that a command may start: all except for stopped spares. */
  readonly startable: readonly Service[];
  readonly flows: readonly Flow[];
  /** Not among `flows`: connections to addresses that were looked up before the recording, and that one to a name has replaced. */
  readonly outdated: readonly Flow[];
  /** The subnets that `internet` doesn't allow. */
  readonly inside: readonly string[];
  readonly #byName: ReadonlyMap<string, Service>;

  /** `remoteData`: the services whose data this host gets from another one. */
  constructor(name: string, layout: Layout, history: History, remoteData: readonly string[]) {
    this.name = name;
    this.layout = layout;
    this.history = history;
    this.services = layout.services.filter((one) => one.name.startsWith(`${name}/`)).sort((a, b) => a.name.localeCompare(b.name, "en"));
    this.startable = this.services.filter((one) => one.addresses.length > 0 || !remoteData.includes(one.name));
    this.#byName = new Map(layout.services.map((one) => [one.name, one]));
    const own = layout.hostAddresses.map((one) => `${one}/${one.includes(":") ? 128 : 32}`);
    this.inside = insideRules([...own, ...layout.hostSubnets]).map(({ prefix }) => prefix);
    const flows = new Map<string, Flow>();
    const rows = history.rows.flatMap(outsideTunnels);
    // Both ends of a connection between services have a row.
    for (const row of rows.map((one) => withSites(one, layout)).sort((a, b) => a.direction.localeCompare(b.direction))) {
      const isDoor = row.peerKind === "service" && FRONT_DOOR.test(row.peer) && !this.#byName.has(row.peer);
      const ends = [
        { kind: "service", name: row.service, isPublic: false },
        { kind: row.peerKind, name: isDoor ? DOOR : row.peer, isPublic: row.public && row.hostAddress === "" },
      ];
      const [client, server] = (row.direction === "out" ? ends : ends.reverse()) as [End, End];
      const key = JSON.stringify([client, server, row.protocol, row.port]);
      if (hasWorked(row) || flows.get(key)?.hasWorked !== true) flows.set(key, { client, server, row, hasWorked: hasWorked(row) });
    }
    // Programs keep addresses, so a lookup may be older than the recording. After a recorded start, the service has repeated it.
    const started = new Set(history.services.flatMap(({ name, startRecorded }) => (startRecorded ? name : [])));
    const all = [...flows.values()];
    const callOf = ({ client, row }: Flow): string => `${client.name} ${row.protocol} ${row.port}`;
    const named = new Set(all.filter((one) => one.hasWorked && one.server.kind === "name").map(callOf));
    const isOutdated = (flow: Flow): boolean =>
      flow.hasWorked &&
      flow.server.kind === "address" &&
      flow.server.isPublic &&
      !flow.row.direct &&
      flow.row.result !== "audited" &&
      started.has(flow.client.name) &&
      named.has(callOf(flow));
    this.outdated = all.filter(isOutdated);
    // A program may not start unless its servers have addresses, even those that are down.
    const lookups = all
      .filter(({ hasWorked, server, row }) => !hasWorked && server.kind === "name" && Number(row.refused) === 0 && !row.direct)
      .map((one) => ({ ...one, row: { ...one.row, protocol: "", port: 0 }, hasWorked: true }));
    this.flows = [...all.filter((one) => !isOutdated(one)), ...lookups];
  }

  /** Says which other host has this service of the project. Null: none does. */
  whereElse(service: string): string | null {
    const host = this.layout.elsewhere[`${this.name}/${shortName(service)}`];
    return host === undefined ? null : `it is on host ${host}: run this command there too`;
  }

  /** Reports whether the entry `internet` means this server. */
  isOnInternet(flow: Flow): boolean {
    return flow.server.isPublic && addressesOf(flow).every((address) => this.isPublic(address));
  }

  /** The same for an address. */
  isPublic(address: string): boolean {
    return isListed(readEgress(["internet"]), { station: null, addresses: [address] }, null, this.inside);
  }

  /** Reports whether the server's name would open nothing: the client asks another DNS server itself, or runs the one in its `dns:`. */
  hasOwnResolver(flow: Flow): boolean {
    const { dnsServers = [], addresses = [] } = this.serviceAt(flow.client) ?? {};
    const isOwn = (server: string): boolean => /^(127\.(?!0\.0\.1[12]$)|::1$)/.test(server) || addresses.some((one) => one === server);
    return flow.server.kind === "name" && !isLookup(flow) && (flow.row.direct || dnsServers.some(isOwn));
  }

  /** Reports whether a container in the service's namespace has looked up names that the history doesn't keep. */
  hasOtherLookups(service: Service): boolean {
    return this.history.services.some(({ name, otherLookups }) => otherLookups && this.serviceAt({ kind: "service", name }) === service);
  }

  /** The service whose namespace this end uses. Undefined: it is no service, or has no container near the project. */
  serviceAt({ kind, name }: Pick<End, "kind" | "name">): Service | undefined {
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
    const replicated = all.filter(({ name }) => name in this.layout.elsewhere);
    const otherHosts = [...new Set(replicated.map(({ name }) => this.layout.elsewhere[name]!))].sort();
    const gapS = gaps.reduce((sum, { from, until }) => sum + Date.parse(until) - Date.parse(from), 0) / 1000;
    return [
      ...(this.services.some((one) => this.isUnseen(one)) ? this.history.unseen : []),
      replicated.length > 0 &&
        `this host's history lacks the calls of ${names(replicated)} on other hosts, such as ${someOf(otherHosts)}: run this command there too, and allow what each host needs`,
      unknown.length > 0 && `the history has nothing on ${names(unknown)}`,
      young.length > 0 &&
        `the history of ${names(young)} covers only ${roughly(Math.max(...young.map(ageMs)) / 1000).toLowerCase()}, so it lacks weekly and monthly calls`,
      unstarted.length > 0 &&
        `no start of ${names(unstarted)} was recorded, so the history lacks calls at the start, and connections that have been idle since: run \`docker compose restart\`, and ask again`,
      this.outdated.length > 0 &&
        `connections to ${someOf(this.outdated.map(({ server }) => server.name))} don't count: their lookups seem older than the history, and a name has been used on their port`,
      gapS >= 60 && `nothing was recorded for ${roughly(gapS).toLowerCase()} in all`,
    ].flatMap((one) => one || []);
  }
}
