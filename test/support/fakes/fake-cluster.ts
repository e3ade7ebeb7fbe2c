// The cluster's fake for tests of the API and the CLI. It keeps hosts and tokens in memory, talks to no other host, and refuses what the
// API and the CLI have to report. The test sets how other hosts are seen.

import { createHash } from "node:crypto";
import { forbidden, notFound } from "../../../src/base/errors.ts";
import {
  type CalledHost,
  type ClusterAdmin,
  type ClusterAuthority,
  type ClusterStatus,
  type ClusterStoreStatus,
  type NodeView,
  notInCluster,
  type TokenRequest,
} from "../../../src/cluster/admin.ts";
import { withDeploy } from "../../../src/cluster/deploy.ts";
import type { NodeUpdate } from "../../../src/cluster/protocol.ts";
import type { NodeRole, TokenRow } from "../../../src/cluster/rows.ts";
import type { Progress } from "../../../src/theft/replacement.ts";

const CREATED_AT = "2026-01-02T03:04:05.000Z";
const idOf = (text: string): string => createHash("sha256").update(text).digest("hex").slice(0, 32);

export const SECRET = "WEFT-1-ABCDEFGHIJKLMNOPQRSTUVWXYZ234567ABCDEFGHIJKLMNOPQRST-NNSWK3DMN5XXO33SNRSA";

const ALONE: ClusterStatus = {
  ...{ state: "alone", clusterId: "", nodeId: "", role: "", nodes: 0, managers: 0, follows: "", revision: 0, currentAt: "" },
  ...{ warnings: [], notes: [], managerAddresses: [] },
};

export class FakeCluster implements ClusterAdmin {
  /** What `status` returns, except for the numbers of hosts. */
  shown: ClusterStatus = ALONE;
  store: ClusterStoreStatus = {
    ...{ node: "node-a", etcd: null, id: "1-7f0c", revision: 7, serves: true, trouble: "", members: [] },
  };
  signer: ClusterAuthority = { certificate: "-----BEGIN CERTIFICATE-----\n", fingerprint: "7f0c", former: [], waiting: [] };
  readonly views = new Map<string, NodeView>();
  readonly tokenRows = new Map<string, TokenRow>();
  /** The last requests, as they arrived. */
  readonly requests: unknown[] = [];
  /** The error for the next call that makes a change. */
  failNext: unknown;
  others: string[] = [];
  relayMbit = 0;
  /** Warnings from `leave` and `updateNode`. */
  warned: string[] = [];

  async init(request: Parameters<ClusterAdmin["init"]>[0]): Promise<string> {
    this.#arrive({ init: request });
    this.#enter("manager", "");
    return (await this.createToken({ role: "worker", ttlS: 86_400, uses: null })).token;
  }

  async testPorts(): Promise<void> {
    this.requests.push("testPorts");
  }

  otherAddresses(): readonly string[] {
    return this.others;
  }

  async join(request: Parameters<ClusterAdmin["join"]>[0]): ReturnType<ClusterAdmin["join"]> {
    this.#arrive({ join: request });
    this.#enter("worker", "db-1");
    this.add("db-1", { role: "manager" });
    return { warnings: this.warned, notes: [] };
  }

  async leave(force: boolean): Promise<readonly string[]> {
    this.#arrive({ leave: force });
    this.#member();
    this.shown = ALONE;
    this.views.clear();
    this.tokenRows.clear();
    return this.warned;
  }

  hasOriginal = false;

  async recover(force: boolean): Promise<readonly string[]> {
    this.#arrive({ recover: force });
    this.#member();
    return this.warned;
  }

  async storeStatus(): Promise<ClusterStoreStatus> {
    this.#member();
    return this.store;
  }

  async backup(): Promise<{ document: Buffer; warnings: readonly string[] }> {
    this.#member();
    return { document: Buffer.from('{"kind":"weft-cluster-backup"}'), warnings: this.warned };
  }

  async restore(request: Parameters<ClusterAdmin["restore"]>[0]): ReturnType<ClusterAdmin["restore"]> {
    this.#arrive({ restore: { ...request, document: request.document.toString() } });
    if (this.shown.state === "alone") this.#enter("manager", "");
    return { networks: ["shop", "later"], services: [], warnings: this.warned };
  }

  async moveStore(place: Parameters<ClusterAdmin["moveStore"]>[0]): Promise<readonly string[]> {
    this.#arrive({ moveStore: place });
    this.#member();
    return this.warned;
  }

  authority(): ClusterAuthority {
    this.#member();
    return this.signer;
  }

  async replaceAuthority(): Promise<readonly string[]> {
    this.#arrive("replaceAuthority");
    this.#member();
    this.signer = { ...this.signer, fingerprint: "9b1e", former: [this.signer.fingerprint] };
    return this.warned;
  }

  /** What `replaceSecrets` yields. */
  progress: readonly Progress[] = [];

  async *replaceSecrets(): AsyncGenerator<Progress> {
    this.#arrive("replaceSecrets");
    this.#member();
    yield* this.progress;
  }

  status(): ClusterStatus {
    const views = [...this.views.values()];
    return { ...this.shown, nodes: views.length, managers: views.filter(({ node }) => node.role === "manager").length };
  }

  async createToken(request: TokenRequest): Promise<{ token: string; row: TokenRow }> {
    this.#arrive({ createToken: request });
    this.#member();
    const row: TokenRow = {
      id: idOf(`token ${this.tokenRows.size}`).slice(0, 12),
      role: request.role,
      hash: idOf("secret"),
      createdAt: CREATED_AT,
      expiresAt: request.ttlS === null ? null : new Date(Date.parse(CREATED_AT) + request.ttlS * 1000).toISOString(),
      usesLeft: request.uses,
      ...(request.deploy && { deploy: true }),
    };
    this.tokenRows.set(row.id, row);
    return { token: SECRET, row };
  }

  async tokens(): Promise<readonly TokenRow[]> {
    this.#member();
    return [...this.tokenRows.values()];
  }

  async removeToken(reference: string): Promise<TokenRow> {
    this.#arrive({ removeToken: reference });
    const row = this.tokenRows.get(reference);
    if (row === undefined) throw notFound(`token ${reference} not found; \`weft cluster token ls\` lists all`);
    this.tokenRows.delete(row.id);
    return row;
  }

  nodes(): readonly NodeView[] {
    this.#member();
    return [...this.views.values()].sort((a, b) => (a.node.name < b.node.name ? -1 : 1));
  }

  async countedNodes(): Promise<readonly NodeView[]> {
    return this.nodes();
  }

  calledHosts(): readonly CalledHost[] {
    this.#member();
    if (this.shown.role !== "manager") throw forbidden("what other hosts do is shown on managers only");
    const identity = () => ({ authority: "", certificate: "", key: "" });
    return this.nodes().map(({ node: { id, name }, isSelf }) => ({ id, name, isSelf, place: null, isAway: false, identity }));
  }

  async updateNode(id: string, update: NodeUpdate): ReturnType<ClusterAdmin["updateNode"]> {
    this.#arrive({ updateNode: id, ...update });
    const view = this.views.get(id)!;
    const { role = view.node.role, availability = view.node.availability, labelsAdd = {}, labelsRemove = [] } = update;
    const kept = Object.entries({ ...view.node.labels, ...labelsAdd }).filter(([name]) => !labelsRemove.includes(name));
    const labels = update.deploy === undefined ? Object.fromEntries(kept) : withDeploy(Object.fromEntries(kept), update.deploy);
    const node = { ...view, node: { ...view.node, role, availability, labels } };
    this.views.set(id, node);
    return { node, warnings: [], ofCluster: this.warned };
  }

  async removeNode(id: string, force: boolean): Promise<NodeView> {
    this.#arrive({ removeNode: id, force });
    const view = this.views.get(id)!;
    if (view.state !== "down" && !force)
      throw forbidden(`node ${view.node.name} is running: run \`weft cluster leave\` there, or remove it with --force`);
    this.views.delete(id);
    return view;
  }

  /** Adds another host. */
  add(name: string, { role = "worker", ...seen }: Partial<NodeView> & { readonly role?: NodeRole } = {}): NodeView {
    const number = this.views.size + 1;
    const view: NodeView = {
      node: {
        ...{
          id: idOf(name),
          number,
          name,
          role,
          availability: "active",
          labels: {},
          addresses: [`192.0.2.${number}`, `2001:db8::${number}`],
        },
        ...{ vxlanPort: 4789, clusterPort: 7946, fingerprints: [], publicKey: "", exchangeKey: "", version: "0.1.0", joinedAt: CREATED_AT },
      },
      ...{ state: "ready", stateSince: CREATED_AT, roundTripMs: 0.25, isSelf: false, serves: false, endpoints: 2, warnings: [] },
      path: { kind: "direct", roundTripMs: 0.25 },
      ...seen,
    };
    this.views.set(view.node.id, view);
    return view;
  }

  #enter(role: NodeRole, follows: string): void {
    const self = this.add("node-a", { role, isSelf: true, serves: role === "manager", roundTripMs: null, path: null });
    this.shown = {
      ...{ state: "following", clusterId: idOf("cluster"), nodeId: self.node.id, role, nodes: 0, managers: 0, follows, revision: 7 },
      ...{ currentAt: CREATED_AT, warnings: [], notes: [], managerAddresses: ["192.0.2.1:7946", "[2001:db8::1]:7946"] },
    };
  }

  #member(): void {
    if (this.shown.state === "alone") throw notInCluster();
  }

  #arrive(request: unknown): void {
    this.requests.push(request);
    const failure = this.failNext;
    this.failNext = undefined;
    if (failure !== undefined) throw failure;
  }
}
