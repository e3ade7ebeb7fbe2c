// Which clones wait for an administrator even while their original is off: those whose old state would pass for the current one. Both the
// clone (member/clone-check.ts) and the managers apply this, because a clone's rows may be older than its role or its data.
import { alreadyExists, type WeftError } from "../base/errors.ts";
import { command, type Phrase, remedy, say } from "../diagnostics/diagnostic.ts";
import { OWNER_PREFIX, type Owners } from "../projects/data-records.ts";
import type { FollowRequest } from "./protocol.ts";
import type { Replica } from "./replica.ts";
import type { NodeRow } from "./rows.ts";

/** Reports whether the host is a manager or owns data. A row of owners that can't be read may name it. */
export function hasState({ projectRows, unreadable }: Pick<Replica, "projectRows" | "unreadable">, { id, role }: NodeRow): boolean {
  if (role === "manager" || unreadable.keys().some((key) => key.startsWith(OWNER_PREFIX))) return true;
  return projectRows
    .entries()
    .some(([key, row]) => key.startsWith(OWNER_PREFIX) && (row as Owners).services.some((one) => one.owner === id));
}

/** What a machine that waits tells its administrator. `isReplaced`: it is the original, and a clone has replaced it. */
export function waitingClone(name: string, isReplaced: boolean): Phrase {
  const why = isReplaced
    ? `another machine has replaced this one as host ${name}`
    : `this host has a copy of the state directory of host ${name}`;
  const replace = say`to make it ${name}, with the data that it has, shut the other machine down, and run ${command("weft cluster recover --force")} here`;
  const leave = say`To make it a new host, run ${command("weft cluster leave --force")} here, and join with a new token`;
  return say`${why}, so it stays out of the cluster, and its projects' data isn't served: ${remedy`${replace}. ${leave}`}`;
}

/** A manager's refusal of a machine that must wait. Null: it needn't. */
export function whyHeld(replica: Replica, node: NodeRow, { onOtherMachine = false, replacedAt = "" }: FollowRequest): WeftError | null {
  const isHeld = replacedAt < (node.replacedAt ?? "") || (onOtherMachine && hasState(replica, node));
  return isHeld ? alreadyExists(waitingClone(node.name, !onOtherMachine)) : null;
}
