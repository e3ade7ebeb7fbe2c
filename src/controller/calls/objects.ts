// The controller's calls for users, by the kind of object.
import { hasCode } from "../../base/errors.ts";
import type { Diagnostic } from "../../diagnostics/diagnostic.ts";
import type { Caller, Destination, Refused } from "../../policy/refusals.ts";
import type { Id, NetworkRecord, PeerRecord, SandboxRecord, ServiceRecord } from "../../records/records.ts";
import { isSharedWithDocker } from "../../records/roles.ts";
import { noteRefused } from "../apply/allowlists.ts";
import { lookupLimits } from "../apply/lookups.ts";
import { checkNames, closeNames, nameChecksOf } from "../apply/open-names.ts";
import { onRefusedAttempt, onRefusedLookup, onResolvedName } from "../apply/refused-attempts.ts";
import { connect, disconnect } from "../changes/endpoints/connections.ts";
import { exposeNetwork, hideNetwork } from "../changes/endpoints/expose.ts";
import { withSubnetsLeft } from "../changes/endpoints/left-subnets.ts";
import { createUserNetwork } from "../changes/networks/create.ts";
import { applyPolicies, removePolicies } from "../changes/networks/policies.ts";
import { removeRange } from "../changes/networks/ranges.ts";
import { pruneNetworks, removeUserNetwork } from "../changes/networks/removal.ts";
import { addPeer, removePeer } from "../changes/peers.ts";
import { vacateNetwork } from "../changes/projects/networks.ts";
import { createSandbox } from "../changes/sandboxes/create.ts";
import { removeSandbox } from "../changes/sandboxes/removal.ts";
import { programStarted } from "../changes/sandboxes/transient.ts";
import { renameSandbox, updateSandbox } from "../changes/sandboxes/update.ts";
import { createService, removeUserService, updateService } from "../changes/services/change.ts";
import { followReturnPaths } from "../changes/services/return-paths.ts";
import { stopForGood, stopSleeper } from "../changes/sleep/members.ts";
import { listPeers } from "../plan/peers.ts";
import { asleepSince, programState, withJobs } from "../plan/programs.ts";
import { allowlistsOf } from "../state/allowlists.ts";
import type { Context } from "../state/context.ts";
import { enginesOf } from "../state/engines.ts";
import type { CreateNetworkRequest, StopRequest, UpdateSandboxRequest } from "../types.ts";
import { discardNetwork, discardPeer, discardSandbox, discardService } from "../upkeep/discard.ts";
import { faultBypasses } from "../views/bypasses.ts";
import { missedPorts } from "../views/closed-ports.ts";
import { composeSandboxes, composeServiceOf, withComposeNames } from "../views/compose-names.ts";
import { type EngineTask, refuseContainer } from "../views/containers.ts";
import { diagnose, diagnoseCounted } from "../views/diagnosis.ts";
import { discoveryWarnings } from "../views/discovery.ts";
import { endsOfSandbox, isOwnAddress, judge, listEnds, openConnections, outsideName } from "../views/ends.ts";
import { explain } from "../views/explain.ts";
import { explainFailure } from "../views/explain-failure.ts";
import { explainResolved, resolveExplained } from "../views/explain-name.ts";
import { goneNameWarnings } from "../views/listed-names.ts";
import { listNames } from "../views/names.ts";
import { inspectNetwork, listNetworks } from "../views/networks.ts";
import { oneOffWarnings } from "../views/one-offs.ts";
import { onOtherHosts } from "../views/other-hosts-sandboxes.ts";
import { listPolicies } from "../views/policy-effects.ts";
import { privateAddressWarnings } from "../views/private-addresses.ts";
import { composeAddress, meaningOf } from "../views/references.ts";
import { listRanges, listRoutes } from "../views/routes.ts";
import { sandboxWarnings } from "../views/sandbox-warnings.ts";
import { addressElsewhere, findShownSandbox, inspectSandbox, listSandboxes, stackOwner } from "../views/sandboxes.ts";
import { sendersAt } from "../views/senders.ts";
import { inspectService, listServices, summarizeServices, viewMembers, viewWithoutTraffic } from "../views/services.ts";
import { syntaxOf } from "../views/syntax.ts";
import { vethWarnings, whyNoFastPath } from "../views/veths.ts";

/** Refuses operations on containers that their engines have to do. */
const unlessContainer =
  <Rest extends unknown[], Result>(task: EngineTask, operation: (context: Context, reference: string, ...rest: Rest) => Promise<Result>) =>
  async (context: Context, reference: string, ...rest: Rest): Promise<Result> => {
    refuseContainer(context, reference, task);
    return await operation(context, reference, ...rest);
  };

/** The next command may be Docker's, so this host's Docker follows before the call returns. */
async function alsoInDocker(context: Context, change: Promise<NetworkRecord>): Promise<NetworkRecord> {
  const network = await change;
  if (isSharedWithDocker(network)) await Promise.all(enginesOf(context).plugins.map((one) => one.sharingChanged?.()));
  return network;
}

export const NETWORKS = {
  create: (context: Context, request: CreateNetworkRequest): Promise<NetworkRecord> =>
    alsoInDocker(
      context,
      withSubnetsLeft(context, request, () => createUserNetwork(context, request)),
    ),
  remove: (context: Context, reference: string): Promise<NetworkRecord> =>
    discardNetwork(context, reference) ?? alsoInDocker(context, removeUserNetwork(context, reference, vacateNetwork)),
  prune: pruneNetworks,
  expose: exposeNetwork,
  hide: hideNetwork,
  list: listNetworks,
  inspect: inspectNetwork,
  names: listNames,
  /** Which sandbox, service or host has each address. */
  ends: listEnds,
  /** The addresses of one sandbox on this host. */
  endsOf: endsOfSandbox,
  openConnections,
  diagnose,
  diagnoseCounted,
  /** The name of an end that has none there. */
  outsideName,
  isOwnAddress,
};

export const NAMES = { meaning: meaningOf, composeAddress, onOtherHosts, shown: withComposeNames, syntaxOf, composeServiceOf };

export const SANDBOXES = {
  create: createSandbox,
  update: async (context: Context, reference: string, request: UpdateSandboxRequest): ReturnType<typeof updateSandbox> => {
    if ((request.publishAdd ?? []).length > 0) refuseContainer(context, reference, "publish");
    return await updateSandbox(context, reference, request);
  },
  remove: (context: Context, reference: string, force: boolean): Promise<SandboxRecord> =>
    discardSandbox(context, reference) ?? unlessContainer("remove", removeSandbox)(context, reference, force),
  rename: unlessContainer("rename", renameSandbox),
  stop: async (context: Context, reference: string, request: StopRequest): Promise<SandboxRecord> =>
    await (stopSleeper(context, reference) ?? unlessContainer("stop", stopForGood)(context, reference, request)),
  connect: unlessContainer("connect", connect),
  disconnect: unlessContainer("disconnect", disconnect),
  list: listSandboxes,
  inspect: inspectSandbox,
  addressElsewhere,
  warnings: sandboxWarnings,
  discoveryWarnings(context: Context, id: string | null): Diagnostic[] {
    const sandbox = context.state.sandboxes.get(id ?? "");
    return sandbox === undefined ? [] : discoveryWarnings(context, sandbox);
  },
  missedPorts,
  whyNoFastPath,
  vethWarnings,
  stackOwner,
  programStarted,
  programState,
  withJobs,
  asleepSince,
};

export const SERVICES = {
  create: createService,
  update: updateService,
  remove: (context: Context, reference: string): Promise<ServiceRecord> =>
    discardService(context, reference) ?? removeUserService(context, reference),
  list: listServices,
  withoutTraffic: viewWithoutTraffic,
  members: viewMembers,
  summarize: summarizeServices,
  inspect: inspectService,
  followReturnPaths,
};

export const PEERS = {
  add: addPeer,
  remove: (context: Context, address: string, network: string | undefined): Promise<PeerRecord> =>
    discardPeer(context, address, network) ?? removePeer(context, address, network),
  list: listPeers,
};

export const ROUTES = { list: listRoutes, ranges: listRanges, remove: removeRange };

export const POLICIES = {
  judge,
  apply: applyPolicies,
  remove: removePolicies,
  list: listPolicies,
  explain,
  explainFailure,
  resolveExplained,
  explainResolved,
  faultBypasses,
};

/** What sandboxes with `--egress` can reach, and who can connect to those with `--ingress`. */
export const ALLOWLISTS = {
  lookup: lookupLimits,
  sendersAt,
  /** Changes whenever `sendersAt` may have other results. */
  generation: ({ state }: Context): number => state.generation,
  noteRefused,
  onRefusedAttempt,
  onRefusedLookup,
  onResolvedName,
  oneOffWarnings,
  /** Says why listed names open nothing. None if the sandbox itself is gone. */
  nameWarnings(context: Context, reference: string): string[] {
    const replicas = reference.includes("/") ? composeSandboxes(context, reference) : [];
    try {
      const sandbox = replicas[0] ?? findShownSandbox(context, reference, "show");
      return [...goneNameWarnings(context, sandbox), ...privateAddressWarnings(context, sandbox)];
    } catch (error) {
      if (hasCode(error, "NOT_FOUND")) return [];
      throw error;
    }
  },
  closeNames,
  checkNames,
  /** The host has moved to another network. */
  checkNamesAnew: (context: Context): void => nameChecksOf(context).startAnew(),
  /** How much each list and policy has refused since the daemon started. */
  refusedBy(context: Context): readonly (readonly [by: string, count: number])[] {
    const { refusals, refusedCallers } = allowlistsOf(context);
    return [...refusals.counts, ...refusedCallers.counts];
  },
  /** The sandbox may be gone; then its id is shown. "shop/web" means all replicas on this host. */
  refused: (context: Context, reference: string): { wanted: readonly Refused<Destination>[]; callers: readonly Refused<Caller>[] } => {
    const { refusals, refusedCallers } = allowlistsOf(context);
    const of = (id: Id) => ({ wanted: refusals.of(id), callers: refusedCallers.of(id) });
    const replicas = reference.includes("/") ? composeSandboxes(context, reference).map(({ id }) => id) : [];
    if (replicas.length > 1) return { wanted: refusals.ofAll(replicas), callers: refusedCallers.ofAll(replicas) };
    const gone = of(reference);
    return gone.wanted.length + gone.callers.length > 0 ? gone : of(findShownSandbox(context, reference, "show").id);
  },
};
