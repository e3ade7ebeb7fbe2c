// The host that -H and WEFT_HOST name: anything that ssh reaches, such as db-1, me@db-1, ssh://me@db-1:2222 or 2001:db8::1.
//
// ssh puts the user and the host into the shell commands of its settings (ProxyCommand's %r and %h), so both may only have plain
// characters.
import { isIPv6 } from "node:net";
import { invalidArgument } from "../base/errors.ts";

export const HOST_VARIABLE = "WEFT_HOST";

export interface SshHost {
  /** For messages: "db-1", "me@db-1", "ssh://me@db-1:2222". */
  readonly name: string;
  /** A name, or an address without brackets. */
  readonly hostname: string;
  /** Null: ssh's settings decide. */
  readonly user: string | null;
  readonly port: number | null;
}

const FORMS = "write HOST, USER@HOST or ssh://USER@HOST:PORT";
const NAME = /^\w[\w.+-]*$/;
/** Directories have users such as anna@example.com. */
const USER = /^\w[\w.@+-]*$/;
const PORT_MAX = 65_535;

/** `source` names the option or variable in errors. Throws INVALID_ARGUMENT. */
export function parseHost(text: string, source: string): SshHost {
  const refused = (reason: string): Error => invalidArgument(`invalid ${source} ${JSON.stringify(text)}: ${reason}`);
  const [, scheme, rest = text] = /^(\w+):\/\/(.*?)\/?$/s.exec(text) ?? [];
  if (scheme === "unix" || /^(unix:)?\//.test(text)) throw refused(`it names a host for ssh: ${FORMS}, or name a socket with --socket`);
  if (scheme !== undefined && scheme !== "ssh") throw refused(`the daemon is only reached over ssh: ${FORMS}`);
  const at = rest.lastIndexOf("@");
  const user = at < 0 ? null : rest.slice(0, at);
  const place = rest.slice(at + 1);
  if (rest.startsWith("-") || place.startsWith("-")) throw refused(`a host can't start with "-": ${FORMS}`);
  if (user !== null && !USER.test(user))
    throw refused(`a user has only letters, digits and . _ @ + -: ${FORMS}, or set User in ssh's config file`);

  const [, bracketed, plain, digits] = isIPv6(place) ? [] : (/^(?:\[(.*)\]|([^:]*))(?::(.*))?$/s.exec(place) ?? []);
  const hostname = bracketed ?? plain ?? place;
  if (!isIPv6(hostname) && (bracketed !== undefined || !NAME.test(hostname)))
    throw refused(`a host is a name or an address, such as db-1 or [2001:db8::1]: ${FORMS}`);
  const port = digits === undefined ? null : Number(digits);
  if (port !== null && (!/^\d+$/.test(digits!) || port < 1 || port > PORT_MAX))
    throw refused(`a port is a number from 1 to ${PORT_MAX}: ${FORMS}`);

  const login = user === null ? "" : `${user}@`;
  const name = port === null ? `${login}${hostname}` : `ssh://${login}${isIPv6(hostname) ? `[${hostname}]` : hostname}:${port}`;
  return { name, hostname, user, port };
}

/** Returns what a user types after `ssh` to log in. ssh takes no URL with an IPv6 address. */
export const loginOf = ({ hostname, user, port }: SshHost): string =>
  `${port === null ? "" : `-p ${port} `}${user === null ? "" : `${user}@`}${hostname}`;

/** Returns the host of -H, or else of WEFT_HOST; null: this computer. An empty -H is refused: it comes from a variable that isn't set. */
export function chosenHost(given: string | undefined, env: Readonly<Record<string, string | undefined>>): SshHost | null {
  if (given !== undefined) return parseHost(given, "--host");
  const text = env[HOST_VARIABLE];
  return text ? parseHost(text, HOST_VARIABLE) : null;
}
