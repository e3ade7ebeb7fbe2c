// The networks of Compose files with `ipam: { driver: weft }`. Each is an encrypted overlay under Docker's name for it. Hosts claim it, and
// it exists as long as one does.
import { z } from "zod";
import type { PolicyRecord } from "./policies.ts";
import type { ComposeNames } from "./projects.ts";
import { address, policy, readBy } from "./read.ts";
import type { NetworkRecord } from "./records.ts";

export const PROJECT_NETWORK_LABEL = "weft.project-network";

/** Reports whether a claim has created the network. Users can set the label, but not Compose's names. */
export const isProjectNetwork = ({ labels, composeName }: Pick<NetworkRecord, "labels" | "composeName">): boolean =>
  PROJECT_NETWORK_LABEL in labels && composeName !== undefined;

/** An entry of `ipam.config`. */
export const claimedSubnet = z.object({
  subnet: z.string().max(50),
  ipRange: z.string().max(50).exactOptional(),
  gateway: address.exactOptional(),
  auxAddresses: z.record(z.string(), address),
});
export type ClaimedSubnet = Readonly<z.infer<typeof claimedSubnet>>;

/** What a host's Compose file says about a network. */
export interface NetworkClaim extends ComposeNames {
  readonly enableIpv4: boolean;
  readonly enableIpv6: boolean;
  readonly internal: boolean;
  /** Weft chooses one for each enabled family that has none. */
  readonly subnets: readonly ClaimedSubnet[];
  /** Of the overlay driver. */
  readonly options: Readonly<Record<string, string>>;
  /** What the host has kept from a network with this name that was only there. Absent: nothing. */
  readonly policies?: readonly PolicyRecord[];
}

/** A host that claims a network. */
export interface Claimant {
  readonly name: string;
  readonly mayDeploy: boolean;
}

const claim = z.object({
  project: z.string().min(1).max(255),
  composeName: z.string(),
  enableIpv4: z.boolean(),
  enableIpv6: z.boolean(),
  internal: z.boolean(),
  subnets: z.array(claimedSubnet),
  options: z.record(z.string(), z.string()),
  policies: z.array(policy).exactOptional(),
}) satisfies z.ZodType<NetworkClaim>;

/** Throws an error that names the invalid field. */
export const readNetworkClaim = (value: unknown): NetworkClaim => readBy(claim, value);
