// When a peer misreads our SPIs.
import { describe, expect, it } from "vitest";
import { StuckPeerDetector } from "../../../../src/keys/seeded/stuck-peers.ts";

function listening() {
  const world = { nowMs: 0, received: 0n };
  const detector = new StuckPeerDetector(
    () => world.nowMs,
    async () => world.received,
  );
  const stuckAfter = async (ms: number): Promise<boolean> => {
    world.nowMs += ms;
    return await detector.isStuck();
  };
  return { world, detector, stuckAfter };
}

describe("a stuck peer", () => {
  it("is one that goes on by an old position for 5 s, and every 5 s again", async () => {
    const { stuckAfter } = listening();
    expect(await stuckAfter(0)).toBe(false);
    expect(await stuckAfter(4999)).toBe(false);
    expect(await stuckAfter(1)).toBe(true);
    expect(await stuckAfter(4999)).toBe(false);
    expect(await stuckAfter(1)).toBe(true);
  });

  it("is none of which something new came meanwhile", async () => {
    const { world, stuckAfter } = listening();
    for (let i = 0; i < 10; i++) {
      world.received++;
      expect(await stuckAfter(5000)).toBe(false);
    }
  });

  it("is none that was heard where it should be", async () => {
    const { detector, stuckAfter } = listening();
    await stuckAfter(0);
    detector.reset();
    expect(await stuckAfter(5000)).toBe(false);
  });
});
