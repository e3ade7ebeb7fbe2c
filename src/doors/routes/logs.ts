// The few requests that a door logs for the daemon, in files of its folder and without their paths and headers.
import { closeSync, constants, fstatSync, openSync, readSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { tryParseAddress } from "../../net/address.ts";
import type { Json } from "../../store/store.ts";
import type { Route } from "../caddy-json.ts";
import { FOLDER, INITIAL_CONFIG } from "../process/caddy.ts";

const FILE_MIB = 1;
const ACCESS = "http.log.access";
const PRIVATE = ["request>uri", "request>headers", "request>tls", "resp_headers", "user_id"];

const without = (fields: readonly string[]): Route => ({
  format: "filter",
  wrap: { format: "json" },
  fields: Object.fromEntries(fields.map((one) => [one, { filter: "delete" }])),
});

/** The log NAME.log, for `logging`. */
export const fileLog = (name: string): Route => ({
  [name]: {
    include: [`${ACCESS}.${name}`],
    writer: { output: "file", filename: `${FOLDER}/${name}.log`, roll_size_mb: FILE_MIB, roll_keep: 1, roll_gzip: false },
    encoder: without([...PRIVATE, "request>host", "request>method"]),
  },
});

/** Why a request has failed. Caddy only logs that for debugging once an error route has answered. */
const REASONS: Route = {
  level: "DEBUG",
  include: ["http.log.error"],
  encoder: without([...PRIVATE, "request>remote_ip", "request>remote_port", "request>client_ip", "err_trace", "err_id"]),
};

/** Caddy's `logging`. */
export const logging = (logs: Route): Json => ({
  logs: { default: { ...INITIAL_CONFIG.logging.logs.default, exclude: [ACCESS] }, reasons: REASONS, ...logs },
});

/** The first route. */
export const UNLOGGED: Route = { handle: [{ handler: "vars", log_skip: true }] };

/** A handler that adds a field to the request's entry. */
export const logValue = (key: string, value: string): Json => ({ handler: "log_append", key, value });

/** The handlers that send a request to that log. Caddy's own field for the client may have its value from before clients.ts. */
export const loggedAs = (name: string): Json[] => [
  { handler: "vars", log_skip: false, access_logger_names: [name] },
  logValue("client", "{http.vars.client_ip}"),
];

/** Caddy parses what strangers send, so its logs aren't trusted either. */
export const loggedAddress = z.string().refine((text) => /^[\da-f.:]+$/i.test(text) && tryParseAddress(text) !== null);
export const loggedSite = z.string().regex(/^[^\p{C}\s]{1,1300}$/u);

/** Reads what is new in one log of each door. */
export class LogTail<Entry> {
  readonly #file: string;
  readonly #schema: z.ZodType<Entry>;
  /** How far each file was read. */
  #places = new Map<string, { readonly inode: number; readonly offset: number }>();

  constructor(name: string, schema: z.ZodType<Entry>) {
    [this.#file, this.#schema] = [`${name}.log`, schema];
  }

  /** Leaves out the lines that don't fit the schema, and forgets other folders. */
  read(folders: readonly string[]): Entry[] {
    this.#places = new Map([...this.#places].filter(([folder]) => folders.includes(folder)));
    return folders.flatMap((folder) => this.#linesOf(folder)).flatMap((line) => this.#entriesIn(line));
  }

  #entriesIn(line: string): Entry[] {
    try {
      return [this.#schema.parse(JSON.parse(line))];
    } catch {
      return [];
    }
  }

  /** Caddy owns the folder, so anything may have the file's name. */
  #linesOf(folder: string): string[] {
    let fd: number;
    try {
      fd = openSync(join(folder, this.#file), constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
    } catch {
      return [];
    }
    try {
      const [stats, before] = [fstatSync(fd), this.#places.get(folder)];
      if (!stats.isFile()) return [];
      const offset = before?.inode === stats.ino && before.offset <= stats.size ? before.offset : 0;
      const bytes = Buffer.alloc(Math.min(stats.size - offset, FILE_MIB * 2 ** 20));
      const length = bytes.subarray(0, readSync(fd, bytes, 0, bytes.length, offset)).lastIndexOf("\n") + 1;
      this.#places.set(folder, { inode: stats.ino, offset: offset + length });
      return bytes.toString("utf8", 0, length).split("\n").slice(0, -1);
    } finally {
      closeSync(fd);
    }
  }
}
