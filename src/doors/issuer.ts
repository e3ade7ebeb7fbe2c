// The issuer gets and renews the certificates of all doors. It works on one host at a time, and keeps what it knows in the rows, so another
// host can continue.
//
//   a name needs a certificate ─> would a challenge reach a door? ─> note that it is asked for ─> ask ─> store the certificate
//                                 if not: note why, and look again                                 if refused: note why, and wait
//
// The note fails if the row has changed, so two hosts that both take themselves for the issuer ask only once.
import { FIRST_PRIVATE_ENDINGS, hasEnding, isPrivateName, isWildcard } from "../net/domain.ts";
import { createNodeKey } from "../trust/authority.ts";
import { createSiteAuthority, issueForSite, permits, widened } from "../trust/site-authority.ts";
import { ORDER_MS, ORDERS_AT_ONCE, type Outcome, thumbprintOf } from "./acme.ts";
import { Advice, type AdviceOptions } from "./advice.ts";
import { type Certificates, describe, type Held, type Order, type Pair } from "./certificates.ts";

const MINUTE_MS = 60_000;
/** A new name is looked at again soon, because the doors are still learning of it. */
const LOOK_FIRST_MS = 200;
const LOOK_LAST_MS = 30_000;
/** Until then, an unreachable name isn't reported: it may be a door that is starting. */
const QUIET_MS = 1500;
/** The waits after refusals are 1, 4, 16 and 64 minutes. Let's Encrypt allows five failures an hour for a name. */
const RETRY_FACTOR = 4;
const RETRY_LAST_MS = 360 * MINUTE_MS;
const LOOKS_AT_ONCE = 50;

export interface IssuerOptions extends AdviceOptions {
  /** Returns the rows as they are. */
  readonly certificates: () => Certificates;
  readonly directory: string;
  /** The private endings that the directory certifies. */
  readonly endings: readonly string[];
  readonly whyUnreachable: (name: string, thumbprint: string) => Promise<string | null>;
  readonly order: (names: readonly string[], accountKey: string, take: (name: string, outcome: Outcome) => void) => Promise<void>;
}

/** Reports whether the name may get its certificate by ACME. For a private one, the issuer's settings decide that. */
export const needsChallenge = (name: string, held: Held | undefined): boolean =>
  held?.source !== "own" && !isWildcard(name) && !hasEnding(name, FIRST_PRIVATE_ENDINGS);

/** Returns the authority for private names, and creates it if there is none. A root that isn't valid for `names` is widened. */
export async function siteAuthority(certificates: Certificates, names: readonly string[], nowMs: number): Promise<Pair> {
  const [certificate, key] = [certificates.publicPart("authority"), certificates.keyOf("authority")];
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
  readonly #unstored = new Map<string, Outcome>();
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
    await this.#sign(due.filter((name) => this.#signs(rows, name)));
    const wanted = due.filter((name) => !isWildcard(name) && !this.#signs(rows, name) && !isWaiting(rows.orderOf(name), nowMs()));
    for (const name of this.#blocked.keys()) if (!wanted.includes(name)) this.#blocked.delete(name);
    const nextMs = (name: string): number => this.#blocked.get(name)?.atMs ?? 0;
    const now = wanted.filter((name) => nextMs(name) <= nowMs()).sort((a, b) => nextMs(a) - nextMs(b));
    if (now.length > 0) await this.#ask(now.slice(0, LOOKS_AT_ONCE));
    return Math.max(0, Math.min(...wanted.map(nextMs)) - nowMs());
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

  async #ask(names: readonly string[]): Promise<void> {
    const { certificates, whyUnreachable, order, nowMs, log } = this.#options;
    const key = await this.#account();
    const rows = certificates();
    const reasons = await Promise.all(names.map((name) => whyUnreachable(name, thumbprintOf(key))));
    const ready = names.filter((_, at) => reasons[at] === null).slice(0, ORDERS_AT_ONCE);
    const reports = names.flatMap((name, at) => {
      const problem = reasons[at] ?? null;
      return problem !== null && this.#block(name) && rows.orderOf(name).problem !== problem ? rows.putOrder(name, { problem }) : [];
    });
    const notBefore = iso(nowMs() + ORDER_MS);
    // Another issuer may have stored a certificate, and removed its order, in the meantime.
    const asked = ready.filter((name) => certificates().forName(name)?.serial === rows.forName(name)?.serial);
    await rows.commit([...reports, ...asked.flatMap((name) => rows.putOrder(name, { problem: null, notBefore }))]);
    if (asked.length === 0) return;
    log.info({ names: asked }, "asking for certificates");
    for (const name of asked) this.#blocked.delete(name);
    const take = (name: string, outcome: Outcome): void => void this.#unstored.set(name, outcome);
    await order(asked, key, take).catch((error: Error) => {
      for (const name of asked) if (!this.#unstored.has(name)) take(name, error.message);
    });
    await this.#store();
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
    await rows.commit(
      [...this.#unstored].flatMap(([name, outcome]) =>
        typeof outcome === "string"
          ? rows.putOrder(name, afterRefusal(rows.orderOf(name), directory, outcome, nowMs))
          : [...rows.put(describe(name, directory, outcome.certificate, iso(nowMs)), outcome), ...rows.putOrder(name, null)],
      ),
    );
    for (const [name, outcome] of this.#unstored) {
      if (typeof outcome === "string") log.warn({ name, reason: outcome }, "cannot get a certificate");
      else log.info({ name }, "got a certificate");
    }
    this.#unstored.clear();
  }
}

const iso = (ms: number): string => new Date(ms).toISOString();

const isWaiting = ({ notBefore }: Order, nowMs: number): boolean => notBefore !== null && Date.parse(notBefore) > nowMs;

/** `error`: "HTTP 429 urn:ietf:params:acme:error:rateLimited - too many ..., retry after 2027-01-03 10:00:00 UTC: see ..." */
function afterRefusal({ failures }: Order, directory: string, error: string, nowMs: number): Partial<Order> {
  const [, date, time] = /retry after (\d{4}-\d\d-\d\d)[ T](\d\d:\d\d:\d\d)/.exec(error) ?? [];
  const atMs = Math.max(nowMs + Math.min(MINUTE_MS * RETRY_FACTOR ** failures, RETRY_LAST_MS), Date.parse(`${date}T${time}Z`) || 0);
  const reason = error.replace(/^.*urn:ietf:params:acme:error:\w+ - /, "").replace(/\s+/g, " ");
  const when = `${iso(atMs).slice(0, "2026-01-01T00:00".length).replace("T", " ")} UTC`;
  const problem = `${new URL(directory).host} didn't issue a certificate: ${reason.slice(0, 500)}. Weft retries at ${when}`;
  return { problem, notBefore: iso(atMs), failures: failures + 1 };
}
