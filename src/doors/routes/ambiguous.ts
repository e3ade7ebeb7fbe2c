// Refuses requests that a door and the servers behind it could read differently. Caddy chooses the site by the decoded, cleaned path and
// by the name without its port, but passes on both as they came. So /admin/../hooks would reach /admin of a service that only opens /hooks.
//
// Sites without a path, a restricted path below them and a login get every request, because nothing depends on how it is read.
import type { Domain } from "../../net/domain.ts";
import type { Json } from "../../store/store.ts";
import { answer, matches, type Route } from "../caddy-json.ts";

const [DOT, SLASH] = [String.raw`(?:\.|%2e)`, String.raw`(?:[/\\]|%2f|%5c)`];
/** In the decoded path. Windows also splits at a backslash, Java ignores what follows a semicolon, and some proxies decode again. */
const DOT_SEGMENT = matches("http.request.uri.path", `(?i)${SLASH}${DOT}${DOT}?(?:${SLASH}|;|$)`);
const PLAIN_NAME = matches("http.request.hostport", String.raw`^[\w.-]+(?::\d+)?$`);

/** An empty segment or an encoded slash among the first `depth` segments, as in //hooks and /hooks%2fx. Below them, both are common. */
const oddStart = (depth: number): string => matches("http.request.uri", `^(?:/[^/?]+){0,${depth - 1}}/(?:/|[^/?]*%2[fF])`);

const ODD_PATH = answer(400, "This path is ambiguous: it must not contain . or .. segments, or start with // or %2F.");

/** How many segments the site's path has. */
export const depthOf = ({ path }: Pick<Domain, "path">): number => path.split("/").length - 1;

/** For sites with a path. They have noted their `depth`. */
export const pathRoutes = (sites: readonly Pick<Domain, "path">[]): Route[] =>
  [...new Set(sites.map(depthOf))]
    .filter((depth) => depth > 0)
    .sort((a, b) => a - b)
    .map((depth) => ({
      match: [{ vars: { depth: [`${depth}`] }, expression: `${DOT_SEGMENT} || ${oddStart(depth)}` }],
      handle: [ODD_PATH],
    }));

/** Node's `new URL` takes //x/admin for /admin of the host x. */
const WITH_AUTHORITY = matches("http.request.uri.path", String.raw`^/[/\\]`);

/** For sites beside a restricted path, by `domainText`. */
export const dividedRoutes = (sites: readonly string[]): Route[] =>
  sites.length === 0 ? [] : [{ match: [{ vars: { site: sites }, expression: `${DOT_SEGMENT} || ${WITH_AUTHORITY}` }], handle: [ODD_PATH] }];

/** Matches the character in Go's regular expressions. */
export const literal = (character: string): string => (/\w/.test(character) ? character : `\\x{${character.codePointAt(0)!.toString(16)}}`);

/** As it is, or still encoded. Java takes the Turkish letters for an i. */
function anyForm(character: string): string {
  const cases = new Set([character, character.toLowerCase(), character.toUpperCase()]);
  const encoded = [...cases].map((one) => Buffer.from(one).toString("hex").replace(/../g, "%$&"));
  return `(?:${[literal(character), ...encoded, ...(cases.has("i") ? [..."İı"].map(literal) : [])].join("|")})`;
}

/**
 * A pattern for the decoded paths that some server takes for this one, or for one below it. Express and Windows ignore case, Windows also
 * dots and spaces after a segment, and Java parameters after a semicolon. Rails reads /admin.json as /admin.
 */
export function anySpellingOf(path: string): string {
  const between = String.raw`(?:[.\s]*(?:;[^/]*)?${SLASH})+`;
  const segments = path.split("/").slice(1);
  return `(?i)^${segments.map((segment) => between + Array.from(segment, anyForm).join("")).join("")}(?:$|[^\\pL\\pN_-])`;
}

/** Removes a prefix from the path. The routes above have made sure that it is the first segments, also in the encoded path. */
export const stripping = (prefix: string): Json[] => [
  { handler: "rewrite", path_regexp: [{ find: `^(?:/[^/]+){${depthOf({ path: prefix })}}(?:/|%5[cC])*`, replace: "/" }] },
  { handler: "headers", request: { set: { "X-Forwarded-Prefix": [encodeURI(prefix)] } } },
];

/** For services with a login, whose login service may have rules by name and path. */
export function judgedRoutes(services: readonly string[]): Route[] {
  if (services.length === 0) return [];
  const vars = { service: services };
  return [
    { match: [{ vars, expression: DOT_SEGMENT }], handle: [ODD_PATH] },
    { match: [{ vars, expression: `!${PLAIN_NAME}` }], handle: [answer(400, "The header Host must be NAME or NAME:PORT.")] },
  ];
}
