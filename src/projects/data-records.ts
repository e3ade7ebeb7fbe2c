// What is stored about the data of projects on the cluster's networks. docs/data-owners.md has the rules.
//
//   owner/NAME     a row of the cluster: the project's id, and the host that owns each service with data. Only managers write it
//   sharing/NAME   a host's own record: what it has to remember about the project through `docker compose down`
//   claims         have the field `data`, with what a host's containers look like now (records.ts)
//
// Both have their own keys, because a `project/NAME` that has no settings is deleted.
import { z } from "zod";
import { readBy, row } from "../records/read.ts";

export const OWNER_PREFIX = "owner/";
export const SHARING_PREFIX = "sharing/";

export const ownerKey = (project: string): string => `${OWNER_PREFIX}${encodeURIComponent(project)}`;
export const sharingKey = (project: string): string => `${SHARING_PREFIX}${encodeURIComponent(project)}`;

const names = z.array(z.string());

/** What decides whether a service may have several copies. A field is absent while it is unknown. */
const nature = {
  hasData: z.boolean().exactOptional(),
  /** "true" or "false" from the label `weft.copies`, "implied" by `weft.domain` or `weft.service`, or "none". */
  copies: z.string().exactOptional(),
};
export type Nature = Readonly<z.infer<z.ZodObject<typeof nature>>>;

/**
 * Why a copy may have data that is older than these rules:
 *
 *   ran       it had a container when its host was upgraded      replica   the same, and it had run beside another copy
 *   down      its project was down then, and has returned        alone     it has run outside the cluster's networks
 */
const past = z.string();

const listedCopy = row({
  name: z.string(),
  ...nature,
  past: past.exactOptional(),
  /** Set if it isn't on a network of the cluster, so that each host can only use its own. */
  isLocal: z.literal(true).exactOptional(),
  /** The names and paths in its label `weft.domain`. Absent: they are unknown, or the label can't be read. */
  domains: names.exactOptional(),
  /** The volumes and folders with its data (data/mounts.ts). */
  sources: names.exactOptional(),
  hasReadOnlyMount: z.literal(true).exactOptional(),
});
export type ListedCopy = Readonly<z.infer<typeof listedCopy>>;

/** The field `data` of a claim. */
export const claimedData = row({
  /** When the host's first container started, after it had had none of the project. Absent: that was before its upgrade. */
  upAt: z.string().exactOptional(),
  /** The services that came with that container. Absent: Docker hasn't listed them yet. */
  first: names.exactOptional(),
  services: z.array(listedCopy),
  /** The names and paths in the labels of its containers, including those that haven't started. */
  domains: names,
  /** The services that other hosts have too, but that this host keeps to itself. */
  own: names,
  /** As in its record `sharing`. */
  spares: names.exactOptional(),
  /** The kind of its `Membership` (data/membership.ts). Absent: no id applies. */
  membership: z.string().exactOptional(),
  /** The project's id, if the host is a member. */
  id: z.string().exactOptional(),
  /** Set after `weft project separate`. */
  isSeparate: z.literal(true).exactOptional(),
});
export type ClaimedData = Readonly<z.infer<typeof claimedData>>;

/** Who owns a service's data, and when that was decided (data/moves.ts). */
const decision = {
  /** Compose's name of the service. */
  name: z.string(),
  /** The host's id. Empty: it is unknown, because only spares were left when the row was first written. */
  owner: z.string(),
  /** When the service got its first owner, or when `weft project move` last changed it. Absent: before version 0.7. */
  since: z.string().exactOptional(),
  /** The last change of the owner. `isChosen`: by `weft project move`. */
  moved: row({ from: z.string(), at: z.string(), isChosen: z.literal(true).exactOptional() }).exactOptional(),
};
export const ownerDecision = row(decision);
export type OwnerDecision = Readonly<z.infer<typeof ownerDecision>>;

/** Names and paths, by Compose's name of their service. */
const domainsByService = z.record(z.string(), names.readonly());
export type DomainsByService = Readonly<z.infer<typeof domainsByService>>;

const ownership = row({
  ...decision,
  /** As on the owner. */
  ...nature,
  sources: names.exactOptional(),
  // Only the rules for projects without an id read the other fields.
  past: past.exactOptional(),
  /** Set if several copies answered before the upgrade. They go on until a user chooses one. */
  isReplicated: z.literal(true).exactOptional(),
  /** The domains of the owner, and of the hosts that depend on it. */
  domains: names,
  /** The services that have these domains. */
  sites: names.exactOptional(),
  /** The hosts that have had a copy, each with the last `arrival` (data/hosts.ts) that was considered. */
  had: z.array(row({ node: z.string(), arrival: z.string() })),
  /** The hosts that have used the owner's copy without having one. */
  clients: names.exactOptional(),
  /** The services without data that the owner has had beside this one. */
  apps: names.exactOptional(),
});
export type Ownership = Readonly<z.infer<typeof ownership>>;

const owners = row({
  services: z.array(ownership),
  id: z.string().exactOptional(),
  /** What the hosts that own data have run, so that a staging copy is also recognised while they are down. */
  domains: domainsByService.exactOptional(),
});
export type Owners = Readonly<z.infer<typeof owners>>;

/** What a deployment has, as far as it matters for telling it from another one with its name. */
const outline = { names, data: names, domains: names };
export type Outline = Readonly<z.infer<z.ZodObject<typeof outline>>>;

const sharing = row({
  /** By `weft project share` or `separate`. */
  choice: z.enum(["shared", "separate"]).exactOptional(),
  /** What has run here outside the cluster's networks. `hasIpam`: with `ipam: { driver: weft }`. */
  alone: row({ ...outline, hasIpam: z.boolean() }).exactOptional(),
  /** Set once that has clashed with the cluster's project. It then stays separate while the other one is down, too. */
  hasClashed: z.literal(true).exactOptional(),
  /** Set if it came to the cluster's networks as what seems to be another deployment, with other services for its data. */
  isApart: z.literal(true).exactOptional(),
  /** The services for which this host has depended on another host's data. */
  uses: names.default([]),
  /** The services for which it never does. */
  own: names.default([]),
  past: z.array(row({ name: z.string(), how: past })).default([]),
  /** Set if it was down when this host was upgraded, until its next start. */
  wasDown: z.literal(true).exactOptional(),
  /** The label `weft-project-id` of its networks here. */
  id: z.string().exactOptional(),
  /** The id that the cluster's project had when this host last ran as a part of it. Empty: it had none. Absent: this host never has. */
  joined: z.string().exactOptional(),
  /** The domains with which it did so, or which `weft project share` has accepted. */
  domains: domainsByService.exactOptional(),
  /** The services of which it has had a spare in a project with an id. */
  spares: names.exactOptional(),
  /** The owners that this host has last seen. `node`: its own id, which is different in each cluster. */
  seen: row({ node: z.string(), owners: z.array(ownerDecision) }).exactOptional(),
});
export type Sharing = Readonly<z.infer<typeof sharing>>;

export const NO_SHARING: Sharing = { uses: [], own: [], past: [] };

/** Each function throws an error that names the invalid field. */
export const readOwners = (value: unknown): Owners => readBy(owners, value);
export const readSharing = (value: unknown): Sharing => readBy(sharing, value);
