// Where sandboxes may send, and who may connect to them: `--egress` and `--ingress` of a sandbox, and the options weft.egress and
// weft.ingress of a network.
//
// The engine judges by the port, so each endpoint has these lists again. Egress from overlays has a separate endpoint, where the lists of
// all the sandbox's networks apply.

import { isDeepStrictEqual } from "node:util";
import { exhausted } from "../../base/errors.ts";
import { IS_ROOTLESS } from "../../base/platform.ts";
import { isOfHost } from "../../cluster/rows.ts";
import type { Declaration, RuleDeclaration } from "../../datapath/declarations.ts";
import { bareAddress } from "../../net/text.ts";
import { asEnforced } from "../../policy/audit.ts";
import { withAzure } from "../../policy/clouds.ts";
import { allowedAs, allowsLookup, isInZone } from "../../policy/led-names.ts";
import type { LookedUp } from "../../policy/open-names.ts";
import { policyRules } from "../../policy/policies.ts";
import { addressRule, CALLER_LISTS, isOffInternet, LISTS_MAX, SENDER_LISTS, staticRules } from "../../policy/rules.ts";
import { policiesWithout } from "../../policy/shares.ts";
import { hasName } from "../../policy/stations.ts";
import {
  type Allowed,
  ANY_PORT,
  allowedFor,
  isComposeName,
  opensPrivate,
  type Ports,
  readEgress,
  readIngress,
  widened,
} from "../../policy/words.ts";
import { composeNamesIn } from "../../records/compose-references.ts";
import { isDoor } from "../../records/doors.ts";
import { composeNamesOf } from "../../records/projects.ts";
import type { ExtraHost, Id, NetworkRecord, SandboxRecord } from "../../records/records.ts";
import { isEgress, policyOf } from "../../records/roles.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { isInside } from "./dns-rebinding.ts";
import { withoutFalseDoor } from "./door-name.ts";
import { type EndpointView, viewEndpoints } from "./endpoints.ts";
import { withLaptopHoles } from "./laptop-holes.ts";
import { hasOlderRules } from "./older-sandboxes.ts";
import { allowedAtSite, leadsToOtherHost } from "./own-sites.ts";
import { type ClosingPolicies, closingPolicies, composeStations, hasIngressPolicy, isUnsure } from "./policies.ts";
import { spareRules } from "./spare-rules.ts";

type Records = Pick<PlanContext, "state" | "drivers">;
type AgeContext = Records & Pick<PlanContext, "grandfathering">;
type HostsContext = Records & Pick<PlanContext, "cluster" | "names" | "overShare" | "spares">;
type NameContext = Records & Pick<PlanContext, "attached" | "cluster">;
type Limited = Pick<SandboxRecord, "id" | "egress" | "ingress" | "audit">;

interface List {
  /** Its number at the port. */
  readonly list: number;
  readonly allowed: readonly Allowed[];
}

interface Direction {
  /** The option of networks: the words of a list, separated by commas. */
  readonly option: string;
  readonly words: (sandbox: Limited) => readonly string[] | undefined;
  readonly read: (words: readonly string[]) => readonly Allowed[];
  readonly policies: "egress" | "ingress";
  /** The number of the sandbox's own list. Those of its networks follow, and then policies. Each of them has to allow an address. */
  readonly first: number;
  /** Parsed lists, by the object that has the words: each DNS lookup needs them. */
  readonly known: WeakMap<object, readonly Allowed[]>;
}

const EGRESS: Direction = {
  ...{ option: "weft.egress", words: ({ egress }) => egress, read: readEgress },
  ...{ policies: "egress", first: SENDER_LISTS, known: new WeakMap() },
};
const INGRESS: Direction = {
  ...{ option: "weft.ingress", words: ({ ingress }) => ingress, read: readIngress },
  ...{ policies: "ingress", first: CALLER_LISTS, known: new WeakMap() },
};

function allowedBy({ known, read }: Direction, owner: object, words: () => readonly string[]): readonly Allowed[] {
  return known.getOrInsertComputed(owner, () => read(words()));
}

function ofNetwork(direction: Direction, { options }: NetworkRecord): readonly Allowed[] | null {
  const text = options[direction.option];
  return text === undefined ? null : allowedBy(direction, options, () => [text]);
}

function ofSandbox(direction: Direction, sandbox: Limited): readonly Allowed[] | null {
  const words = direction.words(sandbox);
  return words === undefined ? null : allowedBy(direction, words, () => words);
}

/** The front door joins a network to reach its services, which that network's `weft.egress` needn't list. */
function isExempt({ state }: Pick<Records, "state">, { id }: Limited, direction: Direction): boolean {
  const sandbox = direction === EGRESS ? state.sandboxes.get(id) : undefined;
  return sandbox !== undefined && isDoor(sandbox);
}

/** The lists that count for an endpoint's sandbox there. None: it may send to all addresses, or accept connections from all. */
export function listsOf(context: Records, sandbox: Limited, { network }: Pick<EndpointView, "network">, direction = EGRESS): List[] {
  const networks = isEgress(network) ? viewEndpoints(context, sandbox).map((one) => one.network) : [network];
  const ofNetworks = (isExempt(context, sandbox, direction) ? [] : networks)
    .map((one) => ofNetwork(direction, one))
    .filter((allowed) => allowed !== null);
  // A network whose record is damaged may have had a list, and its traffic can still leave here.
  if (direction === EGRESS && isEgress(network) && context.state.hasDamagedEndpoint(sandbox.id)) ofNetworks.push([]);
  const own = ofSandbox(direction, sandbox);
  return [
    ...(own === null ? [] : [{ list: direction.first, allowed: own }]),
    ...ofNetworks.map((allowed, index) => ({ list: direction.first + 1 + index, allowed })),
  ];
}

/** The same with the wider meaning that they have for an older sandbox. It only concerns names. */
function listsInForce(context: AgeContext, sandbox: Limited, view: EndpointView, direction = EGRESS): List[] {
  const lists = listsOf(context, sandbox, view, direction);
  const isWider = direction === EGRESS && lists.length > 0 && hasOlderRules(context, sandbox);
  return isWider ? lists.map(({ list, allowed }) => ({ list, allowed: widened(allowed) })) : lists;
}

/** The egress lists of all the sandbox's endpoints, with the meaning that they have for a new sandbox. */
export const writtenLists = (context: Records, sandbox: Limited): (readonly Allowed[])[] => [
  ...new Set(viewEndpoints(context, sandbox).flatMap((view) => listsOf(context, sandbox, view).map(({ allowed }) => allowed))),
];

/** What has set each of the endpoint's lists, for messages. */
export function listSetters(context: Records, sandbox: Limited, view: EndpointView, direction: "egress" | "ingress"): string[] {
  const lists = direction === "egress" ? EGRESS : INGRESS;
  const own = context.state.sandboxes.get(sandbox.id)?.engine === "docker" ? lists.option : `--${direction}`;
  return listsOf(context, sandbox, view, lists).map(({ list }) =>
    list === lists.first ? own : `${lists.option} of network ${view.network.name}`,
  );
}

/** The lists in force, each with what has set it. */
export function namedLists(
  context: AgeContext,
  sandbox: Limited,
  view: EndpointView,
  direction: "egress" | "ingress",
): { readonly by: string; readonly allowed: readonly Allowed[] }[] {
  const setters = listSetters(context, sandbox, view, direction);
  return listsInForce(context, sandbox, view, direction === "egress" ? EGRESS : INGRESS).map(({ allowed }, at) => ({
    by: setters[at]!,
    allowed,
  }));
}

/** The lists of an endpoint that follow from policies: one for each network whose policies close the sandbox. */
function policyLists(context: Records, sandbox: Limited, view: EndpointView, direction: Direction): (ClosingPolicies & { list: number })[] {
  const { first, policies } = direction;
  const next = Math.max(first, ...listsOf(context, sandbox, view, direction).map(({ list }) => list)) + 1;
  return closingPolicies(context, sandbox, view, policies).map((one, index) => ({ ...one, list: next + index }));
}

/** Everything that the endpoint needs from the data path. */
export function endpointDeclaration(context: HostsContext, sandbox: SandboxRecord, view: EndpointView): Declaration {
  const { driver, network, endpoint } = view;
  const declaration = driver.declareEndpoint(network, endpoint, sandbox.namespacePath);
  const isDeclared = declaration.ports?.some(({ id }) => id === endpoint.id);
  const lists = isDeclared ? [EGRESS, INGRESS].flatMap((direction) => numberedRules(context, asEnforced(sandbox), view, direction)) : [];
  const unenforced = [EGRESS, INGRESS].flatMap(({ words, first }) => (words(sandbox) === words(asEnforced(sandbox)) ? [] : first));
  const enforced = lists.flatMap(({ list }) => (unenforced.includes(list) ? [] : list));
  const audited = unenforced.reduce((bits, list) => bits | (1 << list), 0);
  // A neighbour's policy may refuse it too.
  const isSilent = isDeclared && isUnsure(sandbox) && (enforced.length > 0 || network.policies !== undefined);
  if (lists.length === 0 && !isSilent) return declaration;
  return {
    ...declaration,
    limits: [{ port: endpoint.id, lists: enforced.join(" "), ...(isSilent && { isSilent }), ...(audited !== 0 && { audited }) }],
    rules: lists.flatMap(({ rules }) => rules),
  };
}

/** The rules for a name that programs find in their hosts file, without asking a resolver. */
const hostRules = (port: Id, list: number, allowed: readonly Allowed[], { name, address }: ExtraHost): RuleDeclaration[] =>
  allowedFor(allowed, name.toLowerCase(), false).map((ports) => addressRule(port, list, address, ports));

/** The endpoint's lists with the rules that follow only from records. */
function numberedRules(
  context: HostsContext,
  sandbox: SandboxRecord,
  view: EndpointView,
  direction: Direction,
): { readonly list: number; readonly rules: readonly RuleDeclaration[] }[] {
  const port = view.endpoint.id;
  const given = direction === EGRESS ? (context.names.extraHosts?.(sandbox) ?? []) : [];
  const narrowed = (allowed: readonly Allowed[]): readonly Allowed[] =>
    direction === EGRESS ? withLaptopHoles(context, sandbox, view, allowed) : allowed;
  const lists = [
    ...listsOf(context, sandbox, view, direction).map(({ list, allowed }) => ({
      list,
      rules: withoutDuplicates([
        ...staticRules(port, list, narrowed(withAzure(allowed, direction.policies))),
        ...given.flatMap((one) => hostRules(port, list, allowed, one)),
      ]),
    })),
    ...policyLists(context, sandbox, view, direction).map(({ list, network, policies }) => ({
      list,
      rules: policyRules({ port, list, network: network.id }, policiesWithout(policies, context.overShare.namespaces), direction.policies),
    })),
  ];
  if (direction === EGRESS && !isEgress(view.network) && context.spares.has(sandbox.id)) {
    const list = Math.max(direction.first, ...lists.map((one) => one.list)) + 1;
    lists.push({ list, rules: spareRules(context, view.endpoint, list) });
  }
  if (lists.some(({ list }) => list >= direction.first + LISTS_MAX)) {
    throw exhausted(
      `sandbox ${sandbox.name} would have more than ${LISTS_MAX} access lists, the most that an interface can have: connect it to fewer networks with policies or with ${direction.option}`,
    );
  }
  return lists;
}

/** What the sandbox's list allows at an address that it has looked up. */
export function allowedAt(context: NameContext, sandbox: Id, allowed: readonly Allowed[], looked: LookedUp): readonly Ports[] {
  const { name, address, isLocal } = looked;
  if (!isLocal && !isInside(context, address)) {
    const ofName = allowedAs(allowed, name, false);
    if (!isOffInternet(address, context.attached.subnets)) return ofName;
    const ofPrivate = allowedAs(allowed.filter(opensPrivate), name, false);
    // A domain of the cluster may lead to the LAN address of a front door. Asking last keeps most rules from depending on all services.
    return !isDeepStrictEqual(ofName, ofPrivate) && leadsToOtherHost(context, name, address) ? ofName : ofPrivate;
  }
  return allowedAtSite(context, sandbox, allowed, name, address) ?? (isLocal ? allowedAs(allowed, name, true) : []);
}

/** Returns a function that computes the endpoint's rules for one address of a name. */
export function nameRules(
  context: NameContext & AgeContext,
  sandbox: Limited,
  view: EndpointView,
): (looked: LookedUp) => RuleDeclaration[] {
  const lists = listsInForce(context, asEnforced(sandbox), view);
  return (looked) =>
    lists.flatMap(({ list, allowed }) =>
      allowedAt(context, sandbox.id, allowed, looked).map((ports) => addressRule(view.endpoint.id, list, looked.address, ports)),
    );
}

/** The lists of each endpoint. Null: the sandbox has an endpoint without limits, so it can look up all names. */
function allLists(context: AgeContext, sandbox: Limited): readonly (readonly List[])[] | null {
  const views = viewEndpoints(context, sandbox).map((view) => ({ view, lists: listsInForce(context, sandbox, view) }));
  // An internal network without a list gives a container no reason to look up other names.
  const isDockers = context.state.sandboxes.get(sandbox.id)?.engine === "docker";
  const all = views
    .filter(({ view, lists }) => lists.some(({ list }) => list !== EGRESS.first) || !isDockers || !view.network.internal)
    .map(({ lists }) => lists);
  const own = ofSandbox(EGRESS, sandbox);
  if (all.length === 0)
    return own === null ? null : [[{ list: EGRESS.first, allowed: hasOlderRules(context, sandbox) ? widened(own) : own }]];
  return all.some((lists) => lists.length === 0) ? null : all;
}

/** Each change of a network or sandbox checks this for all sandboxes. */
const hasLists = ({ state }: Pick<Records, "state">, sandbox: Limited, direction: Direction): boolean =>
  direction.words(sandbox) !== undefined ||
  (state.endpointsOfSandbox(sandbox.id).some(({ networkId }) => state.networks.get(networkId)?.options[direction.option] !== undefined) &&
    !isExempt({ state }, sandbox, direction));

/** Reports whether the sandbox has limits for sending, on any of its endpoints. */
export const isLimited = (context: Records, sandbox: Limited): boolean => hasLists(context, sandbox, EGRESS);

/** Reports whether the sandbox has limits for its callers, on any of its endpoints. */
export const isGuarded = (context: Records, sandbox: Limited): boolean =>
  hasLists(context, sandbox, INGRESS) || hasIngressPolicy(context, sandbox);

/** The rules for the addresses of clients in the sandbox's lists, and for those of this host, whose programs can always connect. */
export function callerRules(
  context: Records & Pick<PlanContext, "attached" | "cluster">,
  sandbox: Limited,
  view: EndpointView,
): RuleDeclaration[] {
  const { endpoint, driver, network } = view;
  const ofPolicies = policyLists(context, sandbox, view, INGRESS).map(({ list }) => ({ list, allowed: [] }));
  const lists = [...listsOf(context, asEnforced(sandbox), view, INGRESS), ...ofPolicies];
  if (lists.length === 0) return [];
  const own = [
    ...context.attached.addresses,
    ...driver.hostInterfaces(network).flatMap(({ addresses = [] }) => addresses.map(bareAddress)),
  ];
  const rules = lists.flatMap(({ list, allowed }) => [
    // Without root, clients of a published port also have this host's address.
    ...(IS_ROOTLESS ? [] : own).map((address) => addressRule(endpoint.id, list, address, ANY_PORT)),
    ...allowed.flatMap((one) =>
      one.kind === "name"
        ? addressesOfCaller(context, sandbox, one.name).map((address) => addressRule(endpoint.id, list, address, one))
        : [],
    ),
  ]);
  return withoutDuplicates(rules);
}

/**
 * The addresses of all sandboxes with this name on the sandbox's networks, and of the members of a service with this name. The containers
 * of `docker compose run` belong to their service, although they lack its alias.
 */
function addressesOfCaller(context: Records & Pick<PlanContext, "cluster">, sandbox: Limited, name: string): string[] {
  const { state, cluster } = context;
  const networks = viewEndpoints(context, sandbox).filter(({ network }) => !isEgress(network));
  if (isComposeName(name)) {
    const stations = networks.flatMap(({ network }) => composeStations(context, network, name));
    return stations.flatMap(({ isService, addresses }) => (isService ? [] : addresses));
  }
  const callers = networks.flatMap(({ network: { id } }) => {
    const others = state.endpointsOfNetwork(id).filter(({ sandboxId, aliases }) => {
      const sandbox = state.sandboxes.get(sandboxId ?? "");
      return (sandbox !== undefined && hasName([sandbox.name, composeNamesOf(sandbox)?.composeName ?? ""], name)) || hasName(aliases, name);
    });
    const remote = (cluster?.endpointsOf(id) ?? [])
      .map((row) => withoutFalseDoor(context, row))
      .filter((row) => !isOfHost(row) && (hasName([row.name, composeNamesIn(row)?.composeName ?? ""], name) || hasName(row.aliases, name)));
    return [...others.flatMap((one) => (one.sandboxId === null ? [] : state.endpointsOfSandbox(one.sandboxId))), ...remote];
  });
  const service = [...state.services.values()].find((one) => hasName([one.name, ...one.aliases], name));
  if (service !== undefined) {
    callers.push(...state.membersOfService(service.id).flatMap(({ id }) => state.endpointsOfSandbox(id)));
    callers.push(...(cluster?.membersOf(service.id) ?? []).filter((row) => withoutFalseDoor(context, row).member !== undefined));
  }
  return callers.flatMap(({ ipv4, ipv6 }) => [ipv4, ipv6].flatMap((text) => (text ? bareAddress(text) : [])));
}

/** Warnings about names in the sandbox's own lists and links that currently lead nowhere, often because they are mistyped. */
export function unknownNames(context: Records & Pick<PlanContext, "cluster">, sandbox: SandboxRecord): string[] {
  const views = viewEndpoints(context, sandbox).filter(({ network }) => !isEgress(network));
  // A sandbox has its own names for others, and a service without members may get some.
  const services = [...context.state.services.values()].flatMap(({ name, aliases }) => [name, ...aliases]);
  const others = [
    ...services,
    ...sandbox.extraHosts.map(({ name }) => name),
    ...views.flatMap(({ endpoint }) => endpoint.links.map(({ alias }) => alias)),
  ];
  const nobody = (word: string): string => `${word}: no sandbox or service on the networks of ${sandbox.name} has this name yet`;
  const resolves = views.some(({ network }) => policyOf(network).resolvesNames);
  const warnings = [EGRESS, INGRESS].flatMap((direction) =>
    (ofSandbox(direction, sandbox) ?? []).flatMap((one) => {
      if (one.kind !== "name" || one.below || one.name.includes(".") || hasName(others, one.name)) return [];
      const word = `${direction.policies} "${one.name}"`;
      if (addressesOfCaller(context, sandbox, one.name).length === 0) return nobody(word);
      return direction === INGRESS || resolves ? [] : `${word}: the network bridge has no DNS: use the address, or another network`;
    }),
  );
  const links = views.flatMap(({ endpoint, network }) => (policyOf(network).resolvesNames ? endpoint.links : []));
  const lost = links.filter(({ target }) => !hasName(services, target) && addressesOfCaller(context, sandbox, target).length === 0);
  return [...new Set([...warnings, ...lost.map(({ target }) => nobody(`link "${target}"`))])];
}

/** Reports whether an owner of the name has the address. That includes members of a service to which the name doesn't lead for a while. */
export const belongsTo = (context: Records & Pick<PlanContext, "cluster">, sandbox: Limited, name: string, address: string): boolean =>
  // A name can end with that of its network: db.shop.
  [name, name.replace(/\.[^.]*$/, "")].some((one) => addressesOfCaller(context, sandbox, one).includes(address));

export const withoutDuplicates = (rules: readonly RuleDeclaration[]): RuleDeclaration[] => [
  ...new Map(rules.map((rule) => [JSON.stringify(rule), rule])).values(),
];

/** Reports whether the sandbox can look up the name outside. Otherwise it could leak data in the name itself. */
export const mayLookUp = (context: AgeContext, sandbox: Limited, name: string): boolean =>
  allLists(context, sandbox)?.some((lists) => lists.every(({ allowed }) => allowsLookup(allowed, name))) ?? true;

/** Reports whether the sandbox can look up the keys of this zone, because an allowed name is in it. */
export const mayAskKeys = (context: AgeContext, sandbox: Limited, zone: string): boolean =>
  allLists(context, sandbox)?.some((lists) =>
    lists.every(({ allowed }) => allowed.some((one) => one.kind === "name" && isInZone(one.name, zone))),
  ) ?? true;

/** Which list keeps the sandbox from looking up the name on other servers. Empty: none. */
export const hiddenBy = (context: AgeContext, sandbox: Limited, name: string): string =>
  viewEndpoints(context, sandbox)
    .flatMap((view) => namedLists(context, sandbox, view, "egress"))
    .find(({ allowed }) => !allowsLookup(allowed, name))?.by ?? "";

/** Reports whether the endpoint's lists allow this port at an address that the name has. */
export const opensPort = (
  context: Records,
  sandbox: Limited,
  view: EndpointView,
  name: string,
  { protocol, number }: { readonly protocol: string; readonly number: number },
): boolean =>
  listsOf(context, asEnforced(sandbox), view).every(({ allowed }) =>
    allowedAs(allowed, name, true).some((one) => ["any", protocol].includes(one.protocol) && one.first <= number && number <= one.last),
  );

/** Reports whether an address of the name would be opened for the sandbox. */
export const opensName = (context: Records, sandbox: Limited, name: string, isLocal: boolean): boolean =>
  viewEndpoints(context, sandbox).some((view) =>
    listsOf(context, asEnforced(sandbox), view).some(({ allowed }) => allowedAs(allowed, name, isLocal).length > 0),
  );
