// Who may visit a domain: the options `from=`, `password=` and `auth=` of `--domain` and of the label `weft.domain`.
//
// They are options of the domain, and not labels of their own, so nothing can apply the domain and miss its restriction: a version that
// doesn't know them refuses the whole label. A visitor has to pass each kind that the domain has.
import { addressBits, tryParseAddress } from "./address.ts";
import { PORT_MAX } from "./port-spec.ts";
import { formatPrefix, prefixOf, tryParseInterfaceAddress, tryParsePrefix } from "./prefix.ts";
import { withoutSecrets } from "./secrets.ts";

/** Absent fields restrict nothing. */
export interface Access {
  /** The visitors' subnets, or `LAN`. */
  readonly from?: readonly string[];
  /** bcrypt hashes, by user. */
  readonly passwords?: Readonly<Record<string, string>>;
  /** The URL of a forward auth service: "http://login:4180/". */
  readonly auth?: string;
  /** Set if it doesn't inherit the restrictions of the path above it. */
  readonly isPublic?: true;
  /** The option `token`: members get the token with which the login service answers. */
  readonly passesToken?: true;
  /** The option `preflight`: CORS preflights need no password or login. */
  readonly passesPreflights?: true;
}

export const RESTRICTIONS = ["from", "passwords", "auth"] as const;
export type Restriction = (typeof RESTRICTIONS)[number];
/** As users write them. */
export const OPTION_OF: Readonly<Record<Restriction, string>> = { from: "from=", passwords: "password=", auth: "auth=" };

/** In `from`: the clients that may visit private names. */
export const LAN = "lan";

export const USER = /^[\w.@+-]{1,128}$/;
/** Each check of a password with a higher cost would take the door more than a second. */
export const BCRYPT = /^\$2[aby]\$(?:0[4-9]|1[0-4])\$[./A-Za-z0-9]{53}$/;
const AUTH = /^(?:http:\/\/)?([\w-]+)(?:\.([\w.-]+))?(?::(\d{1,5}))?(\/[\w./~%?=&:+-]*)?$/;

export const AUTH_FORM = "name a service, as in http://SERVICE[:PORT][/PATH]";

export interface AuthUrl {
  readonly name: string;
  /** Its network or project. */
  readonly network: string | undefined;
  readonly port: number | null;
  readonly path: string;
}

/** Reads "http://auth.shop:4180/oauth2/auth". Null: it has another form. */
export function tryParseAuth(text: string): AuthUrl | null {
  const [, name, network, port, path = "/"] = AUTH.exec(text) ?? [];
  if (name === undefined || Number(port) < 1 || Number(port) > PORT_MAX) return null;
  return { name, network, port: port === undefined ? null : Number(port), path };
}

export const isRestricted = (access: Access): boolean => RESTRICTIONS.some((kind) => access[kind] !== undefined);

/** Reports whether it says anything about who may visit. */
export const hasAccess = (access: Access): boolean => isRestricted(access) || access.isPublic === true;

/** Only these fields of a domain. */
export const accessOf = ({ from, passwords, auth, isPublic, passesToken, passesPreflights }: Access): Access => ({
  ...(from && { from }),
  ...(passwords && { passwords }),
  ...(auth !== undefined && { auth }),
  ...(isPublic && { isPublic }),
  ...(passesToken && { passesToken }),
  ...(passesPreflights && { passesPreflights }),
});

/** As options: ["from=lan", "password=anna:$2y$..."] */
export const accessWords = ({ from = [], passwords = {}, auth, isPublic, passesToken, passesPreflights }: Access): string[] => [
  ...(isPublic ? ["public"] : []),
  ...from.map((one) => `from=${one}`),
  ...Object.entries(passwords).map(([user, hash]) => `password=${user}:${hash}`),
  ...(auth === undefined ? [] : [`auth=${auth}`]),
  ...(passesToken ? ["token"] : []),
  ...(passesPreflights ? ["preflight"] : []),
];

type Refuse = (why: string) => never;

function checkClient(text: string, refuse: Refuse): string {
  // The setting door.private calls them so.
  if ([LAN, "local"].includes(text.toLowerCase())) return LAN;
  const address = tryParseAddress(text);
  const prefix = address === null ? tryParsePrefix(text) : prefixOf(address, addressBits(address.family));
  if (prefix !== null) return formatPrefix(prefix);
  const hint = tryParseInterfaceAddress(text) === null ? "" : ", without host bits";
  return refuse(`from=${withoutSecrets(text)} isn't a client: write from=${LAN}, an address, or a subnet such as 192.168.1.0/24${hint}`);
}

/** The message never has the text, which may be a password. */
function checkHash(user: string, given: string, refuse: Refuse): string {
  if (!USER.test(user)) refuse("write password=USER:HASH, where USER has at most 128 letters, digits and . _ @ + -");
  // A hash for Compose also works where nothing undoes its doubling.
  const hash = given.replaceAll("$$", "$");
  if (BCRYPT.test(hash)) return hash;
  return refuse(
    `the password of ${user} isn't a bcrypt hash with a cost from 4 to 14: make one with \`weft domain password ${user}\`. In a Compose file, write each $ as $$`,
  );
}

/** Returns it as it is stored. */
export function checkAccess(access: Access, refuse: Refuse): Access {
  const { from = [], passwords = {}, auth: givenAuth, ...switches } = access;
  // As in allowed_emails=anna@example.com. `AUTH` only accepts the escaped form.
  const auth = givenAuth?.replace(/(?<=\?.*)@/g, "%40");
  const hashes = Object.entries(passwords).map(([user, hash]) => [user, checkHash(user, hash, refuse)] as const);
  if (auth !== undefined && tryParseAuth(auth) === null)
    refuse(`invalid auth=${withoutSecrets(auth)}: ${AUTH_FORM}. For a password, write password=USER:HASH`);
  return {
    ...(from.length > 0 && { from: [...new Set(from.map((one) => checkClient(one, refuse)))] }),
    ...(hashes.length > 0 && { passwords: Object.fromEntries(hashes) }),
    ...(auth !== undefined && { auth }),
    ...accessOf(switches),
  };
}
