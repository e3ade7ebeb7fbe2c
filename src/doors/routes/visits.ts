// Who has visited a service that sleeps. For the engine, the client is always the door, so only Caddy knows who has woken a service and who
// keeps it awake. It notes the requests that it passes to such services in a file of its folder, without their paths and headers.
//
// A request is noted when it ends. The one that has begun first after the service fell asleep has woken it.
import { z } from "zod";
import type { Route } from "../caddy-json.ts";
import { fileLog, LogTail, loggedAddress, loggedAs, logValue } from "./logs.ts";

const NAME = "visits";

export const VISIT_LOG = fileLog(NAME);

/** The last route before the proxies. */
export const notedRoute = (services: readonly string[]): Route => ({
  match: [{ vars: { service: services } }],
  handle: [...loggedAs(NAME), logValue("service", "{http.vars.service}")],
});

/** Times are in seconds. */
const noted = z.object({
  ts: z.number(),
  duration: z.number(),
  service: z.string(),
  client: loggedAddress,
});

interface Known {
  /** When it fell asleep. Absent: this daemon hasn't seen that. */
  asleepMs?: number;
  first?: { readonly address: string; readonly beganMs: number } | undefined;
  last?: string;
}

export class Visits {
  /** By the names of services. */
  #known = new Map<string, Known>();
  readonly #tail = new LogTail(NAME, noted);

  /** Reads what is new in the folders of the doors. Only these services are remembered. */
  read(folders: readonly string[], services: readonly string[]): void {
    this.#known = new Map(services.map((name) => [name, this.#known.get(name) ?? {}]));
    for (const visit of this.#tail.read(services.length === 0 ? [] : folders)) {
      const known = this.#known.get(visit.service);
      if (known === undefined) continue;
      const [address, beganMs] = [visit.client, (visit.ts - visit.duration) * 1000];
      known.last = address;
      if (beganMs >= (known.asleepMs ?? Infinity) && beganMs < (known.first?.beganMs ?? Infinity)) known.first = { address, beganMs };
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
