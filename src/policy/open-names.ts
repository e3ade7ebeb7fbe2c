// Which addresses are open to which sandbox because it looked up an allowed name.
//
// Programs keep using an address after its TTL, and some look it up only once. So it stays open for an hour after the last answer, and then
// as long as the name leads there, which Weft checks by asking (name-checks.ts). For Weft's own names, the records decide: a new sandbox
// may get the address of a removed one, so such an address is open only as long as the name leads there.
//
// A file keeps them across a restart of the daemon, because programs that have an address don't ask for the name again. The file is in
// memory, because the sandboxes' programs don't survive a reboot either, and because an answer waits for the write.
import { closeSync, openSync, readFileSync, writeSync } from "node:fs";
import { z } from "zod";
import type { Clock } from "../base/clock.ts";
import { replaceFileSync } from "../base/replace-file.ts";

export const KEPT_MS = 3600_000;
/** For each sandbox. The most recently closed ones are the likeliest to come back. */
const LEFT_MAX = 100;
/** The file is rewritten when it has this many outdated lines, and more of them than current ones. */
const OLD_LINES_MAX = 10_000;

const line = z.object({
  sandbox: z.string(),
  name: z.string(),
  address: z.string(),
  /** Whether this is one of Weft's own names. */
  isLocal: z.boolean(),
  /** Until when the last answer counts, by the host's clock, in milliseconds since 1970. 0: the address is closed. */
  untilMs: z.number(),
  /** When the address was closed because the name led elsewhere. It is opened again if the name returns to it. */
  leftMs: z.number().exactOptional(),
});
export type OpenAddress = Readonly<z.infer<typeof line>>;

/** An address that a name led to. */
export type LookedUp = Pick<OpenAddress, "name" | "address" | "isLocal">;

export const isOpen = ({ untilMs }: OpenAddress): boolean => untilMs !== 0;

const keyOf = ({ name, address }: Pick<LookedUp, "name" | "address">): string => `${name} ${address}`;

export class OpenNames {
  readonly #path: string | null;
  readonly #clock: Pick<Clock, "nowIso">;
  readonly #sandboxes = new Map<string, Map<string, OpenAddress>>();
  /** Null: the next line opens the file. */
  #fd: number | null = null;
  #count = 0;
  #lines = 0;

  /** `path` null: they are lost when the process ends. */
  constructor(path: string | null, clock: Pick<Clock, "nowIso">) {
    this.#path = path;
    this.#clock = clock;
    for (const one of path === null ? [] : readLines(path)) this.#put(one);
    this.#rewrite();
  }

  get nowMs(): number {
    return Date.parse(this.#clock.nowIso());
  }

  /** The least recently looked up come first. */
  of(sandbox: string): OpenAddress[] {
    return this.#known(sandbox).filter(isOpen);
  }

  /** The address, if it is open because of this name. */
  find(sandbox: string, name: string, address: string): OpenAddress | undefined {
    const one = this.#sandboxes.get(sandbox)?.get(keyOf({ name, address }));
    return one !== undefined && isOpen(one) ? one : undefined;
  }

  /** The addresses of a name outside, including those that are closed because it led elsewhere. */
  ofName(sandbox: string, name: string): OpenAddress[] {
    return this.#known(sandbox).filter((one) => one.name === name && !one.isLocal);
  }

  #known(sandbox: string): OpenAddress[] {
    return [...(this.#sandboxes.get(sandbox)?.values() ?? [])];
  }

  /** Notes open addresses, or keeps them open for longer. */
  open(sandbox: string, looked: readonly LookedUp[]): void {
    const known = this.#sandboxes.get(sandbox);
    const untilMs = this.nowMs + KEPT_MS;
    // Not for every question: a busy program asks for each connection.
    const isFresh = (before: OpenAddress | undefined, isLocal: boolean): boolean =>
      before !== undefined && before.isLocal === isLocal && before.untilMs > untilMs - KEPT_MS / 10;
    const due: OpenAddress[] = [];
    for (const { name, address, isLocal } of looked) {
      const before = known?.get(keyOf({ name, address }));
      if (isFresh(before, isLocal)) this.#put(before!);
      else due.push({ sandbox, name, address, isLocal, untilMs });
    }
    this.#write(due);
  }

  forget(sandbox: string): void {
    this.close(this.#known(sandbox));
  }

  /** Addresses that Weft's own names no longer lead to. */
  ended(leadsThere: (open: OpenAddress) => boolean): OpenAddress[] {
    return this.#all().filter((one) => one.isLocal && !leadsThere(one));
  }

  /** Addresses that other servers have given, as far as they match. */
  outside(matches: (open: OpenAddress) => boolean): OpenAddress[] {
    return this.#all().filter((one) => !one.isLocal && matches(one));
  }

  /** Addresses of external names whose last answer is old, or soon will be, and addresses closed because the name led elsewhere. */
  doubtful(among: readonly OpenAddress[] = this.#all()): OpenAddress[] {
    const [fromMs, toMs] = [this.nowMs + KEPT_MS / 10, this.nowMs + KEPT_MS];
    // A time that seems to be in the future is from before the host's clock was set back.
    return among.filter(({ isLocal, untilMs }) => !isLocal && (untilMs <= fromMs || untilMs > toMs));
  }

  close(closed: readonly OpenAddress[]): void {
    this.#write(closed.map(({ leftMs: _, ...one }) => ({ ...one, untilMs: 0 })));
  }

  /** Closes addresses until the name returns to them. */
  leave(closed: readonly OpenAddress[]): void {
    const leftMs = this.nowMs;
    this.#write(closed.map((one) => ({ ...one, untilMs: 0, leftMs })));
    for (const sandbox of new Set(closed.map((one) => one.sandbox))) {
      const all = this.#known(sandbox).filter((one) => !isOpen(one));
      if (all.length > LEFT_MAX) this.close(all.slice(0, -LEFT_MAX));
    }
  }

  #all(): OpenAddress[] {
    return [...this.#sandboxes.values()].flatMap((ones) => [...ones.values()]);
  }

  #write(changed: readonly OpenAddress[]): void {
    for (const one of changed) this.#put(one);
    const path = this.#path;
    if (path === null || changed.length === 0) return;
    this.#lines += changed.length;
    if (this.#lines > 2 * this.#count + OLD_LINES_MAX) this.#rewrite();
    else {
      attempt(() => {
        this.#fd ??= openSync(path, "a", 0o600);
        writeSync(this.#fd, textOf(changed));
      });
    }
  }

  #put(one: OpenAddress): void {
    const all = this.#sandboxes.getOrInsert(one.sandbox, new Map());
    this.#count -= all.size;
    all.delete(keyOf(one));
    if (isOpen(one) || one.leftMs !== undefined) all.set(keyOf(one), one);
    this.#count += all.size;
    if (all.size === 0) this.#sandboxes.delete(one.sandbox);
  }

  #rewrite(): void {
    const path = this.#path;
    if (path === null) return;
    this.#lines = this.#count;
    attempt(() => {
      if (this.#fd !== null) closeSync(this.#fd);
      this.#fd = null;
      replaceFileSync(path, textOf(this.#all()), { mode: 0o600 });
    });
  }
}

const textOf = (ones: readonly OpenAddress[]): string => ones.map((one) => `${JSON.stringify(one)}\n`).join("");

/** Leaves out lines that can't be read: a crash may have cut the last line. */
function readLines(path: string): OpenAddress[] {
  let text = "";
  attempt(() => (text = readFileSync(path, "utf8")));
  return text.split("\n").flatMap((one) => {
    try {
      const read = line.safeParse(JSON.parse(one));
      return read.success ? [read.data] : [];
    } catch {
      return [];
    }
  });
}

/** Without the file, addresses stay open as long as this process runs. */
function attempt(step: () => unknown): void {
  try {
    step();
  } catch {
    // The next line tries again.
  }
}
