// Finds or creates the network that a Compose file with `ipam: { driver: weft }` asks for (records/network-claims.ts).
//
//   in a cluster     claimNetwork ─> a manager (cluster/manager/network-claims.ts) ─> grantNetwork there ─> the row arrives here
//   without one      claimNetwork ─> grantNetwork
//   a namesake       claimNetwork ─> a network of this host (separate-networks.ts)
//
// The overlay of a single host is encrypted too, although it has no peers. So `weft cluster init` changes nothing for its containers.

import { addressInUse, alreadyExists, forbidden, invalidArgument, unavailable, WeftError } from "../../../base/errors.ts";
import { render, say } from "../../../base/phrase.ts";
import { someOf } from "../../../base/text.ts";
import type { ClaimsView } from "../../../cluster/view.ts";
import { newSubnetAndStart, RENAME_CAUTION, removalLine } from "../../../diagnostics/recreate.ts";
import { ENCRYPTED_OPTION } from "../../../records/encryption.ts";
import { type Claimant, isProjectNetwork, type NetworkClaim, PROJECT_NETWORK_LABEL } from "../../../records/network-claims.ts";
import type { PolicyRecord } from "../../../records/policies.ts";
import type { ComposeNames } from "../../../records/projects.ts";
import type { Id, NetworkRecord } from "../../../records/records.ts";
import {
  checkClaim,
  checkClaimedSettings,
  checkClaimedSubnets,
  checkSameNetwork,
  howToPermit,
  nameTaken,
} from "../../checks/network-claim.ts";
import type { Context } from "../../state/context.ts";
import { keepPolicies } from "../../state/kept-policies.ts";
import { sharingOf } from "../../state/projects.ts";
import type { CreateNetworkRequest } from "../../types.ts";
import { withComposeNames } from "../../views/compose-names.ts";
import { localNetworksOf, staysHere } from "../../views/project-data/namesakes.ts";
import { createUserNetwork } from "../networks/create.ts";
import { letNetworkGo } from "../networks/kept-claims.ts";
import { applyPolicies, checkPolicies } from "../networks/policies.ts";
import { takeNetwork } from "../networks/take.ts";
import { requireChoice } from "./admit.ts";
import { keptPolicies, retireNetwork } from "./networks.ts";
import { separateName } from "./separate-networks.ts";
import { refreshProjects, takeId } from "./sharing.ts";

/** Null: this host isn't in a cluster. Throws if it is in one that takes no claims. */
function claimsOf({ cluster }: Pick<Context, "cluster">): ClaimsView | null {
  if (cluster === undefined || (cluster.self === null && cluster.networks() !== null)) return null;
  if (cluster.networkClaims === undefined)
    throw forbidden("a Kubernetes node can't create networks for its cluster: remove `ipam: { driver: weft }`");
  if (cluster.self === null) throw unavailable("this host can't read its membership in the cluster: see `weft cluster status`");
  return cluster.networkClaims;
}

/** Throws what can be known before Docker tells the network's name. */
export function checkNetworkClaim(context: Context, settings: Pick<NetworkClaim, "options" | "subnets">): void {
  checkClaimedSettings(context, settings);
  claimsOf(context); // throws if this host can't read its membership
}

/**
 * Returns the network once this host has it, with the policies that this host has kept for it. `id`: its label `weft-project-id`.
 * `wasUsed`: its containers have run before, so they start on a network of this host while nobody has chosen.
 */
export async function claimNetwork(
  context: Context,
  asked: Omit<NetworkClaim, "policies">,
  id?: string,
  wasUsed = false,
): Promise<NetworkRecord> {
  const { project } = asked;
  checkClaim(context, asked);
  const claims = claimsOf(context);
  if (claims !== null) await refreshProjects(context, project);
  await takeId(context, project, id);
  if (claims === null) return context.state.networks.get(await grantNetwork(context, asked, { name: "", mayDeploy: true }))!;
  // Each host that uses a network from `docker network create` makes it, and it has no containers of its own.
  const isByHand = asked.composeName === project;
  if (!isByHand) await requireChoice(context, project, !wasUsed);
  const isSeparate = isByHand ? sharingOf(context, project).choice === "separate" : staysHere(context, project);
  return await (isSeparate ? separateNetwork(context, asked) : claimOfCluster(context, claims, asked));
}

/** The project's earlier network with this name, which only this host has. */
const localNetwork = (context: Context, { project, composeName }: ComposeNames): NetworkRecord | undefined =>
  localNetworksOf(context, project).find((one) => one.composeName === composeName);

async function separateNetwork(context: Context, asked: Omit<NetworkClaim, "policies">): Promise<NetworkRecord> {
  const existing = localNetwork(context, asked);
  if (existing !== undefined) {
    checkSameNetwork(context, existing, asked, []);
    return existing;
  }
  const request = { ...requestFor(asked, []), name: separateName(context, asked.composeName), staysHere: true };
  return await createUserNetwork(context, request).catch((error: unknown) => {
    throw error instanceof WeftError ? inTermsOfCompose(context, asked, error) : error;
  });
}

async function claimOfCluster(context: Context, claims: ClaimsView, asked: Omit<NetworkClaim, "policies">): Promise<NetworkRecord> {
  const { state, cluster } = context;
  const { project, composeName } = asked;
  const own = state.networkByName(composeName);
  if (own !== undefined && !own.cluster && !isProjectNetwork(own)) throw nameTaken(own, "this host");
  // It is from before this host joined, or from while the project was separate, and something has kept it since.
  const earlier = own?.cluster === false ? own : localNetwork(context, asked);
  if (earlier !== undefined) await retireNetwork(context, earlier.id);
  const policies = keptPolicies(context, { project, composeName });
  const id = await claims.claim({ ...asked, ...(policies.length > 0 && { policies }) }).catch((error: unknown) => {
    // A `down` without a manager has left this host's claim in place, so the next `up` needs none either.
    const [self, hosts] = [cluster!.node(cluster!.self?.id ?? "")?.name ?? "", claims.claimants(composeName)];
    if (!(error instanceof WeftError && error.code === "UNAVAILABLE") || !own?.cluster || !hosts.includes(self)) throw error;
    checkSameNetwork(context, own, asked, hosts);
    return own.id;
  });
  const row = cluster!.networks()?.find((one) => one.id === id);
  // This throws the reason why the follower couldn't apply it.
  if (row !== undefined && !state.networks.has(id)) await takeNetwork(context, row);
  const network = state.networks.get(id);
  if (network === undefined || lacking(network, policies).length > 0)
    throw unavailable(`network ${composeName} hasn't arrived from the manager yet: start the container again`);
  // From now on, the cluster's policies count. The next claim mustn't bring back one that a user removes there.
  await keepPolicies(context, network, true);
  return network;
}

/**
 * Gives up all networks of projects but these. Call it from time to time: a network stays while sandboxes are on it, and a claim while no
 * manager answers.
 */
export async function keepNetworks(context: Context, needed: ReadonlySet<Id>): Promise<void> {
  const { state, cluster } = context;
  const networks = [...state.networks.values()].filter(isProjectNetwork);
  for (const { id } of networks.filter((one) => !one.cluster && !needed.has(one.id))) {
    await retireNetwork(context, id).catch((error: unknown) => {
      if (!(error instanceof WeftError)) throw error;
    });
  }
  if (!cluster?.self) return;
  // The file may give the project a network of this host next.
  const self = cluster.node(cluster.self.id)?.name ?? "";
  for (const network of networks.filter((one) => one.cluster && !needed.has(one.id))) {
    if (!cluster.networkClaims?.claimants(network.name).includes(self)) continue;
    await keepPolicies(context, network, true);
    await letNetworkGo(context, cluster, network.id);
  }
  await cluster.networkClaims?.keep(needed);
}

const lacking = (network: NetworkRecord | undefined, policies: readonly PolicyRecord[]): PolicyRecord[] =>
  policies.filter(({ name }) => !network?.policies?.some((one) => one.name === name));

/** Creates the network, or checks that the existing one is what the claim describes. Only for managers and hosts without a cluster. */
export async function grantNetwork(context: Context, claim: NetworkClaim, claimant: Claimant): Promise<Id> {
  checkClaim(context, claim);
  const existing = networkCalled(context, claim.composeName);
  if (existing !== undefined) {
    const hosts = claimsOf(context)?.claimants(existing.name) ?? [];
    const others = hosts.filter((name) => name !== claimant.name);
    checkSameNetwork(context, existing, claim, others);
  }
  const policies = lacking(existing, claim.policies ?? []);
  if (policies.length > 0 && !claimant.mayDeploy) {
    const names = someOf(policies.map(({ name }) => name));
    throw forbidden(
      `project ${claim.project} has policies for network ${claim.composeName} (${names}), but host ${claimant.name} may not add policies to the cluster: ${howToPermit(claimant)}`,
    );
  }
  if (existing !== undefined) {
    if (policies.length > 0) await applyPolicies(context, existing.id, policies, false);
    return existing.id;
  }
  checkClaimedSubnets(claim, claimant);
  checkPolicies(policies);
  try {
    return (await createUserNetwork(context, requestFor(claim, policies))).id;
  } catch (error) {
    if (!(error instanceof WeftError)) throw error;
    // Another manager has been faster.
    if (error.code === "ALREADY_EXISTS" && networkCalled(context, claim.composeName)) return await grantNetwork(context, claim, claimant);
    throw inTermsOfCompose(context, claim, error);
  }
}

/** In a cluster, only its networks count. An overlay that a manager's Docker has created is known by the same name to its users. */
function networkCalled({ cluster, state }: Pick<Context, "cluster" | "state">, name: string): NetworkRecord | undefined {
  if (!cluster?.self) return state.networkByName(name);
  const networks = cluster.networks() ?? [];
  return networks.find((one) => one.name === name) ?? networks.find((one) => one.composeName === name);
}

function requestFor(claim: NetworkClaim, policies: readonly PolicyRecord[]): CreateNetworkRequest {
  const { project, composeName, enableIpv4, enableIpv6, internal, subnets, options } = claim;
  return {
    name: composeName,
    driver: "overlay",
    enableIpv4,
    enableIpv6,
    internal,
    ipam: [...subnets],
    options: { ...options, [ENCRYPTED_OPTION]: "" },
    labels: { [PROJECT_NETWORK_LABEL]: "true" },
    names: { project, composeName },
    policies,
  };
}

/** The reader has a Compose file, and may be on another host. */
function inTermsOfCompose(
  context: Pick<Context, "cluster" | "state" | "features">,
  { composeName }: NetworkClaim,
  error: WeftError,
): WeftError {
  const { cluster } = context;
  const manager = cluster?.node(cluster.self?.id ?? "")?.name;
  const here = manager === undefined ? "this host" : `host ${manager}`;
  if (error.code === "ALREADY_EXISTS") {
    return alreadyExists(
      `${here} has a network ${composeName} of its own: run \`${removalLine([composeName])}\` there first, or choose another name with \`name:\` or \`-p\`. ${RENAME_CAUTION}`,
    );
  }
  const { address, overlaps } = error.facts;
  if (overlaps !== undefined) {
    const overlap = `on ${here}, ${address} overlaps ${withComposeNames(context, overlaps)}`;
    return addressInUse(
      say`${overlap}: choose another subnet in ipam.config, or leave it out to get a free one. Then run ${newSubnetAndStart(composeName)}`,
    );
  }
  if (error.code !== "INVALID_ARGUMENT") return error;
  return invalidArgument(render(error.phrase, "compose"));
}
