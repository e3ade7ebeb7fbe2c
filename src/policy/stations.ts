// The sandboxes that selectors of policies select.
import { memo } from "../base/memo.ts";
import type { FormerService } from "../records/compose-outline.ts";
import type { Doubtful } from "../records/doubtful.ts";
import { type LabelExpression, labelKeys, negatedKeys, type PolicyPeer, type PolicyRecord, type Selector } from "../records/policies.ts";
import type { ComposeNames } from "../records/projects.ts";

/** Labels that every sandbox has automatically. */
export const NAME_LABEL = "weft.name";
export const SERVICE_LABEL = "weft.service";

/** A sandbox on a network, on this host or another, or the address of a service. */
export interface Station {
  readonly isService: boolean;
  /** Its own first, then its aliases, those of its service, and "shop/web". */
  readonly names: readonly string[];
  /** Absent: it doesn't belong to a Compose project, or its host doesn't say. */
  readonly compose?: ComposeNames;
  /**
   * Null: it has no such label. Undefined: its host hasn't reported the label, or it is doubtful, so nothing that depends on the label
   * selects it.
   */
  readonly label: (key: string) => string | null | undefined;
  /** Policies still close it because of these (doubts.ts). */
  readonly doubtful?: Doubtful;
  /** The policies for these services close it too (renamed.ts). Only its own host knows them. */
  readonly formerServices?: readonly FormerService[];
  readonly addresses: readonly string[];
}

/** This host, in faults: its own programs, and everything that sandboxes reach through it or that reaches them through it. */
export const HOST: Station = { isService: false, names: ["host"], label: () => undefined, addresses: [] };

/** A sandbox on a network, or this host there. */
export interface PlacedStation {
  readonly station: Station;
  /** The network's id. */
  readonly network: string;
  /** The endpoint's id, which is also its port's. Null: it has no port on this host. */
  readonly endpoint: string | null;
  /** Whether it is a program of an embedded host. */
  readonly isProgram?: boolean | undefined;
  /** Absent: it is on this host. */
  readonly elsewhere?: {
    /** The id of its host. */
    readonly node: string;
    readonly host: string;
    /** The bridge domain and the addresses by which this host's engine recognises what it sends. */
    readonly domain: string;
    readonly addresses: readonly string[];
  };
  /** The bridge domain through which this host reaches external machines. Absent: this isn't the host's port. */
  readonly gateway?: string;
}

/** A network whose sandboxes policies can refer to. */
export interface StationNetwork {
  readonly id: string;
  readonly label: Station["label"];
  readonly stations: () => readonly Station[];
}

/** Reports whether this is one of the names, compared as in DNS. */
export const hasName = (names: readonly string[], name: string): boolean =>
  names.includes(name) || names.some((one) => one.length === name.length && one.toLowerCase() === name.toLowerCase());

export const isSelected = (
  { name, labels = {}, expressions = [] }: Selector,
  { names, label }: Pick<Station, "names" | "label">,
): boolean =>
  (name === undefined || hasName(names, name)) &&
  Object.entries(labels).every(([key, value]) => label(key) === value) &&
  expressions.every((one) => holds(one, label(one.key)));

/** The selector's labels and expressions, all as expressions. */
export const conditionsOf = ({ labels = {}, expressions = [] }: Selector): LabelExpression[] => [
  ...Object.entries(labels).map(([key, value]): LabelExpression => ({ key, operator: "In", values: [value] })),
  ...expressions,
];

/** Reports whether a label with this value, as in Station, satisfies the expression. */
export function holds({ operator, values }: LabelExpression, value: string | null | undefined): boolean {
  if (value === undefined) return false;
  switch (operator) {
    case "In":
      return value !== null && values.includes(value);
    case "NotIn":
      return value === null || !values.includes(value);
    case "Exists":
      return value !== null;
    case "DoesNotExist":
      return value === null;
  }
}

export type SandboxPeer = Extract<PolicyPeer, { readonly kind: "sandboxes" }>;

/** Reports whether the peer means sandboxes of that network. `own`: the policy's. */
export const isMeantNetwork = ({ networks }: SandboxPeer, { id, label }: StationNetwork, own: StationNetwork): boolean =>
  networks === undefined ? id === own.id : isSelected(networks, { names: [], label });

/** Everything that the peer selects. `own`: the policy's network. */
export function stationsOf(peer: SandboxPeer, own: StationNetwork, networks: () => readonly StationNetwork[]): Station[] {
  const searched = peer.networks === undefined ? [own] : networks().filter((network) => isMeantNetwork(peer, network, own));
  return searched.flatMap(({ stations }) => stations().filter((station) => isSelected(peer.selector, station)));
}

const keysOf = memo((policies: readonly PolicyRecord[]) => ({ used: labelKeys(policies), negated: negatedKeys(policies) }));

/**
 * The labels that the sandbox's host tells others: only those that the network's policies use, because people keep passwords in labels.
 * That a label is missing is only told if a policy asks for that, so a new policy doesn't change the rows of all sandboxes. Undefined:
 * there is nothing to tell.
 */
export function toldLabels(
  policies: readonly PolicyRecord[],
  labels: Readonly<Record<string, string>>,
): Readonly<Record<string, string | null>> | undefined {
  const { used, negated } = keysOf(policies);
  const told = used.flatMap((key) => (Object.hasOwn(labels, key) ? [[key, labels[key]!]] : negated.includes(key) ? [[key, null]] : []));
  return told.length === 0 ? undefined : Object.fromEntries(told);
}
