// Kept connections to members. Only GET, HEAD and OPTIONS use them, because only these may be repeated if a member closes one.
//
// A kept connection stays with its member, so the engine can neither balance nor drain it. So Caddy reads a state file for each request:
//
//   (empty)           no member is ready, or the daemon isn't sure       a new connection to the VIP (proxies.ts)
//   10.0.0.9:80       the VIP of a service with one member, or the       a kept connection to that address
//                     only member that is ready
//   " A B A B ... -"  16 slots, shared out by weight                     the same to a random slot's address
//   affinity                                                             the same to the address in the visitor's bucket
//
// Caddy keeps its connections by address, so those to a member that leaves the file become idle and end. If a request gets no answer, it
// goes to the VIP, where the engine finds another member.
import { bracketed } from "../../net/text.ts";
import type { Json } from "../../store/store.ts";
import { type Route, subroute } from "../caddy-json.ts";
import { stateText } from "./state-files.ts";

/** One for each hexadecimal digit. */
const SLOTS = 16;
const EMPTY_SLOT = "-";
const BY_CLIENT = "affinity";
const UUID_LENGTH = 36;

/** Draining waits for idle connections, too. Gunicorn closes its own after two seconds, and Node after five. */
export const KEEP_ALIVE: Json = { idle_timeout: "1s", max_idle_conns_per_host: 256 };

export const keptFile = (dial: string): string => `kept-${dial}`;

export interface Backend {
  readonly address: string;
  /** 0: it gets no new connections. */
  readonly weight: number;
}

export interface KeptMembers {
  /** The VIP with the port. */
  readonly dial: string;
  readonly port: number;
  /** Those that get new requests. */
  readonly ready: readonly Backend[];
  /** Whether the service has no other member, not even one that drains. */
  readonly isAlone: boolean;
  readonly byClient: boolean;
}

const divisor = (a: number, b: number): number => (b === 0 ? a : divisor(b, a % b));

/** Returns the text of the state file. Each member's share of the slots is exact, so some may stay empty. */
export function keptTarget({ dial, port, ready, isAlone, byClient }: KeptMembers): string {
  const place = ({ address }: Backend): string => `${bracketed(address)}:${port}`;
  if (ready.length <= 1) return ready.length === 0 ? "" : isAlone ? dial : place(ready[0]!);
  if (byClient) return BY_CLIENT;
  const unit = ready.reduce((common, { weight }) => divisor(common, weight), 0);
  const times = Math.floor((SLOTS * unit) / ready.reduce((sum, { weight }) => sum + weight, 0));
  const slots = ready.flatMap((one) => Array<string>((times * one.weight) / unit).fill(place(one)));
  return slots.length === 0 ? "" : Array.from({ length: SLOTS }, (_, at) => ` ${slots[at] ?? EMPTY_SLOT}`).join("");
}

/**
 * Requests that Go's HTTP client can send again. WebSockets would gain nothing. NTLM and Negotiate authenticate the connection, which the
 * next visitor would inherit.
 */
export const REPEATABLE: Route = {
  method: ["GET", "HEAD", "OPTIONS"],
  header: { "Content-Length": null, "Transfer-Encoding": null, Upgrade: null },
  not: [{ header_regexp: { Authorization: { pattern: "^(?i:ntlm|negotiate)" } } }],
};

export const readingKeptFile = (dial: string): Route => ({ handler: "vars", kept: stateText(keptFile(dial)) });

/** Chooses a slot by one digit of the request's random id. */
const draw = (digit: number): Json[] => [
  {
    handler: "map",
    source: "{http.request.uuid}{http.vars.slots}",
    destinations: [`{slot_${digit}}`],
    mappings: Array.from({ length: SLOTS }, (_, slot) => ({
      input_regexp: `^.{${digit}}${slot.toString(16)}.{${UUID_LENGTH - digit - 1}}(?: \\S+){${slot}} (\\S+)`,
      outputs: ["$1"],
    })),
  },
  { handler: "vars", kept: `{slot_${digit}}` },
];

/** After an error, the request continues with the routes that follow. */
const attempt = (proxy: Route): Route => ({ ...subroute([{ handle: [proxy] }]), errors: { routes: [{ handle: [{ handler: "vars" }] }] } });

/** The routes after `readingKeptFile`. `proxy` dials the variable `kept`. */
export const keptRoutes = (proxy: Route): Route[] => [
  {
    match: [{ vars_regexp: { kept: { pattern: "^ " } } }],
    handle: [
      { handler: "vars", slots: "{http.vars.kept}" },
      ...draw(0),
      subroute([1, 2].map((digit) => ({ match: [{ vars: { kept: [EMPTY_SLOT] } }], handle: draw(digit) }))),
    ],
  },
  { match: [{ not: [{ vars: { kept: ["", EMPTY_SLOT, BY_CLIENT] } }] }], handle: [attempt(proxy)] },
];

/** The route before those, for a service with affinity. `proxy` dials its buckets. */
export const keptBucketRoute = (proxy: Route): Route => ({ match: [{ vars: { kept: [BY_CLIENT] } }], handle: [attempt(proxy)] });
