import { getEventListeners } from "node:events";
import { setImmediate as nextTurn } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { describe, expect, it } from "vitest";
import { linkedController, onAbort, race, unlessAborted, untilAborted } from "../../../src/base/waiting.ts";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

/** Lives as long as the daemon would. */
const never = new Promise<never>(() => {});
const lasting = new AbortController().signal;

/** Runs `wait` with new objects, and counts those that stay in memory. */
async function keptBy(wait: (value: object) => unknown): Promise<number> {
  const once = async (value: object): Promise<WeakRef<object>> => {
    await wait(value);
    return new WeakRef(value);
  };
  const values = await Promise.all(Array.from({ length: 20 }, () => once({})));
  await nextTurn();
  collectGarbage();
  return values.filter((value) => value.deref() !== undefined).length;
}

describe("a wait that has ended", () => {
  // This shows that the tests below would see a leak. Promise.race's own doesn't include the result, so it can't serve here.
  it("stays in memory with a reaction of a promise that never settles", async () => {
    expect(await keptBy((value) => void never.then(() => value))).toBe(20);
  });

  it.each<[string, (value: object) => unknown]>([
    ["race", (value) => race([never, Promise.resolve(value)])],
    ["race, which has failed", (value) => race([never, Promise.reject(value)]).catch(() => {})],
    ["unlessAborted", (value) => unlessAborted(Promise.resolve(value), lasting)],
    ["onAbort", (value) => onAbort(lasting, () => value)()],
    ["linkedController", (value) => linkedController(lasting).abort(value)],
    ["linkedController, with a signal that had aborted", (value) => void linkedController(AbortSignal.abort(value), lasting)],
    ["untilAborted", (value) => untilAborted(lasting, AbortSignal.abort(value))],
  ])("leaves nothing behind with %s", async (_, wait) => {
    // A leak keeps all twenty. One sometimes survives a collection without it.
    expect(await keptBy(wait)).toBeLessThanOrEqual(1);
  });
});

describe("race", () => {
  it("ends like the promise that settles first, in all races that wait for it", async () => {
    const late = nextTurn().then(() => "late");
    const failing = Promise.reject(new Error("first"));
    await expect(race([late, failing])).rejects.toThrow("first");
    expect(await Promise.all([race([never, late]), race([late, never])])).toEqual(["late", "late"]);
  });

  it("takes the first of those that have settled, whether an earlier race has seen them or not", async () => {
    const seen = Promise.resolve("seen");
    await race([seen]);
    expect(await race([seen, Promise.resolve("new")])).toBe("seen");
    expect(await race([Promise.resolve("new"), seen])).toBe("new");
  });
});

describe("a signal", () => {
  it("calls those that still wait, with one listener for all", () => {
    const controller = new AbortController();
    const called: number[] = [];
    const detach = Array.from({ length: 3 }, (_, index) => onAbort(controller.signal, () => called.push(index)));
    detach[1]!();
    expect(getEventListeners(controller.signal, "abort")).toHaveLength(1);
    controller.abort();
    void onAbort(controller.signal, () => called.push(3));
    expect(called).toEqual([0, 2, 3]);
  });

  it("aborts a linked controller with its reason, and ends a wait", async () => {
    const controller = new AbortController();
    const { signal } = linkedController(lasting, undefined, controller.signal);
    const waits = [unlessAborted(never, signal), untilAborted(lasting, signal)];
    expect(signal.aborted).toBe(false);
    controller.abort("why");
    expect([signal.reason, ...(await Promise.all(waits))]).toEqual(["why", null, undefined]);
  });
});
