// The options of `weft service` for domains, and for what protects them.

import { domainRequest } from "../api/domain-messages.ts";
import type { Domain } from "../api/generated/weft/v1/Domain.ts";
import type { Service__Output } from "../api/generated/weft/v1/Service.ts";
import { WeftError } from "../base/errors.ts";
import { someOf } from "../base/text.ts";
import { textLines } from "../base/text-input.ts";
import {
  domainText,
  FIRST_PRIVATE_ENDINGS,
  hasEnding,
  isPrivateName,
  parseDomains,
  parseStoredDomains,
  upgradedPlaces,
} from "../net/domain.ts";
import { UsageError } from "./errors.ts";
import { readSecretText } from "./secret-file.ts";
import type { CliSession } from "./session.ts";

export const DOMAIN_FORM =
  "NAME[/PATH][,OPTION...], with port=PORT, h2c, https, redirect=NAME, strip, to=ADDRESS:PORT, from=CLIENTS, password=USER:HASH, auth=URL, public, token, preflight or plain";

/** A door checks each password once, which takes it a twentieth of a second. */
const BCRYPT_COST = 10;
/** bcrypt ignores the rest. */
const PASSWORD_BYTES_MAX = 72;

export const removedDomains = (texts: readonly string[] = []): Domain[] => domains(texts, parseStoredDomains);

function domains(texts: readonly string[], parse: typeof parseDomains): Domain[] {
  try {
    return texts.flatMap(parse).map(domainRequest);
  } catch (error) {
    throw error instanceof WeftError ? new UsageError(error.message) : error;
  }
}

/** Parses the domains to add, and reports an http:// that has no effect. */
export function addedDomains(session: CliSession, texts: readonly string[] = []): Domain[] {
  const added = domains(texts, parseDomains);
  const parsed = texts.flatMap(parseDomains);
  const upgraded = upgradedPlaces(texts.join(" "), parsed);
  if (upgraded.length > 0 && !session.quiet)
    session.report(`http:// has no effect, so ${someOf(upgraded)} will redirect to HTTPS: to serve plain HTTP, add the option plain`);
  return added;
}

/** `path`: "-" for standard input. */
export async function readPassword(session: CliSession, flag: string, user: string, path: string): Promise<string> {
  const [password = "", ...more] = textLines(await readSecretText(session, flag, path, "password")).filter(Boolean);
  if (password.trim() === "" || more.length > 0) throw new UsageError(`${flag}: ${path} must have one line, with the password of ${user}`);
  if (password.includes("\0")) throw new UsageError(`${flag}: ${path} has a NUL character, which nobody can type: save it as UTF-8`);
  if (password !== password.trim())
    session.reportWarnings([`the password of ${user} starts or ends with a space, which users have to type too: check ${path}`]);
  return password;
}

export async function hashPassword(flag: string, user: string, password: string): Promise<string> {
  if (Buffer.byteLength(password) > PASSWORD_BYTES_MAX)
    throw new UsageError(`${flag}: the password of ${user} is too long: use at most ${PASSWORD_BYTES_MAX} bytes`);
  return (await import("bcryptjs")).hashSync(password, BCRYPT_COST);
}

/** Reads the passwords of `USER=@FILE`, and returns their hashes by user. The daemon never sees a password. */
export async function passwords(session: CliSession, flag: string, texts: readonly string[] = []): Promise<Record<string, string>> {
  const hashes = new Map<string, string>();
  for (const text of texts) {
    const [, user, path] = /^([^=]+)=@(.+)$/s.exec(text) ?? [];
    // The text isn't repeated, because it may contain a password.
    if (user === undefined || path === undefined)
      throw new UsageError(`invalid ${flag}: write USER=@FILE, or USER=@- for standard input, because other users can see command lines`);
    hashes.set(user, await hashPassword(flag, user, await readPassword(session, flag, user, path)));
  }
  return Object.fromEntries(hashes);
}

/** A domain that is added again with restrictions loses its other ones. */
export const lostRestrictions = (before: Service__Output["domains"], after: Service__Output["domains"]): string[] =>
  after.flatMap((domain) => {
    const kindsOf = ({ from, passwords, auth }: typeof domain): string[] =>
      [from.length > 0 && "from=", Object.keys(passwords).length > 0 && "password=", auth !== "" && "auth="].filter((one) => one !== false);
    const former = before.filter((one) => domainText(one) === domainText(domain));
    const lost = former.flatMap(kindsOf).filter((kind) => !kindsOf(domain).includes(kind));
    return lost.length === 0
      ? []
      : `${domainText(domain)} no longer has ${lost.join(" or ")}: to keep that, add it again with all its options`;
  });

export function announceDomains(session: CliSession, added: readonly Domain[]): void {
  if (added.length === 0 || session.quiet) return;
  const plain = added.flatMap(({ name = "", path = "", plain }) => (plain ? `http://${domainText({ name, path })}` : []));
  if (plain.length > 0) session.report(`${someOf(plain)} will be available without encryption`);
  const places = added.map(({ name = "", path = "" }) => `https://${domainText({ name, path })}`);
  const certificates = places.length === 1 ? "its certificate is" : "their certificates are";
  session.report(`${someOf(places)} will be available once ${certificates} issued: see \`weft domain ls\``);
  const hidden = added.flatMap(({ name = "" }) => (isPrivateName(name) ? domainText({ name, path: "" }) : []));
  if (hidden.length === 0) return;
  session.report(
    `only clients allowed by the setting door.private can reach ${someOf([...new Set(hidden)])}: by default, those with local addresses`,
  );
  if (hidden.every((name) => hasEnding(name, FIRST_PRIVATE_ENDINGS))) return;
  session.report(
    "browsers must trust the current root certificate from `weft domain ca`: replace any copy that only covers .internal and .localhost",
  );
}

/** For `service inspect`. */
export const domainFields = ({ domains: all, passwordUsers, auth }: Service__Output) => ({
  Domains: all.map((domain) => ({
    Name: domain.name,
    Path: domain.path,
    Port: domain.port,
    Protocol: domain.protocol,
    Redirect: domain.redirect,
    Strip: domain.strip,
    To: domain.to,
    From: domain.from,
    PasswordUsers: Object.keys(domain.passwords).sort(),
    Auth: domain.auth,
    Public: domain.public,
    Token: domain.token,
    Preflight: domain.preflight,
    Plain: domain.plain,
  })),
  PasswordUsers: passwordUsers,
  Auth: auth,
});
