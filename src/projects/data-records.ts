// What is stored about the data of projects on the cluster's networks. docs/data-owners.md has the rules.
//
//   owner/NAME     a row of the cluster: the host that started the project first, and the host that owns each service with data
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

/** A service's data. A field is absent while it is unknown. */
const nature = {
  hasData: z.boolean().exactOptional(),
  /** See `copiesAskedBy`. */
  copies: z.string().exactOptional(),
  /** Its volumes and folders (data/mounts.ts). */
  sources: names.exactOptional(),
};

const serviceCopy = row({
  name: z.string(),
  ...nature,
  /** Set if it isn't on a network of the cluster, so that each host can only use its own. */
  isLocal: z.literal(true).exactOptional(),
  /** See data/roles.ts. Absent: it answers like any container without data. */
  role: z.enum(["owner", "copy", "spare", "own"]).exactOptional(),
  /** Only set for a service with a role. */
  isRunning: z.literal(true).exactOptional(),
});
export type ServiceCopy = Readonly<z.infer<typeof serviceCopy>>;

/** The field `data` of a claim. */
export const claimedData = row({
  /** See data/membership.ts. */
  membership: z.enum(["member", "waiting", "separate", "other"]),
  /** The host's label `weft-project-id`, if that gives the project its id. */
  id: z.string().exactOptional(),
  services: z.array(serviceCopy),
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
  /** The last change of the owner. */
  moved: row({ from: z.string(), at: z.string() }).exactOptional(),
};
export const ownerDecision = row(decision);
export type OwnerDecision = Readonly<z.infer<typeof ownerDecision>>;

/** Its data is described as on the owner. */
const ownership = row({ ...decision, ...nature });
export type Ownership = Readonly<z.infer<typeof ownership>>;

const owners = row({
  /** The id of the host that started it first. Absent: no host has run it since the upgrade to 0.8.0. */
  host: z.string().exactOptional(),
  id: z.string().exactOptional(),
  services: z.array(ownership),
});
export type Owners = Readonly<z.infer<typeof owners>>;

const sharing = row({
  /** By `weft project share` or `separate`. The host that starts a project first, or owns its data, has "shared" too. */
  choice: z.enum(["shared", "separate"]).exactOptional(),
  /** For "shared": this host's id in the cluster, and the project's `host`. Each is absent until it is known. */
  node: z.string().exactOptional(),
  host: z.string().exactOptional(),
  /** The label `weft-project-id` of its networks here. */
  id: z.string().exactOptional(),
  /** The owners that this host has last seen. `node`: its own id, which is different in each cluster. */
  seen: row({ node: z.string(), owners: z.array(ownerDecision) }).exactOptional(),
  /** Set if this host isn't a member, but its sites were the cluster's before that. They stay so while it is on the cluster's networks. */
  keepsVisitors: z.literal(true).exactOptional(),
  /** From the upgrade to 0.8.0: the services that this host kept to itself, although it used the cluster's others. */
  own: names.exactOptional(),
  /** Likewise: the services that had a spare here. Their containers from then keep their traffic. */
  spares: names.exactOptional(),
  /** Likewise: the services whose copies here answered beside others, each with the time of its last move before that, if any. */
  replicas: z.array(row({ name: z.string(), movedAt: z.string() })).exactOptional(),
});
export type Sharing = Readonly<z.infer<typeof sharing>>;

export const NO_SHARING: Sharing = {};

/** Each function throws an error that names the invalid field. */
export const readOwners = (value: unknown): Owners => readBy(owners, value);
export const readSharing = (value: unknown): Sharing => readBy(sharing, value);
