// What the command sends to the page: lines of JSON, each with some of these fields.
import type { Fault__Output } from "../api/generated/weft/v1/Fault.ts";
import type { HistoryRow__Output } from "../api/generated/weft/v1/HistoryRow.ts";
import type { WatchConnectionsResponse__Output } from "../api/generated/weft/v1/WatchConnectionsResponse.ts";

export type Reading = WatchConnectionsResponse__Output;

export interface MapDomain {
  /** As people write it: "shop.example.com/api". */
  readonly text: string;
  readonly service: string;
  /** The name that users know for it, if that is another: "shop/web". */
  readonly shownService?: string;
  /** The members' port. 0: it redirects. */
  readonly port: number;
  /** Visitors are sent to this name instead. Empty: they aren't. */
  readonly redirect: string;
  readonly open: boolean;
  /** Why it isn't open, or what will close it. Empty: all is well. */
  readonly problem: string;
}

export interface MapDoor {
  /** The names of the doors' service and network. */
  readonly service: string;
  readonly network: string;
  /** None: there is no front door, and the names above may belong to a user. */
  readonly domains: readonly MapDomain[];
}

export interface MapHistory {
  /** One for each client, server and port. `isNew`: it began in the last week, and not on the history's first day. */
  readonly rows: readonly (HistoryRow__Output & { readonly isNew: boolean })[];
  /** Sentences about what is missing. */
  readonly limits: readonly string[];
  /** It covers less than a day, so nothing is new yet. */
  readonly isYoung: boolean;
}

/** An urgent diagnostic. */
export interface MapProblem {
  readonly code: string;
  readonly subject: string;
  readonly text: string;
  readonly remedy: string;
  /** The hosts that report it. None: the map shows one host. */
  readonly hosts: readonly string[];
}

export interface MapLine {
  /** The first line: the name of the host whose connections follow. */
  readonly host?: string;
  /** Whether connections of all the cluster's other hosts follow too. */
  readonly cluster?: boolean;
  /** "7d": the map shows the history of that period, and readings only have ends. */
  readonly period?: string;
  /** That history, or else the last week's. It replaces the one before. */
  readonly history?: MapHistory;
  /** For the names of servers in this line. The Public Suffix List is too large for the page. */
  readonly domainOf?: readonly (readonly [name: string, domain: string])[];
  readonly reading?: Reading;
  /** All active faults. */
  readonly faults?: readonly Fault__Output[];
  /** The front door, whenever its domains have changed. */
  readonly door?: MapDoor;
  /** All problems, whenever they have changed. */
  readonly problems?: readonly MapProblem[];
  /** The last line: why no more readings follow. The page asks again. */
  readonly error?: string;
}
