// The hosts of the cluster: changes by administrators, what hosts publish about themselves, and their removal with everything they have.

import { isDeepStrictEqual } from "node:util";
import { forbidden, notFound, unavailable, WeftError } from "../../base/errors.ts";
import { formatPrefix, tryParsePrefix } from "../../net/prefix.ts";
import type { Holder } from "../../trust/credentials.ts";
import { mayDeploy, withDeploy } from "../deploy.ts";
import { refusePortableManager } from "../portable-hosts.ts";
import type { HostFacts, NodeUpdate } from "../protocol.ts";
import type { RandomBytes } from "../random-id.ts";
import {
  absentGuard,
  CLUSTER_KEY,
  DOOR_REPORT_MAX,
  EXPOSED_RING_GUARD,
  GOSSIP_KEYS,
  type InUse,
  inUseKey,
  joiningGuard,
  type NodeDrain,
  type NodeId,
  type NodeRow,
  nodeKey,
  REMOVED_PREFIX,
  RING_KEY,
  readRemoved,
  serviceKey,
} from "../rows.ts";
import { canCall } from "../sites.ts";
import { acceptable, acceptableLocation, isWord, namesIn } from "../texts.ts";
import { refuseRoaming } from "./admission.ts";
import { losesPlaces } from "./deploy-rule.ts";
import { othersAt, ownAddresses, settled } from "./holders.ts";
import type { Ledger } from "./ledger.ts";
import { turned } from "./ring.ts";

/** The error for all requests of a host that was removed. */
export const notMember = (): WeftError =>
  new WeftError(
    "PERMISSION_DENIED",
    "this host was removed from the cluster: run `weft cluster leave` on it, and join again with a new token",
  );

/** Reports whether a manager has no trace of the host that got this error. */
export const isUnknownHost = (error: unknown): boolean =>
  error instanceof WeftError && error.code === "UNAVAILABLE" && error.facts.missing === "object";

/** The error for a host that this store doesn't know. The host keeps its networks, because the store may come from a backup. */
const unknownHost = (): WeftError =>
  unavailable(
    "the manager doesn't know this host, because the manager was restored from an older backup: run `weft cluster leave --force` here and join again, or restore a newer backup",
    { missing: "object" },
  );

/** Older removals are forgotten. Such a host isn't let in either, but keeps its networks. */
const REMOVED_MAX = 1000;

/** Older starts of copies are forgotten. */
const COPIES_MAX = 1000;

/** Only this many of a host's subnets count. A container server may have hundreds. */
const ATTACHED_MAX = 64;

const ISO_TIME = /^\d{4}-\d\d-\d\dT[\d:.]{8,12}Z$/;

export class Nodes {
  readonly #ledger: Ledger;

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
  }

  /** The host that this certificate belongs to. Null: it isn't a member, or the certificate is no longer valid. */
  byFingerprint(fingerprint: string): NodeRow | null {
    return this.#ledger.replica.nodeByFingerprint(fingerprint) ?? null;
  }

  /**
   * The host that has this key. Its certificate may have been issued by a manager that was lost with its last changes, so no row has the
   * fingerprint. `holder`: the identity in a certificate of the cluster whose key the host has proven; null: it has none.
   */
  byKey(holder: Holder | null): NodeRow | null {
    const node = this.#ledger.replica.nodes.get(holder?.node ?? "");
    return node !== undefined && node.publicKey === holder?.publicKey ? node : null;
  }

  /** Throws PERMISSION_DENIED if the host was removed. */
  member(id: NodeId): NodeRow {
    const node = this.#ledger.replica.nodes.get(id);
    if (node === undefined) throw this.refusal(id);
    return node;
  }

  /** Why a host without a row is refused. `who`: its id, or the fingerprint of its certificate. */
  refusal(who: string): WeftError {
    const isRemoved = this.#ledger
      .withPrefix(REMOVED_PREFIX)
      .some(([key, value]) => key === REMOVED_PREFIX + who || readRemoved(value).fingerprints.includes(who));
    return isRemoved ? notMember() : unknownHost();
  }

  async update(id: NodeId, { availability, labelsAdd = {}, labelsRemove = [], role, deploy }: NodeUpdate): Promise<NodeRow> {
    return await this.#ledger.change(() => {
      const before = this.#known(id);
      if (role === "manager" && before.role !== "manager") {
        refusePortableManager({ ...before, role }, this.#ledger.replica.nodes.values());
        this.#refuseUnreachable(before);
      }
      const kept = Object.entries(before.labels).filter(([name]) => !labelsRemove.includes(name));
      const labels = Object.fromEntries([...kept, ...Object.entries(labelsAdd)]);
      const { drain, ...rest } = before;
      const isSame = availability === undefined || availability === before.availability;
      const asked = {
        ...(isSame ? before : rest),
        ...{ labels, availability: availability ?? before.availability, role: role ?? before.role },
      };
      const after = this.#permitted(before, asked, deploy);
      const checks = after.role === "worker" ? this.#otherManagers(before, "can't become a worker") : [];
      return { checks: [nodeKey(id), ...checks], puts: changed(before, after), deletes: [], result: after };
    });
  }

  /** Changes the row of a member. */
  async #edit(id: NodeId, edit: (before: NodeRow) => NodeRow): Promise<void> {
    await this.#ledger.change(() => {
      const before = this.member(id);
      return { checks: [nodeKey(id)], puts: changed(before, edit(before)), deletes: [], result: undefined };
    });
  }

  async reportDrain(id: NodeId, { state, members, open, services }: NodeDrain): Promise<void> {
    const drain = { state, members, open, services: namesIn(services) };
    await this.#edit(id, (before) => (before.availability === "drain" ? { ...before, drain } : before));
  }

  async reportInUse(id: NodeId, { subnets, ports, addresses }: InUse): Promise<void> {
    const row = { node: id, subnets, ports, addresses };
    await this.#ledger.change(() => {
      this.member(id);
      const isSame = isDeepStrictEqual(this.#ledger.valueOf(inUseKey(id)), row);
      return { checks: [nodeKey(id)], puts: isSame ? [] : [[inUseKey(id), row] as const], deletes: [], result: undefined };
    });
  }

  /** Remembers, even across a restart of the managers, that the daemon with this start runs on a copy of the host's state directory. */
  async addCopy(id: NodeId, start: string): Promise<void> {
    const added = isWord(start) ? [start] : [];
    await this.#edit(id, (before) => ({ ...before, copies: [...(before.copies ?? []), ...added].slice(-COPIES_MAX) }));
  }

  /**
   * Stores what the host reports about itself when it starts to follow. It can't get another host's name. It gets another host's address
   * only if it is `proven` that it answers there. Returns the addresses that have to be proven. `certificate`: the fingerprint of the one
   * that it follows with.
   */
  async describe(
    id: NodeId,
    said: HostFacts,
    proven: readonly string[] = [],
    certificate: string | null = null,
  ): Promise<readonly string[]> {
    const current = ownAddresses(said.addresses);
    return await this.#ledger.change(() => {
      const before = this.member(id);
      const facts = acceptable(said, before);
      const { replica } = this.#ledger;
      const others = othersAt(replica, current, id);
      const name = replica.nodesWith("name", facts.name).some((node) => node.id !== id) ? before.name : facts.name;
      const { addresses, disputed, losers } = settled(before, current, facts, others, proven);
      const isKnown = certificate === null || before.fingerprints.includes(certificate);
      const fingerprints = isKnown ? before.fingerprints : [...before.fingerprints, certificate];
      const after = { ...withAbilities(before, facts), name, addresses, fingerprints };
      // No host may get the name or the address at the same time, whether it is joining or being changed.
      const isMoved = name !== before.name || !isDeepStrictEqual(addresses, before.addresses) || losers.length > 0;
      const compared = isMoved ? [CLUSTER_KEY, ...Array.from(replica.nodes.keys(), nodeKey)] : [];
      const joining = joiningGuard(id);
      return {
        checks: [nodeKey(id), ...compared],
        puts: [...changed(before, after), ...losers.map((node): [string, NodeRow] => [nodeKey(node.id), node])],
        deletes: this.#ledger.has(joining) ? [joining] : [],
        result: disputed,
      };
    });
  }

  /** Stores the fingerprint of a new certificate next to those that the host uses now. All others become invalid. */
  async certify(id: NodeId, present: readonly string[], added: string): Promise<void> {
    await this.#edit(id, (before) => {
      // The host's own information may be wrong, and mustn't lock it out.
      const named = before.fingerprints.filter((one) => present.includes(one));
      const kept = named.length > 0 ? named : before.fingerprints;
      return { ...before, fingerprints: [...kept, added] };
    });
  }

  /** Removes the host's rows, and replaces all gossip keys, because the host knows them. */
  async remove(id: NodeId, now: string, randomBytes: RandomBytes): Promise<NodeRow> {
    const { replica } = this.#ledger;
    const removed = await this.#ledger.change(() => {
      const node = this.#known(id);
      const { checks, deletes } = this.#removal(node);
      const ring = turned(replica.ring, GOSSIP_KEYS, now, randomBytes);
      const forgotten = this.#ledger
        .withPrefix(REMOVED_PREFIX)
        .sort(([, a], [, b]) => (readRemoved(a).at < readRemoved(b).at ? 1 : -1))
        .slice(REMOVED_MAX - 1);
      return {
        checks: [RING_KEY, ...checks],
        puts: [
          [RING_KEY, ring],
          [REMOVED_PREFIX + id, { fingerprints: [...node.fingerprints], at: now }],
        ],
        deletes: [...deletes, ...forgotten.map(([key]) => key)],
        result: node,
      };
    });
    await this.removeOrphans();
    return removed;
  }

  /**
   * Removes a short-lived host, and keeps no record of it. Its certificate is void all the same, because only those in rows count. Returns
   * null if it is gone already, or if `isDue` no longer holds.
   */
  async forget(id: NodeId, isDue: () => boolean): Promise<NodeRow | null> {
    const { replica } = this.#ledger;
    const removed = await this.#ledger.change<NodeRow | null>(() => {
      const node = replica.nodes.get(id);
      if (!node?.isShortLived || !isDue()) return { checks: [], puts: [], deletes: [], result: null };
      const { checks, deletes } = this.#removal(node);
      return { checks: [RING_KEY, ...checks], puts: [[EXPOSED_RING_GUARD, replica.ring?.position ?? 0]], deletes, result: node };
    });
    await this.removeOrphans();
    return removed;
  }

  #removal(node: NodeRow): { readonly checks: string[]; readonly deletes: string[] } {
    const { id } = node;
    return {
      checks: this.#otherManagers(node, "can't be removed; `weft cluster leave --force` there ends the cluster"),
      deletes: [nodeKey(id), joiningGuard(id), absentGuard(id), ...this.#ledger.ownedBy(id)].filter((key) => this.#ledger.has(key)),
    };
  }

  /** Removes rows that were in flight when their host was removed. No more can follow, because each of them checks the host's row. */
  async removeOrphans(): Promise<void> {
    await this.#ledger.change(() => {
      const { nodes, services, unreadable } = this.#ledger.replica;
      // An owner whose row can't be read still uses its addresses.
      const exists = (id: string): boolean =>
        nodes.has(id) || services.has(id) || unreadable.has(nodeKey(id)) || unreadable.has(serviceKey(id));
      const gone = [...this.#ledger.owners()].filter((id) => !exists(id));
      return { checks: [], puts: [], deletes: gone.flatMap((id) => [...this.#ledger.ownedBy(id)]), result: undefined };
    });
  }

  /** A host that stops being a manager or a front door keeps the permission to deploy if a site needs it there. */
  #permitted(before: NodeRow, after: NodeRow, deploy: boolean | undefined): NodeRow {
    const set = (node: NodeRow, isOn: boolean): NodeRow => ({ ...node, labels: withDeploy(node.labels, isOn) });
    const hasDuties = (node: NodeRow): boolean => mayDeploy(set(node, false));
    if (deploy === false && hasDuties(after)) {
      const [what, flag] = after.role === "manager" ? ["a manager", "--role worker"] : ["a front door", "--door off"];
      throw forbidden(`host ${after.name} is ${what}, and these may always deploy: add ${flag}`);
    }
    if (deploy !== undefined) return set(after, deploy);
    return hasDuties(before) && !mayDeploy(after) && losesPlaces(this.#ledger.replica, after) ? set(after, true) : after;
  }

  /** A manager must accept connections from the first site and from all other managers. */
  #refuseUnreachable(node: NodeRow): void {
    const managers = [...this.#ledger.replica.managers.values()];
    if (node.public !== undefined || (!node.isRoaming && managers.every((manager) => canCall(manager, node)))) return;
    throw refuseRoaming(node.name, node.clusterPort, "run `weft doctor` there, which tests them. Then repeat this command");
  }

  #known(id: NodeId): NodeRow {
    const node = this.#ledger.replica.nodes.get(id);
    if (node === undefined) throw notFound(`host ${id} not found in the cluster: list all hosts with \`weft node ls\``);
    return node;
  }

  /** Returns the keys of the other managers. Throws if the host is the only one. */
  #otherManagers(node: NodeRow, what: string): string[] {
    if (node.role !== "manager") return [];
    const others = [...this.#ledger.replica.nodes.values()].filter(({ id, role }) => role === "manager" && id !== node.id);
    if (others.length === 0) throw forbidden(`host ${node.name} is the last manager of the cluster, and ${what}`);
    return others.map(({ id }) => nodeKey(id));
  }
}

const changed = (before: NodeRow, after: NodeRow): [string, NodeRow][] =>
  isDeepStrictEqual(before, after) ? [] : [[nodeKey(after.id), after]];

/** The host's row with its current version and abilities, and with its ports and its link. */
function withAbilities(before: NodeRow, facts: HostFacts): NodeRow {
  const { authority, features, relays, caddy, lacksDisk, encryptionReports, public: outside, site, isRemote, ...known } = before;
  const { vxlanPort, clusterPort, version, attached = [], mtuBytes = 0, replacedAt = "" } = facts;
  const subnets = attached.flatMap((text) => tryParsePrefix(text) ?? []).slice(0, ATTACHED_MAX);
  return {
    ...{ ...known, vxlanPort, clusterPort, version },
    ...(mtuBytes > 0 ? { attached: subnets.map(formatPrefix), mtuBytes } : {}), // a host that is starting doesn't know its link yet
    ...(facts.authority ? { authority: facts.authority } : {}),
    ...(facts.features?.length ? { features: [...facts.features] } : {}),
    ...acceptableLocation(facts.location),
    ...(facts.relays ? { relays: true } : {}),
    ...(facts.doorReport && facts.doorReport.length <= DOOR_REPORT_MAX ? { doorReport: facts.doorReport } : {}),
    ...(Object.keys(facts.encryptionReports ?? {}).length > 0 ? { encryptionReports: facts.encryptionReports! } : {}),
    ...(facts.lacksDisk ? { lacksDisk: true } : {}),
    ...(facts.mayBeAbsent ? { mayBeAbsent: true } : {}),
    ...(replacedAt > (before.replacedAt ?? "") && ISO_TIME.test(replacedAt) ? { replacedAt } : {}),
    ...(facts.caddy && isWord(facts.caddy) ? { caddy: facts.caddy } : {}),
  };
}
