// Turns reports from others and this host's own probes into the states of the members: which is suspect, since when, who accuses it, when
// it is declared dead, and how this host refutes reports about itself. Each change is passed on as news, and reported to the module's user.
import { type Claim, compareIncarnations, type Incarnation, type MemberState, nextLife, outbid, outranks } from "./claims.ts";
import type { Health } from "./health.ts";
import type { Members } from "./members.ts";
import type { News } from "./news.ts";
import { Suspicion } from "./suspicion.ts";
import type { Tuning } from "./tuning.ts";

export interface MemberChange {
  readonly number: number;
  readonly state: MemberState;
  readonly was: MemberState;
  /** The member that got no answer; null for a live member, and where no accuser counts. */
  readonly accuser: number | null;
}

export interface VerdictParts {
  readonly self: number;
  readonly tuning: Tuning;
  readonly members: Members;
  readonly news: News;
  readonly health: Health;
  /** Called with this host's new life when others knew a higher one. */
  readonly outlived: (life: number) => void;
  readonly changed: (change: MemberChange) => void;
  /** The wall clock, for "since when". */
  readonly clockMs: () => number;
}

export class Verdicts {
  #own: Incarnation;
  readonly #parts: VerdictParts;
  readonly #suspicions = new Map<number, Suspicion>();
  /** No suspicion ends earlier. */
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(life: number, parts: VerdictParts) {
    this.#own = { life, refutations: 0 };
    this.#parts = parts;
  }

  /** This host's own incarnation. */
  get own(): Incarnation {
    return this.#own;
  }

  get dueMs(): number {
    return this.#dueMs;
  }

  /** Evaluates a claim, from another host or from this one. */
  hear(claim: Claim, nowMs: number): void {
    const { self, members, news, tuning } = this.#parts;
    if (claim.member === self) {
      this.#answer(claim);
      return;
    }
    const member = members.find(claim.member);
    if (member === undefined) return;
    const known = members.standing(member);
    if (!outranks(claim, known)) {
      const isSame = compareIncarnations(claim, known) === 0 && claim.state === "suspect" && known.state === "suspect";
      const suspicion = this.#suspicions.get(claim.member);
      if (isSame && suspicion?.confirm(claim.accuser)) {
        this.#dueMs = Math.min(this.#dueMs, suspicion.endMs);
        news.add(claim);
      }
      return;
    }
    const was = known.state;
    // A member counts as alive until anything is known of it, so the first word of a newcomer changes nobody's view.
    const isFirstWord = known.life === 0 && was === "alive" && claim.state === "alive";
    members.setStanding(member, claim, this.#parts.clockMs());
    this.#suspicions.delete(claim.member);
    if (claim.state === "suspect") {
      const suspicion = new Suspicion(tuning, members.size, claim.accuser, nowMs);
      this.#suspicions.set(claim.member, suspicion);
      this.#dueMs = Math.min(this.#dueMs, suspicion.endMs);
    }
    // A host that is cut off considers all others dead, and would report that as soon as it is back. Others reach their own verdicts.
    const isOwnVerdict = claim.state === "dead" && claim.accuser === self;
    if (!isOwnVerdict || this.#parts.health.isGood) news.add(claim, !isFirstWord);
    if (was === claim.state) return;
    const accuser = claim.state === "alive" || claim.accuser === 0 ? null : claim.accuser;
    this.#parts.changed({ number: claim.member, state: claim.state, was, accuser });
  }

  /** This host got no answer from a member on any path. */
  accuse(number: number, nowMs: number): void {
    const { self, members, health } = this.#parts;
    const member = members.find(number);
    if (member === undefined) return;
    const { life, refutations } = members.standing(member);
    this.hear({ member: number, life, refutations, state: "suspect", accuser: health.isGood ? self : 0 }, nowMs);
  }

  /** Declares suspects dead that haven't refuted in time. */
  tick(nowMs: number): void {
    if (nowMs < this.#dueMs) return;
    const { self, members } = this.#parts;
    this.#dueMs = Number.POSITIVE_INFINITY;
    for (const [number, suspicion] of [...this.#suspicions]) {
      if (nowMs < suspicion.endMs) {
        this.#dueMs = Math.min(this.#dueMs, suspicion.endMs);
        continue;
      }
      const { life, refutations } = members.standing(members.find(number)!);
      this.hear({ member: number, life, refutations, state: "dead", accuser: self }, nowMs);
    }
  }

  forget(number: number): void {
    this.#suspicions.delete(number);
  }

  /** Tells the others that this host is alive. */
  announce(): void {
    this.#parts.news.add(this.ownClaim());
  }

  ownClaim(): Claim {
    return { member: this.#parts.self, ...this.#own, state: "alive", accuser: 0 };
  }

  /**
   * Outbids claims about this host, unless they are old. A higher life than ours was used by this host before its state was rolled back, or
   * by a copy of it. We start one beyond it, because the others would otherwise treat our datagrams as replays.
   */
  #answer(claim: Claim): void {
    const order = compareIncarnations(claim, this.#own);
    if (order < 0 || (order === 0 && claim.state === "alive")) return;
    const { life } = this.#own;
    this.#own = claim.life > life ? nextLife(claim.life) : outbid(claim);
    if (claim.state !== "alive") this.#parts.health.worsen();
    this.announce();
    if (this.#own.life !== life) this.#parts.outlived(this.#own.life);
  }
}
