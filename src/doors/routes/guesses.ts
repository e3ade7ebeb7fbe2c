// Logs wrong passwords, and blocks the clients that send too many. Stock Caddy can't count, so the daemon does:
//
//   a wrong password ─> Caddy's guesses.log ─> the daemon's log, and a count ─> files in blocked/ ─> Caddy answers 429
//
// Caddy looks for the file at each request, so a block needs no reload. A file's name has the period for which
// it counts, so a block also ends while the daemon is down. Passwords are checked without the daemon, but nobody gets blocked then.
import { closeSync, constants, type FSWatcher, fchmodSync, fstatSync, mkdirSync, openSync, readdirSync, unlinkSync, watch } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { systemTimers } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import { openFile } from "../../base/open-file.ts";
import type { Json } from "../../store/store.ts";
import { answer, type Route } from "../caddy-json.ts";
import { FOLDER } from "../process/caddy.ts";
import { fileLog, LogTail, loggedAddress, loggedAs, loggedSite, logValue } from "./logs.ts";

const NAME = "guesses";
const BLOCKED = "blocked";
/** So many wrong passwords within `WINDOW_S` block a client. */
export const GUESSES_MAX = 10;
const WINDOW_S = 300;
/** Caddy gets the period by dropping two digits of the time. A block lasts for the rest of this one, and three more. */
const [PERIOD_S, PERIODS] = [100, 4];
/** Bounds the memory and the files that a botnet can cause. */
const CLIENTS_MAX = 10_000;
const READ_AFTER_MS = 50;
/** An IPv6 client can choose any address of its /64, so only the first four groups count, or those before "::". */
const CLIENT = "^((?:[0-9a-fA-F]+:){1,4}|.*)";

export const GUESS_LOG = fileLog(NAME);

const extract = (source: string, pattern: string, destination: string): Json => ({
  ...{ handler: "map", source, destinations: [destination] },
  mappings: [{ input_regexp: pattern, outputs: ["$1"] }],
});

/**
 * Comes before a password is checked, and again after it with either result. Otherwise a client could start thousands of guesses at once,
 * and get all their answers.
 */
export const UNLESS_BLOCKED: Json = {
  handler: "subroute",
  routes: [
    { handle: [extract("{http.vars.client_ip}", CLIENT, "{guesser}"), extract("{time.now.unix}", String.raw`^(\d+)\d\d$`, "{period}")] },
    {
      match: [{ file: { root: `${FOLDER}/${BLOCKED}`, try_files: ["{guesser}@{period}"] } }],
      handle: [
        { handler: "headers", response: { set: { "Retry-After": [String(PERIOD_S * PERIODS)] } } },
        answer(429, "Too many wrong passwords have come from your address. Try again in a few minutes."),
      ],
    },
  ],
};

/** How the header Authorization begins if it has a password. */
export const BASIC = "^(?i:basic) ";

/** An error route. Browsers first ask without a password, and programs may send an application's own token. Neither is a guess. */
export const WRONG_PASSWORD: Route = {
  match: [{ vars: { "{http.error.status_code}": ["401"] }, header_regexp: { Authorization: { pattern: BASIC } } }],
  handle: [...loggedAs(NAME), logValue("site", "{http.vars.site}"), UNLESS_BLOCKED],
};

const guess = z.object({ ts: z.number(), site: loggedSite, client: loggedAddress });

export class Guesses {
  readonly #log: Pick<Logger, "warn">;
  readonly #nowMs: () => number;
  readonly #tail = new LogTail(NAME, guess);
  /** Null: the folder can't be watched, so only `follow` reads it. */
  #watchers = new Map<string, FSWatcher | null>();
  /** The times of each client's last guesses, in seconds. The client that guessed last is last. */
  readonly #times = new Map<string, number[]>();
  /** The last period of each block. */
  readonly #blocks = new Map<string, number>();
  #cancel: (() => void) | null = null;
  /** What is in the logs from before this was logged by the last daemon. */
  readonly #startedS: number;

  constructor(log: Pick<Logger, "warn">, nowMs: () => number = Date.now) {
    [this.#log, this.#nowMs, this.#startedS] = [log, nowMs, nowMs() / 1000];
  }

  /** Call this every few seconds, with the folders of the doors that have passwords. A door gets a new folder at each start. */
  follow(folders: readonly string[]): void {
    const before = this.#watchers;
    this.#watchers = new Map(folders.map((folder) => [folder, this.#watch(folder)]));
    for (const watcher of before.values()) watcher?.close();
    this.#read();
    this.#store();
  }

  end(): void {
    this.#cancel?.();
    for (const watcher of this.#watchers.values()) watcher?.close();
  }

  #watch(folder: string): FSWatcher | null {
    const changed = (_: string, file: string | null): void => {
      if (file !== `${NAME}.log`) return;
      this.#cancel ??= systemTimers.after(READ_AFTER_MS, () => {
        this.#cancel = null;
        if (this.#read()) this.#store();
      });
    };
    try {
      return watch(folder, { persistent: false }, changed).on("error", () => {});
    } catch {
      return null;
    }
  }

  /** Reports whether a client has been blocked. */
  #read(): boolean {
    const nowS = this.#nowMs() / 1000;
    const period = Math.floor(nowS / PERIOD_S);
    for (const [client, last] of this.#blocks) if (last < period) this.#blocks.delete(client);
    const blocks = this.#blocks.size;
    for (const { ts, site, client: address } of this.#tail.read([...this.#watchers.keys()])) {
      // docs/access.md has a filter of fail2ban for this text.
      if (ts >= this.#startedS) this.#log.warn(`wrong password from ${address} for ${site}`);
      const client = new RegExp(CLIENT).exec(address)![1]!;
      const times = [...(this.#times.get(client) ?? []), ts].filter((one) => one > nowS - WINDOW_S).slice(-GUESSES_MAX);
      this.#times.delete(client);
      if (times.length > 0) this.#times.set(client, times);
      if (this.#times.size > CLIENTS_MAX) this.#times.delete(this.#times.keys().next().value!);
      if (times.length < GUESSES_MAX || this.#blocks.has(client) || this.#blocks.size >= CLIENTS_MAX) continue;
      this.#blocks.set(client, period + PERIODS - 1);
      this.#log.warn(`blocked ${address} for about five minutes, after ${GUESSES_MAX} wrong passwords`);
    }
    return this.#blocks.size > blocks;
  }

  #store(): void {
    const period = Math.floor(this.#nowMs() / 1000 / PERIOD_S);
    const names = [...this.#blocks].flatMap(([client, last]) =>
      Array.from({ length: last - period + 1 }, (_, at) => `${client}@${period + at}`),
    );
    for (const folder of this.#watchers.keys()) {
      try {
        storeBlocks(join(folder, BLOCKED), names, period);
      } catch (error) {
        // The door may be starting or ending.
        if ((error as NodeJS.ErrnoException).code !== "ENOENT") this.#log.warn({ err: error }, "cannot block clients that guess passwords");
      }
    }
  }
}

/** Adds the files, and removes those whose period is over. Caddy can put anything at `path`, but it can't make a folder of the daemon's. */
function storeBlocks(path: string, names: readonly string[], period: number): void {
  try {
    mkdirSync(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EEXIST") throw error;
  }
  using opened = openFile(path, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW);
  if (fstatSync(opened.fd).uid !== process.geteuid?.()) throw new Error(`${path} belongs to another user`);
  fchmodSync(opened.fd, 0o755);
  const folder = `/proc/self/fd/${opened.fd}`;
  const present = new Set(readdirSync(folder));
  for (const name of present) if (Number(name.split("@")[1]) < period) unlinkSync(join(folder, name));
  for (const name of names) if (!present.has(name)) closeSync(openSync(join(folder, name), "wx"));
}
