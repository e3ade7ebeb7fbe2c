// How this host leaves its cluster: what prevents that, what it hands over, and what it reports to the managers.

import { type Timers, within } from "../base/clock.ts";
import { forbidden } from "../base/errors.ts";
import type { Agent } from "./member/agent.ts";
import { hostSandboxId, type NodeRow } from "./rows.ts";
import type { ClusterHost } from "./view.ts";

/** The users' sandboxes on the cluster's networks, separated by commas. */
function connectedNames(host: ClusterHost, agent: Agent): string {
  const own = host.ownEndpoints().filter((one) => one.sandbox.id !== hostSandboxId(agent.membership.self.id) && !one.isManaged);
  return [...new Set(own.map(({ sandbox }) => sandbox.name))].sort().join(", ");
}

/** Names the sandboxes that a forced leave disconnects. Call this before it does. */
export function disconnectionWarnings(host: ClusterHost, agent: Agent): string[] {
  const names = connectedNames(host, agent);
  if (names === "") return [];
  return [`these sandboxes have lost the cluster's networks: ${names}. For Compose projects, \`weft status\` has the steps to repair them`];
}

/**
 * Throws if sandboxes or other hosts would lose something, unless `force` is set. Returns whether the cluster ends with this host, its last
 * manager.
 */
export function checkLeaving(host: ClusterHost, agent: Agent, others: readonly NodeRow[], force: boolean): boolean {
  const names = connectedNames(host, agent);
  if (names !== "" && !force) {
    throw forbidden(
      `this host can't leave while sandboxes are on the cluster's networks: ${names}; remove them, or use --force to disconnect them. To keep a Compose project with its data, run \`weft project convert --undo\` in its folder`,
    );
  }
  const isLastManager = agent.isManager && others.every(({ role }) => role !== "manager");
  if (isLastManager && !force) {
    const rest = others.length === 0 ? "" : `, and ${others.length} other host${others.length === 1 ? "" : "s"} will have no manager`;
    throw forbidden(
      `this host is the cluster's last manager: if it leaves, the cluster's networks, addresses and tokens are lost${rest}; use --force to confirm`,
    );
  }
  return isLastManager;
}

/** What another manager has to take over, and what the administrator has to do if none does. */
export type Handover = readonly [what: () => Promise<unknown>, warning: (reason: string) => string];

/** Hands over step by step. With `force`, a failure is a warning. */
export async function handOverAll(steps: readonly Handover[], force: boolean): Promise<string[]> {
  const warnings: string[] = [];
  for (const [what, warning] of steps) {
    await what().catch((error: Error) => {
      if (!force) throw error;
      warnings.push(warning(error.message));
    });
  }
  return warnings;
}

/** How long a short-lived host that stops waits for a manager's answer. */
const FAREWELL_MS = 3000;

/**
 * Takes a short-lived host out of the cluster before it stops. Its own state is about to be deleted, so only the managers matter. If they
 * don't answer, they remove it later. `current` returns the agent, which a handover replaces.
 */
export async function sayFarewell(current: () => Agent, handOver: (agreed: () => void) => Promise<void>, timers: Timers): Promise<void> {
  const { manager, replica, isConnected } = current();
  // The cluster ends with its last manager.
  if (!isConnected || (manager !== null && replica.managers.size < 2)) return;
  const leave = async (): Promise<void> => await current().session?.leave();
  if (manager === null) return void (await within(timers, FAREWELL_MS, leave()));
  // Once a successor has agreed, it isn't silent, and the rest waits for both hosts' disks. Each of those steps has its own limit.
  let work: Promise<void> | undefined;
  const agreement = new Promise<void>((agreed, failed) => {
    work = handOver(agreed).then(leave);
    work.then(agreed, failed);
  });
  if ((await within(timers, FAREWELL_MS, agreement)) !== null) await work;
}

/** Removes the host from the managers' rows, or the rows themselves if the cluster ends. Returns warnings. */
export async function signOff(agent: Agent, isLastManager: boolean, force: boolean): Promise<string[]> {
  const { shared, manager, isRemoved, node, membership, replica } = agent;
  if (isLastManager) {
    if (replica.cluster?.store?.managed !== undefined) return [];
    const deletion: Handover = [
      async () => await shared?.deleteRows(),
      (reason) => `the cluster state is still in etcd (${reason}): delete it there if you no longer need it`,
    ];
    return await handOverAll([deletion], true);
  }
  if (manager !== null || isRemoved) return [];
  const farewell: Handover = [
    () => agent.call((link) => link.leave()),
    (reason) =>
      `cannot notify a manager that this host has left (${reason}): run \`weft node rm --force ${node?.name ?? membership.self.name}\` on a manager`,
  ];
  return await handOverAll([farewell], force);
}
