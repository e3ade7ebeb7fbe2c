// The streams of changes to the hosts. All of them read from the ledger, each from the revision that it has sent, so a slow one costs no
// memory: it gets several commits in one batch, or all rows if it falls far behind.
//
// A stream sleeps until a change concerns its host (concerns.ts), or a heartbeat is due.

import { onAbort } from "../../base/waiting.ts";
import type { Id } from "../../records/records.ts";
import { type Batch, BEAT_MS, type FollowRequest, newsMs } from "../protocol.ts";
import { type NodeId, type NodeRow, networkIn, RING_KEY } from "../rows.ts";
import { concernedBy } from "./concerns.ts";
import type { Changed } from "./journal.ts";
import type { Ledger } from "./ledger.ts";
import { isEndpoint, type Part, Parts } from "./parts.ts";
import { Stream, type Time } from "./stream.ts";

/** In a quiet cluster, a change is sent immediately. Changes that follow it within this time are sent together. */
const GATHER_MS = 20;
/** Changes of endpoints wait longer if they concern many hosts, so that a large deployment needs few batches. */
const gatherMs = (hosts: number): number => Math.max(GATHER_MS, Math.min(1000, 25 * (hosts - 10)));

/** What has changed since a revision. */
interface Since {
  /** Null: unknown. */
  readonly changes: readonly Changed[] | null;
  /** The networks whose endpoints have changed. */
  readonly networks: readonly Id[];
  /** By the networks among these that a stream gets. Streams that need the same rows share them, and so their encoding. */
  readonly batches: Map<string, Batch>;
}

/** Stands for the network of streams that get all endpoints. */
const ALL = "";

export class Followers {
  readonly #ledger: Ledger;
  readonly #time: Time;
  readonly #parts: Parts;
  readonly #streams = new Set<Stream>();
  readonly #managers = new Set<Stream>();
  readonly #byHost = new Map<NodeId, Set<Stream>>();
  readonly #byNetwork = new Map<Id, Set<Stream>>();
  /** For the current revision, by the earlier one. Null: for copies that have nothing. */
  readonly #since = new Map<number | null, Since>();

  constructor(ledger: Ledger, time: Time) {
    this.#ledger = ledger;
    this.#time = time;
    this.#parts = new Parts(ledger);
    ledger.onCommit((changes) => this.#committed(changes));
  }

  #committed(changes: readonly Changed[]): void {
    this.#since.clear();
    const { hosts, networks, isUrgent, isPublished, isAwaited, isNews } = concernedBy(changes, this.#ledger.replica);
    const { size } = this.#streams;
    const own = [...hosts].flatMap((host) => [...(this.#byHost.get(host) ?? [])]);
    for (const stream of isUrgent ? this.#streams : [...this.#managers, ...own]) stream.hurry(0, GATHER_MS);
    const groups = networks.size === 0 ? [] : [...networks, ALL].flatMap((id) => this.#byNetwork.get(id) ?? []);
    for (const streams of isPublished ? [this.#streams] : groups)
      for (const stream of streams) stream.hurry(0, isAwaited ? 0 : gatherMs(streams.size));
    if (isUrgent || !isNews || newsMs(size) >= BEAT_MS) return;
    for (const stream of this.#streams) stream.hurry(newsMs(size), GATHER_MS);
  }

  /**
   * Yields first what the copy lacks. `member` returns the host's row, and throws when the stream must end. The stream ends without an
   * error only when `signal` aborts.
   */
  async *follow(request: FollowRequest, member: () => NodeRow, signal: AbortSignal): AsyncGenerator<Batch, void, undefined> {
    const { id } = member();
    let known = this.#ledger.knownBy(request);
    let { isWhole } = request;
    // A host that has compared them accepts the rows as they are.
    let isSetBack = (request.missing ?? []).length === 0 && this.#ledger.isSetBack(request);
    let had: Part = request.part ? new Set(request.part) : null;
    const stream = new Stream(this.#time, signal, had);
    this.#streams.add(stream);
    list(this.#byHost, [id], stream, true);
    const end = (): void => {
      this.#streams.delete(stream);
      this.#managers.delete(stream);
      list(this.#byHost, [id], stream, false);
      list(this.#byNetwork, had ?? [ALL], stream, false);
    };
    // A reader that has given up may never ask for the next batch.
    const detach = onAbort(signal, end);
    try {
      for (let isFirst = true; !signal.aborted; isFirst = false) {
        const node = member();
        // A host whose role changed has rows that it mustn't keep, or lacks some.
        if (isWhole !== (node.role === "manager")) known = null;
        isWhole = node.role === "manager";
        if (isWhole) this.#managers.add(stream);
        else this.#managers.delete(stream);
        const part = stream.partWith(isWhole || !request.wantsPart ? null : this.#parts.neededBy(node), had);
        const isNewPart = isFirst || part !== had;
        if (isNewPart) {
          list(this.#byNetwork, had ?? [ALL], stream, false);
          list(this.#byNetwork, part ?? [ALL], stream, true);
        }
        const batch = this.#batch(known, isWhole, had, part);
        [known, had] = [batch.revision, part];
        const isEmpty = !isNewPart && !batch.complete && batch.rows.length === 0 && batch.ring === null;
        if (stream.sends(isEmpty)) {
          const more = {
            ...(isSetBack && { isSetBack }),
            ...(request.wantsPart && (isNewPart || batch.complete) && { part: part && [...part] }),
          };
          yield Object.keys(more).length === 0 ? batch : { ...batch, ...more };
          isSetBack = false;
        }
        await stream.sleep();
      }
    } finally {
      detach();
      end();
    }
  }

  /** Lets all streams check immediately whether they can continue. */
  close(): void {
    for (const stream of this.#streams) stream.hurry(0, 0);
  }

  #batch(known: number | null, isManager: boolean, had: Part, part: Part): Batch {
    const ledger = this.#ledger;
    const { changes, networks, batches } = this.#changesSince(known);
    const isShared = isManager ? had === null : part === had && (part === null || changes !== null);
    const key = isManager ? "manager" : part === null ? "all" : networks.filter((id) => part.has(id)).join();
    const shared = isShared ? batches.get(key) : undefined;
    if (shared !== undefined) return shared;
    const ofManager = (): Batch["rows"] => changes?.map(({ key, value }) => ({ key, value })) ?? [...ledger.rows()];
    const ofWorker = (): Pick<Batch, "rows" | "pages"> =>
      changes === null ? this.#parts.all(part) : { rows: this.#parts.difference(changes, had, part) };
    const rows = isManager ? { rows: ofManager() } : ofWorker();
    const ring = changes === null || ledger.revisionOf(RING_KEY) > known! ? ledger.replica.ring : null;
    const batch = { store: ledger.storeId, revision: ledger.revision, complete: changes === null, ...rows, ring };
    if (isShared) batches.set(key, batch);
    return batch;
  }

  #changesSince(known: number | null): Since {
    return this.#since.getOrInsertComputed(known, () => {
      const changes = known === null ? null : this.#ledger.changedSince(known);
      const networks = new Set(changes?.flatMap(({ key }) => (isEndpoint(key) ? networkIn(key) : [])));
      return { changes, networks: [...networks], batches: new Map() };
    });
  }
}

function list(index: Map<string, Set<Stream>>, keys: Iterable<string>, stream: Stream, isListed: boolean): void {
  for (const key of keys) {
    const streams = index.get(key) ?? new Set();
    if (isListed) streams.add(stream);
    else streams.delete(stream);
    if (streams.size === 0) index.delete(key);
    else index.set(key, streams);
  }
}
