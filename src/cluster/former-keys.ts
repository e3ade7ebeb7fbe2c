// What an administrator is told when a host loses its right to secrets. It may have kept copies, and docs/theft.md has the remedy.
import type { NodeRow } from "./rows.ts";

const REPLACE =
  "If you don't trust it, removing it isn't enough: also run `weft cluster ca --rotate --stolen` on the leader, which lists what only you can replace";

/** For a manager that was demoted or removed. */
export const formerManagerWarning = ({ name }: Pick<NodeRow, "name">): string =>
  `host ${name} had the cluster's CA key, with which it can pose as a manager and read the keys of all domains. ${REPLACE}`;

/** For a worker that was removed, or whose front door was turned off. */
export const formerDoorWarning = ({ name }: Pick<NodeRow, "name">): string =>
  `host ${name} had the private keys of the domains' certificates. ${REPLACE}`;
