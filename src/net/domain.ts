// The values of `--domain`: a name with an optional path, followed by options.
//
//   shop.example.com                       the service's port, by HTTP
//   shop.example.com/api,port=8080         this path and those below it
//   *.example.com                          all names that have one more label
//   grpc.example.com,h2c                   the members speak HTTP/2 without TLS
//   box.example.com,https                  the members speak HTTPS, with any certificate
//   www.example.com,redirect=example.com   visitors are sent to another name
//   shop.example.com/dav,redirect=/files/  or to another path, which replaces the domain's
//   shop.example.com/api,strip             the members get the path without /api
//   nas.example.com,to=192.168.1.5:5000    to a port of the LAN or of the host, instead of members
//   tv.home.arpa,plain                     visitors may use plain HTTP too
//   shop.example.com/admin,from=lan        who may visit: see access.ts

import { domainToASCII, domainToUnicode } from "node:url";
import { isDeepStrictEqual } from "node:util";
import { invalidArgument } from "../base/errors.ts";
import { memo } from "../base/memo.ts";
import { nearest } from "../base/nearest.ts";
import { type Access, accessWords, checkAccess, hasAccess, isRestricted, OPTION_OF, RESTRICTIONS, type Restriction } from "./access.ts";
import { addressRange, formatAddress, tryParseAddress, unmapped } from "./address.ts";
import { isEncodable } from "./dns-name.ts";
import { PORT_MAX } from "./port-spec.ts";
import { withoutSecrets } from "./secrets.ts";
import { bracketed } from "./text.ts";

export const DOMAIN_PROTOCOLS = ["http", "h2c", "https"] as const;

export interface Domain extends Access {
  /** ASCII, in lower case: "shop.example.com", "*.example.com" */
  readonly name: string;
  /** "/api". Empty: all paths. */
  readonly path: string;
  /** The members' port. Null: it follows from the service's other settings. */
  readonly port: number | null;
  readonly protocol: (typeof DOMAIN_PROTOCOLS)[number];
  /** Visitors are sent to this name instead. With a path, as in "example.com/blog", that replaces `path`. Null: they aren't. */
  readonly redirect: string | null;
  /** The start of `path` that is removed from requests. Absent: none is. */
  readonly strip?: string;
  /** The address that gets the requests at `port`, or `HOST`. Absent: the service's members get them. */
  readonly to?: string;
  /** Set if visitors who come by plain HTTP are served, instead of being redirected to HTTPS. */
  readonly isPlain?: true;
}

/** In `to`: the host of the front door. */
export const HOST = "host";

type NameAndPath = Pick<Domain, "name" | "path">;

const LABEL = /^[a-z0-9](?:[a-z0-9-]*[a-z0-9])?$/;
const PATH = /^(?:\/(?!\.\.?(?:\/|$))[^\p{C}\s/?#%*,\\{}]+)*$/u;
const PATH_MAX = 1024;
/** On one host, or in a cluster. Each change of a domain reloads all of them. */
export const DOMAINS_MAX = 1000;
/** A restriction whose comma is mistyped or missing. */
const OPTION_IN_PATH = /^(.*?)[^\p{L}\d]?(from|password|auth)=(.*)$/isu;
const FROM_IN_URL = /from=(?:lan|local|\d+\.|[\da-f]*:)/i;
/** As help and errors write them. */
export const OPTIONS = [
  "port=PORT",
  "h2c",
  "https",
  "redirect=NAME[/PATH]",
  "strip",
  "to=ADDRESS:PORT",
  "from=CLIENTS",
  "password=USER:HASH",
  "auth=URL",
  "public",
  "token",
  "preflight",
  "plain",
];
const FORM = `write NAME[/PATH][,OPTION...], with the options ${OPTIONS.join(", ")}`;

/** The only private endings that roots of earlier versions are valid for. */
export const FIRST_PRIVATE_ENDINGS = ["internal", "localhost"];
/** Earlier versions order these by ACME, which a company's authority may grant. */
export const LATER_PRIVATE_ENDINGS = ["lan", "local", "home", "home.arpa", "corp", "intranet", "private", "localdomain", "test", "example"];
/** No public authority certifies names with these endings (ICANN, RFC 6761, 6762 and 8375), so Weft's own does. */
export const PRIVATE_ENDINGS = [...FIRST_PRIVATE_ENDINGS, ...LATER_PRIVATE_ENDINGS];

export const hasEnding = (name: string, endings: readonly string[]): boolean => endings.some((one) => `.${name}`.endsWith(`.${one}`));
export const isPrivateName = (name: string): boolean => hasEnding(name, PRIVATE_ENDINGS);
export const isWildcard = (name: string): boolean => name.startsWith("*.");

const wildcardOf = (name: string): string => name.replace(/^[^.]+\./, "*.");

/** Reports whether a certificate for `certified` is good for the name. A wildcard stands for one label (RFC 6125, 6.4.3). */
export const covers = (certified: string, name: string): boolean => certified === name || certified === wildcardOf(name);

/** As people write it: "münchen.example/api". */
export const domainText = ({ name, path }: NameAndPath): string => `${domainToUnicode(name) || name}${path}`;

/** "192.168.1.5:5000", "host:8123". Empty: it leads to members. */
export const targetText = ({ to, port }: Pick<Domain, "to" | "port">): string => (to === undefined ? "" : `${bracketed(to)}:${port}`);

/** With its options, as `parseDomains` reads it: "shop.example.com/api,port=8080". It has the hashes of passwords, so don't show it. */
export function domainSpec(domain: Domain): string {
  const { path, port, protocol, redirect, strip, to, isPlain } = domain;
  const options = [
    to === undefined ? port !== null && `port=${port}` : `to=${targetText(domain)}`,
    ...[protocol !== "http" && protocol, redirect !== null && `redirect=${redirect}`],
    strip !== undefined && (strip === path ? "strip" : `strip=${strip}`),
    isPlain && "plain",
  ];
  return [domainText(domain), ...options.filter(Boolean), ...accessWords(domain)].join(",");
}

/** For `--domain-add`, which keeps the restrictions of a domain if it names none. */
export const routeSpec = ({ name, path, port, protocol, redirect, strip, to, isPlain }: Domain): string =>
  domainSpec({ name, path, port, protocol, redirect, ...(strip && { strip }), ...(to && { to }), ...(isPlain && { isPlain }) });

/** For advice about a label. Whoever pastes it can't lose a password by that. */
export const shownSpec = (domain: Domain): string => domainSpec(domain).replace(/(,password=[^:]+:)[^,]+/g, "$1HASH");

export const isSamePlace = (a: NameAndPath, b: NameAndPath): boolean => a.name === b.name && a.path === b.path;

/** Reports whether `path` is `outer` or below it. */
export const isWithin = (path: string, outer: string): boolean => `${path}/`.startsWith(`${outer}/`);

/** Reports whether the service's members get its requests. */
export const leadsToMembers = ({ redirect, to }: Pick<Domain, "redirect" | "to">): boolean => redirect === null && to === undefined;

/** Reports whether it has `token`, `preflight` or `plain`. */
const hasRequestOptions = (domain: Domain): boolean => Boolean(domain.passesToken || domain.passesPreflights || domain.isPlain);

/** Hosts with hundreds of domains look each up several times. Lists of domains never change. */
const byName = memo((domains: readonly Pick<Domain, "name">[]) => Map.groupBy(domains, ({ name }) => name));
const named = <T extends Pick<Domain, "name">>(domains: readonly T[], name: string): readonly T[] =>
  (byName(domains).get(name) ?? []) as T[];

/** The domains of this name, and those of its wildcard. */
export const covering = <T extends Pick<Domain, "name">>(domains: readonly T[], name: string): T[] =>
  [...new Set([name, wildcardOf(name)])].flatMap((one) => named(domains, one));

/** The domains of the same name at this path and above it, the nearest first. */
export const domainsAround = <T extends NameAndPath>(domains: readonly T[], { name, path }: NameAndPath): T[] =>
  named(domains, name)
    .filter((one) => isWithin(path, one.path))
    .sort((a, b) => b.path.length - a.path.length);

/** The domains that could get the requests for this place: also those of a wildcard. */
export const domainsOver = <T extends NameAndPath>(domains: readonly T[], { name, path }: NameAndPath): T[] =>
  covering(domains, name).filter((one) => isWithin(path, one.path));

/**
 * The domain whose restriction of this kind applies at the place. Unless it is `public`, it inherits each kind that it lacks from the paths
 * above it, and from a wildcard that covers its name. The longest path counts. A redirect can't say `public`, so no wildcard restricts it.
 */
export function restrictedBy<T extends NameAndPath & Access>(
  domains: readonly T[],
  place: NameAndPath & Partial<Pick<Domain, "redirect">>,
  kind: Restriction,
): T | undefined {
  const nearestOf = (name: string): T | undefined =>
    domainsAround(domains, { name, path: place.path }).find((one) => one[kind] !== undefined || one.isPublic);
  const [own, wild] = [nearestOf(place.name), nearestOf(wildcardOf(place.name))];
  const inherits = wild?.[kind] !== undefined && !place.redirect && !own?.isPublic && wild.path.length > (own?.path.length ?? -1);
  const found = inherits ? wild : own;
  return found?.[kind] === undefined ? undefined : found;
}

/** Reports whether the place is served by plain HTTP. A path inherits that, unless it has a password or login of its own. */
export const isPlainAt = (domains: readonly Domain[], place: NameAndPath): boolean =>
  domainsAround(domains, place).find(({ isPlain, passwords, auth }) => isPlain || passwords || auth)?.isPlain === true;

/** A path that only says who may visit, or how, leads where the path above it does. */
export function withOuterRoute<T extends Domain>(domain: T, domains: readonly Domain[]): T {
  const hasRoute = ({ isPlain: _, ...one }: Domain): boolean => routeSpec(one) !== domainText(one);
  const inherits = (one: Domain): boolean => (hasAccess(one) || hasRequestOptions(one)) && !hasRoute(one);
  if (!inherits(domain)) return domain;
  const outer = domainsAround(domains, domain).find((one) => one.path !== domain.path && !inherits(one));
  if (outer === undefined || outer.redirect !== null) return domain;
  const { port, protocol, strip, to } = outer;
  return { ...domain, port, protocol, ...(strip && { strip }), ...(to && { to }) };
}

/** Returns the name as it is stored. Throws INVALID_ARGUMENT. */
export function checkDomainName(given: string): string {
  const refuse = (why: string): never => {
    throw invalidArgument(`invalid domain ${JSON.stringify(withoutSecrets(given))}: ${why}`);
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
export function checkDomain(domain: Domain): Domain {
  const { name: given, path: givenPath, port, protocol, redirect: target } = domain;
  const name = checkDomainName(given);
  const path = givenPath.replace(/\/$/, "");
  const refuse = (why: string): never => {
    throw invalidArgument(`invalid domain ${JSON.stringify(withoutSecrets(given + givenPath))}: ${why}`);
  };
  if (!PATH.test(path) || path.length > PATH_MAX)
    refuse("write the path as /api or /api/v1, without *, ?, % and spaces. It includes all paths below it");
  if (port !== null && !(Number.isInteger(port) && port >= 1 && port <= PORT_MAX)) refuse(`port ${port} isn't from 1 to ${PORT_MAX}`);
  if (!DOMAIN_PROTOCOLS.includes(protocol))
    refuse(`protocol ${protocol} isn't ${DOMAIN_PROTOCOLS.join(", ").replace(/, (?=\w+$)/, " or ")}`);
  const redirect = target === null ? null : checkRedirect(target, { name, path }, refuse);
  if (redirect !== null && (port !== null || protocol !== "http"))
    refuse(`a redirect doesn't reach members, so leave out port and ${protocol === "https" ? protocol : "h2c"}`);
  const changesRoute = domain.strip !== undefined || domain.to !== undefined;
  if (redirect !== null && (changesRoute || isRestricted(domain) || hasRequestOptions(domain) || domain.isPublic))
    refuse(`a redirect has no other options: give them to ${redirect}`);
  const strip = domain.strip?.replace(/\/$/, "");
  if (strip !== undefined && (strip === "" || !isWithin(path, strip)))
    refuse(`strip removes the domain's path or its start: write ${given}${strip || "/PATH"},strip`);
  const to = domain.to === undefined ? undefined : checkTarget(domain.to, refuse);
  if (to !== undefined && port === null) refuse(`to= needs a port: write to=${bracketed(to)}:PORT`);
  const route = { name, path, port, protocol, redirect, ...(strip && { strip }), ...(to && { to }) };
  return { ...route, ...(domain.isPlain && { isPlain: true }), ...checkAccess(domain, refuse) };
}

/** "example.com/blog/" is the name example.com with the path /blog/. Without a slash, the path is empty. */
export const redirectPlace = (redirect: string): NameAndPath => ({ name: redirect.split("/")[0]!, path: redirect.replace(/^[^/]*/, "") });

function checkRedirect(text: string, from: NameAndPath, refuse: (why: string) => never): string {
  const { name: given, path } = redirectPlace(text);
  const name = given === "" && path !== "" ? from.name : checkDomainName(given);
  if (!PATH.test(path.replace(/\/$/, "")) || path.length > PATH_MAX)
    refuse("write the path in redirect= as /dav or /remote.php/dav/, without *, ?, % and spaces");
  if (isWildcard(name) || (name === from.name && (path === "" || isWithin(path, from.path))))
    refuse(`it can't redirect to ${text}: name one other domain, or a path outside this one`);
  return name + path;
}

function checkTarget(text: string, refuse: (why: string) => never): string {
  if (text === HOST) return text;
  const address = tryParseAddress(text);
  if (address === null)
    return refuse(`to=${withoutSecrets(text)} isn't an address: write to=${HOST}:PORT, to=192.168.1.5:PORT or to=[fd00::5]:PORT`);
  const range = addressRange(unmapped(address));
  if (range === "loopback")
    refuse(`the front door can't reach ${text}: write to=${HOST}:PORT, and let the program listen on all addresses`);
  // Clouds serve a machine's credentials at a link-local address.
  if (["linkLocal", "multicast", "broadcast", "unspecified"].includes(range))
    refuse(`to=${text} isn't a server's address: use one of your LAN`);
  return formatAddress(unmapped(address));
}

const withoutScheme = (text: string): string => text.replace(/^https?:\/\//i, "");

/** After `from=` and `password=`, further values needn't repeat the option's name. Returns the word with it. */
function continued(word: string, lastKey: string | undefined): string {
  if (lastKey === "from" && /^(?:lan|local|[\d.]+(?:\/\d+)?|[\da-f.]*:[\da-f:.]*(?:\/\d+)?)$/i.test(word)) return `from=${word}`;
  // A mistyped address isn't a name either: the options after it would belong to that.
  if (lastKey === "from" && /^\d+\.\d+\.\d[^.]*(?:\.[^.]*)?$/.test(word)) return `from=${word}`;
  return lastKey === "password" && /^[^=/]+:(?!\/\/)/.test(word) ? `password=${word}` : word;
}

function withOption(last: Domain, word: string, wrong: (why: string) => Error): Domain {
  const [, key = "", value] = /^([^=]*)(?:=(.*))?$/s.exec(word)!;
  const refuseSecond = (has: boolean): void => {
    if (has) throw wrong(`${domainText(last)} has ${key === "auth" ? "two auth=" : "two of port= and to="}: use one`);
  };
  // A password may have commas and spaces, so its first word must fail before an error repeats the next.
  const check = (access: Access): void => {
    checkAccess(access, (why) => {
      throw wrong(why);
    });
  };
  if (word === "h2c" || word === "https") {
    if (![word, "http"].includes(last.protocol)) throw wrong("h2c is cleartext and https uses TLS: use one of them");
    return { ...last, protocol: word };
  }
  if (/^\d+$/.test(word)) throw wrong(`${word} isn't an option: write port=${word}`);
  if (word === "public") return { ...last, isPublic: true };
  if (word === "token") return { ...last, passesToken: true };
  if (word === "preflight") return { ...last, passesPreflights: true };
  if (word === "plain") return { ...last, isPlain: true };
  if (word === "http") throw wrong("http isn't an option: to serve visitors by plain HTTP, write plain. Containers get HTTP by default");
  if (key === "strip") return { ...last, strip: value ?? last.path };
  // "example.com/" means the name alone.
  if (key === "redirect") return { ...last, redirect: withoutScheme(value ?? "").replace(/^([^/]+)\/$/, "$1") };
  if (key === "from" && value !== undefined) {
    check({ from: [value] });
    return { ...last, from: [...(last.from ?? []), value] };
  }
  if (key === "port" && /^\d{1,5}$/.test(value ?? "")) {
    refuseSecond(last.to !== undefined);
    return { ...last, port: Number(value) };
  }
  if (key === "auth" && value !== undefined) {
    refuseSecond(last.auth !== undefined);
    check({ auth: value });
    if (FROM_IN_URL.test(value)) throw wrong("from= would be a part of the URL in auth=, and restrict nobody: put a comma before it");
    return { ...last, auth: value };
  }
  if (key === "to" && value !== undefined) {
    refuseSecond(last.to !== undefined || last.port !== null);
    const [, v6, v4, port] = /^(?:\[(.*)\]|([^:]*))(?::(\d{1,5}))?$/.exec(value) ?? [];
    return { ...last, to: v6 ?? v4 ?? value, port: port === undefined ? null : Number(port) };
  }
  if (key === "password") {
    const [, user, hash = ""] = /^([^:]+):(.*)$/s.exec(value ?? "") ?? [];
    if (user === undefined) throw wrong("write password=USER:HASH, as `weft domain password USER` prints it");
    if (Object.hasOwn(last.passwords ?? {}, user)) throw wrong(`${domainText(last)} has two passwords for one user: remove one`);
    check({ passwords: { [user]: hash } });
    return { ...last, passwords: { ...last.passwords, [user]: hash } };
  }
  const meant = nearest(
    key,
    OPTIONS.map((one) => one.split("=")[0]!),
    Math.max(1, key.length / 3),
  );
  const option = OPTIONS.find((one) => one.split("=")[0] === meant);
  throw wrong(`${withoutSecrets(word)} isn't an option: ${option === undefined ? FORM : `write ${option}`}`);
}

/** oauth2-proxy's lists have commas, which end the URL here. It also reads a repeated parameter. Null: no such list follows the URL. */
function whyListIsCut(auth: string, following: readonly string[]): string | null {
  const [, key, first = ""] = /[?&](allowed_\w+)=([^&]*)$/.exec(auth) ?? [];
  const isValue = (word: string): boolean => !word.includes("=") && !OPTIONS.includes(word) && placesIn(word).length === 0;
  const end = following.findIndex((word) => !isValue(word));
  const more = end < 0 ? following : following.slice(0, end);
  if (key === undefined || more.length === 0) return null;
  const values = more.every((word) => withoutSecrets(word) === word) ? [first, ...more] : [first, "VALUE"];
  return `a comma ends the URL in auth=, so repeat the parameter: write ${values.map((value) => `${key}=${value}`).join("&")}`;
}

/**
 * The values of oauth2-proxy's `allowed_email_domains` look like further sites, which would have no login. A name that has its own `auth=`
 * is meant as a site, and so is one after white space without a comma. Null: the text has no such list.
 */
function whyEmailDomainsAreCut(text: string): string | null {
  const list = /[?&]allowed_email_domains=([^\s,&]*(?:,\s*[^\s,=/]+\.[^\s,=/]+(?=[\s,]|$)(?![\s,]+auth=))+)/.exec(text)?.[1];
  if (list === undefined) return null;
  const values = list.split(/,\s*/).map((value) => withoutSecrets(value));
  const repeated = values.map((value) => `allowed_email_domains=${value}`).join("&");
  return `a comma ends the URL in auth=, so ${values[1]} would be another site, without a login. If you mean that, put a space instead of the comma. Otherwise repeat the parameter: write ${repeated}`;
}

/** The domain with a comma before the restriction that has become a part of its path. Null: its path has none. */
export function correctedPath({ name, path }: NameAndPath): string | null {
  const [, before, key, value] = OPTION_IN_PATH.exec(path) ?? [];
  return key === undefined ? null : withoutSecrets(`${name}${before},${key.toLowerCase()}=${value}`);
}

export const tooManyDomains = (what: string): string =>
  `${what}, but a host or cluster can have at most ${DOMAINS_MAX}: remove some, or use a wildcard such as *.example.com`;

/** Reads one or several domains, separated by commas or white space. Options belong to the name before them. Throws INVALID_ARGUMENT. */
export const parseDomains = (text: string): Domain[] => readDomains(text, false);

/** The same for domains to remove, which an earlier version may have stored with a mistake in their path. */
export const parseStoredDomains = (text: string): Domain[] => readDomains(text, true);

function readDomains(text: string, isStored: boolean): Domain[] {
  const domains: Domain[] = [];
  const wrong = (why: string): Error => invalidArgument(`invalid domain ${JSON.stringify(withoutSecrets(text))}: ${why}`);
  let lastKey: string | undefined;
  const words = text.split(/[\s,]+/).filter(Boolean);
  for (const [at, given] of words.entries()) {
    const word = continued(given, lastKey);
    const [, key] = /^([\w-]+(?==)|\w+$)/.exec(word) ?? [];
    // A word without a dot can't be a name, so after one it is meant as an option.
    const isName = key === undefined || (key === word && (domains.length === 0 || word.toLowerCase() === "localhost"));
    lastKey = isName ? undefined : key;
    if (isName) {
      const [, name = "", path = ""] = /^([^/]*)(.*)$/.exec(withoutScheme(word))!;
      if (/\$|pas+w\w*:/i.test(name)) throw wrong("write password=USER:HASH");
      if (domains.length > 0 && /^from\.(lan|local)$/i.test(word)) throw wrong(`${word} would be another domain: write from=lan`);
      if (withoutSecrets(name) !== name) checkDomainName(name);
      const correction = isStored ? null : correctedPath({ name, path });
      if (correction !== null) throw wrong(`its option would be a part of the path, and restrict nobody: write ${correction}`);
      if (domains.length === DOMAINS_MAX) throw invalidArgument(tooManyDomains(`there are more than ${DOMAINS_MAX} domains`));
      domains.push({ name, path, port: null, protocol: "http", redirect: null });
      continue;
    }
    const last = domains.pop();
    if (last === undefined) throw wrong(FORM);
    domains.push(withOption(last, word, wrong));
    const cut = key === "auth" && !isStored ? whyListIsCut(word, words.slice(at + 1)) : null;
    if (cut !== null) throw wrong(cut);
  }
  if (domains.length === 0) throw wrong(FORM);
  const cut = isStored ? null : whyEmailDomainsAreCut(text);
  if (cut !== null) throw wrong(cut);
  const checked = domains.map(checkDomain);
  const twice = isStored ? null : whyListedTwice(checked);
  if (twice !== null) throw wrong(twice);
  return checked.map((domain) => withOuterRoute(domain, checked));
}

/** Of two entries for one place, only the last counts. That mustn't drop a restriction. Null: it doesn't. */
function whyListedTwice(domains: readonly Domain[]): string | null {
  for (const domain of domains) {
    const last = named(domains, domain.name).findLast((one) => one.path === domain.path)!;
    const lost = RESTRICTIONS.find((kind) => domain[kind] !== undefined && !isDeepStrictEqual(domain[kind], last[kind]));
    if (lost !== undefined)
      return `${domainText(domain)} is listed twice, with different ${OPTION_OF[lost]}: list it once, and visitors have to pass all its options. For two ways in, use two names`;
  }
  return null;
}

/** The places that the text writes with http://, although they aren't served by plain HTTP. `domains`: what the text means. */
export function upgradedPlaces(text: string, domains: readonly Domain[]): string[] {
  const places = Array.from(text.matchAll(/(?:^|[\s,]|redirect=)http:\/\/([^\s,]+)/gi), ([, place]) => placesIn(place!)).flat();
  const isUpgraded = (place: Domain): boolean => domainsAround(domains, place)[0]?.redirect === null && !isPlainAt(domains, place);
  return [...new Set(places.filter(isUpgraded).map(domainText))];
}

/** The names that the text writes after redirect=http://, other than its own domains. */
export function upgradedTargets(text: string, domains: readonly Domain[]): string[] {
  const places = Array.from(text.matchAll(/redirect=http:\/\/([^\s,/]+)/gi), ([, name]) => name!.toLowerCase());
  return [...new Set(places.filter((name) => named(domains, name).length === 0))];
}

/** The names and paths in a text that `parseDomains` refuses, as far as they can be read. */
export const placesIn = (text: string): Domain[] =>
  text.split(/[\s,]+/).flatMap((word) => {
    try {
      return parseDomains(word);
    } catch {
      return [];
    }
  });
