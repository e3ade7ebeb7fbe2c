// Refuses requests that a door and the servers behind it could read differently. Caddy chooses the site by the decoded, cleaned path and
// by the name without its port, but passes on both as they came. So /admin/../hooks would reach /admin of a service that only opens /hooks.
//
// Sites without a path and without --auth get every request, because nothing depends on how it is read.
import { answer, matches, type Route } from "./routes.ts";
import type { Site } from "./sites.ts";

const [DOT, SLASH] = [String.raw`(?:\.|%2e)`, String.raw`(?:[/\\]|%2f|%5c)`];
/** In the decoded path. Windows also splits at a backslash, Java ignores what follows a semicolon, and some proxies decode again. */
const DOT_SEGMENT = matches("http.request.uri.path", `(?i)${SLASH}${DOT}${DOT}?(?:${SLASH}|;|$)`);
const PLAIN_NAME = matches("http.request.hostport", String.raw`^[\w.-]+(?::\d+)?$`);

/** An empty segment or an encoded slash among the first `depth` segments, as in //hooks and /hooks%2fx. Below them, both are common. */
const oddStart = (depth: number): string => matches("http.request.uri", `^(?:/[^/?]+){0,${depth - 1}}/(?:/|[^/?]*%2[fF])`);

const ODD_PATH = answer(400, "This path is ambiguous: it must not contain . or .. segments, or start with // or %2F.");

/** How many segments the site's path has. */
export const depthOf = ({ path }: Pick<Site, "path">): number => path.split("/").length - 1;

/** For sites with a path. They have noted their `depth`. */
export const pathRoutes = (sites: readonly Site[]): Route[] =>
  [...new Set(sites.map(depthOf))]
    .filter((depth) => depth > 0)
    .sort((a, b) => a - b)
    .map((depth) => ({
      match: [{ vars: { depth: [`${depth}`] }, expression: `${DOT_SEGMENT} || ${oddStart(depth)}` }],
      handle: [ODD_PATH],
    }));

/** For services with --auth, whose login service may have rules by name and path. */
export function judgedRoutes(services: readonly string[]): Route[] {
  if (services.length === 0) return [];
  const vars = { service: services };
  return [
    { match: [{ vars, expression: DOT_SEGMENT }], handle: [ODD_PATH] },
    { match: [{ vars, expression: `!${PLAIN_NAME}` }], handle: [answer(400, "The header Host must be NAME or NAME:PORT.")] },
  ];
}
