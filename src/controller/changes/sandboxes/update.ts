// Changes existing sandboxes: publishes and unpublishes ports, changes membership of services and the lists of `--egress` and `--ingress`,
// and renames.

import { invalidArgument } from "../../../base/errors.ts";
import { shortId } from "../../../base/text.ts";
import type { SandboxRecord } from "../../../records/records.ts";
import { checkSettings, SETTING_LABELS } from "../../../records/settings.ts";
import { endpointKey, sandboxKey } from "../../../store/keys.ts";
import { applyBandwidth } from "../../apply/bandwidth.ts";
import { notePorts } from "../../apply/host-rules.ts";
import { openListed } from "../../apply/open-names.ts";
import { refreshLinkingSandboxes } from "../../apply/sandboxes.ts";
import { followMember } from "../../apply/services.ts";
import { settle, settleRest } from "../../apply/settle.ts";
import { limitsOf, publishesPorts } from "../../checks/sandbox-request.ts";
import { unknownNames } from "../../plan/allowlists.ts";
import { viewEndpoints } from "../../plan/endpoints.ts";
import { adoptedProgram } from "../../plan/programs.ts";
import { atOwnAddresses, publishedAs } from "../../plan/public-ports.ts";
import { commit, commitThenApply, put } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { exclusive, PORTS_LOCK, sandboxLock, serviceLock, shared } from "../../state/locks.ts";
import { checkName } from "../../state/names.ts";
import type { SandboxView, UpdateSandboxRequest } from "../../types.ts";
import { goneNameWarnings } from "../../views/listed-names.ts";
import { changedMembership } from "../../views/membership.ts";
import { findSandbox, findShownSandbox, heldSandbox, refuseTakenName, viewSandbox } from "../../views/sandboxes.ts";
import { findService } from "../../views/services.ts";
import { choosePorts, orReleasePorts, unpublishedPorts, withoutPorts } from "../ports.ts";

/** Changes published ports and membership in one step. Connections through unchanged ports aren't interrupted. */
export async function updateSandbox(context: Context, reference: string, request: UpdateSandboxRequest): Promise<SandboxView> {
  const { id } = findShownSandbox(context, reference);
  const { service, serviceWeight, availability, egress, ingress, settings } = request;
  const changesPorts = (request.publishAdd ?? []).length + (request.publishRemove ?? []).length > 0;
  if (!changesPorts && [service, serviceWeight, availability, egress, ingress, settings].every((one) => one === undefined)) {
    throw invalidArgument(
      "nothing to update: use --publish-add, --publish-rm, --service, --service-weight, --availability, --egress, --ingress or another option in --help",
    );
  }
  const joined = service ? [shared(serviceLock(findService(context, service)))] : [];
  return context.locks.run([exclusive(sandboxLock({ id })), exclusive(PORTS_LOCK), ...joined], () =>
    orReleasePorts(context, async () => await updateHeld(context, heldSandbox(context, id, reference), request)),
  );
}

/** The caller holds the sandbox and PORTS_LOCK. */
async function updateHeld(context: Context, sandbox: SandboxRecord, request: UpdateSandboxRequest): Promise<SandboxView> {
  const { publishAdd = [], publishRemove = [] } = request;
  const { id, name } = sandbox;
  const endpoints = viewEndpoints(context, sandbox);
  const isOnHost = endpoints.some(({ driver }) => driver.stack === "host");
  if (publishesPorts({ publish: publishAdd }, sandbox.stack.kind === "shared") && isOnHost) {
    throw invalidArgument("ports can't be published in host network mode: programs on the host's stack are reachable at their own ports");
  }
  const kept = publishedAs(context, publishRemove, sandbox.ports).reduce(
    (ports, spec) => withoutPorts(ports, spec, name),
    [...sandbox.ports],
  );
  const added = await choosePorts(context, { publish: atOwnAddresses(context, publishAdd) }, endpoints, { id, kept });
  const membership = changedMembership(context, sandbox, request);
  const isChecked = (context.state.services.get(membership?.id ?? "")?.health ?? null) !== null;
  const program = request.availability === "active" ? await adoptedProgram(context, sandbox, isChecked) : sandbox.program;
  const changed: SandboxRecord = {
    ...withLists(sandbox, request),
    ports: [...kept, ...added],
    service: membership,
    program,
    labels: withSettings(sandbox, request),
  };
  const changesLists = request.egress !== undefined || request.ingress !== undefined;
  const ids = endpoints.map(({ endpoint }) => endpoint.id);
  await commitThenApply(context, {
    what: `the new settings of sandbox ${name}`,
    commit: () => commit(context, [put(sandboxKey(id), changed)]),
    apply: async () => {
      await openListed(context, sandbox, changed);
      if (added.length > 0) notePorts(context);
      await settle(context, [id, ...ids]);
      await applyBandwidth(context, changed);
    },
    release: () => settleRest(context),
    remedy: "update the sandbox again",
  });
  followMember(context, changed);
  await settleRest(context);
  context.log("info", "sandbox updated", { name, added: added.length, ports: changed.ports.length });
  const ofLists = changesLists ? [...unknownNames(context, changed), ...goneNameWarnings(context, changed)] : [];
  const discarded = [...unpublishedPorts(added, endpoints), ...ofLists];
  return { ...viewSandbox(context, changed), discarded };
}

/** Other labels can't be changed, because they may give a sandbox access. */
function withSettings({ labels }: SandboxRecord, { settings = {} }: UpdateSandboxRequest): SandboxRecord["labels"] {
  const other = Object.keys(settings).find((key) => !SETTING_LABELS.some((label) => label === key));
  if (other !== undefined) throw invalidArgument(`label ${other} can't be changed: use ${SETTING_LABELS.join(", ")}`);
  checkSettings(Object.fromEntries(Object.entries(settings).filter(([, text]) => text !== "")));
  return Object.fromEntries(Object.entries({ ...labels, ...settings }).filter(([key]) => settings[key] !== ""));
}

/** The sandbox with its new lists. Unchanged lists aren't checked again, because earlier versions accepted other words. */
function withLists(sandbox: SandboxRecord, { egress: newEgress, ingress: newIngress }: UpdateSandboxRequest): SandboxRecord {
  const { egress, ingress, ...rest } = sandbox;
  if (sandbox.engine === "docker" && (newEgress !== undefined || newIngress !== undefined))
    throw invalidArgument(
      `the allowlists of container ${sandbox.name} come from Docker: set weft.${newEgress === undefined ? "ingress" : "egress"} in its labels or driver_opts, and recreate it`,
    );
  const kept = { ...(newEgress === undefined && egress && { egress }), ...(newIngress === undefined && ingress && { ingress }) };
  const given = { ...(newEgress && { egress: newEgress }), ...(newIngress && { ingress: newIngress }) };
  const { kind } = sandbox.stack;
  return { ...rest, ...kept, ...limitsOf(given, kind === "shared", kind === "host", kind === "given") };
}

/**
 * Renames a sandbox and its endpoints in one commit, because DNS answers to endpoint names. The hostname stays the same, and so does the
 * name of the egress endpoint, which contains the sandbox's id.
 */
export async function renameSandbox(context: Context, reference: string, name: string): Promise<SandboxRecord> {
  const { id } = findSandbox(context, reference);
  checkName(name, "sandbox name");
  const renamed = await context.locks.run([exclusive(`sandbox-name/${name}`), exclusive(sandboxLock({ id }))], async () => {
    const sandbox = heldSandbox(context, id, reference);
    if (sandbox.name === name) throw invalidArgument("Renaming a sandbox with the same name as its current name");
    refuseTakenName(context, name);
    const changed: SandboxRecord = { ...sandbox, name };
    const endpoints = context.state
      .endpointsOfSandbox(id)
      .filter((endpoint) => endpoint.name === sandbox.name)
      .map((endpoint) => ({ ...endpoint, name }));
    await commit(context, [put(sandboxKey(id), changed), ...endpoints.map((endpoint) => put(endpointKey(endpoint.id), endpoint))]);
    context.log("info", "sandbox renamed", { from: sandbox.name, to: name, id: shortId(id) });
    return changed;
  });
  await settleRest(context);
  await refreshLinkingSandboxes(context, id);
  return renamed;
}
