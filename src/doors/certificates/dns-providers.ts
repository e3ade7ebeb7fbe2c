// What an administrator may give as the DNS provider of a zone. The variables have lego's names, which Traefik's users already have in
// their files. packaging/acme/providers.go has the other end.
//
// No message quotes a value or a line: any of them may be a secret in the wrong place. dotenv and Node's `parseEnv` aren't used,
// because they would silently cut a secret at a #, expand \n in it, and skip a mistyped line.
import { invalidArgument } from "../../base/errors.ts";
import { checkDomainName, hasEnding, isPrivateName, isWildcard } from "../../net/domain.ts";
import type { DnsAccess } from "./dns-zones.ts";

const WAIT_MS = 120_000;
const WAIT_MAX_MS = 3_600_000;

interface Variable {
  readonly isOptional?: true;
  /** Whether messages may show it. */
  readonly isPublic?: true;
  readonly form?: readonly [pattern: RegExp, rule: string];
}

const TOKEN: Variable = { form: [/^[\w.-]+$/, "an API token, without spaces"] };

const VARIABLES: Readonly<Record<string, Readonly<Record<string, Variable>>>> = {
  cloudflare: {
    CLOUDFLARE_DNS_API_TOKEN: TOKEN,
    CLOUDFLARE_ZONE_API_TOKEN: { ...TOKEN, isOptional: true },
    CLOUDFLARE_BASE_URL: {
      ...{ isOptional: true, isPublic: true },
      form: [/^(https:\/\/[^\s@]+|http:\/\/(127\.0\.0\.1|\[::1\])(:\d+)?(\/\S*)?)$/, "an https URL, or an http URL of 127.0.0.1 or [::1]"],
    },
  },
  rfc2136: {
    RFC2136_NAMESERVER: { isPublic: true, form: [/^([\w.-]+(:\d{1,5})?|\[[\da-f:.]+\]:\d{1,5})$/i, "HOST, HOST:PORT or [IPV6]:PORT"] },
    RFC2136_TSIG_KEY: { isPublic: true, form: [/^[\w.-]+$/, "the key's name"] },
    RFC2136_TSIG_SECRET: { form: [/^(?:[A-Za-z\d+/]{4})*(?:[A-Za-z\d+/]{2}==|[A-Za-z\d+/]{3}=)?$/, "the key's secret in base64"] },
    RFC2136_TSIG_ALGORITHM: {
      ...{ isOptional: true, isPublic: true },
      form: [/^hmac-sha(1|224|256|384|512)\.?$/, "hmac-sha1, -sha224, -sha256, -sha384 or -sha512"],
    },
  },
};

export interface DnsRequest {
  readonly zone: string;
  readonly provider: string;
  /** Lines of NAME=VALUE. */
  readonly credentials: string;
  readonly hook: string;
  /** Null: the default. */
  readonly waitMs: number | null;
}

function parseVariables(text: string): Record<string, string> {
  const lines = text.split("\n").map((line) => line.trim());
  const entries = lines.flatMap((line, at): [string, string][] => {
    if (line === "" || line.startsWith("#")) return [];
    const [, name, , value] = /^(?:export\s+)?([A-Z][A-Z\d_]*)\s*=\s*(["']?)([^\0="'][^\0]*?)\2$/.exec(line) ?? [];
    if (name === undefined || value === undefined)
      throw invalidArgument(`line ${at + 1} of the credentials is invalid: write NAME=VALUE, with the name in upper case`);
    return [[name, value]];
  });
  return Object.fromEntries(entries);
}

function checkVariables(provider: string, given: Readonly<Record<string, string>>): Record<string, string> {
  const known = VARIABLES[provider]!;
  const variables = Object.fromEntries(Object.entries(given).map(([name, value]) => [name.replace(/^CF_/, "CLOUDFLARE_"), value]));
  const stray = Object.keys(given).find((name) => !(name.replace(/^CF_/, "CLOUDFLARE_") in known));
  if (stray !== undefined) throw invalidArgument(`provider ${provider} has no variable ${stray}: use ${Object.keys(known).join(", ")}`);
  for (const [name, { isOptional, form }] of Object.entries(known)) {
    const value = variables[name];
    if (value === undefined && !isOptional)
      throw invalidArgument(`provider ${provider} needs ${name}: add the line ${name}=VALUE to the file of --credentials`);
    if (value !== undefined && form?.[0].test(value) === false) throw invalidArgument(`${name} is invalid: it must be ${form[1]}`);
  }
  return variables;
}

/** Returns the zone's name as it is stored. Throws INVALID_ARGUMENT. */
export function checkZone(given: string): string {
  const zone = checkDomainName(given);
  if (isWildcard(zone)) throw invalidArgument(`invalid zone ${given}: write ${zone.slice(2)}, which includes all names below it`);
  return zone;
}

/** `endings`: the setting `acme.endings`. Throws INVALID_ARGUMENT. */
export function checkDnsRequest({ zone: given, provider, credentials, hook, waitMs }: DnsRequest, endings: readonly string[]): DnsAccess {
  const zone = checkZone(given);
  if (isPrivateName(zone) && !hasEnding(zone, endings))
    throw invalidArgument(`${zone} is a private name, which Weft's own CA certifies without DNS: use a public zone, or set acme.endings`);
  const isHook = provider === "hook";
  if (!isHook && !Object.hasOwn(VARIABLES, provider))
    throw invalidArgument(`unknown DNS provider ${JSON.stringify(provider)}: use cloudflare or rfc2136, or --hook for any other`);
  if (isHook && !hook.startsWith("/"))
    throw invalidArgument(`invalid hook ${JSON.stringify(hook)}: give --hook a program's whole path, such as /usr/local/bin/dns-hook`);
  if (!isHook && hook !== "") throw invalidArgument(`provider ${provider} runs no hook: use either --provider or --hook`);
  if (waitMs !== null && waitMs > WAIT_MAX_MS) throw invalidArgument(`--wait is ${waitMs / 1000}s, but can be 1h at most`);
  const variables = parseVariables(credentials);
  return { zone, provider, hook, waitMs: waitMs ?? WAIT_MS, variables: isHook ? variables : checkVariables(provider, variables) };
}

/** Shorter values of a hook are switches, and would be found in any text. */
const SECRET_MIN = 4;

/** Providers and hooks may repeat a secret in their errors, which all hosts show. */
export function withoutSecrets(text: string, { provider, variables }: DnsAccess): string {
  const secrets = Object.entries(variables).filter(([name, value]) => !VARIABLES[provider]?.[name]?.isPublic && value.length >= SECRET_MIN);
  return secrets
    .sort(([, a], [, b]) => b.length - a.length)
    .reduce((rest, [name, value]) => rest.replaceAll(value, `[${name}]`).replaceAll(encodeURIComponent(value), `[${name}]`), text);
}
