// Node's random generator as it is after each revert to one memory snapshot.
import crypto from "node:crypto";
import { syncBuiltinESMExports } from "node:module";
import { onTestFinished, vi } from "vitest";

/** Makes `randomBytes` and `randomFillSync` give the same bytes each time, until the test ends. */
export function repeatRandomBytes(): void {
  const spies = [
    vi.spyOn(crypto, "randomBytes").mockImplementation((count) => Buffer.alloc(count, 7)),
    vi.spyOn(crypto, "randomFillSync").mockImplementation((buffer) => (buffer as Buffer).fill(7)),
  ];
  syncBuiltinESMExports();
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
    syncBuiltinESMExports();
  });
}
