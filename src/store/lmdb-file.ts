// The LMDB file, and everything that accesses its disk. All of it is synchronous, and runs in a separate thread (lmdb-worker.ts), because a
// slow or broken disk may block it for any length of time.
//
// Writes that LMDB can't finish must be avoided: a failed write runs through code of LMDB that leaks memory and may corrupt the process's.
// So known causes are checked before each write. After a failure, a small file next to the store is written and synced first, until that
// works again. On a full disk, changes go into the file's reserve (lmdb-reserve.ts). On a read-only file system, the store can be read, and
// is reopened for writing when that becomes possible.
import { accessSync, closeSync, constants, existsSync, fsyncSync, openSync, rmSync, type Stats, statSync, writeSync } from "node:fs";
import { dirname } from "node:path";
import { open, type RootDatabase } from "lmdb";
import { orNull, unavailable, WeftError } from "../base/errors.ts";
import type { Phrase } from "../base/phrase.ts";
import { freeBytes } from "../base/reserve.ts";
import { restrictToOwner } from "../system/folders.ts";
import { deleteCopy, FILE_MODE, keepCopy, replacesSecret } from "./lmdb-copy.ts";
import { corrupt, hostFailure, lmdbFailure } from "./lmdb-failures.ts";
import { migrateTexts, type PendingMigration } from "./lmdb-migration.ts";
import { LMDB_OPTIONS } from "./lmdb-probe.ts";
import { decode, encode, HEADER_KEY, revisionOf } from "./lmdb-record.ts";
import { refill, reservedBytes, tryReserve } from "./lmdb-reserve.ts";
import { FIRST_FORMAT, FORMAT } from "./migrations/index.ts";
import type { CommitResult, DamagedEntry, Entry, Json, Survey, Transaction } from "./store.ts";

/** With less free space than this on the disk and in the reserve, only deletions are accepted. They may need some space themselves. */
const SPARE_BYTES = 256 * 1024;

/** After this many failures in a row, although the small file could be written, LMDB isn't used for REST_MS. */
const FAILURES_MAX = 8;
const REST_MS = 60_000;

/** A transaction whose values are JSON texts. Passing objects between threads would take several times as long. */
export interface TextTransaction extends Omit<Transaction, "puts"> {
  readonly puts: readonly { readonly key: string; readonly json: string }[];
}

export interface Outcome {
  readonly result: CommitResult;
  /** Keys of existing entries that the transaction has deleted. */
  readonly deleted: readonly string[];
}

const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? "";

export interface SurveySince {
  readonly keys: readonly string[];
  readonly survey: Survey;
}

export interface FileOptions {
  /** The initial size of the map, which can grow. */
  readonly mapBytes?: number;
  /** Another process writes the file, and this one only reads it. */
  readonly isShared?: boolean;
}

export class LmdbFile {
  readonly #path: string;
  readonly #mapBytes: number | undefined;
  #db: RootDatabase<string, string>;
  #isReadOnly = false;
  /** Identifies the file that was opened. */
  #file: Pick<Stats, "dev" | "ino">;
  #revision = 0;
  /** Null: the file has today's format. */
  #migration: PendingMigration | null = null;
  /** Why nothing can be written; null if writes are possible, as far as is known. */
  #lastError: WeftError | null = null;
  /** Whether the disk was full at the last check. */
  isFull = false;
  #failures = 0;
  #restsUntilMs = 0;

  /** Throws the errors of openLmdbStore. */
  constructor(path: string, { mapBytes, isShared = false }: FileOptions = {}) {
    this.#path = path;
    this.#mapBytes = mapBytes;
    this.#db = isShared ? open<string, string>({ path, ...LMDB_OPTIONS, readOnly: true }) : this.#open();
    this.#file = statSync(path);
    try {
      this.#readHeader();
    } catch (error) {
      void this.#db.close();
      throw error;
    }
  }

  get revision(): number {
    return this.#revision;
  }

  /** Whether the file still has an earlier format. */
  get isOutdated(): boolean {
    return this.#migration !== null;
  }

  /** Why changes can't be stored; null if they can. */
  get lastError(): Phrase | null {
    return this.#lastError?.phrase ?? null;
  }

  #open(): RootDatabase<string, string> {
    const options = { path: this.#path, ...LMDB_OPTIONS, ...(this.#mapBytes === undefined ? {} : { mapSize: this.#mapBytes }) };
    try {
      if (existsSync(this.#path)) accessSync(this.#path, constants.W_OK);
      else closeSync(openSync(this.#path, "a", FILE_MODE));
      const db = open<string, string>(options);
      // LMDB creates its files with permissions from the umask.
      for (const file of [this.#path, `${this.#path}-lock`]) restrictToOwner(file);
      this.#isReadOnly = false;
      return db;
    } catch (error) {
      const failure = lmdbFailure(this.#path, "open", error);
      if (codeOf(error) !== "EROFS" || !existsSync(this.#path) || statSync(this.#path).size === 0) throw failure;
      this.#lastError = lmdbFailure(this.#path, "write", error);
    }
    try {
      this.#isReadOnly = true;
      return open<string, string>({ ...options, readOnly: true });
    } catch (error) {
      throw lmdbFailure(this.#path, "open", error);
    }
  }

  #readHeader(): void {
    const header = this.get(HEADER_KEY);
    if (header === null) {
      if (this.#db.getKeysCount({ limit: 1 }) > 0) throw corrupt(this.#path, "it has records but no header");
      try {
        this.#db.transactionSync(() => this.#writeHeader());
      } catch (error) {
        throw lmdbFailure(this.#path, "write", error);
      }
      return;
    }
    const version = (header.value as { version?: unknown } | null)?.version;
    if (typeof version !== "number" || version < FIRST_FORMAT || version > FORMAT) {
      throw unavailable(
        `the store ${this.#path} has format version ${JSON.stringify(version)}, but this version of Weft only reads up to ${FORMAT}: install the version that wrote it. To go back from that, run its \`weft daemon --rollback\` first`,
      );
    }
    this.#revision = header.revision;
    if (version < FORMAT) this.#migration = migrateTexts(new Map(this.#texts("")), version, header.revision);
  }

  #text(key: string): string | undefined {
    return this.#migration === null ? this.#db.get(key) : this.#migration.texts.get(key);
  }

  *#texts(prefix: string): Generator<[key: string, text: string]> {
    if (this.#migration !== null) return yield* [...this.#migration.texts].filter(([key]) => key.startsWith(prefix));
    for (const { key, value } of this.#db.getRange(prefix === "" ? {} : { start: prefix })) {
      if (!key.startsWith(prefix)) break;
      if (key !== HEADER_KEY) yield [key, value];
    }
  }

  get(key: string): Entry | null {
    let text: string | undefined;
    try {
      text = this.#text(key);
    } catch (error) {
      throw lmdbFailure(this.#path, "read", error);
    }
    if (text === undefined) return null;
    const record = decode(text);
    if (record === null) throw corrupt(this.#path, `the record ${key} is damaged`);
    return { key, ...record };
  }

  survey(prefix: string): Survey {
    const entries: Entry[] = [];
    const damaged: DamagedEntry[] = [];
    for (const [key, text] of this.#texts(prefix)) {
      const record = decode(text);
      if (record === null) damaged.push({ key, text });
      else entries.push({ key, ...record });
    }
    return { entries, damaged };
  }

  /** Returns all entries written after a revision, and the keys of all readable entries. */
  surveySince(revision: number): SurveySince {
    const { entries, damaged } = this.survey("");
    const keys = entries.map(({ key }) => key);
    return { keys, survey: { entries: entries.filter((entry) => entry.revision > revision), damaged } };
  }

  /** Writes all transactions in a single LMDB transaction. A conflict affects only its own transaction; a failed write throws for all. */
  commit(transactions: readonly TextTransaction[]): Outcome[] {
    const before = this.#revision;
    const migration = this.#migration;
    const migrated = migration?.changed.map((key) => ({ key, json: migration.texts.get(key) ?? "" })) ?? [];
    const written = [...migrated, ...transactions.flatMap(({ puts }) => puts)];
    // Pages may be half empty.
    this.#requireDisk(written.reduce((sum, { key, json }) => sum + 2 * (key.length + json.length), 0));
    try {
      if (migration !== null) keepCopy(this.#path, this.#usedBytes());
      const outcomes = this.#db.transactionSync(() => {
        if (migration !== null) this.#storeMigration(migration);
        const done = transactions.map((transaction) => this.#apply(transaction));
        if (this.#revision !== before) this.#writeHeader();
        return done;
      });
      this.#migration = null;
      this.#failures = 0;
      this.#refill();
      return outcomes;
    } catch (error) {
      this.#revision = before;
      this.#lastError = error instanceof WeftError ? error : lmdbFailure(this.#path, "write", error);
      if (++this.#failures >= FAILURES_MAX) this.#restsUntilMs = performance.now() + REST_MS;
      throw this.#lastError;
    }
  }

  /** Updates `lastError`. */
  check(): void {
    try {
      this.#requireDisk(0);
      this.#refill();
    } catch {
      // `lastError` contains the reason
    }
  }

  /** Throws if a write that adds so many bytes is known to fail, and stores the reason in `lastError`. */
  #requireDisk(bytes: number): void {
    try {
      if (this.#lastError !== null && performance.now() < this.#restsUntilMs) throw this.#lastError;
      this.#checkPlace();
      accessSync(this.#path, constants.W_OK);
      this.isFull = freeBytes(dirname(this.#path)) < SPARE_BYTES;
      if (this.isFull && reservedBytes(this.#path, this.#usedBytes()) >= SPARE_BYTES + bytes) tryReserve(this.#path);
      else if (this.isFull && bytes > 0) throw hostFailure(this.#path, "write", "ENOSPC", "no space left on device");
      else if (this.#lastError !== null) this.#tryDisk();
      if (this.#isReadOnly) this.#reopen();
      this.#lastError = null;
    } catch (error) {
      this.#lastError = error instanceof WeftError ? error : lmdbFailure(this.#path, "write", error);
      throw this.#lastError;
    }
  }

  #tryDisk(): void {
    const path = `${this.#path}-try`;
    const fd = openSync(path, "w", FILE_MODE);
    try {
      writeSync(fd, Buffer.alloc(4096));
      fsyncSync(fd);
    } finally {
      closeSync(fd);
      rmSync(path, { force: true });
    }
  }

  #reopen(): void {
    void this.#db.close();
    this.#db = this.#open();
    if (this.#isReadOnly) throw this.#lastError ?? hostFailure(this.#path, "write", "EROFS", "read-only file system");
  }

  /** Call this within an LMDB transaction. */
  #storeMigration({ changed, texts }: PendingMigration): void {
    for (const key of changed) {
      const text = texts.get(key);
      if (text === undefined) this.#db.removeSync(key);
      else this.#db.putSync(key, text);
    }
    this.#writeHeader();
  }

  /** Call this within an LMDB transaction. */
  #apply({ checks = [], deletes = [], puts }: TextTransaction): Outcome {
    for (const check of checks) {
      if (revisionOf(this.#db.get(check.key)) !== check.revision) return { result: { committed: false, conflict: check.key }, deleted: [] };
    }
    if (this.#replacesSecret({ deletes, puts })) deleteCopy(this.#path);
    const revision = this.#revision + 1;
    const deleted = deletes.filter((key) => this.#db.removeSync(key));
    for (const { key, json } of puts) this.#db.putSync(key, encode(revision, json));
    if (deleted.length + puts.length > 0) this.#revision = revision;
    return { result: { committed: true, revision: this.#revision }, deleted };
  }

  #replacesSecret({ deletes = [], puts }: TextTransaction): boolean {
    const stored = (key: string): Json | undefined => decode(this.#db.get(key) ?? "")?.value;
    if (deletes.some((key) => replacesSecret(stored, key, () => undefined))) return true;
    return puts.some(({ key, json }) => replacesSecret(stored, key, () => JSON.parse(json) as Json));
  }

  #writeHeader(): void {
    this.#db.putSync(HEADER_KEY, encode(this.#revision, JSON.stringify({ version: FORMAT })));
  }

  /** Throws if the file was deleted or moved away. It could still be written, but the next daemon wouldn't find it. */
  #checkPlace(): void {
    const there = statSync(this.#path, { throwIfNoEntry: false });
    if (there !== undefined && there.ino === this.#file.ino && there.dev === this.#file.dev) return;
    throw hostFailure(this.#path, "write", "ENOENT", there === undefined ? "the file is gone" : "another file is in its place");
  }

  #usedBytes(): number {
    const { lastPageNumber, pageSize } = this.#db.getStats() as { lastPageNumber: number; pageSize: number };
    return (lastPageNumber + 1) * pageSize;
  }

  /** The next check reports a disk that fails. */
  #refill(): void {
    orNull(() => refill(this.#path, this.#usedBytes()));
  }

  close(): Promise<void> {
    return this.#db.close();
  }
}
