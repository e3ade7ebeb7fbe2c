// What is stored of projects, on each host and as rows of the cluster.
//
//   project/NAME        what users have attached to networks and services that don't exist at the moment. Only a user's command deletes it
//   claim/NAME[/NODE]   what a host's containers ask for. A host rewrites it from its containers, and it doesn't expire
//
// While a network or service exists, its own record has the settings. So all commands work as for other objects.

import { z } from "zod";
import { RESTRICTIONS } from "../net/access.ts";
import { domainFields, readBy, readPolicies, readRecord, row } from "../records/read.ts";
import type { ServiceRecord } from "../records/records.ts";
import { claimedData, ownerDecision } from "./data-records.ts";

export const PROJECT_PREFIX = "project/";
export const CLAIM_PREFIX = "claim/";

/** A label can contain any text. */
export const projectKey = (project: string): string => `${PROJECT_PREFIX}${encodeURIComponent(project)}`;
export const claimKey = (project: string, node?: string): string =>
  `${CLAIM_PREFIX}${encodeURIComponent(project)}${node === undefined ? "" : `/${node}`}`;
export const projectIn = (key: string): string => decodeURIComponent(key.split("/")[1] ?? "");

/** Every host of a cluster gets all claims, and may write its own. */
export const CLAIM_LIMITS = { projects: 500, services: 200, bytes: 65_536, characters: 255 } as const;

const text = z.string().min(1).max(CLAIM_LIMITS.characters);
const time = z.iso.datetime({ offset: true });
const serviceRecord = z.looseObject({}).transform((value): ServiceRecord => readRecord("service", value));

const serviceClaim = row({
  /** The name that it wants for the service: "shop-web". */
  name: text,
  /** Its name in the Compose file. Absent: it has no such labels. */
  composeName: text.exactOptional(),
  /** Set if the label `weft.service` has chosen `name`. Containers of any project can then share the service. */
  isNamed: z.literal(true).exactOptional(),
  /** The name of the newest container, and when it started. */
  container: text,
  startedAt: time,
  engine: text,
  /** Set if all its containers on this host are stopped. They keep their service, but don't create one. */
  isStopped: z.literal(true).exactOptional(),
  networks: z.array(z.string()),
  /** Null: the label can't be read, so it may mean any. */
  domains: z.array(z.object(domainFields)).nullable(),
  /** When it first asked for each domain that an earlier container has asked for too, by `domainText`. For others, that is `startedAt`. */
  askedAt: z.record(z.string(), time).exactOptional(),
  /** Why its containers mustn't have visitors (access.ts). */
  closed: z.string().exactOptional(),
  /** The names and paths in a label that can't be read. */
  places: z.array(z.object(domainFields)).exactOptional(),
  /** Set if one of its containers was created under 0.8.0 or later. Other services' sites then protect its paths. */
  inheritsAccess: z.literal(true).exactOptional(),
  /** The labels for the service's options. Null: they don't count, as for pods. */
  options: z.record(z.string(), z.string()).nullable(),
  /** Only in rows: what this host has kept of the service from the time when its networks weren't the cluster's. */
  kept: serviceRecord.exactOptional(),
});
/** What the containers of one service of a Compose file ask for on one host, or a container outside of Compose. */
export type ServiceClaim = Readonly<z.infer<typeof serviceClaim>>;

/** A restricted domain in the label of a container that may not run. */
const awaitedPlace = row({
  /** Outside of Compose, the container's name. */
  composeName: text,
  /** Only its name and path. */
  domain: z.object(domainFields),
  /** The kinds of restriction that it has. Absent: the label can't be read, or the host runs 0.7.0. */
  kinds: z.array(z.enum(RESTRICTIONS)).exactOptional(),
  /** Set if the label is known to be the user's. An image's label mustn't close a part of another project's site. */
  isGiven: z.literal(true).exactOptional(),
  /** Set if the container is on a network of the cluster. */
  isShared: z.literal(true).exactOptional(),
});
export type AwaitedPlace = Readonly<z.infer<typeof awaitedPlace>>;

const claim = row({
  /** Absent: it is this host's own record. */
  node: z.string().exactOptional(),
  /** Compose's names of the services that have containers on Weft's networks, including stopped ones. */
  names: z.array(text).max(CLAIM_LIMITS.services),
  /** Only in this host's own record: the project's other services, which it has had on any host since the claim began. */
  otherNames: z.array(text).max(CLAIM_LIMITS.services).exactOptional(),
  /** The networks of these containers. */
  networks: z.array(z.string()),
  /** Set if any of its containers runs. */
  isRunning: z.literal(true).exactOptional(),
  /** Set if their engine lists stopped containers. Otherwise only running ones count. */
  isListed: z.literal(true).exactOptional(),
  services: z.array(serviceClaim).max(CLAIM_LIMITS.services),
  /** Absent: it has no container on the cluster's networks. */
  data: claimedData.exactOptional(),
  /** Doors keep these closed until a service has them. A project that has never started has a claim with nothing else. */
  awaited: z.array(awaitedPlace).max(CLAIM_LIMITS.services).exactOptional(),
  /** The owners that this host knows to be newer than the cluster's row, as after a restore (data/moves.ts). It needs no container. */
  newerOwners: z.array(ownerDecision).max(CLAIM_LIMITS.services).exactOptional(),
});
export type Claim = Readonly<z.infer<typeof claim>>;

/** Reports whether the claim has more than `awaited` and `newerOwners`. */
export const hasStarted = ({ names, networks, services }: Claim): boolean => names.length + networks.length + services.length > 0;

const keptNetwork = row({
  /** Docker's name. */
  name: text,
  /** Of the network that had these policies. An older one may be removed later, and then mustn't replace them. */
  createdAt: z.string(),
  policies: z.unknown().transform(readPolicies),
  /** Set in a host's record if that network was the cluster's. The cluster then has the policies that count there. */
  isOfCluster: z.literal(true).exactOptional(),
});
export type KeptNetwork = Readonly<z.infer<typeof keptNetwork>>;

/** `since`: from when it had no container. */
const keptService = row({ record: serviceRecord, since: time });
export type KeptService = Readonly<z.infer<typeof keptService>>;

/** A service that has had containers on this host (renames.ts). Times are in milliseconds since 1970. */
const seenService = row({
  name: z.string(),
  /** When it first had one. Absent: before the record began. */
  sinceMs: z.number().exactOptional(),
  /** Since when it is gone. Absent: it isn't. */
  leftMs: z.number().exactOptional(),
  /** Its volumes and folders with data, as in `DataFound`. */
  sources: z.array(z.string()).exactOptional(),
  /** The paths of its Compose files. */
  files: z.string().exactOptional(),
  /** The earlier services that these files lacked at its first start. Absent: they couldn't be read. */
  dropped: z.array(z.string()).exactOptional(),
});
export type SeenService = Readonly<z.infer<typeof seenService>>;

const project = row({
  networks: z.array(keptNetwork).default([]),
  services: z.array(keptService).default([]),
  /** Only on hosts, and only if a policy is for one of them: the services that it has had. */
  seen: z.array(seenService).exactOptional(),
  /** Only in rows: why a manager couldn't set up a service, by `giverOf`. */
  refusals: z.record(z.string(), z.string()).exactOptional(),
});
export type Project = Readonly<z.infer<typeof project>>;

export const NO_PROJECT: Project = { networks: [], services: [] };

export const isEmptyProject = ({ networks, services, refusals = {}, seen = [] }: Project): boolean =>
  networks.length + services.length + seen.length + Object.keys(refusals).length === 0;

/** Each function throws an error that names the invalid field. */
export const readClaim = (value: unknown): Claim => readBy(claim, value);
export const readProject = (value: unknown): Project => readBy(project, value);
