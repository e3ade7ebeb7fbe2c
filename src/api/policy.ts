// PolicyService over the controller.
import { invalidArgument, type WeftError } from "../base/errors.ts";
import { compareText } from "../base/text.ts";
import type { Controller } from "../controller/controller.ts";
import type { ListedPolicy, NewPolicy } from "../controller/types.ts";
import { show } from "../diagnostics/shown.ts";
import type { History } from "../history/history.ts";
import { PORT_MAX, parseProtocol } from "../net/port-spec.ts";
import type { Observer } from "../observe/observer.ts";
import { withComposeLabels } from "../records/compose-references.ts";
import type { LabelExpression, PolicyPeer, PolicyPorts, PolicyRule, Selector } from "../records/policies.ts";
import { shownNetworkName } from "../records/projects.ts";
import type { Policy, Policy__Output } from "./generated/weft/v1/Policy.ts";
import type { PolicyPeer__Output } from "./generated/weft/v1/PolicyPeer.ts";
import type { PolicyPorts__Output } from "./generated/weft/v1/PolicyPorts.ts";
import type { PolicyRule__Output } from "./generated/weft/v1/PolicyRule.ts";
import type { PolicySelector__Output } from "./generated/weft/v1/PolicySelector.ts";
import { policyMessage } from "./policy-messages.ts";
import type { AllHandlers } from "./server.ts";

type Observation = Pick<Observer, "containers" | "look">;

const listedMessage = ({ policy, network, closes }: ListedPolicy): Policy => ({
  ...policyMessage(policy),
  ...{ createdAt: policy.createdAt, network: network.name, networkDisplayName: shownNetworkName(network), closes: [...closes] },
});

export const selectorOf = (message: PolicySelector__Output | null): Selector => ({
  ...(message?.name ? { name: message.name } : {}),
  ...(Object.keys(message?.labels ?? {}).length > 0 ? { labels: { ...message!.labels } } : {}),
  ...(message?.expressions.length
    ? { expressions: message.expressions.map((one) => ({ ...one, operator: one.operator as LabelExpression["operator"] })) }
    : {}),
});

/** A selector that is empty by accident, as from an unset variable, must not select everything. `field` names it in errors. */
function checkedSelector(policy: string, field: string, message: PolicySelector__Output | null): Selector {
  const selector = selectorOf(message);
  if (Object.keys(selector).length === 0 && !message?.all)
    throw invalidArgument(`policy ${policy}: the selector in ${field} is empty: specify a name or labels, or set all to select everything`);
  if (selector.expressions?.some(({ key }) => key === ""))
    throw invalidArgument(`policy ${policy}: a condition in ${field} has an empty key: specify the label's key`);
  return selector;
}

function peerOf(policy: string, { sandboxes, networks, prefix, except }: PolicyPeer__Output): PolicyPeer {
  if (prefix !== "") return { kind: "prefix", prefix, except };
  if (sandboxes === null && networks === null)
    throw invalidArgument(`policy ${policy}: empty peer: specify sandboxes, networks or a prefix`);
  return {
    kind: "sandboxes",
    selector: sandboxes === null ? {} : withComposeLabels(checkedSelector(policy, "sandboxes", sandboxes)),
    ...(networks === null ? {} : { networks: checkedSelector(policy, "networks", networks) }),
  };
}

export const portsOf = ({ protocol, first, last }: PolicyPorts__Output): PolicyPorts => ({
  protocol: protocol === "any" ? "any" : parseProtocol(protocol),
  ...{ first, last },
});

function ruleOf(policy: string, { peers, allPeers, ports }: PolicyRule__Output): PolicyRule {
  if (peers.length === 0 && !allPeers)
    throw invalidArgument(`policy ${policy}: a rule has no peers: remove the rule to allow nobody, or set all_peers to allow everybody`);
  return { peers: peers.map((peer) => peerOf(policy, peer)), ports: ports.map(portsOf) };
}

const policyOf = ({ name, subject, ingress, egress }: Policy__Output): NewPolicy => ({
  ...{ name, subject: withComposeLabels(checkedSelector(name, "subject", subject)) },
  ...(ingress && { ingress: ingress.rules.map((rule) => ruleOf(name, rule)) }),
  ...(egress && { egress: egress.rules.map((rule) => ruleOf(name, rule)) }),
});

/** For a container with `network_mode: service:vpn`, returns vpn's container, whose lists apply. Otherwise it returns `name`. */
function stackOwner({ containers }: Observation, name: string): string {
  const all = [...containers.all.values()].filter(({ isRunning }) => isRunning);
  const named = all.filter((one) => [one.name, one.service, one.compose?.composeName].includes(name));
  const [owner, ...others] = new Set(named.map((one) => one.owner));
  if (owner === undefined || others.length > 0) return name;
  return (all.find((one) => one.name === owner) ?? all.find(({ id }) => id.startsWith(owner)))?.name ?? name;
}

export const policyHandlers = (
  controller: Controller,
  observation: Observation | null,
  history: History | null,
): AllHandlers["policy"] => ({
  async Apply({ network, policies: given, dryRun }) {
    const { outcomes, losing, warnings } = await controller.policies.apply(network, given.map(policyOf), dryRun);
    return {
      outcomes: outcomes.map((one) => ({ ...one })),
      losing: losing.map(({ others, ...one }) => ({ ...one, others: [...others] })),
      warnings: [...warnings],
    };
  },
  async List({ network }) {
    const found = await controller.withAllEndpoints(network, () => controller.policies.list(network || undefined));
    const sorted = [...found].sort(
      (a, b) => compareText(shownNetworkName(a.network), shownNetworkName(b.network)) || compareText(a.policy.name, b.policy.name),
    );
    return { policies: sorted.map(listedMessage) };
  },
  async Remove({ network, names }) {
    const removed = await controller.policies.remove(network, names);
    return { policies: removed.map((policy) => ({ ...policyMessage(policy), createdAt: policy.createdAt, network })) };
  },
  async Explain({ from, to, port, protocol, network }) {
    if (port > PORT_MAX) throw invalidArgument(`port ${port} is too high: the last port is ${PORT_MAX}`);
    const wanted = port === 0 ? null : { protocol: parseProtocol(protocol || "tcp"), number: port };
    const between = async (client: string, server: string) => {
      const recorded = (service: string) => history?.callTo(service, server.toLowerCase(), port);
      const request = { from: client, to: server, port: wanted, recorded, ...(network && { network }) };
      const addresses = await controller.policies.resolveExplained(request);
      return await controller.withAllEndpoints(network, () => {
        const found = controller.policies.explainResolved(request, addresses);
        return [found, controller.policies.explainFailure(request, found.network)] as const;
      });
    };
    const [explained, failure] = await between(from, to).catch(async (error: WeftError) => {
      if (error.code !== "NOT_FOUND" || observation === null) throw error;
      await observation.look();
      const [client, server] = [stackOwner(observation, from), stackOwner(observation, to)];
      if (client === from && server === to) throw error;
      return await between(client, server);
    });
    const diagnosis = await failure;
    const isAboutPath = ["no common network", "isolated", "spare"].includes(diagnosis?.cause ?? "");
    const allowed = explained.isAllowed && !isAboutPath && diagnosis?.cause !== "fault";
    const { bypass } = explained;
    const steps = explained.steps.map(({ isAllowed, ...step }) => ({ ...step, allowed: isAllowed }));
    const place = { network: explained.network.name, networkDisplayName: shownNetworkName(explained.network) };
    if (bypass !== undefined && (bypass.isOnly || !allowed))
      return { allowed: true, ...place, bypass: bypass.network, bypassed: steps.filter((step) => !step.allowed) };
    return {
      allowed,
      diagnosis: explained.isAllowed || isAboutPath ? diagnosis : null,
      ...place,
      steps,
      warnings: (explained.warnings ?? []).map((one) => show(one, controller.names).message),
      doubt: (allowed && explained.doubt) || "",
      unchecked: allowed ? [...(explained.unchecked ?? [])] : [],
    };
  },
});
