// Properties of the fast path that hold for its programs as WebAssembly (test/property) and in the kernel (test/kernel/datapath).
import * as fc from "fast-check";
import { expect } from "vitest";
import { ethernet, ipv6, pattern, udp } from "../engine/packet-builder.ts";
import { Engine, type TapInput } from "../engine/wasm.ts";
import type { Hosts, Kernel } from "./fast-path-hosts.ts";
import { type Flow, type Frame, inputOf, prepare, reuseStories, serviceStories, stories } from "./fast-path-stories.ts";

/** The nightly run has more than 100,000 frames. */
export const RUNS = Math.min(Number(process.env.WEFT_PROPERTY_RUNS ?? 40), 1300);

const SEED = Number(process.env.WEFT_FUZZ_SEED ?? 1);

/** On a busy machine, a run takes up to 100 ms. */
export const TIMEOUT_MS = 30_000 + 200 * RUNS;

export async function expectNoDifference(hosts: Hosts, about = stories, numRuns = RUNS): Promise<void> {
  await fc.assert(
    fc.property(about, (story) => hosts.run(story)),
    { numRuns, seed: SEED },
  );
  expect(hosts.known).toBeGreaterThan(RUNS / 4);
}

export async function expectNoDifferenceOfServices(hosts: Hosts, about = serviceStories, numRuns = RUNS): Promise<void> {
  await expectNoDifference(hosts, about, numRuns);
  expect(hosts.translated).toBeGreaterThan(RUNS / 4);
}

export async function expectNoDifferenceOfReuse(hosts: Hosts): Promise<void> {
  await expectNoDifference(hosts, reuseStories, Math.max(RUNS, 120));
  expect(hosts.reused).toBeGreaterThan(100);
}

export const DATAGRAM: Frame = { flow: 0, backwards: false, flags: 0, odd: null, size: 20, number: 0, changed: [], isFinished: true };
export const datagram = (ends: Flow["ends"]): TapInput => inputOf([{ ends, family: 4, protocol: 17, isAnswer: false }], DATAGRAM);

/** Lets an engine judge the frames, and the kernel learn their flows. */
export function teach(kernel: Kernel, ...inputs: readonly TapInput[]): void {
  const engine = new Engine("release");
  prepare(engine, [2]);
  for (const domain of [0, 1]) engine.exports.domainGenerationSet(domain, kernel.raise(domain));
  engine.exports.fastPathSet(1);
  for (const input of inputs) {
    engine.run([input]);
    kernel.learn(engine);
  }
}

export function expectFamiliesApart(kernel: Kernel): void {
  teach(kernel, datagram([1, 2]));
  expect(kernel.forward(datagram([1, 2]))?.port).toBe(2);
  // These begin with the bytes of 10.0.0.1 and 10.0.0.2.
  const packet = ipv6({ source: "a00:1::", destination: "a00:2::" }, udp({ source: 40000, destination: 80 }, pattern(20, 0)));
  expect(
    kernel.forward({ port: 1, frame: ethernet({ source: "02:00:00:00:00:01", destination: "02:00:00:00:00:02" }, packet) }),
  ).toBeNull();
}
