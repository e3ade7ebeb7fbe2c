// Compares byte arrays at once. vitest compares them element by element, which took half of the data path's tests.
import { expect } from "vitest";

expect.addEqualityTesters([
  (a: unknown, b: unknown): boolean | undefined => {
    const areBytes = a instanceof Uint8Array && b instanceof Uint8Array;
    return areBytes && a.constructor === b.constructor ? Buffer.compare(a, b) === 0 : undefined;
  },
]);
