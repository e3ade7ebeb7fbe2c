// Creates sandboxes: checks the request, reserves endpoints, chooses ports, stores everything in one commit and applies it. A failure
// undoes the steps before it.

import { shortId } from "../../../base/text.ts";
import { hasOwnFiles } from "../../../records/own-files.ts";
import type { NetworkRecord, SandboxRecord } from "../../../records/records.ts";
import { sandboxKey } from "../../../store/keys.ts";
import { applyBandwidth } from "../../apply/bandwidth.ts";
import { notePorts } from "../../apply/host-rules.ts";
import { reportMembers } from "../../apply/members.ts";
import { applyEndpoints, applySysctls, withdrawEndpoints } from "../../apply/sandboxes.ts";
import { followMember, forgetMember } from "../../apply/services.ts";
import { settle, settleRest } from "../../apply/settle.ts";
import { asItIs, type PlannedEndpoint, planEndpoint } from "../../checks/modes.ts";
import { type CheckedSandbox, checkOwner, checkSandbox, refuseUsedNamespace } from "../../checks/sandbox-request.ts";
import { unknownNames } from "../../plan/allowlists.ts";
import type { EndpointView } from "../../plan/endpoints.ts";
import { egressRequest } from "../../plan/gwbridge.ts";
import { atOwnAddresses } from "../../plan/public-ports.ts";
import { attempt, commitThenApply, put } from "../../state/commit.ts";
import { type Context, newId } from "../../state/context.ts";
import { exclusive, type LockRequest, networkLock, PORTS_LOCK, sandboxLock, serviceLock, shared } from "../../state/locks.ts";
import type { CreateSandboxRequest, SandboxView } from "../../types.ts";
import { goneNameWarnings } from "../../views/listed-names.ts";
import { refuseTakenName, viewSandbox } from "../../views/sandboxes.ts";
import { heldService } from "../../views/services.ts";
import { withEgress } from "../endpoints/gwbridge.ts";
import { withHost } from "../endpoints/host.ts";
import { otherHostsOf } from "../endpoints/meeting.ts";
import { withRanges } from "../endpoints/ranges.ts";
import { type ReservedEndpoint, releaseAddresses, reserveEndpoints, storeEndpoints } from "../endpoints/reserve.ts";
import { withDefaultBridge } from "../networks/idle-bridge.ts";
import { ensureDefaultNetwork } from "../networks/predefined.ts";
import { choosePorts, discardedPorts, orReleasePorts, unpublishedPorts } from "../ports.ts";
import { removeWhenEnded } from "./transient.ts";

export async function createSandbox(context: Context, request: CreateSandboxRequest): Promise<SandboxView> {
  const checked = checkSandbox(context, request, newId(context));
  const requested = checked.planned ?? (await planDefaultEndpoint(context));
  const networks = requested.map(({ network }) => network);
  const create = async (): Promise<SandboxView> => {
    const planned = requested.map((one) => asItIs(context, one));
    const createWith = async (egress: NetworkRecord | null): Promise<SandboxView> => {
      const all = egress === null ? planned : [...planned, planEndpoint(context, egressRequest(egress, checked.draft, planned))];
      const draft: PlannedSandbox = { ...checked, planned: all };
      return await context.locks.run(locksFor(draft), () => createHeld(context, request, draft));
    };
    const view = await withEgress(context, planned, createWith, checked.draft);
    // It hasn't joined earlier, because its creation could still have been undone.
    if (view.sandbox.service !== null) reportMembers(context, view.sandbox.service.id);
    void removeWhenEnded(context, view.sandbox);
    return view;
  };
  const prepared = (): Promise<SandboxView> => withRanges(context, networks, () => withHost(context, networks, create));
  const view = await withDefaultBridge(context, networks, prepared, checked.draft);
  await otherHostsOf(context).meet(networks);
  return view;
}

/** The endpoint on the default network. Without that network, the sandbox only gets a loopback interface, as on `none`. */
async function planDefaultEndpoint(context: Context): Promise<readonly PlannedEndpoint[]> {
  const network = await ensureDefaultNetwork(context);
  return network === null ? [] : [planEndpoint(context, { network: network.id })];
}

type PlannedSandbox = CheckedSandbox & { readonly planned: readonly PlannedEndpoint[] };

function locksFor({ draft, owner, givenInode, planned }: PlannedSandbox): LockRequest[] {
  return [
    exclusive(`sandbox-name/${draft.name}`),
    exclusive(sandboxLock(draft)),
    ...planned.map(({ network }) => shared(networkLock(network))),
    ...(givenInode === null ? [] : [exclusive(`namespace/${givenInode}`)]),
    ...(owner === null ? [] : [shared(sandboxLock(owner))]),
    ...(draft.service === null ? [] : [shared(serviceLock(draft.service))]),
  ];
}

/** The caller holds the locks. */
async function createHeld(context: Context, request: CreateSandboxRequest, sandbox: PlannedSandbox): Promise<SandboxView> {
  const { draft, owner, givenInode, planned, publishesPorts } = sandbox;
  refuseTakenName(context, draft.name);
  if (owner !== null) checkOwner(context, owner);
  if (draft.service !== null) heldService(context, draft.service.id, request.service!);
  if (givenInode !== null) refuseUsedNamespace(context, draft.namespacePath, givenInode);
  const interfaceNames = new Set(givenInode === null ? [] : await context.namespaces.linkNames(draft.namespacePath));
  const networks = planned.map(({ request: { gwPriority = 0 }, network, driver }) => ({ network, driver, endpoint: { gwPriority } }));
  const reserved = await reserveEndpoints(context, { ...draft, ports: [] }, planned, interfaceNames);
  if (!publishesPorts) return await storeAndApply(context, request, { ...draft, ports: [] }, reserved);
  // Only now, because an address can take a minute.
  return await context.locks.run([exclusive(PORTS_LOCK)], () =>
    orReleasePorts(context, async () => {
      const publish = atOwnAddresses(context, request.publish);
      const ports = await choosePorts(context, { ...request, publish }, networks).catch(async (error: Error) => {
        for (const { release } of reserved) await release();
        throw error;
      });
      return await storeAndApply(context, request, { ...draft, ports }, reserved);
    }),
  );
}

async function storeAndApply(
  context: Context,
  request: CreateSandboxRequest,
  sandbox: SandboxRecord,
  reserved: readonly ReservedEndpoint[],
): Promise<SandboxView> {
  const { namespaces } = context;
  const { id, name, ports } = sandbox;
  const endpoints = reserved.map(({ view }) => view);
  await commitThenApply(context, {
    what: `sandbox ${name}`,
    pending: [id],
    created: [id, ...endpoints.map(({ endpoint }) => endpoint.id)],
    commit: () => storeEndpoints(context, reserved, [put(sandboxKey(id), sandbox)]),
    apply: async () => {
      if (sandbox.stack.kind === "own") await namespaces.create(sandbox.namespacePath);
      if (ports.length > 0) notePorts(context);
      await applyEndpoints(context, sandbox, endpoints, []);
      await applySysctls(context, sandbox);
      await applyBandwidth(context, sandbox);
      if (hasOwnFiles(sandbox)) await context.names.open(sandbox);
      if (sandbox.service === null) return;
      followMember(context, sandbox);
      await settle(context, [sandbox.service.id]);
    },
    withdraw: () => withdrawSandbox(context, sandbox, endpoints),
    release: async () => {
      forgetMember(context, id);
      await settleRest(context);
      await releaseAddresses(context, endpoints);
    },
    remedy: "remove it when the store is writable again",
  });
  context.log("info", "sandbox created", { name, id: shortId(id), networks: endpoints.map(({ network }) => network.name) });
  const ofPorts = sandbox.stack.kind === "host" ? discardedPorts(request) : unpublishedPorts(sandbox.ports, endpoints);
  const discarded = [...ofPorts, ...unknownNames(context, sandbox), ...goneNameWarnings(context, sandbox)];
  return { ...viewSandbox(context, sandbox), discarded };
}

/** Each step runs even if the previous one failed. */
async function withdrawSandbox(context: Context, sandbox: SandboxRecord, endpoints: readonly EndpointView[]): Promise<void> {
  await attempt(context, `withdrawing sandbox ${sandbox.name}`, () => withdrawEndpoints(context, sandbox, endpoints, []));
  if (hasOwnFiles(sandbox)) {
    await attempt(context, `ending DNS in sandbox ${sandbox.name}`, () => context.names.close(sandbox, sandbox.stack.kind !== "own"));
  }
  if (sandbox.stack.kind === "own") {
    await attempt(context, `deleting the namespace of sandbox ${sandbox.name}`, () => context.namespaces.delete(sandbox.namespacePath));
  }
}
