// The cluster's authority, as administrators see it: which one it is, and what its replacement is waiting for.
import { forbidden } from "../base/errors.ts";
import { fingerprint } from "../trust/authority.ts";
import type { ClusterAuthority, NodeState, NodeView } from "./admin.ts";
import { hostsOfFormer } from "./manager/authorities.ts";
import type { Agent } from "./member/agent.ts";
import { whyNoManager } from "./operators.ts";
import type { ClusterRow } from "./rows.ts";
import { servingNode } from "./status.ts";

const ALIVE: readonly NodeState[] = ["ready", "suspect"];

/** What the administrator has to do for the host to get a certificate from the new authority. */
function remedyFor({ node: { name, authority }, state }: NodeView): string {
  if (!ALIVE.includes(state)) return `start it, or if it is gone for good, remove it with \`weft node rm --force ${name}\``;
  return authority === undefined ? "install this host's version of Weft there" : "wait: it renews its certificate within a minute";
}

/** `nodes`: all hosts, as this host sees them. */
export function authorityOf({ replica, authorities }: Agent, nodes: readonly NodeView[]): ClusterAuthority {
  const waiting = new Set(hostsOfFormer(replica).map(({ id }) => id));
  return {
    certificate: authorities.at(-1)!,
    fingerprint: fingerprint(authorities.at(-1)!),
    former: authorities.slice(0, -1).map(fingerprint),
    waiting: nodes.filter(({ node }) => waiting.has(node.id)).map((view) => ({ ...view, remedy: remedyFor(view) })),
  };
}

/** What an administrator should know after letting another manager serve the cluster. */
export function authorityWarnings(before: ClusterRow | null, after: ClusterRow | null): string[] {
  if (before?.authorities.at(-1) === after?.authorities.at(-1)) return [];
  return [
    "this host didn't receive the key of the cluster's new authority, so the old authority is in force again: repeat `weft cluster ca --rotate`",
  ];
}

/** Returns what else the administrator has to do. */
export async function replaceAuthority(agent: Agent): Promise<readonly string[]> {
  const { replica, manager } = agent;
  const place = replica.cluster?.store;
  const reason = whyNoManager(agent);
  if (reason !== null) throw forbidden(`the cluster's authority can only be replaced on the leader, and ${reason}`);
  if (place !== undefined) {
    const back = place.managed === undefined ? "https://..." : "managed-etcd";
    throw forbidden(
      `the cluster state is in etcd, where the authority's key seals secrets: run \`weft cluster store move file\` first, then \`weft cluster ca --rotate\` on the same host, and \`weft cluster store move ${back}\` once all hosts have new certificates`,
    );
  }
  if (manager === null) {
    throw forbidden(
      `this host doesn't serve the cluster: run the command on ${servingNode(agent)?.name ?? "the leader that `weft node ls` shows"}`,
    );
  }
  const hadTokens = replica.tokens.size > 0;
  await agent.replaceAuthority();
  // Live hosts need less than a second.
  await agent.known(({ cluster }) => cluster?.authorities.length === 1);
  return [
    ...(hadTokens ? ["all join tokens are now invalid: create a new one with `weft cluster token worker`"] : []),
    "older backups can no longer restore this cluster, because hosts will reject their key: create a new one with `weft cluster store backup`",
  ];
}
