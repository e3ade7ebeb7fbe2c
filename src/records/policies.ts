// Policies of networks: whose traffic sandboxes accept, and where they may send. They have the form of Kubernetes NetworkPolicies.
//
// A policy that selects a sandbox closes it, in the directions that the policy has rules for, to everything that no policy allows. Policies
// add up: none forbids what another allows.
import type { Protocol } from "../net/port-spec.ts";

/** Selects sandboxes that match all fields. An empty selector selects all. */
export interface Selector {
  /** The name or an alias of the sandbox, or of its service. */
  readonly name?: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly expressions?: readonly LabelExpression[];
}

export const OPERATORS = ["In", "NotIn", "Exists", "DoesNotExist"] as const;

export interface LabelExpression {
  readonly key: string;
  readonly operator: (typeof OPERATORS)[number];
  /** Empty for conditions that only need the key. */
  readonly values: readonly string[];
}

export type PolicyPeer =
  /** `networks`: selects the sandboxes' networks by their labels. Absent: the policy's own network. */
  | { readonly kind: "sandboxes"; readonly selector: Selector; readonly networks?: Selector }
  | { readonly kind: "prefix"; readonly prefix: string; readonly except: readonly string[] };

/** Destination ports. "any" and all ports from 0 on: includes protocols without ports. */
export interface PolicyPorts {
  readonly protocol: Protocol | "any";
  readonly first: number;
  readonly last: number;
}

export interface PolicyRule {
  /** None: all peers. */
  readonly peers: readonly PolicyPeer[];
  /** Empty: all. */
  readonly ports: readonly PolicyPorts[];
}

export interface PolicyRecord {
  /** Unique in its network. */
  readonly name: string;
  readonly createdAt: string;
  /** The sandboxes that it closes. */
  readonly subject: Selector;
  /** Who can connect to them. Absent: this policy doesn't limit it. */
  readonly ingress?: readonly PolicyRule[];
  /** What they can connect to. Absent: this policy doesn't limit it. */
  readonly egress?: readonly PolicyRule[];
}

const keysIn = ({ labels = {}, expressions = [] }: Selector): string[] => [...Object.keys(labels), ...expressions.map(({ key }) => key)];

const selectorsOf = (policies: readonly PolicyRecord[]): Selector[] =>
  policies.flatMap(({ subject, ingress = [], egress = [] }) => [
    subject,
    ...[...ingress, ...egress].flatMap(({ peers }) => peers.flatMap((peer) => (peer.kind === "sandboxes" ? peer.selector : []))),
  ]);

/** The keys of the sandbox labels that the policies use. */
export const labelKeys = (policies: readonly PolicyRecord[]): string[] => [...new Set(selectorsOf(policies).flatMap(keysIn))].sort();

/** Those of them for which a policy can select sandboxes that lack the label. */
export const negatedKeys = (policies: readonly PolicyRecord[]): string[] =>
  selectorsOf(policies).flatMap(({ expressions = [] }) =>
    expressions.flatMap(({ key, operator }) => (operator === "NotIn" || operator === "DoesNotExist" ? key : [])),
  );
