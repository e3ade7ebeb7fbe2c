// What Weft has replaced after a theft, and what it is waiting for. A step only counts as done if the cluster's rows show that.
import type { ClusterAuthority, NodeView } from "../cluster/admin.ts";
import type { DoorRows } from "../cluster/door-rows.ts";
import { zonesIn } from "../doors/certificates/dns-zones.ts";
import { renew } from "../doors/certificates/requests.ts";
import { Certificates, earlierIn, isFromAcme } from "../doors/certificates/rows.ts";
import { heldStolen, stolenIn } from "../doors/certificates/stolen.ts";
import { clusterHosts, issuerOf } from "../doors/cluster/hosts.ts";
import { whyNoReport } from "../previous-release/doors.ts";
import type { TheftRecord } from "./record.ts";
import { unrevoked } from "./revocation.ts";

export interface Step {
  readonly kind: "cluster-ca" | "acme-account" | "private-ca" | "certificates" | "revocation";
  /** replaced: it is done. blocked: it can't continue without the user, or before a later attempt. */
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
  /** The same for the last revocation. */
  readonly revocationError: string | null;
  readonly nowMs: number;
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

/** Says why the host may still show an old certificate. */
function hostProblem(view: NodeView): { readonly detail: string; readonly isBlocked: boolean } {
  const { name } = view.node;
  const whyNot = whyNoReport(view.node);
  if (whyNot !== null) return { detail: whyNot, isBlocked: true };
  if (view.state === "ready") return { detail: `host ${name} may still show one: see \`weft domain ls\` there`, isBlocked: false };
  return { detail: `host ${name} (${view.state}) may still show one: start it, or run \`weft node rm --force ${name}\``, isBlocked: true };
}

const oldOnes = (count: number): string => (count === 1 ? "1 old certificate" : `${count} old certificates`);

/** `isOrdering`: whether replacements are on their way. What the CA refuses to revoke isn't counted, and is in the user's list. */
function revocationStep({ record, rows, nodes, revocationError, nowMs }: StepFacts, isOrdering: boolean): Step[] {
  const kind = "revocation";
  const certificates = new Certificates(rows);
  if (record.domains === undefined) {
    const valid = [...certificates.held, ...earlierIn(rows)].filter((one) => isFromAcme(one) && Date.parse(one.notAfter) > nowMs);
    return valid.length === 0 ? [] : [{ kind, state: "waiting", text: oldOnes(valid.length), details: [] }];
  }
  const stolen = stolenIn(rows);
  const unreplaced = heldStolen(certificates, stolen).filter(isFromAcme);
  const left = unrevoked(rows, nodes, nowMs);
  if (unreplaced.length + left.length === 0) {
    const revoked = stolen.certificates.filter(({ revokedAt = "" }) => revokedAt >= record.beganAt);
    return revoked.length === 0 ? [] : [{ kind, state: "replaced", text: oldOnes(revoked.length), details: [] }];
  }
  const problems = [...new Set(left.flatMap(({ hosts }) => hosts))].map(hostProblem);
  if (left.some(({ hosts }) => hosts.length === 0)) {
    const detail = revocationError === null ? "asking the CA" : `Weft keeps asking the CA, which has failed: ${revocationError}`;
    problems.push({ detail, isBlocked: revocationError !== null });
  }
  const isWaiting = (unreplaced.length > 0 && isOrdering) || problems.some(({ isBlocked }) => !isBlocked);
  const details = problems.toSorted((a, b) => Number(b.isBlocked) - Number(a.isBlocked)).map(({ detail }) => detail);
  return [{ kind, state: isWaiting ? "waiting" : "blocked", text: oldOnes(unreplaced.length + left.length), details }];
}

/** Returns the steps in their order, without those for which the cluster has nothing. */
export function stepsOf(facts: StepFacts): Step[] {
  const certificates = certificatesStep(facts);
  const revocation = revocationStep(facts, certificates[0]?.state === "waiting");
  return [authorityStep(facts), ...accountStep(facts), ...rootStep(facts), ...certificates, ...revocation];
}
