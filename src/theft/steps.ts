// What Weft has replaced after a theft, and what it is waiting for. A step only counts as done if the cluster's rows show that.
import type { ClusterAuthority, NodeView } from "../cluster/admin.ts";
import type { DoorRows } from "../cluster/door-rows.ts";
import { zonesIn } from "../doors/certificates/dns-zones.ts";
import { renew } from "../doors/certificates/requests.ts";
import { Certificates } from "../doors/certificates/rows.ts";
import { heldStolen, stolenIn } from "../doors/certificates/stolen.ts";
import { clusterHosts, issuerOf } from "../doors/cluster/hosts.ts";
import type { TheftRecord } from "./record.ts";

export interface Step {
  readonly kind: "cluster-ca" | "acme-account" | "private-ca" | "certificates";
  /** blocked: it can't continue without the user, or before a later attempt. */
  readonly state: "replaced" | "waiting" | "blocked";
  readonly text: string;
  /** What it is waiting for. */
  readonly details: readonly string[];
}

export interface StepFacts {
  readonly record: TheftRecord;
  readonly rows: DoorRows;
  readonly authority: ClusterAuthority;
  readonly nodes: readonly NodeView[];
  /** The names of the cluster's domains. */
  readonly used: ReadonlySet<string>;
  /** Why the ACME account's key couldn't be changed. Null: nothing has failed. */
  readonly accountError: string | null;
}

const RATE_LIMITS = "Each order counts against the CA's rate limits, and Weft waits if the CA says so";

function authorityStep({ record, authority }: StepFacts): Step {
  const text = "the cluster's CA, the hosts' certificates, the gossip keys and all join tokens";
  if (record.authority !== undefined) return { kind: "cluster-ca", state: "replaced", text, details: [] };
  const isBlocked = authority.waiting.some(({ node, state }) => state !== "ready" || node.authority === undefined);
  const details = authority.waiting.map(({ node, state, remedy }) => `host ${node.name} (${state}): ${remedy}`);
  return { kind: "cluster-ca", state: isBlocked ? "blocked" : "waiting", text, details };
}

function accountStep({ record, rows, accountError }: StepFacts): Step[] {
  const text = "the key of the ACME account";
  if (record.account === "none" || new Certificates(rows).publicPart("account") === null) return [];
  if (record.account === "changed") return [{ kind: "acme-account", state: "replaced", text, details: [] }];
  // The user's list says that the old account may still work.
  if (record.account === "abandoned") return [];
  if (accountError === null) return [{ kind: "acme-account", state: "waiting", text, details: [] }];
  return [{ kind: "acme-account", state: "blocked", text, details: [`the CA didn't change it: ${accountError}`] }];
}

function rootStep({ record, rows }: StepFacts): Step[] {
  const hasRoot = record.domains?.hasNewRoot ?? new Certificates(rows).publicPart("authority") !== null;
  if (!hasRoot) return [];
  return [{ kind: "private-ca", state: record.domains ? "replaced" : "waiting", text: "the CA for private names", details: [] }];
}

function certificatesStep({ record, rows, nodes, used }: StepFacts): Step[] {
  const certificates = new Certificates(rows);
  const count = record.domains?.certificates ?? certificates.held.filter(({ source }) => source !== "own").length;
  if (count === 0) return [];
  const text = count === 1 ? "the key of 1 domain's certificate" : `the keys of ${count} domains' certificates`;
  if (record.domains === undefined) return [{ kind: "certificates", state: "waiting", text, details: [] }];
  const left = heldStolen(certificates, stolenIn(rows)).filter(({ source }) => source !== "own");
  if (left.length === 0) return [{ kind: "certificates", state: "replaced", text, details: [] }];

  const hasIssuer = issuerOf(clusterHosts(nodes, nodes.find(({ isSelf }) => isSelf)?.node.caddy)) !== undefined;
  const possible = new Set(renew(certificates, null, used, zonesIn(rows)).names);
  const problemOf = (name: string): string | null => {
    if (!hasIssuer) return "no manager with Caddy is up: see `weft domain ls`";
    return possible.has(name) ? certificates.orderOf(name).problem : "a wildcard needs a DNS provider: see `weft domain dns set --help`";
  };
  const isBlocked = left.every(({ id }) => problemOf(id) !== null);
  const details = left.map(({ id }) => `${id}: ${problemOf(id) ?? "ordered"}`);
  const isOfCa = left.some(({ source }) => source !== "private");
  return [
    { kind: "certificates", state: isBlocked ? "blocked" : "waiting", text, details: [...details, ...(isOfCa ? [RATE_LIMITS] : [])] },
  ];
}

/** Returns the steps in their order, without those for which the cluster has nothing. */
export const stepsOf = (facts: StepFacts): Step[] => [
  authorityStep(facts),
  ...accountStep(facts),
  ...rootStep(facts),
  ...certificatesStep(facts),
];
