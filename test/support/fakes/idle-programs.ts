// A fast path that forwards nothing, for tests that replace the calls that they are about.
import type { Programs } from "../../../src/ports/fast-path.ts";

const nothing = (): void => {};

export const IDLE_PROGRAMS: Programs = {
  allowOutages: nothing,
  beginOutage: nothing,
  bridgedConnections: () => 0,
  completeDomain: nothing,
  fastPathFigures: async () => new Uint8Array(),
  forgetKernelCounts: nothing,
  forgetPeers: nothing,
  kernelCounts: () => new BigUint64Array(),
  raiseGenerations: () => [],
  refusedPaths: () => [],
  setPlainDomains: nothing,
  unansweredPaths: () => [],
  writeStationTable: nothing,
};
