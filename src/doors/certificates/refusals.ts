// What follows from an order that has failed: when to try again, with which challenge, and what the user can do.
import type { Challenge, Order } from "./rows.ts";

const MINUTE_MS = 60_000;
/** The waits after refusals are 1, 4, 16 and 64 minutes. Let's Encrypt allows five failures an hour for a name. */
const RETRY_FACTOR = 4;
const RETRY_LAST_MS = 360 * MINUTE_MS;
const REASON_MAX = 500;
/** How weft-acme begins the errors of a provider or hook. */
export const OF_PROVIDER = "DNS provider: ";

export const USE_DNS = "use DNS-01, which needs no open port (`weft domain dns set --help`)";

/** Reports whether the authority has looked for the answer to its challenge in vain (RFC 8555, 6.7). */
export const isUnvalidated = (error: string): boolean =>
  /urn:ietf:params:acme:error:(connection|unauthorized|tls|incorrectResponse|dns)\b/.test(error);

export interface Refusal {
  readonly challenge: Challenge;
  /** "HTTP 429 urn:ietf:params:acme:error:rateLimited - too many ..., retry after 2027-01-03 10:00:00 UTC: see ..." */
  readonly error: string;
  /** Empty: none is known. */
  readonly remedy: string;
  /** Whether TLS-ALPN-01 might succeed instead. */
  readonly hasAlternative: boolean;
}

export function afterRefusal({ failures }: Order, directory: string, refusal: Refusal, nowMs: number): Partial<Order> {
  const { challenge, error, remedy, hasAlternative } = refusal;
  const [, date, time] = /retry after (\d{4}-\d\d-\d\d)[ T](\d\d:\d\d:\d\d)/.exec(error) ?? [];
  // Only the authority can tell that a provider or a security group drops port 80. So the first wait is left out.
  const waitMs = hasAlternative && failures === 0 ? 0 : Math.min(MINUTE_MS * RETRY_FACTOR ** failures, RETRY_LAST_MS);
  const atMs = Math.max(nowMs + waitMs, Date.parse(`${date}T${time}Z`) || 0);
  const reason = error
    .replace(/^.*urn:ietf:params:acme:error:\w+ - /, "")
    .replace(/\s+/g, " ")
    .slice(0, REASON_MAX)
    .replace(/[. ]+$/, "");
  const what = reason.startsWith(OF_PROVIDER)
    ? `the DNS record for the challenge can't be created: ${reason.slice(OF_PROVIDER.length)}`
    : `${new URL(directory).host} didn't issue a certificate: ${reason}`;
  const when = `${new Date(atMs).toISOString().slice(0, "2026-01-01T00:00".length).replace("T", " ")} UTC`;
  return {
    problem: [what, remedy, `Weft retries at ${when}`].filter(Boolean).join(". "),
    ...{ notBefore: new Date(atMs).toISOString(), failures: failures + 1, challenge: null, keyAuthorization: null },
    ...(isUnvalidated(error) && { unvalidated: challenge }),
  };
}
