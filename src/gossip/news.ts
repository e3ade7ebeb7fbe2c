// What this host passes on: the newest claim about each member, a fixed number of times. Claims take turns, so many claims delay each other
// but never block one. Urgent claims cause datagrams of their own. The others wait for datagrams that are sent anyway.
import type { Claim } from "./claims.ts";

export class News {
  /** In sending order. */
  readonly #pending = new Map<number, { readonly claim: Claim; sent: number }>();
  /** The members whose claims are urgent. */
  readonly #urgent = new Set<number>();

  get isUrgent(): boolean {
    return this.#urgent.size > 0;
  }

  add(claim: Claim, isUrgent = true): void {
    this.forget(claim.member);
    if (isUrgent) this.#urgent.add(claim.member);
    this.#pending.set(claim.member, { claim, sent: 0 });
  }

  forget(member: number): void {
    this.#pending.delete(member);
    this.#urgent.delete(member);
  }

  /** Returns the next claims without counting that. */
  peek(count: number): Claim[] {
    return [...this.#pending.values()].slice(0, count).map(({ claim }) => claim);
  }

  /** Returns up to `count` claims. Each is forgotten after it was returned `repeats` times. */
  take(count: number, repeats: number): Claim[] {
    const taken: { readonly claim: Claim; sent: number }[] = [];
    for (const news of this.#pending.values()) {
      if (taken.length === count) break;
      taken.push(news);
    }
    for (const news of taken) {
      this.#pending.delete(news.claim.member);
      news.sent++;
      if (news.sent < repeats) this.#pending.set(news.claim.member, news);
      else this.#urgent.delete(news.claim.member);
    }
    return taken.map(({ claim }) => claim);
  }
}

/** How often each claim is sent to reach all members with high probability. */
export const repeatsFor = (members: number, factor: number): number => factor * Math.ceil(Math.log10(members + 1));
