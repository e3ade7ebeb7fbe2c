// How a door answers ACME challenges. Orders come and go, and each reload of Caddy takes a second. So the configuration stays the same,
// and files in the door's folder say what to answer now (challenge-files.ts):
//
//   HTTP-01       answering/<name>, while Weft orders the name. At other times the request goes to the service, which may have an ACME
//                 client of its own. The answer only needs the account's thumbprint, which is public.
//   TLS-ALPN-01   the challenge in Caddy's storage, where Caddy looks for those of other instances (certmagic, `distributedSolver`)
//
// The issuer's checks before an order (reach.ts) are always answered, in both ways.
import type { Json } from "../../store/store.ts";
import { type Route, subroute } from "../caddy-json.ts";
import { FOLDER } from "../process/caddy.ts";
import type { Order } from "./rows.ts";

export interface Challenges {
  readonly thumbprint: string;
  readonly names: readonly string[];
  /** Set if these names are another account's. The door then only answers this one's own checks and orders (accounts.ts). */
  readonly isGuest?: true;
}

/** How the tokens of checks begin. The account's thumbprint follows. */
export const CHECK = "weft-check-";
/** The key authorization that a door shows by TLS while there is no order. */
export const checkAuthorization = (thumbprint: string): string => `${CHECK}tls.${thumbprint}`;

const ANSWERING = "answering";
const ISSUER = "weft.invalid";
const TOKENS = `data/acme/${ISSUER}/challenge_tokens`;
export const CHALLENGE_FOLDERS = [ANSWERING, TOKENS];

/** Caddy's `automation`. It only names the folder of the challenges: a door manages no certificate, so it never calls this issuer. */
export const CHALLENGE_AUTOMATION: Json = { policies: [{ issuers: [{ module: "acme", ca: `https://${ISSUER}` }] }] };

/** The file that says that a guest orders the name. */
export const guestFile = (thumbprint: string, name: string): string => `${ANSWERING}/${thumbprint}.${name}`;

function challengeRoute({ thumbprint, names, isGuest }: Challenges): Route {
  const isCheck = { path: [`/.well-known/acme-challenge/${CHECK}${isGuest ? thumbprint : ""}*`] };
  const isOrdered = { file: { root: `${FOLDER}/${ANSWERING}`, try_files: [`/${isGuest ? `${thumbprint}.` : ""}{http.request.host}`] } };
  const answer = { handler: "static_response", status_code: 200, body: `{http.regexp.token.1}.${thumbprint}` };
  return {
    match: [{ path_regexp: { name: "token", pattern: "^/\\.well-known/acme-challenge/([A-Za-z0-9_-]+)$" } }],
    // Nested, so that other requests cost no look at the names or the folder.
    handle: [subroute([{ match: [isCheck, isOrdered].map((one) => ({ ...one, host: [...new Set(names)] })), handle: [answer] }])],
  };
}

export const challengeRoutes = (all: readonly Challenges[]): Route[] => all.filter(({ names }) => names.length > 0).map(challengeRoute);

/** The files for a name, by their paths. */
export function challengeFiles(name: string, order: Order, thumbprint: string): [path: string, content: string][] {
  const keyAuthorization = order.keyAuthorization ?? checkAuthorization(thumbprint);
  const challenge = { type: "tls-alpn-01", token: `${CHECK}tls`, keyAuthorization, identifier: { type: "dns", value: name } };
  const files: [string, string][] = [[`${TOKENS}/${name}.json`, JSON.stringify(challenge)]];
  return order.challenge === "http-01" ? [...files, [`${ANSWERING}/${name}`, ""]] : files;
}
