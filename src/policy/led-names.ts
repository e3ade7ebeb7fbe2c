// Names that allowed names lead to: a CDN's behind an alias (CNAME), servers of a service (SRV, SVCB, HTTPS), mail servers (MX).
//
// Resolvers in a sandbox, and programs that look up services, ask for these names as well. They may do so for as long as they may keep the
// answer that contained them: its author learns nothing new from the question. Addresses of such a name are open like those of the allowed
// name, at the same ports.
import type { Clock } from "../base/clock.ts";
import { type Allowed, allowedFor, mayAsk, type Ports } from "./words.ts";

export interface Led {
  readonly name: string;
  readonly ttlS: number;
}

/** Resolvers ask again shortly before or after an answer expires. */
const KEPT_MIN_S = 60;
const KEPT_MAX_S = 86_400;
/** For each sandbox. */
const NAMES_MAX = 1000;

export class LedNames {
  readonly #clock: Pick<Clock, "nowIso">;
  readonly #sandboxes = new Map<string, Map<string, { readonly from: string; readonly untilMs: number }>>();

  constructor(clock: Pick<Clock, "nowIso">) {
    this.#clock = clock;
  }

  /** `from`: the allowed name. */
  note(sandbox: string, from: string, led: readonly Led[]): void {
    if (led.length === 0) return;
    const known = this.#sandboxes.getOrInsert(sandbox, new Map());
    const nowMs = Date.parse(this.#clock.nowIso());
    for (const { name, ttlS } of led) {
      const untilMs = nowMs + Math.min(Math.max(ttlS, KEPT_MIN_S), KEPT_MAX_S) * 1000;
      known.delete(name);
      known.set(name, { from, untilMs });
      if (known.size > NAMES_MAX) known.delete(known.keys().next().value!);
    }
  }

  /** The allowed name that led the sandbox to this one. Undefined: none did recently. */
  from(sandbox: string, name: string): string | undefined {
    const led = this.#sandboxes.get(sandbox)?.get(name);
    return led !== undefined && led.untilMs > Date.parse(this.#clock.nowIso()) ? led.from : undefined;
  }

  /** Reports whether one of these names is in the zone. */
  hasIn(sandbox: string, zone: string): boolean {
    return [...(this.#sandboxes.get(sandbox)?.keys() ?? [])].some((name) => isInZone(name, zone));
  }

  forget(sandbox: string): void {
    this.#sandboxes.delete(sandbox);
  }
}

/** The root zone has an empty name. */
export const isInZone = (name: string, zone: string): boolean => zone === "" || name === zone || name.endsWith(`.${zone}`);

/** "_http._tcp.deb.example.org", "_8443._https.example.org" */
const SERVICE = /^_[a-z0-9-]{1,15}\._(?:tcp|udp|sctp|https)\.(.+)$/;

/** The host whose services a name asks for. Any other name is returned as it is. */
export const serviceHost = (name: string): string => SERVICE.exec(name)?.[1] ?? name;

/** Where a name is allowed, so are its services: `_http._tcp.deb.example.org` names the servers that have what deb.example.org has. */
export const allowedAs = (allowed: readonly Allowed[], name: string, isLocal: boolean): readonly Ports[] => {
  const own = allowedFor(allowed, name, isLocal);
  return own.length > 0 || isLocal ? own : allowedFor(allowed, serviceHost(name), false);
};

/** Reports whether the list lets a sandbox ask for this name, without another name that has led there. */
export const allowsLookup = (allowed: readonly Allowed[], name: string): boolean =>
  mayAsk(allowed, name) || mayAsk(allowed, serviceHost(name));
