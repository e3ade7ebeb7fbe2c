// The daemon's connection to one running DNS helper: answers the queries that it relays, and sends it sockets and names.
import { closeSync } from "node:fs";
import { finished } from "node:stream/promises";
import type { Native } from "../../ports/native.ts";
import type { Id } from "../../records/records.ts";
import { isBad, isTruncated, NOTHING, parseQuery, RCODE, rcodeOf, TYPE } from "../message.ts";
import type { Zone } from "../zone.ts";
import { Frame, QueryReader, type RelayedQuery, TO_HELPER } from "./frames.ts";
import type { HelperProcess } from "./processes.ts";
import type { HelpedResolver } from "./resolver.ts";
import { closedViewFrame, ownNamesFrame, viewFrame, zoneFrame } from "./snapshot.ts";

/** If no query is answered within this time, the helper is told that the daemon is alive. It waits for 150 ms. */
const ALIVE_MS = 20;
/** A helper that answers none of this many checks is hung. They are counted, and not timed, because the daemon may have hung itself. */
const CHECKS_MAX = 2;
/** A helper that leaves so much unread is hung. */
const UNSENT_BYTES_MAX = 64 * 2 ** 20;
/** The helper can shuffle these, and so repeat them. */
const REPEATED_TYPES: readonly number[] = [TYPE.A, TYPE.AAAA, TYPE.PTR];

/** A resolver, and the last frames that described it. */
interface Known {
  readonly resolver: HelpedResolver;
  view?: Buffer;
  ownNames?: Buffer;
  isLimited?: boolean;
  /** The number of changes when they were sent. */
  changes?: number;
}

export class HelperLink {
  readonly #native: Pick<Native, "sendDescriptors">;
  readonly #process: HelperProcess;
  readonly #known = new Map<number, Known>();
  readonly #zones = new Map<Id, { readonly zone: Zone; readonly frame: Buffer }>();
  #changes = 0;
  /** Whether the helper relies on anything that a change makes invalid. */
  #isRelying = false;
  #alive: NodeJS.Timeout | null = null;
  #unansweredChecks = 0;
  #isClosed = false;

  constructor(native: Pick<Native, "sendDescriptors">, process: HelperProcess) {
    this.#native = native;
    this.#process = process;
    const [reader, { stream, child }] = [new QueryReader(), process];
    stream.on("data", (chunk: Buffer) => {
      this.#unansweredChecks = 0;
      const queries = reader.push(chunk);
      if (queries === null) return void child.kill("SIGKILL");
      this.#alive ??= setTimeout(() => this.#send(new Frame(TO_HELPER.ALIVE).finish()), ALIVE_MS).unref();
      stream.cork();
      for (const query of queries) this.#answer(query);
      stream.uncork();
    });
  }

  #send(frame: Buffer): void {
    const { stream, child } = this.#process;
    if (this.#alive !== null) clearTimeout(this.#alive);
    this.#alive = null;
    if (stream.writableLength > UNSENT_BYTES_MAX) child.kill("SIGKILL");
    else if (stream.writable) stream.write(frame);
  }

  /** Call this from time to time. It kills a helper that hangs, and reports whether it did. */
  killIfHung(): boolean {
    if (this.#unansweredChecks++ === CHECKS_MAX) return this.#process.child.kill("SIGKILL");
    this.#send(new Frame(TO_HELPER.CHECK).finish());
    return false;
  }

  #answer({ key, tag, overTcp, bytes }: RelayedQuery): void {
    const known = this.#known.get(key);
    const [resolver, changes] = [known?.resolver, this.#changes];
    // Snapshots wait for the end of a burst of changes. A name that has resolved must also resolve after a crash.
    if (known !== undefined && known.changes !== changes) this.#describe(key, known);
    const send = (answer: Uint8Array | null, isPrompt: boolean): void => {
      const isRepeatable = answer !== null && changes === this.#changes && rcodeOf(answer) === RCODE.NOERROR && !isTruncated(answer);
      const query = isRepeatable && this.#known.has(key) ? parseQuery(bytes) : null;
      const lifetimeS = query === null || isBad(query) || !REPEATED_TYPES.includes(query.type) ? 0 : resolver!.lifetimeS(query, isPrompt);
      if (lifetimeS > 0) this.#isRelying = true;
      const frame = new Frame(TO_HELPER.ANSWER).number(tag).number(lifetimeS);
      this.#send(frame.raw(answer ?? NOTHING).finish());
    };
    const answer = resolver?.answering.answer(bytes, overTcp) ?? null;
    if (answer instanceof Promise) void answer.then((late) => send(late, false));
    else send(answer, true);
  }

  /** From now on, the helper reads the resolver's datagrams. A helper that doesn't take the sockets is killed. */
  add(key: number, resolver: HelpedResolver): void {
    const { namespacePath, sockets } = resolver;
    const message = Buffer.concat([Buffer.alloc(4), Buffer.from(namespacePath)]);
    message.writeUInt32BE(key);
    this.#known.set(key, { resolver });
    const { child, channel } = this.#process;
    try {
      const fds = [sockets.udp, sockets.tcp, ...(sockets.owner === undefined ? [] : [sockets.owner])];
      if (!child.killed) this.#native.sendDescriptors(channel, message, fds);
    } catch {
      child.kill("SIGKILL");
    }
  }

  allowOutages(seconds: number): void {
    this.#send(new Frame(TO_HELPER.OUTAGE).number(seconds).finish());
  }

  remove(key: number): void {
    if (this.#known.delete(key)) this.#send(new Frame(TO_HELPER.REMOVE).number(key).finish());
  }

  /** Call this with each change of the records, before anybody else learns of it. */
  changed(): void {
    this.#changes++;
    if (this.#isRelying) this.#send(new Frame(TO_HELPER.CHANGED).finish());
    this.#isRelying = false;
  }

  /** Takes the upstream servers from sandboxes that have got an allowlist. It is much quicker than `sendNames`. */
  closeLimited(): void {
    for (const [key, known] of this.#known) {
      if (known.isLimited !== false || !known.resolver.isLimited()) continue;
      known.isLimited = true;
      known.view = this.#update(known.view, closedViewFrame(key));
    }
  }

  #update(sent: Buffer | undefined, frame: Buffer): Buffer {
    if (sent?.equals(frame)) return sent;
    this.#send(frame);
    // A copy, because a small frame is part of a pool of buffers, which it would keep alive.
    return Buffer.from(new Uint8Array(frame).buffer);
  }

  /** Sends one resolver's names, and returns the ids of its zones. */
  #describe(key: number, known: Known): Id[] {
    const outlook = known.resolver.outlook();
    if (outlook === null) return [];
    for (const [id, zone] of outlook.zones) {
      const sent = this.#zones.get(id);
      if (sent?.zone !== zone) this.#zones.set(id, { zone, frame: this.#update(sent?.frame, zoneFrame(id, zone)) });
    }
    known.ownNames = this.#update(known.ownNames, ownNamesFrame(key, outlook));
    known.view = this.#update(known.view, viewFrame(key, outlook));
    known.isLimited = outlook.isLimited;
    known.changes = this.#changes;
    return Array.from(outlook.zones, ([id]) => id);
  }

  /** Sends what has changed since the last time. */
  sendNames(): void {
    const used = new Set<Id>();
    this.#process.stream.cork();
    try {
      for (const [key, known] of this.#known) for (const id of this.#describe(key, known)) used.add(id);
      for (const id of this.#zones.keys()) {
        if (!used.has(id) && this.#zones.delete(id)) this.#send(new Frame(TO_HELPER.DROP_ZONE).text(id).finish());
      }
      this.#send(new Frame(TO_HELPER.CURRENT).finish());
      this.#isRelying = true;
    } finally {
      this.#process.stream.uncork();
    }
  }

  /** Leaves the helper to itself. Resolves when it can read all that was sent. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    const { stream, channel } = this.#process;
    this.#known.clear();
    closeSync(channel);
    await finished(stream.end(), { readable: false }).catch(() => {});
    stream.destroy();
  }
}
