// Tokens that hosts join with. Only the hash of a token's secret is stored.
import type { Clock } from "../../base/clock.ts";
import { notFound, type WeftError } from "../../base/errors.ts";
import type { NewToken, TokenRequest } from "../protocol.ts";
import type { RandomBytes } from "../random-id.ts";
import type { Replica } from "../replica.ts";
import { type TokenRow, tokenKey } from "../rows.ts";
import type { Ledger } from "./ledger.ts";

const SECRET_BYTES = 16;
const ID_BYTES = 6;
const NEW_TOKEN = "create a new one with `weft cluster token worker` on a manager";

export type HashSecret = (secret: Uint8Array) => string;

const isExpired = ({ expiresAt }: TokenRow, now: string): boolean => expiresAt !== null && Date.parse(expiresAt) <= Date.parse(now);

/** The tokens that hosts can join with, by creation time. Only managers have them. */
export function validTokens(replica: Replica, now: string): readonly TokenRow[] {
  const valid = [...replica.tokens.values()].filter((token) => !isExpired(token, now) && token.usesLeft !== 0);
  return valid.sort((a, b) => Date.parse(a.createdAt) - Date.parse(b.createdAt));
}

export class Tokens {
  readonly #ledger: Ledger;
  readonly #clock: Clock;
  readonly #randomBytes: RandomBytes;
  readonly #hashSecret: HashSecret;

  constructor(ledger: Ledger, { clock, randomBytes, hashSecret }: { clock: Clock; randomBytes: RandomBytes; hashSecret: HashSecret }) {
    this.#ledger = ledger;
    this.#clock = clock;
    this.#randomBytes = randomBytes;
    this.#hashSecret = hashSecret;
  }

  async create({ role, ttlS, uses, deploy }: TokenRequest): Promise<NewToken> {
    const secret = this.#randomBytes(SECRET_BYTES);
    const createdAt = this.#clock.nowIso();
    const row: TokenRow = {
      id: Buffer.from(this.#randomBytes(ID_BYTES)).toString("hex"),
      role,
      hash: this.#hashSecret(secret),
      createdAt,
      expiresAt: ttlS === null ? null : new Date(Date.parse(createdAt) + ttlS * 1000).toISOString(),
      usesLeft: uses,
      ...(deploy && { deploy }),
    };
    const key = tokenKey(row.id);
    await this.#ledger.change(() => {
      const expired = [...this.#ledger.replica.tokens.values()].filter((token) => isExpired(token, createdAt));
      return { checks: [key], puts: [[key, row]], deletes: expired.map(({ id }) => tokenKey(id)), result: undefined };
    });
    return { secret, row };
  }

  /** `reference`: the id, or the hash of the secret. */
  async remove(reference: string): Promise<TokenRow> {
    return await this.#ledger.change(() => {
      const row = this.#find(reference);
      if (row === undefined) throw notFound(`token ${reference} not found: list the valid ones with \`weft cluster token ls\``);
      return { checks: [], puts: [], deletes: [tokenKey(row.id)], result: row };
    });
  }

  /** Returns the token with this secret. Throws if no valid token has it. `isRepeated` reports whether the host has already used it. */
  valid(secret: Uint8Array, isRepeated: (token: TokenRow) => boolean, refuse: (reason: string) => WeftError): TokenRow {
    const row = this.#find(this.#hashSecret(secret));
    if (row === undefined) throw refuse(`the cluster doesn't know this token: it was removed or has expired; ${NEW_TOKEN}`);
    if (isExpired(row, this.#clock.nowIso())) throw refuse(`the token expired at ${row.expiresAt}; ${NEW_TOKEN}`);
    if (row.usesLeft === 0 && !isRepeated(row)) throw refuse(`this token has reached its maximum number of uses; ${NEW_TOKEN}`);
    return row;
  }

  #find(reference: string): TokenRow | undefined {
    return [...this.#ledger.replica.tokens.values()].find(({ id, hash }) => id === reference || hash === reference);
  }
}
