// The certificates of domains, and what is needed to get them, as rows: of the cluster, or of this host's store (host-rows.ts).
//
//   certificate/held/<id>          what everybody may know about a certificate    secret/certificate/<id>   its chain and key
//   certificate/earlier/<serial>   one from ACME that was replaced or removed     secret/earlier/<serial>   its chain and key
//   certificate/order/<name>       why a name has no new certificate yet
//   certificate/account            the thumbprint of the ACME account's key       secret/account            that key
//   certificate/authority          the root for private names                     secret/authority          its key
//
// An older backup may have an earlier certificate, and revoking it takes its key. So a cluster keeps those until they expire (src/theft).
//
// The id of a certificate that Weft has got is its name. A user's own has "own-" and digits of its fingerprint.
import { X509Certificate } from "node:crypto";
import { z } from "zod";
import type { DoorRows } from "../../cluster/door-rows.ts";
import type { DoorRowChange } from "../../cluster/protocol.ts";
import { CERTIFICATE_PREFIX, DOOR_KEY_PREFIX, SECRET_PREFIX } from "../../cluster/rows.ts";
import { covers } from "../../net/domain.ts";
import type { Json } from "../../store/store.ts";

const HELD = `${CERTIFICATE_PREFIX}held/`;
const EARLIER = `${CERTIFICATE_PREFIX}earlier/`;
const EARLIER_KEY = `${SECRET_PREFIX}earlier/`;
const ORDER = `${CERTIFICATE_PREFIX}order/`;

const held = z.looseObject({
  id: z.string(),
  /** "own", "private", or the URL of the ACME directory that it is from. */
  source: z.string(),
  names: z.array(z.string()),
  /** For people: "Let's Encrypt". */
  issuer: z.string(),
  serial: z.string(),
  notBefore: z.string(),
  notAfter: z.string(),
  storedAt: z.string(),
  /** Until then, the name may have valid earlier certificates that the rows haven't kept. Absent: as long as this one is valid. */
  unknownUntil: z.string().optional(),
});
export type Held = Readonly<z.infer<typeof held>>;

/** Reports whether an ACME authority has issued it. */
export const isFromAcme = ({ source }: Pick<Held, "source">): boolean => source !== "own" && source !== "private";

/** Returns the certificates that were replaced or removed. */
export const earlierIn = (rows: DoorRows): Held[] => [...rows.list(EARLIER).values()].flatMap((row) => held.safeParse(row).data ?? []);

export type Challenge = "http-01" | "tls-alpn-01" | "dns-01";

const order = z.looseObject({
  problem: z.string().nullable().default(null),
  /** No issuer asks the authority before this time: one is asking, or it has refused. */
  notBefore: z.string().nullable().default(null),
  /** How often in a row the authority has refused. */
  failures: z.int().default(0),
  /** Whether a user wants a new certificate although the present one is good. */
  isWanted: z.boolean().default(false),
  /** The challenge of the order that is under way. */
  challenge: z.string().nullable().default(null),
  /** What doors answer to its TLS-ALPN-01. It is no secret: they show it to anybody who asks. */
  keyAuthorization: z.string().nullable().default(null),
  /** The last challenge whose answer the authority didn't find. */
  unvalidated: z.string().nullable().default(null),
});
export type Order = Readonly<z.infer<typeof order>>;
export const NO_ORDER: Order = order.parse({});

const pair = z.object({ certificate: z.string(), key: z.string() });
/** Both as PEM, the certificate with its chain. */
export type Pair = Readonly<z.infer<typeof pair>>;
export const readPair = (value: Json | undefined): Pair | null => pair.safeParse(value).data ?? null;

export const keyRow = (id: string): string => DOOR_KEY_PREFIX + id;

/** Rows of which there is one: what is public, and the key that belongs to it. */
export type Single = "account" | "authority";

/** The DNS names in a certificate, in lower case. */
export const namesIn = ({ subjectAltName = "" }: X509Certificate): string[] =>
  subjectAltName.split(", ").flatMap((entry) => /^DNS:([\w.*-]+)$/.exec(entry)?.[1]?.toLowerCase() ?? []);

export function describe(id: string, source: string, certificate: string, nowIso: string): Held {
  const leaf = new X509Certificate(certificate);
  const part = (key: string): string | undefined => new RegExp(`^${key}=(.*)$`, "m").exec(leaf.issuer ?? "")?.[1]?.replace(/\\(.)/g, "$1");
  return {
    ...{ id, source, names: namesIn(leaf), issuer: part("O") ?? part("CN") ?? "unknown", serial: leaf.serialNumber, storedAt: nowIso },
    ...{ notBefore: new Date(leaf.validFrom).toISOString(), notAfter: new Date(leaf.validTo).toISOString() },
  };
}

/** The rows at one moment. Changes fail if the rows that they concern have changed since. */
export class Certificates {
  readonly held: readonly Held[];
  readonly #rows: DoorRows;
  readonly #public: ReadonlyMap<string, Json>;
  readonly #byId: ReadonlyMap<string, Held>;
  /** The newest first. */
  readonly #own: readonly Held[];
  #opened: ReadonlyMap<string, Json> | undefined;

  constructor(rows: DoorRows) {
    this.#rows = rows;
    this.#public = rows.list(CERTIFICATE_PREFIX);
    this.held = [...this.#public].flatMap(([key, row]) => (key.startsWith(HELD) && held.safeParse(row).data) || []);
    this.#byId = new Map(this.held.map((one) => [one.id, one]));
    this.#own = this.held.filter(({ source }) => source === "own").sort((a, b) => (a.storedAt < b.storedAt ? 1 : -1));
  }

  get #secrets(): ReadonlyMap<string, Json> {
    this.#opened ??= this.#rows.list(SECRET_PREFIX);
    return this.#opened;
  }

  /** The certificate that doors show for the name. A user's own comes first. */
  forName(name: string): Held | undefined {
    return this.#own.find(({ names }) => names.some((one) => covers(one, name))) ?? this.#byId.get(name);
  }

  /** Null: this host can't read it. */
  pairOf({ id }: Held): Pair | null {
    return readPair(this.#secrets.get(keyRow(id)));
  }

  /** The same for one of `earlierIn`. */
  earlierPairOf({ serial }: Held): Pair | null {
    return readPair(this.#secrets.get(EARLIER_KEY + serial));
  }

  orderOf(name: string): Order {
    return order.safeParse(this.#public.get(ORDER + name)).data ?? NO_ORDER;
  }

  get orderedNames(): string[] {
    return [...this.#public.keys()].flatMap((key) => (key.startsWith(ORDER) ? key.slice(ORDER.length) : []));
  }

  /** The account's thumbprint, or the authority's certificate. */
  publicPart(which: Single): string | null {
    return textIn(this.#public.get(CERTIFICATE_PREFIX + which));
  }

  keyOf(which: Single): string | null {
    return textIn(this.#secrets.get(SECRET_PREFIX + which));
  }

  // ── changes, for `commit` ──

  #change(key: string, after: Json): DoorRowChange {
    return { key, before: (key.startsWith(SECRET_PREFIX) ? this.#secrets : this.#public).get(key) ?? null, after };
  }

  put(one: Held, pair: Pair): DoorRowChange[] {
    const replaced = this.#byId.get(one.id)?.serial === one.serial ? [] : this.#keepEarlier(one.id);
    return [this.#change(HELD + one.id, one as Json), this.#change(keyRow(one.id), pair), ...replaced];
  }

  /** The same for one that was just ordered, so that the name had no other since the last one. */
  putOrdered(one: Held, pair: Pair): DoorRowChange[] {
    if (!this.#rows.keepsEarlier) return this.put(one, pair);
    const last = this.#byId.get(one.id);
    return this.put({ ...one, unknownUntil: last && isFromAcme(last) ? (last.unknownUntil ?? last.notAfter) : one.notBefore }, pair);
  }

  remove({ id }: Held): DoorRowChange[] {
    return [this.#change(HELD + id, null), this.#change(keyRow(id), null), ...this.#keepEarlier(id)];
  }

  #keepEarlier(id: string): DoorRowChange[] {
    const one = this.#rows.keepsEarlier ? this.#byId.get(id) : undefined;
    const pair = one && isFromAcme(one) ? this.pairOf(one) : null;
    return one && pair ? [this.#change(EARLIER + one.serial, one as Json), this.#change(EARLIER_KEY + one.serial, pair)] : [];
  }

  removeEarlier({ serial }: Held): DoorRowChange[] {
    return [this.#change(EARLIER + serial, null), this.#change(EARLIER_KEY + serial, null)];
  }

  /** Null removes the order. */
  putOrder(name: string, changed: Partial<Order> | null): DoorRowChange[] {
    return [this.#change(ORDER + name, changed && ({ ...this.orderOf(name), ...changed } as Json))];
  }

  putSingle(which: Single, publicPart: string, key: string): DoorRowChange[] {
    return [this.#change(CERTIFICATE_PREFIX + which, publicPart), this.#change(SECRET_PREFIX + which, key)];
  }

  removeSingle(which: Single): DoorRowChange[] {
    return [this.#change(CERTIFICATE_PREFIX + which, null), this.#change(SECRET_PREFIX + which, null)];
  }

  /**
   * What `other` has for these names and this lacks, with the account and the authority if this has none. Certificates for private names
   * stay behind, because the two may have different authorities.
   */
  adopt(other: Certificates, names: Iterable<string>): DoorRowChange[] {
    const theirs = new Set([...names].flatMap((name) => other.forName(name) ?? []));
    const pairs = [...theirs].flatMap((one) => {
      const pair = one.source === "private" || (this.#byId.get(one.id)?.notAfter ?? "") >= one.notAfter ? null : other.pairOf(one);
      return pair === null ? [] : this.put(one, pair);
    });
    const singles = (["account", "authority"] as const).flatMap((which) => {
      const [publicPart, key] = [other.publicPart(which), other.keyOf(which)];
      return publicPart === null || key === null || this.publicPart(which) !== null ? [] : this.putSingle(which, publicPart, key);
    });
    return [...pairs, ...singles];
  }

  /** All or nothing. */
  async commit(changes: readonly DoorRowChange[]): Promise<void> {
    if (changes.length > 0) await this.#rows.change(changes);
  }
}

const textIn = (value: Json | undefined): string | null => (typeof value === "string" ? value : null);
