// What administrators do with a cluster's hosts and tokens, on any manager. The serving manager stores it, and this host's copy has it when
// the command ends.

import { isDeepStrictEqual } from "node:util";
import { forbidden, notFound } from "../base/errors.ts";
import { fingerprint } from "../trust/authority.ts";
import { formatToken, hashSecret, parseToken } from "../trust/token.ts";
import type { CalledHost, NodeView, TokenRequest, UpdatedNode } from "./admin.ts";
import { DEPLOY_LABEL } from "./deploy.ts";
import { formerManagerWarning } from "./former-keys.ts";
import { whyNoMember } from "./managed-etcd/addresses.ts";
import { validTokens } from "./manager/tokens.ts";
import type { Agent } from "./member/agent.ts";
import { nearFamilyFirst, placesOf } from "./node-places.ts";
import type { ManagerLink, NodeUpdate } from "./protocol.ts";
import type { Replica } from "./replica.ts";
import type { NodeId, NodeRow, TokenRow } from "./rows.ts";
import { isAtOwnAddresses, scopeOf } from "./sites.ts";
import { servingNode } from "./status.ts";

export interface OperatorsOptions {
  /** Throws if this host isn't in a cluster. */
  readonly agent: () => Agent;
  readonly call: <T>(request: (link: ManagerLink) => Promise<T>) => Promise<T>;
  /** Lets another manager serve the cluster instead of this one. */
  readonly handOver: () => Promise<void>;
  readonly nowIso: () => string;
}

/** Why the host can't change things that belong to the whole cluster; null: it can. */
export function whyNoManager(agent: Agent): string | null {
  if (agent.isManager) return null;
  const names = managersOf(agent.replica).map(({ name }) => name);
  return `this host is a worker, so run the command on a manager: ${names.sort().join(" or ")}`;
}

export class Operators {
  readonly #options: OperatorsOptions;

  constructor(options: OperatorsOptions) {
    this.#options = options;
  }

  async createToken(request: TokenRequest): Promise<{ readonly token: string; readonly row: TokenRow }> {
    const agent = this.#requireManager("tokens are created");
    const { secret, row } = await this.#options.call((link) => link.createToken(request));
    await agent.known(({ tokens }) => tokens.has(row.id));
    const certificate = agent.authorities.at(-1)!;
    return { token: formatToken({ authority: Buffer.from(fingerprint(certificate), "hex"), secret }), row };
  }

  async tokens(): Promise<readonly TokenRow[]> {
    return validTokens(this.#requireManager("tokens are listed").replica, this.#options.nowIso());
  }

  async removeToken(reference: string): Promise<TokenRow> {
    const agent = this.#requireManager("tokens are removed");
    const named = /^weft-/i.test(reference.trim()) ? hashSecret(parseToken(reference).secret) : reference;
    const row = await this.#options.call((link) => link.removeToken(named));
    await agent.known(({ tokens }) => !tokens.has(row.id));
    return row;
  }

  async countedNodes(): Promise<readonly NodeView[]> {
    const agent = this.#options.agent();
    const counts = agent.replica.part === null ? null : await agent.askIfConnected((link) => link.countEndpoints());
    return this.nodes().map((view) => (counts === null ? view : { ...view, endpoints: counts[view.node.id] ?? 0 }));
  }

  nodes(): readonly NodeView[] {
    const { replica, liveness } = this.#options.agent();
    const seen = liveness?.seen();
    return [...replica.nodes.values()].sort((a, b) => (a.name < b.name ? -1 : 1)).map((node) => this.#view(node, seen));
  }

  calledHosts(): readonly CalledHost[] {
    const { identity, membership, node: self } = this.#requireManager("what other hosts do is shown");
    const { addresses } = membership.self;
    return this.nodes().map(({ node, isSelf, state }) => {
      const [place = null] = nearFamilyFirst(placesOf(node, self), addresses);
      const { id, name, isShortLived, mayBeAbsent } = node;
      const isAway = ["down", "unreachable", "unknown"].includes(state);
      return { id, name, isSelf, place, isAway, identity, ...(isShortLived && { isShortLived }), ...(mayBeAbsent && { mayBeAbsent }) };
    });
  }

  async updateNode(id: NodeId, update: NodeUpdate): Promise<UpdatedNode> {
    const { replica, manager } = this.#requireManager("hosts are changed");
    const before = replica.nodes.get(id);
    if (update.role === "worker" && id === this.#options.agent().membership.self.id && manager !== null) {
      if (managersOf(replica).length > 1) await this.#options.handOver();
    }
    const row = await this.#options.call((link) => link.updateNode(id, update));
    const agent = this.#options.agent();
    await agent.known(({ nodes }) => isDeepStrictEqual(nodes.get(id), row));
    const hasLabel = (labels: NodeRow["labels"] = {}): boolean => labels[DEPLOY_LABEL] === "on";
    const isKept = hasLabel(row.labels) && !update.deploy && !hasLabel(before?.labels) && !hasLabel(update.labelsAdd);
    const kept = `host ${row.name} may still deploy, because its containers get visitors: to end that, run \`weft node update --deploy off ${row.name}\``;
    const { warnings = [], ofCluster = [] } = before?.role === row.role ? {} : roleAdvice(row, agent.replica);
    return { node: this.#view(row), warnings: [...warnings, ...(isKept ? [kept] : [])], ofCluster };
  }

  async removeNode(id: NodeId, force: boolean): Promise<NodeView> {
    const agent = this.#requireManager("hosts are removed");
    const row = agent.replica.nodes.get(id);
    if (row === undefined) throw notFound(`host ${id} not found: list the cluster's hosts with \`weft node ls\``);
    const view = this.#view(row);
    if (view.isSelf) throw forbidden(`${view.node.name} is this host: use \`weft cluster leave\``);
    if (!force && view.state === "ready")
      throw forbidden(`host ${view.node.name} is running: run \`weft cluster leave\` there, or remove it with --force`);
    if (!force && view.endpoints > 0) {
      throw forbidden(
        `host ${view.node.name} has ${view.endpoints} endpoints on the cluster's networks: if it is gone for good, use --force to remove it and them`,
      );
    }
    await this.#options.call((link) => link.removeNode(id));
    await agent.known(({ nodes }) => !nodes.has(id));
    return view;
  }

  #view(node: NodeRow, all = this.#options.agent().liveness?.seen()): NodeView {
    const seen = all?.get(node.number);
    const self = this.#options.agent().node;
    const isSelf = node.id === this.#options.agent().membership.self.id;
    return {
      node,
      state: isSelf ? "ready" : (seen?.state ?? "unknown"),
      stateSince: seen?.since ?? "",
      roundTripMs: seen?.roundTripMs ?? null,
      path: seen?.path ?? null,
      scope: self === undefined ? null : scopeOf(self, node),
      isElsewhere: !isSelf && !isAtOwnAddresses(node, self),
      isSelf,
      serves: isServing(node, this.#options.agent()),
      endpoints: this.#options.agent().replica.endpointCounts.get(node.id) ?? 0,
      warnings: seen?.warnings ?? [],
    };
  }

  #requireManager(what: string): Agent {
    const agent = this.#options.agent();
    if (agent.isManager) return agent;
    throw forbidden(`${what} only on managers, and ${whyNoManager(agent)}`);
  }
}

export const managersOf = ({ managers }: Replica): NodeRow[] => [...managers.values()];

/** Several managers serve the rows that they share. */
const isServing = ({ id, role }: NodeRow, agent: Agent): boolean =>
  agent.replica.cluster?.store === undefined ? id === servingNode(agent)?.id : role === "manager";

/** What an administrator should know after giving the host this role. */
export const roleWarnings = (node: NodeRow, replica: Replica): string[] => Object.values(roleAdvice(node, replica)).flat();

function roleAdvice(node: NodeRow, replica: Replica): Partial<Omit<UpdatedNode, "node">> {
  const ofHost = (text: string) => ({ warnings: [`host ${node.name} ${text}`] });
  const ofTwo = (text: string) => (replica.managers.size === 2 ? { ofCluster: [text] } : {});
  if (node.role === "worker") return { warnings: [formerManagerWarning(node)] };
  const store = replica.cluster?.store;
  if (store?.managed !== undefined) {
    const shared = whyNoMember(node, managersOf(replica), new Set());
    if (shared !== null) return ofHost(`gets no vote in the cluster's etcd, because ${shared}`);
    return ofTwo(
      "the cluster has two managers, and only one of them stores its state: if that one is lost, run `weft cluster recover` on the other. With three managers, you can lose any one of them",
    );
  }
  if (store !== undefined) {
    const files = [store.authorityFile, store.certificateFile, store.keyFile].join(", ");
    return ofHost(`will serve the cluster as soon as it has the files for etcd: ${files}`);
  }
  return ofTwo(
    "the cluster has two managers: one serves it, the other stands by with a copy. If the first is lost, the other doesn't take over automatically: run `weft cluster recover` on it",
  );
}
