// Keeps one engine's tables as requested: sends differences, sends everything again after a trap, and audits. It does one thing at a time,
// in the order of the calls.
//
// `want` is what was last requested and applied. Normally the engine has exactly that, and the cost depends only on the size of the change.
// Otherwise `have` is what the engine has instead: after a failed change, after a trap (the engine is then empty), or if memory was
// corrupted, which an audit detects. Then the two are compared completely. Each engine has a generation. A worker refuses rows for another
// generation, so a change that arrives after a trap is computed again instead of being half lost.
//
// If a change fails, the poller gets back the descriptors that it released. Those that it doesn't accept are offered again with each change
// and audit.
import { exhausted, unavailable, WeftError } from "../../base/errors.ts";
import { SerialQueue } from "../../base/serial-queue.ts";
import type { AuditReport } from "../datapath-api.ts";
import { REFUSED_FULL } from "../engine.ts";
import type { KeyMaterial } from "../key-material.ts";
import type { PortHandover } from "../messages.ts";
import { packRows, type Row } from "../tables/row.ts";
import { applyPatch, applyRow, callName, callsFor, difference, type Image, type Patch, patchBetween, remedyFor } from "./image.ts";
import type { IndexTables } from "./indexes.ts";
import { hasImage, type Requester, readTables } from "./read-back.ts";

/** A table call that traps the engine each time must not occupy the control plane forever. */
const ATTEMPTS = 4;

/** What the poller and the cipher get together with the rows. */
export interface Descriptors {
  /** Indexes of ports whose descriptors the poller releases. */
  readonly release: readonly number[];
  readonly attach: readonly PortHandover[];
  /** Keys of security associations that the patch sets for the first time. */
  readonly keys?: readonly AssociationKey[];
}

export interface AssociationKey {
  /** The association's index. */
  readonly slot: number;
  readonly algorithm: number;
  readonly key: KeyMaterial;
}

const NO_DESCRIPTORS: Descriptors = { release: [], attach: [] };
const NO_PATCH: Patch = new Map();

export class TableSync {
  readonly #client: Requester;
  readonly #indexes: IndexTables;
  readonly #allKeys: () => readonly AssociationKey[];
  readonly #want: Image = new Map();
  /** Null: the engine has what was requested. */
  #have: Image | null = null;
  /** The engine was replaced after the keys were sent. */
  #keysDue = false;
  #generation = 1;
  /** Ports that a failed change released and that the poller hasn't accepted back. */
  readonly #unreturned = new Map<number, PortHandover>();
  readonly #queue = new SerialQueue();

  /** For a worker with a new engine, whose tables are empty. */
  constructor(client: Requester, indexes: IndexTables, allKeys: () => readonly AssociationKey[] = () => []) {
    this.#client = client;
    this.#indexes = indexes;
    this.#allKeys = allKeys;
  }

  /** Applies the patch. If the engine refuses, restores its tables and rejects. */
  apply(patch: Patch, descriptors: Descriptors = NO_DESCRIPTORS): Promise<void> {
    return this.#queue.run(() => this.#change(patch, descriptors));
  }

  /** The patch that undoes this one. */
  inverseOf(patch: Patch): Patch {
    return new Map([...patch.keys()].map((key) => [key, this.#want.get(key) ?? null]));
  }

  /** As `apply`, for all tables together. */
  become(want: Image, descriptors: Descriptors = NO_DESCRIPTORS): Promise<void> {
    return this.#queue.run(() => this.#change(patchBetween(this.#want, want), descriptors));
  }

  async #change(patch: Patch, descriptors: Descriptors): Promise<void> {
    try {
      await this.#send(patch, descriptors);
      applyPatch(this.#want, patch);
      for (const port of [...descriptors.release, ...descriptors.attach.map(({ port }) => port)]) this.#unreturned.delete(port);
    } catch (error) {
      await this.#send(NO_PATCH, NO_DESCRIPTORS);
      await this.#returnPorts();
      throw error;
    }
    await this.#returnPorts().catch(() => {}); // the worker died after the change; the next worker gets everything
  }

  /** Sends all tables to the engine that replaced a trapped one. Returns how many rows that took. */
  rebuilt(generation: number): Promise<number> {
    return this.#queue.run(() => {
      // A change that was sent before the trap has noticed it already.
      if (generation > this.#generation) this.#startAgain(generation);
      return this.#send(NO_PATCH, NO_DESCRIPTORS);
    });
  }

  #startAgain(generation: number): void {
    this.#generation = generation;
    this.#keysDue = true;
    this.#have = new Map();
  }

  /** The calls after which the engine has the wanted state, with `patch`. */
  #callsFor(patch: Patch): Row[] {
    if (this.#have === null) return callsFor(this.#want, patch);
    const want = new Map(this.#want);
    applyPatch(want, patch);
    return difference(this.#have, want);
  }

  /** Sends what the engine lacks of the wanted state with `patch`, which the caller then adds to `#want`. */
  async #send(patch: Patch, { release, attach, keys: given = [] }: Descriptors): Promise<number> {
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      const rows = this.#callsFor(patch);
      const due = this.#keysDue ? this.#allKeys() : [];
      if (rows.length + release.length + attach.length + due.length > 0) {
        const packed = packRows(rows);
        const keys = [...due, ...given].map(({ slot, algorithm, key }) => ({ slot, algorithm, material: key.copy() }));
        const reply = await this.#client.request({ kind: "apply", generation: this.#generation, rows: packed, keys, release, attach }, [
          packed.buffer,
          ...keys.map(({ material }) => material.buffer),
        ]);
        if (reply.stale) {
          this.#startAgain(reply.generation);
          continue;
        }
        this.#keysDue &&= reply.refused !== 0; // a worker that refuses rows drops all keys that came with them
        if (reply.refused !== 0 || reply.error !== null) {
          this.#have ??= new Map(this.#want);
          for (const row of rows.slice(0, reply.done)) applyRow(this.#have, row);
        }
        if (reply.refused !== 0) throw refusal(rows[reply.done]!, reply.refused);
        if (reply.error !== null) {
          for (const handover of reply.released) this.#unreturned.set(handover.port, handover);
          throw unavailable(`the poller did not accept a port: ${reply.error}`);
        }
      }
      this.#have = null;
      return rows.length;
    }
    throw new WeftError(
      "INTERNAL",
      `the engine trapped ${ATTEMPTS} times while its tables were written; the datapath keeps its previous state`,
    );
  }

  /** Offers released ports to the poller one by one, because it may accept only some of them. */
  async #returnPorts(): Promise<void> {
    for (const [port, handover] of this.#unreturned) {
      const request = { kind: "apply", rows: packRows([]), release: [], attach: [handover] } as const;
      const { stale, generation, error } = await this.#client.request({ ...request, generation: this.#generation });
      if (stale) {
        this.#startAgain(generation);
        await this.#send(NO_PATCH, NO_DESCRIPTORS);
        return await this.#returnPorts();
      }
      if (error === null) this.#unreturned.delete(port);
    }
  }

  /** Reads the engine's tables back and repairs what differs from what was requested. */
  audit(): Promise<AuditReport> {
    return this.#queue.run(async () => {
      await this.#returnPorts();
      if (this.#have === null && !this.#keysDue && (await hasImage(this.#client, this.#indexes, this.#generation, this.#want)))
        return { checked: this.#want.size, mended: 0 };
      const have = await readTables(this.#client, this.#indexes, this.#generation);
      if (have !== null) this.#have = have;
      return { checked: have?.size ?? 0, mended: await this.#send(NO_PATCH, NO_DESCRIPTORS) };
    });
  }
}

function refusal(row: Row, code: number): WeftError {
  const what = `the engine could not ${callName(row)} ${row.slice(1).join(" ")}`;
  if (code === REFUSED_FULL) return exhausted(`${what}: the table is full; ${remedyFor(row)}`);
  return new WeftError("INTERNAL", `${what}: refused with code ${code}`);
}
