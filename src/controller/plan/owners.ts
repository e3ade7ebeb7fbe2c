// The plan: what each owner needs from the data path, computed from records, the cluster's rows, members' states, looked-up names and the
// host's addresses. Whatever the data path gets because of these is declared here, by a function of its own.
//
// A function may ask its context for anything (state/plan-context.ts). When something changes that it has read, it runs again, and the
// difference is applied (apply/settle.ts).

import type { Declaration } from "../../datapath/declarations.ts";
import { formatPrefix } from "../../net/prefix.ts";
import { asEnforced } from "../../policy/audit.ts";
import { insideRules } from "../../policy/rules.ts";
import type { EndpointRecord, Id, NetworkRecord, SandboxRecord } from "../../records/records.ts";
import { ENDPOINT_PREFIX, NETWORK_PREFIX, SANDBOX_PREFIX, SERVICE_PREFIX } from "../../store/keys.ts";
import type { ApplyContext } from "../state/context.ts";
import { hostOwner, nameOwner } from "../state/declared.ts";
import { HOST, HOST_PART } from "../state/inputs.ts";
import type { PlanContext } from "../state/plan-context.ts";
import { callerRules, endpointDeclaration, isLimited, nameRules } from "./allowlists.ts";
import { serviceDeclaration } from "./backends.ts";
import { doorResetDeclaration } from "./door-resets.ts";
import { viewEndpoint } from "./endpoints.ts";
import { placedStations } from "./faults.ts";
import { linkDeclaration } from "./link-ports.ts";
import { neighbourDeclaration } from "./neighbours.ts";
import { hasHostOwners, networkDeclaration, otherHostDeclaration } from "./networks.ts";
import { groupDeclaration, needsGroups } from "./policies.ts";
import { withSecondaries } from "./secondary-addresses.ts";
import { withSafeInterfaces } from "./veths.ts";

interface Kind {
  /** The records that have such an owner each, by their prefix in the store. Null: there is one owner, which always exists. */
  readonly of: string | null;
  /** `id`: of the record. Null: the owner needs nothing. */
  readonly declare: (context: PlanContext, id: Id) => Declaration | null;
}

const ifStored = <R>(
  context: PlanContext,
  record: R | undefined,
  declare: (context: PlanContext, record: R) => Declaration | null,
): Declaration | null => (record === undefined ? null : declare(context, record));

/** A function for the endpoints of sandboxes, as far as they have an interface. */
const ofEndpoint =
  (declare: (context: PlanContext, endpoint: EndpointRecord, sandbox: SandboxRecord) => Declaration | null) =>
  (context: PlanContext, id: Id): Declaration | null => {
    const endpoint = context.state.endpoints.get(id);
    const sandbox = context.state.sandboxes.get(endpoint?.sandboxId ?? "");
    return endpoint === undefined || sandbox === undefined || context.absent.has(id) ? null : declare(context, endpoint, sandbox);
  };

/** By the first part of the owner's name. The second one is the record's id. */
const KINDS: Readonly<Record<string, Kind>> = {
  network: { of: NETWORK_PREFIX, declare: (context, id) => ifStored(context, context.state.networks.get(id), networkDeclaration) },
  endpoint: {
    of: ENDPOINT_PREFIX,
    declare: ofEndpoint((context, endpoint, sandbox) => {
      const declared = endpointDeclaration(context, sandbox, viewEndpoint(context, endpoint));
      return withSecondaries(context, endpoint, withSafeInterfaces(context, sandbox, endpoint, declared));
    }),
  },
  // The addresses of sandboxes that the endpoint's lists of clients name, and of this host.
  callers: {
    of: ENDPOINT_PREFIX,
    declare: ofEndpoint((context, endpoint, sandbox) => {
      const rules = callerRules(context, sandbox, viewEndpoint(context, endpoint));
      return rules.length === 0 ? null : { rules };
    }),
  },
  neighbours: { of: ENDPOINT_PREFIX, declare: ofEndpoint(neighbourDeclaration) },
  links: { of: ENDPOINT_PREFIX, declare: ofEndpoint(linkDeclaration) },
  resets: { of: ENDPOINT_PREFIX, declare: ofEndpoint(doorResetDeclaration) },
  // The addresses of sandboxes that the network's policies name.
  policies: {
    of: NETWORK_PREFIX,
    declare: (context, id) => {
      const network = context.state.networks.get(id);
      const isNeeded = network !== undefined && needsGroups(context, network);
      const { declaration, over } = isNeeded ? groupDeclaration(context, network) : { declaration: null, over: [] };
      context.overShare.note(id, over);
      return declaration;
    },
  },
  service: { of: SERVICE_PREFIX, declare: (context, id) => ifStored(context, context.state.services.get(id), serviceDeclaration) },
  faults: { of: null, declare: (context) => context.faults?.declaration(() => placedStations(context)) ?? null },
  // Which addresses aren't on the internet. This must be in place before the first sandbox that may only reach the internet.
  inside: { of: null, declare: ({ attached }) => ({ rules: insideRules(attached.subnets.map(formatPrefix)) }) },
};

/** The owners that the record may have. */
export const ownersOf = (key: string): string[] => {
  const prefix = key.slice(0, key.indexOf("/") + 1);
  const id = key.slice(prefix.length);
  const hasPart = prefix === SANDBOX_PREFIX || prefix === SERVICE_PREFIX;
  return [
    ...Object.entries(KINDS).flatMap(([kind, { of }]) => (of === prefix ? `${kind}/${id}` : [])),
    ...(hasPart ? [HOST_PART + id] : []),
  ];
};

/** The names that owners would have which belong to an object with this id. */
export const ownersOfObject = (id: Id): string[] => [...Object.keys(KINDS), HOST].map((kind) => `${kind}/${id}`);

/** The owners that always exist. */
export const SINGLE_OWNERS: readonly string[] = Object.entries(KINDS).flatMap(([kind, { of }]) => (of === null ? kind : []));

/** The owners of all names that the endpoint's sandbox has looked up (`nameOwner`). */
export const nameOwnersOf = ({ openNames }: Pick<ApplyContext, "openNames">, { id, sandboxId }: EndpointRecord): string[] =>
  openNames.of(sandboxId ?? "").map((looked) => nameOwner(id, looked));

/** The owners that other hosts have on the network. Absent `hosts`: all of them. */
export function hostOwnersOf(
  context: Pick<PlanContext, "cluster" | "drivers">,
  network: NetworkRecord,
  hosts?: readonly string[],
): string[] {
  if (!hasHostOwners(context, network)) return [];
  return (hosts ?? context.cluster?.otherNodes().map(({ id }) => id) ?? []).map((host) => hostOwner(network.id, host));
}

export function declarationOf(context: PlanContext, owner: string): Declaration | null {
  const [kind = "", id = "", address = "", name = ""] = owner.split("/");
  if (kind === "gateway") return otherHostDeclaration(context, id, address);
  return kind === "names" ? nameDeclaration(context, id, name, address) : KINDS[kind]!.declare(context, id);
}

/** Reports whether nothing can ask for the owner again, because its record or its name is gone. */
export function isGone({ cluster, openNames, state }: Pick<PlanContext, "cluster" | "openNames" | "state">, owner: string): boolean {
  const [kind = "", id = "", address = "", name = ""] = owner.split("/");
  if (kind === "gateway") return !state.networks.has(id) || cluster?.node(address) === undefined;
  const endpoint = state.endpoints.get(id);
  if (kind === "names") return endpoint === undefined || openNames.find(endpoint.sandboxId ?? "", name, address) === undefined;
  return ![endpoint, state.networks.get(id), state.services.get(id)].some((one) => one !== undefined) && !SINGLE_OWNERS.includes(owner);
}

/** Reports whether the owner's rules say who may talk to whom. */
export const hasRules = (owner: string): boolean => /^(endpoint|callers|neighbours|policies|names)\//.test(owner);

/** Each address of a name has an owner, so one more costs the same however many there are. */
const nameDeclaration = (context: PlanContext, id: Id, name: string, address: string): Declaration | null =>
  ofEndpoint((_, endpoint, sandbox) => {
    const looked = isLimited(context, asEnforced(sandbox)) ? context.openNames.find(sandbox.id, name, address) : undefined;
    const rules = looked === undefined ? [] : nameRules(context, sandbox, viewEndpoint(context, endpoint))(looked);
    return rules.length === 0 ? null : { rules };
  })(context, id);
