// The option `preflight`. Browsers send no credentials with a CORS preflight, so it can't pass a password or login.
//
// Anyone can send such a request, and many apps answer OPTIONS as they answer GET. So the member gets nothing that it could act on but the
// path, and the visitor only gets the status and the CORS headers.

import type { Route } from "../caddy-json.ts";
import { spellings } from "./headers.ts";

const ALLOWED = ["Origin", "Methods", "Headers", "Credentials", "Private-Network"].map((name) => `Access-Control-Allow-${name}`);
const CORS_HEADERS = [...ALLOWED, "Access-Control-Max-Age", "Vary"];
/** No preflight has these. Frameworks take the method from the last three. */
const REMOVED = ["Authorization", "Cookie", "Upgrade", "X-Http-Method-Override", "X-Http-Method", "X-Method-Override"].flatMap(spellings);

/** A matcher for the preflights at these sites, by `domainText`. */
export const preflightsAt = (sites: readonly string[]): Route => ({
  vars: { site: sites },
  method: ["OPTIONS"],
  header: { Origin: ["*"], "Access-Control-Request-Method": ["*"] },
});

/** The handlers before the proxy. */
export const BARE_REQUEST: readonly Route[] = [
  { handler: "rewrite", uri: "?" },
  { handler: "headers", request: { delete: REMOVED } },
  // 0 would mean no limit.
  { handler: "request_body", max_size: 1 },
];

/** Fields of the proxy. */
export const BARE_RESPONSE: Route = {
  handle_response: [
    {
      routes: [
        {
          handle: [
            { handler: "copy_response_headers", include: CORS_HEADERS },
            { handler: "static_response", status_code: "{http.reverse_proxy.status_code}" },
          ],
        },
      ],
    },
  ],
};
