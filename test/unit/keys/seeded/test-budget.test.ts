// What datagrams under unknown keys cost, counted in keys that are derived, whoever sends them and however many peers there are.
import { expect, it } from "vitest";
import { encodeSpi } from "../../../../src/keys/seeded/derived-keys.ts";
import { begun, type KeySource, recognize } from "../../../../src/keys/seeded/key-ring.ts";
import { TestBudget } from "../../../../src/keys/seeded/test-budget.ts";

const [OWN, PEER] = [
  { epoch: 2, tag: 1 },
  { epoch: 3, tag: 7 },
];
const STATE = begun({ index: 5, peer: PEER }, OWN);
const SOURCE: KeySource = { seed: new Uint8Array(32), algorithm: "aes-256-gcm", localId: "a", peerId: "b" };

/** How many keys are tried for the datagram. */
function cost(budget: TestBudget, whose: string, nowMs: number): number {
  let tried = 0;
  recognize(STATE, SOURCE, encodeSpi({ epoch: 4, tag: 9, index: 6 }), new Uint8Array(4), (nth) => {
    const isAllowed = budget.allows(nth, whose, nowMs);
    if (isAllowed) tried++;
    return isAllowed;
  });
  return tried;
}

it("lets strangers cause a bounded amount of work in all", () => {
  const budget = new TestBudget();
  let tried = 0;
  for (let second = 0; second < 5; second++) {
    for (let peer = 0; peer < 50; peer++) {
      for (let n = 0; n < 4; n++) tried += cost(budget, `10.9.0.${peer} 10.9.0.${peer} ${n}`, second * 1000);
    }
  }
  // One search among all keys, and 500 derivations a second.
  expect(tried).toBeGreaterThan(2500);
  expect(tried).toBeLessThan(3200);
});

it("tries far keys again for another datagram, and not for the same", () => {
  const budget = new TestBudget();
  const all = cost(budget, "a", 0);
  expect(all).toBeGreaterThan(400);
  expect([cost(budget, "b", 1000), cost(budget, "a", 6000), cost(budget, "b", 7000)]).toEqual([16, 16, all]);
  expect([cost(budget, "b", 7100), cost(budget, "a", 400_000)]).toEqual([0, all]);
});
