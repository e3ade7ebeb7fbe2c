// The warning about another host that doesn't answer. That host can't report it itself.
import { command, type Diagnostic, diagnostic, remedy, say } from "../../diagnostics/diagnostic.ts";
import type { NodeState } from "../admin.ts";
import type { NodeRow } from "../rows.ts";

/** `managers`: how many the cluster has. Both states have one code, so an accepted warning stays accepted when this daemon restarts. */
export function absenceWarnings({ name, role, mayBeAbsent }: NodeRow, state: NodeState, managers: number): Diagnostic[] {
  if (mayBeAbsent || (state !== "down" && state !== "unknown")) return [];
  const warn = diagnostic("host-down", name);
  const isRemovable = role === "worker" || managers > 1;
  const ifGone = isRemovable ? say`. If it is gone for good, run ${command(`weft node rm --force ${name}`)} on a manager` : "";
  if (state === "down") return [warn`host ${name} doesn't answer: ${remedy`check that it runs Weft, and can reach this host${ifGone}`}`];
  const ifMoved = "If it runs, and the managers have new addresses, set cluster.managers there";
  return [warn`host ${name} is behind NAT, and hasn't contacted this host: ${remedy`start it. ${ifMoved}${ifGone}`}`];
}
