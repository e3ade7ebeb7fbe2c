// Saves the flows to VIPs in a file, so connections survive the end of the daemon and a trap of the engine: an answer that the next engine
// couldn't translate would end its connection. The connections of sandboxes with limits are saved the same way, in a separate file, because
// the next engine would drop answers on connections that it doesn't know.
//
//   engine: FLOW_LOG ─ after each batch ─> file ─ when the next engine has its VIPs ─> engine
//
// A record contains addresses instead of indexes of the engine's tables (FLOW_RECORD in wasm/shared/abi.ts), so any engine can use it. The
// file grows by one record for each new flow. When it is large, or a member was removed, the flows that are still open are written to a new
// file, a few in each turn. Otherwise a later service with the same addresses would get a removed service's flows.
//
// The file has to be on an in-memory file system, because its writes delay packets. It isn't synced: it survives the process, but not the
// host.
import { closeSync, existsSync, openSync, readFileSync, renameSync, writeSync } from "node:fs";
import { CONNECTION_RECORD_LENGTH, FLOW_RECORD_LENGTH } from "../../../wasm/shared/abi.ts";
import { ARGUMENTS, ARGUMENTS_LENGTH, CONNECTION_LOG, FLOW_LOG } from "../../../wasm/shared/layout.ts";
import { FLOW_MAX } from "../../../wasm/shared/limits.ts";
import type { EngineExports } from "../engine.ts";
import type { Views } from "../memory.ts";

/** Twice as many flows as the engine can have. */
const RECORDS_MAX = 2 * FLOW_MAX;
const BYTES_PER_CALL = ARGUMENTS_LENGTH - (ARGUMENTS_LENGTH % FLOW_RECORD_LENGTH);

/** What is saved, and the engine's calls for it. */
interface SavedKind {
  /** Where the engine writes records of new flows. */
  readonly log: number;
  logged(engine: EngineExports): number;
  saved(engine: EngineExports): void;
  dump(engine: EngineExports, bucket: number): number;
  cursor(engine: EngineExports): number;
  restore(engine: EngineExports, count: number): void;
}

export const FLOWS: SavedKind = {
  log: FLOW_LOG,
  logged: (engine) => engine.flowsLogged(),
  saved: (engine) => engine.flowsSaved(),
  dump: (engine, bucket) => engine.flowDump(bucket),
  cursor: (engine) => engine.flowCursor(),
  restore: (engine, count) => engine.flowRestore(count),
};

export const CONNECTIONS: SavedKind = {
  log: CONNECTION_LOG,
  logged: (engine) => engine.connectionsLogged(),
  saved: (engine) => engine.connectionsSaved(),
  dump: (engine, bucket) => engine.connectionDump(bucket),
  cursor: (engine) => engine.connectionCursor(),
  restore: (engine, count) => engine.connectionRestore(count),
};

if (CONNECTION_RECORD_LENGTH !== FLOW_RECORD_LENGTH) throw new Error("records of flows and of connections need one length");

export class ShardFlows {
  readonly #path: string | null;
  readonly #kind: SavedKind;
  #file: FlowFile | null = null;
  /** The new file that is being written, and the bucket where to continue. */
  #compacted: FlowFile | null = null;
  #bucket = 0;
  /** Whether members were removed since the new file was started. */
  #outdated = false;
  /** Whether the file has flows that the engine doesn't have. */
  #due = true;

  readonly #recordsMax: number;

  /** `path` null: flows aren't saved. `recordsMax`: how large the file can grow. */
  constructor(path: string | null, recordsMax = RECORDS_MAX, kind = FLOWS) {
    this.#path = path;
    this.#kind = kind;
    this.#recordsMax = recordsMax;
  }

  /** The engine was replaced, and has no flows. */
  lost(): void {
    this.#due = true;
  }

  /** Gives the engine the saved flows, once it has the entries that they belong to. */
  restore(engine: EngineExports, views: Pick<Views, "argumentBytes">): void {
    if (!this.#due || this.#path === null) return;
    this.#due = false;
    this.#give(engine, views, readSaved(this.#path));
  }

  /** Gives the engine flows whose start it hasn't seen, and saves them with all others. */
  adopt(engine: EngineExports, views: Pick<Views, "argumentBytes">, records: Uint8Array): void {
    this.#give(engine, views, records);
    if (this.#path !== null) this.#renew(this.#path);
  }

  #give(engine: EngineExports, views: Pick<Views, "argumentBytes">, saved: Uint8Array): void {
    for (let from = 0; from < saved.length; from += BYTES_PER_CALL) {
      const part = saved.subarray(from, from + BYTES_PER_CALL);
      views.argumentBytes.set(part);
      this.#kind.restore(engine, Math.floor(part.length / FLOW_RECORD_LENGTH));
    }
  }

  /** Saves the flows that started in the last batch. */
  save(engine: EngineExports, { bytes }: Pick<Views, "bytes">): void {
    const count = this.#kind.logged(engine);
    if (count === 0) return;
    this.#kind.saved(engine);
    if (this.#path === null) return;
    this.#file ??= new FlowFile(this.#path, "a");
    for (const file of [this.#file, this.#compacted]) file?.append(bytes, this.#kind.log, count);
    if (this.#compacted === null && this.#file.records > this.#recordsMax) this.#beginCompaction(this.#path);
  }

  /** Removes flows from the file that the engine forgot with their members. */
  forget(): void {
    if (this.#path !== null && !this.#due && existsSync(this.#path)) this.#renew(this.#path);
  }

  #renew(path: string): void {
    if (this.#compacted === null) this.#beginCompaction(path);
    else this.#outdated = true;
  }

  #beginCompaction(path: string): void {
    this.#compacted = new FlowFile(`${path}.new`, "w");
    this.#bucket = 0;
    this.#outdated = false;
  }

  /** Writes some of the open flows to the new file, if there is one. */
  compact(engine: EngineExports, { bytes }: Pick<Views, "bytes">): void {
    const compacted = this.#compacted;
    if (compacted === null) return;
    compacted.append(bytes, ARGUMENTS, this.#kind.dump(engine, this.#bucket));
    this.#bucket = this.#kind.cursor(engine) >>> 0;
    if (this.#bucket !== 0) return;
    // Windows can't replace a file that is open.
    this.#file?.close();
    compacted.replace(this.#path!);
    this.#file = compacted;
    this.#compacted = null;
    if (this.#outdated) this.#beginCompaction(this.#path!);
  }

  close(): void {
    this.#file?.close();
    this.#compacted?.close();
  }
}

function readSaved(path: string): Uint8Array {
  try {
    return readFileSync(path);
  } catch {
    return new Uint8Array(); // there were no flows
  }
}

/** Never fails: without the file, flows continue as long as this process runs. */
class FlowFile {
  records = 0;
  readonly #path: string;
  readonly #fd: number | null;

  constructor(path: string, flags: "a" | "w") {
    this.#path = path;
    this.#fd = attempt(() => openSync(path, flags, 0o600));
  }

  append(bytes: Uint8Array, from: number, count: number): void {
    const fd = this.#fd;
    if (fd !== null) attempt(() => writeSync(fd, bytes, from, count * FLOW_RECORD_LENGTH));
    this.records += count;
  }

  replace(path: string): void {
    attempt(() => renameSync(this.#path, path));
  }

  close(): void {
    if (this.#fd !== null) closeSync(this.#fd);
  }
}

function attempt<T>(step: () => T): T | null {
  try {
    return step();
  } catch {
    return null;
  }
}
