// Audit mode: with the label `weft.audit`, a container's own allowlists refuse nothing, and Weft records what they would refuse.
//
// Its record has them in `audit`, so all code treats it as a container without lists. Only the engine's rules, the resolver and the
// explanations ask for `asEnforced`. The lists of networks and policies stay in force.
import { invalidArgument } from "../base/errors.ts";
import { remedy, say } from "../base/phrase.ts";
import type { SandboxRecord } from "../records/records.ts";

export type OwnLists = Pick<SandboxRecord, "egress" | "ingress" | "audit">;

export const AUDIT_LABEL = "weft.audit";

/** Reads the label's value. An empty one is often a variable that isn't set. Throws INVALID_ARGUMENT. */
export function isAudit(text = ""): boolean {
  if (/^(true|false|)$/i.test(text)) return text.toLowerCase() === "true";
  throw invalidArgument(say`invalid ${AUDIT_LABEL} ${JSON.stringify(text)}: ${remedy`write true or false`}`);
}

/** The sandbox as it would be without the label. */
export const asEnforced = <T extends OwnLists>(sandbox: T): T => (sandbox.audit === undefined ? sandbox : { ...sandbox.audit, ...sandbox });

/** How views name an audited list beside a connection. */
export const auditedBy = (direction: string, isListed: boolean): string =>
  `weft.${direction}${isListed ? ", which" : " would refuse it, but"} isn't enforced`;
