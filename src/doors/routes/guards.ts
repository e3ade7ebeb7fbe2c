// Restrictions (rules.ts) and `--wake-by` as routes of a door. Passwords and logins tell members who the visitor is, in headers that
// visitors can't set themselves.
import { LAN } from "../../net/access.ts";
import type { Json } from "../../store/store.ts";
import { answer, type Route, subroute } from "../caddy-json.ts";
import { BASIC, UNLESS_BLOCKED } from "./guesses.ts";
import { userHeaders } from "./headers.ts";
import { hiddenRefusal } from "./hidden-clients.ts";
import { loginHandlers } from "./logins.ts";
import type { Rule } from "./rules.ts";
import type { Guard } from "./sites.ts";
import { knownIn } from "./visitors.ts";

/** No real user has this name. With its colon it has three bytes, so its base64 can stand before any other. */
const NOBODY = "##";
/** "$2b$10$": the part of a bcrypt hash that says how long a check takes. Salt and result follow. */
const [COST_LENGTH, HASH_LENGTH] = [7, 60];

const base64 = (text: string): string => Buffer.from(text, "latin1").toString("base64");

/** They only take notes. The routes of visitors.ts then refuse the visitors, or judge those that only `lan` may admit. */
export const addressRoutes = (guards: readonly Guard[]): Route[] =>
  guards.flatMap(({ rules }) =>
    rules.flatMap(({ match, from }) => {
      if (from === undefined) return [];
      const ranges = from.filter((one) => one !== LAN);
      const note = (name: string, client: Route): Route => ({
        match: match.map((one) => ({ ...one, ...client })),
        handle: [{ handler: "vars", [name]: true }],
      });
      const otherwise = from.includes(LAN) ? "private" : "unlisted";
      return ranges.length === 0 ? [note(otherwise, {})] : [note(otherwise, { not: [knownIn(ranges)] }), note("listed", knownIn(ranges))];
    }),
  );

/** Several passwords may apply to a request, so the header only goes after the last. */
const CHECKED: Route = {
  match: [{ vars: { checked: ["true"] } }],
  handle: [{ handler: "headers", request: { delete: ["Authorization"], set: userHeaders("{http.auth.user.id}") } }],
};

/** `anonymous` returns the handler that removes users' names. */
export function guardRoute({ service, rules, wakers, hasUsers }: Guard, anonymous: () => Route): Route {
  const passwords = rules.flatMap(({ match, passwords }) =>
    passwords === undefined ? [] : { match, handle: passwordHandlers(passwords) },
  );
  const logins = rules.flatMap(({ match, login }) => (login === undefined ? [] : { match, handle: loginHandlers(login) }));
  const routes = [...passwords, ...(passwords.length === 0 ? [] : [CHECKED]), ...logins];
  return {
    match: [{ vars: { service: [service] } }],
    handle: [...(wakers === undefined ? [] : [onlyWakers(wakers)]), ...(hasUsers ? [anonymous(), subroute(routes)] : [])],
  };
}

const ASLEEP = "This site is asleep, and your address {http.vars.client_ip} can't wake it.";

/** The engine can't judge visitors, because its client is the door. Any container may wake a service, so it may for its clients too. */
const onlyWakers = (ranges: readonly string[]): Json => ({
  handler: "subroute",
  routes: [hiddenRefusal("proxy", 503), { match: [{ not: [{ client_ip: { ranges } }] }], handle: [answer(503, ASLEEP)] }],
});

/** A pattern for the base64 of all texts that begin with "USER:". Its last character may also have bits of the password. */
export function credentialsOf(user: string): string {
  const length = Math.ceil(((user.length + 1) * 8) / 6);
  const starts = Array.from({ length: 16 }, (_, high) => base64(`${user}:${String.fromCharCode(high << 4)}`).slice(0, length));
  return `${starts[0]!.slice(0, -1).replaceAll("+", "\\+")}[${[...new Set(starts.map((start) => start.at(-1)))].join("")}]`;
}

/**
 * Caddy checks unknown users against a hash of its own, which takes a second. So their credentials become a password of NOBODY. That takes
 * as long as any wrong password, and the time doesn't tell which users exist.
 */
const unknownUsers = (users: readonly string[]): Json => ({
  handler: "subroute",
  routes: [
    // This joins several headers into one. Otherwise the pattern could match the second, while Caddy checks the first.
    { handle: [{ handler: "headers", request: { set: { Authorization: ["{http.request.header.Authorization}"] } } }] },
    {
      match: [{ not: [{ header_regexp: { Authorization: { pattern: `${BASIC}(?:${users.map(credentialsOf).join("|")})` } } }] }],
      handle: [
        {
          handler: "headers",
          request: { replace: { Authorization: [{ search_regexp: BASIC, replace: `Basic ${base64(`${NOBODY}:`)}` }] } },
        },
      ],
    },
  ],
});

function passwordHandlers({ realm, hashes }: NonNullable<Rule["passwords"]>): Json[] {
  const real = Object.entries(hashes).map(([username, password]) => ({ username, password }));
  // Its result is all zeros, which no known password gives.
  const accounts = [...real, { username: NOBODY, password: real[0]!.password.slice(0, COST_LENGTH).padEnd(HASH_LENGTH, ".") }];
  return [
    UNLESS_BLOCKED,
    unknownUsers(Object.keys(hashes)),
    // Without the cache, each request would cost a run of bcrypt.
    { handler: "authentication", providers: { http_basic: { realm, accounts, hash: { algorithm: "bcrypt" }, hash_cache: {} } } },
    UNLESS_BLOCKED,
    { handler: "vars", checked: true },
  ];
}
