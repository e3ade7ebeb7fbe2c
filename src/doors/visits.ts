// Who has visited a service that sleeps. For the engine, the client is always the door, so only Caddy knows who has woken a service and who
// keeps it awake. It notes the requests that it passes to such services in a file of its folder, without their paths and headers.
//
// A request is noted when it ends. The one that has begun first after the service fell asleep has woken it.
import { closeSync, constants, fstatSync, openSync, readSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { tryParseAddress } from "../net/address.ts";
import type { Json } from "../store/store.ts";
import { FOLDER, INITIAL_CONFIG } from "./caddy.ts";
import type { Route } from "./routes.ts";

const FILE = "visits.log";
const FILE_MIB = 1;
const ACCESS = "http.log.access";
const HIDDEN = ["request>uri", "request>headers", "request>tls", "resp_headers", "user_id"];

export const VISIT_LOGGING: Json = {
  logs: {
    default: { ...INITIAL_CONFIG.logging.logs.default, exclude: [ACCESS] },
    visits: {
      include: [ACCESS],
      writer: { output: "file", filename: `${FOLDER}/${FILE}`, roll_size_mb: FILE_MIB, roll_keep: 1, roll_gzip: false },
      encoder: { format: "filter", wrap: { format: "json" }, fields: Object.fromEntries(HIDDEN.map((one) => [one, { filter: "delete" }])) },
    },
  },
};

/** The first route. */
export const UNNOTED: Route = { handle: [{ handler: "vars", log_skip: true }] };

/** The last route before the proxies. */
export const notedRoute = (services: readonly string[]): Route => ({
  match: [{ vars: { service: services } }],
  handle: [
    { handler: "vars", log_skip: false },
    { handler: "log_append", key: "service", value: "{http.vars.service}" },
  ],
});

/** Times are in seconds. */
const noted = z.object({
  ts: z.number(),
  duration: z.number(),
  service: z.string(),
  request: z.object({ client_ip: z.string().refine((text) => tryParseAddress(text) !== null) }),
});

function visitIn(line: string): z.infer<typeof noted> | undefined {
  try {
    return noted.safeParse(JSON.parse(line)).data;
  } catch {
    return undefined;
  }
}

interface Known {
  /** When it fell asleep. Absent: this daemon hasn't seen that. */
  asleepMs?: number;
  first?: { readonly address: string; readonly beganMs: number } | undefined;
  last?: string;
}

export class Visits {
  /** By the names of services. */
  #known = new Map<string, Known>();
  /** How far each file was read. */
  #places = new Map<string, { readonly inode: number; readonly offset: number }>();

  /** Reads what is new in the folders of the doors. Only these services are remembered. */
  read(folders: readonly string[], services: readonly string[]): void {
    this.#known = new Map(services.map((name) => [name, this.#known.get(name) ?? {}]));
    this.#places = new Map([...this.#places].filter(([folder]) => folders.includes(folder)));
    if (services.length === 0) return;
    for (const visit of folders.flatMap((folder) => this.#linesOf(folder)).map(visitIn)) {
      const known = visit && this.#known.get(visit.service);
      if (visit === undefined || known === undefined) continue;
      const [address, beganMs] = [visit.request.client_ip, (visit.ts - visit.duration) * 1000];
      known.last = address;
      if (beganMs >= (known.asleepMs ?? Infinity) && beganMs < (known.first?.beganMs ?? Infinity)) known.first = { address, beganMs };
    }
  }

  /** Caddy owns the folder, so anything may have the file's name. */
  #linesOf(folder: string): string[] {
    let fd: number;
    try {
      fd = openSync(join(folder, FILE), constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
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

  /** Call this when no member of the service serves. `isNew`: the last one has just fallen asleep. */
  asleep(service: string, nowMs: number, isNew: boolean): void {
    const known = this.#known.get(service) ?? {};
    if (isNew || known.asleepMs === undefined) this.#known.set(service, { ...known, asleepMs: nowMs, first: undefined });
  }

  /** `first`: since it last fell asleep. Empty: none is known. */
  of(service: string): { readonly first: string; readonly last: string } {
    const { first, last = "" } = this.#known.get(service) ?? {};
    return { first: first?.address ?? "", last };
  }
}
