// Pieces of Caddy's JSON, from which the routes of a door are made.
import type { Json } from "../store/store.ts";

export type Route = { readonly [key: string]: Json };

/** A handler that ends the request with this text. */
export const answer = (status: number, body: string): Json => ({ handler: "static_response", status_code: status, body: `${body}\n` });

export const redirectTo = (place: string, status = 308): Json => ({
  handler: "static_response",
  status_code: status,
  headers: { Location: [place] },
});

export const NOTHING_HERE = "No site is configured for this name.";

/** Strangers read it, so it has neither the cause nor names of services. */
export const UNAVAILABLE = "This site isn't available at the moment. Please try again later.";

/** An expression for Caddy's matcher `expression`. Its `vars_regexp` would expand placeholders in the visitor's text, up to 2.11.1. */
export const matches = (placeholder: string, pattern: string): string => `{${placeholder}}.matches(${JSON.stringify(pattern)})`;

export const subroute = (routes: readonly Route[]): Route => ({ handler: "subroute", routes });

/** Routes that several names use. The configuration has each list once, as one of Caddy's named routes. */
export class SharedRoutes {
  readonly named: Record<string, Route> = {};

  /** Returns the handler that runs them. `create` is only called for a new name. */
  invoke(name: string, create: () => readonly Route[]): Route {
    this.named[name] ??= { handle: [subroute(create())] };
    return { handler: "invoke", name };
  }
}
