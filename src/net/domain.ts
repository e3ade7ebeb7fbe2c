// The values of `--domain`: a name with an optional path, followed by options.
//
//   shop.example.com                       the service's port, by HTTP
//   shop.example.com/api,port=8080         this path and those below it
//   *.example.com                          all names that have one more label
//   grpc.example.com,h2c                   the members speak HTTP/2 without TLS
//   box.example.com,https                  the members speak HTTPS, with any certificate
//   www.example.com,redirect=example.com   visitors are sent to another name
import { domainToASCII, domainToUnicode } from "node:url";
import { invalidArgument } from "../base/errors.ts";
import { isEncodable } from "./dns-name.ts";
import { PORT_MAX } from "./port-spec.ts";

export const DOMAIN_PROTOCOLS = ["http", "h2c", "https"] as const;

export interface Domain {
  /** ASCII, in lower case: "shop.example.com", "*.example.com" */
  readonly name: string;
  /** "/api". Empty: all paths. */
  readonly path: string;
  /** The members' port. Null: it follows from the service's other settings. */
  readonly port: number | null;
  readonly protocol: (typeof DOMAIN_PROTOCOLS)[number];
  /** Visitors are sent to this name instead. Null: they aren't. */
  readonly redirect: string | null;
}

type NameAndPath = Pick<Domain, "name" | "path">;

const LABEL = /^[a-z0-9](?:[a-z0-9-]*[a-z0-9])?$/;
const PATH = /^(?:\/(?!\.\.?(?:\/|$))[^\p{C}\s/?#%*,\\{}]+)*$/u;
const PATH_MAX = 1024;
const FORM = "write NAME[/PATH][,port=PORT][,h2c|https] or NAME,redirect=NAME";

/** The only private endings that roots of earlier versions are valid for. */
export const FIRST_PRIVATE_ENDINGS = ["internal", "localhost"];
/** Earlier versions order these by ACME, which a company's authority may grant. */
export const LATER_PRIVATE_ENDINGS = ["lan", "local", "home", "home.arpa", "corp", "intranet", "private", "localdomain", "test", "example"];
/** No public authority certifies names with these endings (ICANN, RFC 6761, 6762 and 8375), so Weft's own does. */
export const PRIVATE_ENDINGS = [...FIRST_PRIVATE_ENDINGS, ...LATER_PRIVATE_ENDINGS];

export const hasEnding = (name: string, endings: readonly string[]): boolean => endings.some((one) => `.${name}`.endsWith(`.${one}`));
export const isPrivateName = (name: string): boolean => hasEnding(name, PRIVATE_ENDINGS);
export const isWildcard = (name: string): boolean => name.startsWith("*.");

/** Reports whether a certificate for `certified` is good for the name. A wildcard stands for one label (RFC 6125, 6.4.3). */
export const covers = (certified: string, name: string): boolean => certified === name || certified === name.replace(/^[^.]+\./, "*.");

/** As people write it: "münchen.example/api". */
export const domainText = ({ name, path }: NameAndPath): string => `${domainToUnicode(name) || name}${path}`;

/** With its options, as `parseDomains` reads it: "shop.example.com/api,port=8080". */
export function domainSpec(domain: Domain): string {
  const { port, protocol, redirect } = domain;
  const options = [port !== null && `port=${port}`, protocol !== "http" && protocol, redirect !== null && `redirect=${redirect}`];
  return [domainText(domain), ...options.filter(Boolean)].join(",");
}

export const isSamePlace = (a: NameAndPath, b: NameAndPath): boolean => a.name === b.name && a.path === b.path;

/** Returns the name as it is stored. Throws INVALID_ARGUMENT. */
export function checkDomainName(given: string): string {
  const refuse = (why: string): never => {
    throw invalidArgument(`invalid domain ${JSON.stringify(given)}: ${why}`);
  };
  const [, bare, port] = /^([^:]*):(\d+)$/.exec(given) ?? [];
  if (port !== undefined)
    refuse(`clients connect to the port in the setting door.httpsPort; to set the members' port, write ${bare},port=${port}`);
  if (/^[\d.]+$|:.*:/.test(given)) refuse("use a name instead of an address, or publish a port with -p");
  const plain = given.replace(/^\*\./, "").replace(/\.$/, "");
  // The conversion would silently drop what can't be part of a URL's host.
  const name = /[^\w.\x80-\uffff-]/.test(plain) ? "" : domainToASCII(plain);
  const labels = name.split(".");
  if (!labels.every((label) => LABEL.test(label))) refuse("use letters, digits and hyphens between dots, as in shop.example.com");
  const whole = isWildcard(given) ? `*.${name}` : name;
  if (!isEncodable(whole)) refuse("a name has at most 253 characters, and 63 between two dots");
  if (labels.length === 1 && whole !== "localhost") refuse(`use a fully qualified name, such as ${given}.example.com or ${given}.internal`);
  return whole;
}

/** Returns the domain as it is stored. Throws INVALID_ARGUMENT. */
export function checkDomain({ name: given, path: givenPath, port, protocol, redirect: target }: Domain): Domain {
  const name = checkDomainName(given);
  const path = givenPath.replace(/\/$/, "");
  const refuse = (why: string): never => {
    throw invalidArgument(`invalid domain ${JSON.stringify(given + givenPath)}: ${why}`);
  };
  if (!PATH.test(path) || path.length > PATH_MAX)
    refuse("write the path as /api or /api/v1, without *, ?, % and spaces. It includes all paths below it");
  if (port !== null && !(Number.isInteger(port) && port >= 1 && port <= PORT_MAX)) refuse(`port ${port} isn't from 1 to ${PORT_MAX}`);
  if (!DOMAIN_PROTOCOLS.includes(protocol))
    refuse(`protocol ${protocol} isn't ${DOMAIN_PROTOCOLS.join(", ").replace(/, (?=\w+$)/, " or ")}`);
  const redirect = target === null ? null : checkDomainName(target);
  if (redirect !== null && (redirect === name || isWildcard(redirect))) refuse(`it can't redirect to ${target}: name one other domain`);
  if (redirect !== null && (port !== null || protocol !== "http"))
    refuse(`a redirect doesn't reach members, so leave out port and ${protocol === "https" ? protocol : "h2c"}`);
  return { name, path, port, protocol, redirect };
}

const withoutScheme = (text: string): string => text.replace(/^https?:\/\//i, "");

/** Reads one or several domains, separated by commas or white space. Options belong to the name before them. Throws INVALID_ARGUMENT. */
export function parseDomains(text: string): Domain[] {
  const domains: Domain[] = [];
  const wrong = (why: string): Error => invalidArgument(`invalid domain ${JSON.stringify(text)}: ${why}`);
  for (const word of text.split(/[\s,]+/).filter(Boolean)) {
    const [, key, value = ""] = /^(\w+)(?:=(.*))?$/.exec(word) ?? [];
    // A word without a dot can't be a name, so after one it is meant as an option.
    const isName = key === undefined || (key === word && (domains.length === 0 || word.toLowerCase() === "localhost"));
    if (isName) {
      const [, name = "", path = ""] = /^([^/]*)(.*)$/.exec(withoutScheme(word))!;
      domains.push({ name, path, port: null, protocol: "http", redirect: null });
      continue;
    }
    const last = domains.pop();
    if (last === undefined) throw wrong(FORM);
    if (word === "h2c" || word === "https") {
      if (![word, "http"].includes(last.protocol)) throw wrong("h2c is cleartext and https uses TLS: use one of them");
      domains.push({ ...last, protocol: word });
    } else if (/^\d+$/.test(word)) throw wrong(`${word} isn't an option: write port=${word}`);
    else if (key === "port" && /^\d{1,5}$/.test(value)) domains.push({ ...last, port: Number(value) });
    else if (key === "redirect") domains.push({ ...last, redirect: withoutScheme(value).replace(/\/$/, "") });
    else throw wrong(`${word} isn't an option: ${FORM}`);
  }
  if (domains.length === 0) throw wrong(FORM);
  return domains.map(checkDomain);
}
