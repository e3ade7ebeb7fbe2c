// The issuer gets and renews the certificates of all doors. It works on one host at a time, and keeps what it knows in the rows, so another
// host can continue.
//
//   a name needs a certificate ─> would a challenge reach a door? ─> note that it is asked for ─> ask ─> store the certificate
//                                 if not: note why, and look again                                 if refused: note why, and wait
//
// A name in a zone with a DNS provider uses DNS-01. Others use HTTP-01, or TLS-ALPN-01 if port 80 fails the check or has failed the
// authority. Only HTTP-01 is awaited, because a DNS record can take minutes.
//
// The note fails if the row has changed, so two hosts that both take themselves for the issuer ask only once.
import { WeftError } from "../../base/errors.ts";
import { command, remedy, say } from "../../base/phrase.ts";
import { FIRST_PRIVATE_ENDINGS, hasEnding, isPrivateName, isWildcard } from "../../net/domain.ts";
import { createNodeKey } from "../../trust/authority.ts";
import { createSiteAuthority, issueForSite, permits, widened } from "../../trust/site-authority.ts";
import { ORDER_MS, ORDERS_AT_ONCE, type Outcome, thumbprintOf } from "./acme.ts";
import { Advice, type AdviceOptions } from "./advice.ts";
import { type DnsZone, zoneOf } from "./dns-zones.ts";
import { afterRefusal, isUnvalidated, type Refusal, USE_DNS } from "./refusals.ts";
import { type Certificates, type Challenge, describe, type Held, type Order, type Pair } from "./rows.ts";

/** A new name is looked at again soon, because the doors are still learning of it. */
const LOOK_FIRST_MS = 200;
const LOOK_LAST_MS = 30_000;
/** Until then, an unreachable name isn't reported: it may be a door that is starting. */
const QUIET_MS = 1500;
const LOOKS_AT_ONCE = 50;

/** The authority, and the ways to it. A zone that is null stands for the challenges that doors answer. */
export interface Authority extends Pick<AdviceOptions, "askWindow"> {
  readonly zones: () => readonly DnsZone[];
  /** What the hosts lack for TLS-ALPN-01. Null: nothing. */
  readonly whyNoTlsAlpn: () => string | null;
  /** What would make the challenge fail. Null: nothing is known to. */
  readonly whyUnreachable: (name: string, thumbprint: string, challenge: Challenge) => Promise<string | null>;
  /** Resolves when this host's doors agree with the rows. */
  readonly follow: () => Promise<void>;
  /** By HTTP-01. */
  readonly order: (names: readonly string[], accountKey: string, take: (name: string, outcome: Outcome) => void) => Promise<void>;
  /** By DNS-01 or TLS-ALPN-01. */
  readonly orderOne: (name: string, accountKey: string, zone: DnsZone | null) => Promise<Outcome>;
  /** Sentences on what to do about the error. Empty: nothing is known. */
  readonly remedy: (name: string, error: string, zone: DnsZone | null) => Promise<string>;
}

export interface IssuerOptions extends AdviceOptions, Authority {
  /** Returns the rows as they are. */
  readonly certificates: () => Certificates;
  readonly directory: string;
  /** The private endings that the directory certifies. */
  readonly endings: readonly string[];
  /** Called when an order in the background has ended, so there is work. */
  readonly ended: () => void;
}

/** How long an order may take. A provider's API gets as long as the authority. */
export const orderMsFor = (zone: DnsZone | null): number => (zone === null ? ORDER_MS : 2 * ORDER_MS + zone.waitMs);

/** A name that is due, and its zone if it uses DNS-01. */
interface Wish {
  readonly name: string;
  readonly zone: DnsZone | null;
}

type Plan = Wish & ({ readonly challenge: Challenge; readonly problem?: undefined } | { readonly problem: string });

/** Orders with the same lane would overwrite each other's TXT record. Behind a hook, a provider may have only one for the whole zone. */
const laneOf = ({ name, zone }: Wish): string => (zone?.provider === "hook" ? `hook ${zone.zone}` : name.replace(/^\*\./, ""));

/** Reports whether doors may have to answer challenges for the name. For a private one, the issuer's settings decide that. */
export const needsChallenge = (name: string, held: Held | undefined): boolean =>
  held?.source !== "own" && !isWildcard(name) && !hasEnding(name, FIRST_PRIVATE_ENDINGS);

/** Returns the authority for private names, and creates it if there is none. A root that isn't valid for `names` is widened. */
export async function siteAuthority(certificates: Certificates, names: readonly string[], nowMs: number): Promise<Pair> {
  const [certificate, key] = [certificates.publicPart("authority"), certificates.keyOf("authority")];
  // Browsers trust this root, so only the user decides that it is lost.
  if ((certificate === null) !== (key === null) && !names.some((name) => certificates.orderOf(name).isWanted)) {
    const advice = remedy`restore it from a backup, or run ${command("weft domain renew --all")}, and install the new root in your browsers`;
    throw new WeftError(
      "DATA_LOSS",
      say`the ${key === null ? "key" : "certificate"} of the root for private names can't be read: ${advice}`,
    );
  }
  const known = certificate === null || key === null ? null : { certificate, key };
  if (known !== null && permits(known.certificate, names)) return known;
  const created = known === null ? createSiteAuthority(nowMs) : widened(known, nowMs);
  await certificates.commit(certificates.putSingle("authority", created.certificate, created.key));
  return created;
}

export class Issuer {
  readonly #options: IssuerOptions;
  /** For unreachable names: since when, and when to look again. */
  readonly #blocked = new Map<string, { readonly sinceMs: number; readonly atMs: number }>();
  /** Outcomes that aren't in the rows yet. */
  readonly #unstored = new Map<string, Pair | Refusal>();
  /** The lanes of the orders in the background. */
  readonly #running = new Set<string>();
  readonly #advice: Advice;

  constructor(options: IssuerOptions) {
    this.#advice = new Advice(options);
    this.#options = options;
  }

  /** Looks at all unreachable names in the next round. */
  lookAgain(): void {
    this.#blocked.clear();
  }

  /** Does what is due for the names that have a domain. Returns after how many milliseconds more will be due; infinite if that is far. */
  async work(names: ReadonlySet<string>): Promise<number> {
    const { certificates, nowMs } = this.#options;
    await this.#store();
    await this.#seekAdvice(names);
    await this.#tidy(names);
    const rows = certificates();
    const due = [...names].filter((name) => this.#isDue(rows, name));
    // A failure with private names mustn't keep the others from being renewed.
    const [signing] = await Promise.allSettled([this.#sign(due.filter((name) => this.#signs(rows, name)))]);
    const zones = this.#options.zones();
    const wanted = due
      .filter((name) => !this.#signs(rows, name) && !isWaiting(rows.orderOf(name), nowMs()) && !this.#unstored.has(name))
      .map((name): Wish => ({ name, zone: zoneOf(zones, name) ?? null }))
      .filter((wish) => (wish.zone !== null || !isWildcard(wish.name)) && this.#hasRoom(wish));
    for (const name of this.#blocked.keys()) if (!wanted.some((wish) => wish.name === name)) this.#blocked.delete(name);
    const nextMs = ({ name }: Wish): number => this.#blocked.get(name)?.atMs ?? 0;
    const now = wanted.filter((wish) => nextMs(wish) <= nowMs()).sort((a, b) => nextMs(a) - nextMs(b));
    if (now.length > 0) await this.#ask(now.slice(0, LOOKS_AT_ONCE));
    if (signing.status === "rejected") throw signing.reason;
    return Math.max(0, Math.min(...wanted.map(nextMs)) - nowMs());
  }

  #hasRoom(wish: Wish, lanes: ReadonlySet<string> = this.#running): boolean {
    return lanes.size < ORDERS_AT_ONCE && !lanes.has(laneOf(wish));
  }

  /** Reports whether Weft's own authority certifies the name. One that the directory has certified stays with that. */
  #signs(rows: Certificates, name: string): boolean {
    const { endings, directory } = this.#options;
    return isPrivateName(name) && (isWildcard(name) || !(hasEnding(name, endings) || rows.forName(name)?.source === directory));
  }

  #seekAdvice(names: ReadonlySet<string>): Promise<void> {
    const rows = this.#options.certificates();
    const held = [...names].flatMap((name) => rows.forName(name) ?? []).filter(({ source }) => source === this.#options.directory);
    return this.#advice.follow(held, rows);
  }

  /** A certificate is renewed when a third of its time is left, as Let's Encrypt recommends, or earlier if its authority says so. */
  #isDue(rows: Certificates, name: string): boolean {
    const held = rows.forName(name);
    if (held === undefined) return true;
    if (held.source === "own") return false;
    const [fromMs, untilMs] = [Date.parse(held.notBefore), Date.parse(held.notAfter)];
    const [nowMs, thirdMs] = [this.#options.nowMs(), (untilMs - fromMs) / 3];
    // If this host's clock is ahead, each new certificate looks old.
    const isOld = nowMs > untilMs - thirdMs && Math.abs(nowMs - Date.parse(held.storedAt)) > thirdMs;
    const isOfOther = held.source !== (this.#signs(rows, name) ? "private" : this.#options.directory);
    return isOld || this.#advice.isDue(held) || isOfOther || rows.orderOf(name).isWanted || rows.pairOf(held) === null;
  }

  /** A certificate without a domain stays until it expires: the domain may return, and authorities limit how often a name gets one. */
  async #tidy(names: ReadonlySet<string>): Promise<void> {
    const [rows, nowMs] = [this.#options.certificates(), this.#options.nowMs()];
    const expired = rows.held.filter(({ id, source, notAfter }) => source !== "own" && !names.has(id) && Date.parse(notAfter) < nowMs);
    const isOver = (name: string): boolean => !names.has(name) || !this.#isDue(rows, name);
    const over = rows.orderedNames.filter((name) => isOver(name) && !isWaiting(rows.orderOf(name), nowMs));
    await rows.commit([...expired.flatMap((one) => rows.remove(one)), ...over.flatMap((name) => rows.putOrder(name, null))]);
  }

  async #sign(names: readonly string[]): Promise<void> {
    if (names.length === 0) return;
    const nowMs = this.#options.nowMs();
    const authority = await siteAuthority(this.#options.certificates(), names, nowMs);
    const rows = this.#options.certificates();
    await rows.commit(
      names.flatMap((name) => {
        const pair = issueForSite(authority, name, nowMs);
        return [...rows.put(describe(name, "private", pair.certificate, iso(nowMs)), pair), ...rows.putOrder(name, null)];
      }),
    );
  }

  async #account(): Promise<string> {
    const rows = this.#options.certificates();
    const known = rows.keyOf("account");
    if (known !== null) return known;
    const { privateKey } = createNodeKey();
    await rows.commit(rows.putSingle("account", thumbprintOf(privateKey), privateKey));
    return privateKey;
  }

  /** Chooses the challenge, or says why none would succeed. */
  async #plan(wish: Wish, { unvalidated }: Order, thumbprint: string): Promise<Plan> {
    const { whyUnreachable, whyNoTlsAlpn, nowMs } = this.#options;
    const { name, zone } = wish;
    const first = zone === null ? "http-01" : "dns-01";
    const problem = await whyUnreachable(name, thumbprint, first);
    if (problem === null && (zone !== null || unvalidated !== "http-01")) return { ...wish, challenge: first };
    // A door that is still starting is no reason to give up on port 80.
    const isNew = nowMs() - (this.#blocked.get(name)?.sinceMs ?? nowMs()) < QUIET_MS;
    if (problem !== null && (zone !== null || isNew)) return { ...wish, problem };
    const [isOpen, lack] = [(await whyUnreachable(name, thumbprint, "tls-alpn-01")) === null, whyNoTlsAlpn()];
    if (isOpen && lack === null) {
      const hasOpened = problem !== null && unvalidated !== "http-01" && (await this.#hasPort80Opened(name, thumbprint));
      return { ...wish, challenge: hasOpened ? "http-01" : "tls-alpn-01" };
    }
    if (problem === null) return { ...wish, challenge: first };
    return { ...wish, problem: `${problem}. ${isOpen ? `Port 443 would do for TLS-ALPN-01, but ${lack}` : `Or ${USE_DNS}`}` };
  }

  /** A door may have started between the checks of both ports. It also answers at 443 first: port 80 may have to wait for a reload. */
  async #hasPort80Opened(name: string, thumbprint: string): Promise<boolean> {
    const { follow, whyUnreachable } = this.#options;
    await follow();
    return (await whyUnreachable(name, thumbprint, "http-01")) === null;
  }

  async #ask(wishes: readonly Wish[]): Promise<void> {
    const { certificates, order, nowMs, log } = this.#options;
    const key = await this.#account();
    const rows = certificates();
    const plans = await Promise.all(wishes.map((wish) => this.#plan(wish, rows.orderOf(wish.name), thumbprintOf(key))));
    const idle = { challenge: null, keyAuthorization: null };
    const reports = plans.flatMap(({ name, problem }) =>
      problem !== undefined && this.#block(name) && rows.orderOf(name).problem !== problem ? rows.putOrder(name, { ...idle, problem }) : [],
    );
    const lanes = new Set(this.#running);
    const asked = plans
      .flatMap((plan) => (plan.problem === undefined ? plan : []))
      // Another issuer may have stored a certificate, and removed its order, in the meantime.
      .filter(({ name }) => certificates().forName(name)?.serial === rows.forName(name)?.serial)
      .filter((plan) => this.#hasRoom(plan, lanes) && lanes.add(laneOf(plan)));
    const notes = asked.flatMap(({ name, zone, challenge }) =>
      rows.putOrder(name, { ...idle, challenge, problem: null, notBefore: iso(nowMs() + orderMsFor(zone)) }),
    );
    await rows.commit([...reports, ...notes]);
    if (asked.length === 0) return;
    log.info({ names: asked.map(({ name }) => name), challenges: asked.map(({ challenge }) => challenge) }, "asking for certificates");
    for (const { name } of asked) this.#blocked.delete(name);
    for (const plan of asked) if (plan.challenge !== "http-01") void this.#orderOne(plan, plan.challenge, key);
    const names = asked.flatMap(({ name, challenge }) => (challenge === "http-01" ? name : []));
    if (names.length === 0) return;
    const outcomes = new Map<string, Outcome>();
    await order(names, key, (name, outcome) => void outcomes.set(name, outcome)).catch((error: Error) => {
      for (const name of names) if (!outcomes.has(name)) outcomes.set(name, error.message);
    });
    await Promise.all(Array.from(outcomes, ([name, outcome]) => this.#take({ name, zone: null }, "http-01", outcome)));
    await this.#store();
  }

  async #orderOne(wish: Wish, challenge: Challenge, key: string): Promise<void> {
    const { orderOne, ended } = this.#options;
    this.#running.add(laneOf(wish));
    await this.#take(wish, challenge, await orderOne(wish.name, key, wish.zone).catch((error: Error) => error.message));
    this.#running.delete(laneOf(wish));
    ended();
  }

  async #take({ name, zone }: Wish, challenge: Challenge, outcome: Outcome): Promise<void> {
    if (typeof outcome !== "string") return void this.#unstored.set(name, outcome);
    const { remedy, whyNoTlsAlpn } = this.#options;
    const hasAlternative = challenge === "http-01" && isUnvalidated(outcome) && whyNoTlsAlpn() === null;
    this.#unstored.set(name, { challenge, error: outcome, hasAlternative, remedy: await remedy(name, outcome, zone).catch(() => "") });
  }

  /** Reports whether the name has been unreachable for so long that users should know. */
  #block(name: string): boolean {
    const nowMs = this.#options.nowMs();
    const sinceMs = this.#blocked.get(name)?.sinceMs ?? nowMs;
    this.#blocked.set(name, { sinceMs, atMs: nowMs + Math.min(LOOK_FIRST_MS + (nowMs - sinceMs) / 4, LOOK_LAST_MS) });
    return nowMs - sinceMs >= QUIET_MS;
  }

  async #store(): Promise<void> {
    const { certificates, directory, log } = this.#options;
    const [rows, nowMs] = [certificates(), this.#options.nowMs()];
    // More may arrive during the commit.
    const outcomes = [...this.#unstored];
    await rows.commit(
      outcomes.flatMap(([name, outcome]) =>
        "error" in outcome
          ? rows.putOrder(name, afterRefusal(rows.orderOf(name), directory, outcome, nowMs))
          : [...rows.putOrdered(describe(name, directory, outcome.certificate, iso(nowMs)), outcome), ...rows.putOrder(name, null)],
      ),
    );
    for (const [name, outcome] of outcomes) {
      this.#unstored.delete(name);
      if ("error" in outcome) log.warn({ name, challenge: outcome.challenge, reason: outcome.error }, "cannot get a certificate");
      else log.info({ name }, "got a certificate");
    }
  }
}

const iso = (ms: number): string => new Date(ms).toISOString();

const isWaiting = ({ notBefore }: Order, nowMs: number): boolean => notBefore !== null && Date.parse(notBefore) > nowMs;
