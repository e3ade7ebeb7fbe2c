// A stack whose module gets no memory. test/unit/portable/address-space.test.ts has a real limit.
// @needs tcp
import { expect, it, onTestFinished, vi } from "vitest";
import { refusalWarnings } from "../../../src/portable/stack-warnings.ts";
import { expectRemedy } from "../../support/diagnostics.ts";
import { connected, errorOf, FAR, pair } from "../../support/tcp/wire.ts";

it("refuses connections with the reason, asks V8 only once for all of them, and recovers", async () => {
  let nowMs = 0;
  const wire = pair({ clock: { nowIso: () => "", monotonicMs: () => nowMs } });
  const instantiate = vi.spyOn(WebAssembly, "Instance").mockImplementation(
    class {
      constructor() {
        throw new RangeError("WebAssembly.Instance(): Out of memory");
      }
    } as never,
  );
  onTestFinished(() => instantiate.mockRestore());
  for (const address of [FAR[4], FAR[6], FAR[4]]) {
    const error = await errorOf(wire.near.connect({ address, port: 80 }));
    expect(error).toMatchObject({ code: "ENOMEM", message: expect.stringContaining("ulimit") });
  }
  expect(instantiate).toHaveBeenCalledOnce();
  await expectRemedy(
    "portable-memory-limit",
    () => refusalWarnings("sandbox web", [wire.near.connections]),
    async () => {
      instantiate.mockRestore();
      nowMs += 5000;
      await connected(wire);
    },
  );
});
