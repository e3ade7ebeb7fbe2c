// Changes who may talk to whom on a network. A cluster network has the same policies on all hosts.
import { isDeepStrictEqual } from "node:util";
import { RULE_MAX } from "../../../../wasm/shared/limits.ts";
import { forbidden, invalidArgument, notFound, unavailable } from "../../../base/errors.ts";
import { containsPrefix, parsePrefix } from "../../../net/prefix.ts";
import { rulesNeeded } from "../../../policy/shares.ts";
import { OPERATORS, type PolicyRecord, type PolicyRule, type Selector } from "../../../records/policies.ts";
import type { ComposeNames } from "../../../records/projects.ts";
import type { NetworkRecord } from "../../../records/records.ts";
import { policyOf } from "../../../records/roles.ts";
import { networkKey } from "../../../store/keys.ts";
import { settle, settleRest } from "../../apply/settle.ts";
import { attempt, commit, commitThenApply, put } from "../../state/commit.ts";
import type { Context } from "../../state/context.ts";
import { exclusive, networkLock } from "../../state/locks.ts";
import { checkName } from "../../state/names.ts";
import { projectsOf } from "../../state/projects.ts";
import type { AppliedPolicies, NewPolicy, PolicyOutcome } from "../../types.ts";
import { findNetwork, heldNetwork } from "../../views/networks.ts";
import { losingAccess, policyWarnings, refuseAmbiguous } from "../../views/policy-effects.ts";

/** With more, each new sandbox would wait noticeably for the rules. */
const POLICIES_MAX = 1000;

const tooMany = (): Error =>
  forbidden(`a network has at most ${POLICIES_MAX} policies: combine some into one policy with several rules, or remove some`);

/** Adds policies to the network, or replaces those with the same names. `isTrial`: only reports what would happen. */
export async function applyPolicies(
  context: Context,
  reference: string,
  requested: readonly NewPolicy[],
  isTrial: boolean,
): Promise<AppliedPolicies> {
  if (requested.length === 0) throw invalidArgument("no policy: specify at least one");
  checkPolicies(requested);
  const names = requested.map(({ name }) => name);
  const outcomes: PolicyOutcome[] = [];
  const changed = (before: readonly PolicyRecord[]): PolicyRecord[] => {
    outcomes.length = 0;
    const after = new Map(before.map((one) => [one.name, one]));
    for (const policy of requested) {
      const known = after.get(policy.name);
      const record = { ...policy, createdAt: known?.createdAt ?? context.clock.nowIso() };
      const isSame = known !== undefined && isDeepStrictEqual(known, record);
      outcomes.push({ name: policy.name, outcome: known === undefined ? "created" : isSame ? "unchanged" : "configured" });
      after.set(policy.name, record);
    }
    if (after.size > POLICIES_MAX) throw tooMany();
    return [...after.values()];
  };
  const before = findNetwork(context, reference);
  refuseUnsuitable(context, before);
  refuseAmbiguous(context, before, requested);
  const planned = { ...before, policies: changed(before.policies ?? []) };
  const result = {
    network: before,
    outcomes,
    losing: losingAccess(context, before, planned),
    warnings: policyWarnings(context, planned, names),
  };
  if (!isTrial) await changePolicies(context, before, reference, changed);
  return result;
}

/** Throws unless one network can have all of them. */
export function checkPolicies(policies: readonly NewPolicy[]): void {
  if (policies.length > POLICIES_MAX) throw tooMany();
  for (const policy of policies) checkPolicy(policy);
  const twice = policies.map(({ name }) => name).find((name, index, names) => names.indexOf(name) !== index);
  if (twice !== undefined) throw invalidArgument(`two policies are named ${twice}: use a different name for each`);
}

/** Returns what was removed. */
export async function removePolicies(context: Context, reference: string, names: readonly string[]): Promise<readonly PolicyRecord[]> {
  const network = findNetwork(context, reference);
  const removed: PolicyRecord[] = [];
  await changePolicies(context, network, reference, (before) => {
    const missing = names.find((name) => !before.some((one) => one.name === name));
    if (missing !== undefined) {
      const known = before.length === 0 ? "it has none" : `it has ${before.map(({ name }) => name).join(", ")}`;
      throw notFound(`network ${network.name} has no policy ${missing}: ${known}`);
    }
    removed.splice(0, removed.length, ...before.filter(({ name }) => names.includes(name)));
    return before.filter(({ name }) => !names.includes(name));
  });
  return removed;
}

/** `names`: the network gets these in the same write. */
export async function changePolicies(
  context: Context,
  { id }: NetworkRecord,
  reference: string,
  change: (before: readonly PolicyRecord[]) => readonly PolicyRecord[],
  names?: ComposeNames,
): Promise<void> {
  // Adding a sandbox to the network needs the same lock, so none starts in between.
  await context.locks.run([exclusive(networkLock({ id }))], async () => {
    const before = heldNetwork(context, id, reference);
    const policies = change(before.policies ?? []);
    if (isDeepStrictEqual(policies, before.policies ?? []) && names === undefined) return;
    const after = { ...withPolicies(before, policies), ...names };
    const unshare = await share(context, before, after, names);
    await commitThenApply(context, {
      what: `the policies of network ${before.name}`,
      commit: async () => {
        try {
          return await commit(context, [put(networkKey(id), after)]);
        } catch (error) {
          await attempt(context, `taking back the policies of network ${before.name}`, unshare);
          throw error;
        }
      },
      apply: async () => {
        // Its policies also close sandboxes on their way out (egress endpoints).
        const { state } = context;
        const endpoints = state.endpointsOfNetwork(id).flatMap(({ sandboxId }) => state.endpointsOfSandbox(sandboxId ?? ""));
        await settle(context, [id, ...endpoints.map((endpoint) => endpoint.id)]);
      },
      release: async () => {
        await settleRest(context);
        await unshare();
      },
      remedy: "run the command again",
    });
    context.cluster?.membersChanged(); // which sends the labels in policies to other hosts
    projectsOf(context).changed(); // which remembers the services that they are for
    if (names === undefined) context.log("info", "policies changed", { network: before.name, policies: policies.length });
  });
}

function withPolicies({ policies: _, ...network }: NetworkRecord, policies: readonly PolicyRecord[] | undefined): NetworkRecord {
  return policies === undefined || policies.length === 0 ? network : { ...network, policies };
}

/** Writes the change for all hosts, if it is a cluster network. Returns a function that undoes it. */
async function share(
  { cluster }: Context,
  before: NetworkRecord,
  after: NetworkRecord,
  names?: ComposeNames,
): Promise<() => Promise<void>> {
  if (!before.cluster || cluster === undefined || cluster.self === null) return async () => {};
  const reason = cluster.whyNoManager();
  if (reason !== null) throw forbidden(`the policies of network ${before.name} can't be changed here: ${reason}`);
  const row = cluster.networks()?.find(({ id }) => id === before.id);
  if (row === undefined) throw unavailable(`the cluster doesn't have network ${before.name} at the moment: try again`);
  const changed = { ...withPolicies(row, after.policies), ...names };
  await cluster.changeNetwork({ before: row, after: changed });
  return () => cluster.changeNetwork({ before: changed, after: row });
}

function refuseUnsuitable({ drivers }: Pick<Context, "drivers">, network: NetworkRecord): void {
  const refuse = (why: string): never => {
    throw forbidden(`network ${network.name} can't have policies, because ${why}`);
  };
  if (network.configOnly) refuse("it only holds settings for other networks: add the policies to one of those");
  if (drivers.get(network.driver).stack !== "interfaces") refuse("Weft doesn't forward its packets");
  if (network.ingress || policyOf(network).isAutomatic) refuse("sandboxes only use it for egress: add the policies to their own networks");
}

/** Throws INVALID_ARGUMENT for anything that can't be stored. */
function checkPolicy({ name, subject, ingress, egress }: NewPolicy): void {
  checkName(name, "policy name");
  const refuse = (why: string): never => {
    throw invalidArgument(`policy ${name}: ${why}`);
  };
  if (ingress === undefined && egress === undefined) refuse("it has neither ingress nor egress rules: add at least one of them");
  const checkSelector = ({ expressions = [] }: Selector): void => {
    for (const { key, operator, values } of expressions) {
      const needsValues = operator === "In" || operator === "NotIn";
      if (!OPERATORS.includes(operator)) refuse(`unknown operator ${operator} for label ${key}: use ${OPERATORS.join(", ")}`);
      if (needsValues !== values.length > 0)
        refuse(`${operator} for label ${key} needs ${needsValues ? "at least one value" : "no values"}`);
    }
  };
  const checkRule = ({ peers, ports }: PolicyRule): void => {
    for (const peer of peers) {
      if (peer.kind === "sandboxes") {
        checkSelector(peer.selector);
        checkSelector(peer.networks ?? {});
        continue;
      }
      const prefix = parsePrefix(peer.prefix, `policy ${name}: address`);
      for (const hole of peer.except) {
        if (!containsPrefix(prefix, parsePrefix(hole, `policy ${name}: exception`))) refuse(`${hole} isn't within ${peer.prefix}`);
      }
    }
    for (const { protocol, first, last } of ports) {
      const isRange = Number.isInteger(first) && Number.isInteger(last) && first >= 0 && first <= last && last <= 65535;
      if (!isRange) refuse(`invalid ${protocol} ports ${first} to ${last}: use a range within 1 to 65535`);
    }
  };
  const needed = [ingress, egress].map((rules = []) => rules.reduce((sum, rule) => sum + rulesNeeded(rule), 0));
  if (Math.max(...needed) > RULE_MAX)
    refuse(
      `each sandbox that it selects would need ${Math.max(...needed)} rules, but a host has ${RULE_MAX} in total: use subnets or labels`,
    );
  checkSelector(subject);
  for (const rule of [...(ingress ?? []), ...(egress ?? [])]) checkRule(rule);
}
