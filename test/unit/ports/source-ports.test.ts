// Azure drops UDP from port 65330. native/src/fast_path/tables.rs tests the fast path's ports.
// @needs addon
import crypto from "node:crypto";
import { afterEach, expect, it, vi } from "vitest";
import { heardFrom, type OverlayProbing } from "../../../src/api/hosts/overlay-probe.ts";
import { answerPublicProbe } from "../../../src/api/hosts/public-probe.ts";
import { sourcePorts } from "../../../src/net/source-ports.ts";
import { native } from "../../../src/ports/native.ts";
import { openUnderlay } from "../../../src/ports/underlay.ts";
import { replaceBuiltin } from "../../support/builtin.ts";

const DROPPED = 65330;
const [FIRST, COUNT] = [49152, 16384];

afterEach(() => {
  vi.restoreAllMocks();
});

it("every other port from 49152 on is a candidate, once", () => {
  const others = Array.from({ length: COUNT }, (_, at) => FIRST + at).filter((port) => port !== DROPPED);
  expect([...sourcePorts(4_000_000)].sort((a, b) => a - b)).toEqual(others);
});

it("the engine's sockets skip it", async () => {
  const addon = native();
  for (const call of ["openUdp", "openTooBig"] as const) vi.spyOn(addon, call).mockResolvedValue(-1);
  for (const call of ["ignorePathMtu", "reportDepartures"] as const) vi.spyOn(addon, call).mockReturnValue();
  const firstPorts = async (port: number): Promise<readonly number[]> =>
    (await openUnderlay(null, "192.0.2.1", 4789, port - FIRST, () => {})).sourcePorts;
  expect(await firstPorts(DROPPED - 1)).toContain(DROPPED - 1);
  expect(await firstPorts(DROPPED)).not.toContain(DROPPED);
});

it("the probes between hosts skip it", async () => {
  const used = new Set<number>();
  const probeUdpPorts: OverlayProbing["probeUdpPorts"] = async ({ sourcePorts: [port] }) => {
    used.add(port!);
    return [];
  };
  const probing = { probeUdpPorts, vxlanPort: 4789, espPort: 4500 };
  const probes = [
    () => heardFrom(probing, "192.0.2.1", { address: "192.0.2.2", vxlanPort: 4789 }, "word", true),
    () => answerPublicProbe({ probing, addresses: ["192.0.2.1"], port: 7946 }, "192.0.2.2", "word", { ports: [7946], listens: false }),
  ];
  let draws = 0;
  const inTurn = (min: number, max?: number): number => (max === undefined ? draws++ % min : min + (draws++ % (max - min)));
  const restore = replaceBuiltin(crypto, "randomInt", inTurn as typeof crypto.randomInt);
  try {
    for (const probe of probes) {
      used.clear();
      for (let count = 0; count < COUNT; count++) await probe();
      expect([used.size, used.has(DROPPED)]).toEqual([COUNT - 1, false]);
    }
  } finally {
    restore();
  }
});
