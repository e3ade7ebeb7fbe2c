// Several workers together do what one does: stations appear, move and talk, frames come from sandboxes and from other hosts, and each
// worker sees only its share. What is sent for each frame must be what a single engine sends that sees all of them.
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { learnedMemory, ShardLearned } from "../../src/datapath/shard/shard-learned.ts";
import { ARGUMENTS, ARGUMENTS_LENGTH } from "../../wasm/shared/layout.ts";
import { BROADCAST, ethernet, pattern, raw, vxlan } from "../support/engine/packet-builder.ts";
import { Engine, type Input, type Sent } from "../support/engine/wasm.ts";

const VNI = 100;
const PORTS = [1, 2, 3, 4, 5];
const PEERS = ["10.9.0.2", "10.9.0.3"];
const UNDERLAY = 8;
const STATIONS = 6;

const macOf = (station: number): string => (station === STATIONS ? BROADCAST : `02:00:00:00:00:0${station}`);

interface Step {
  /** Index of a port or, from PORTS.length on, of a peer. */
  readonly place: number;
  readonly source: number;
  readonly destination: number;
  /** Which worker gets a datagram: the kernel chooses by the flow. */
  readonly worker: number;
  readonly waitS: number;
}

const steps = fc.array(
  fc.record<Step>({
    place: fc.nat(PORTS.length + PEERS.length - 1),
    source: fc.nat(STATIONS - 1),
    destination: fc.nat(STATIONS),
    worker: fc.nat(7),
    waitS: fc.oneof({ weight: 9, arbitrary: fc.constant(0) }, { weight: 1, arbitrary: fc.integer({ min: 1, max: 100 }) }),
  }),
  { maxLength: 60 },
);

function engine(): Engine {
  const one = new Engine("release");
  one.domain(0, { vni: VNI, fdbAgeS: 0 });
  for (const port of PORTS) one.tap(port, 0);
  one.underlay(UNDERLAY);
  PEERS.forEach((address, i) => {
    one.vtep(i + 1, address, UNDERLAY, [0]);
  });
  return one;
}

function inputOf({ place, source, destination }: Step): Input {
  const frame = ethernet({ source: macOf(source), destination: macOf(destination) }, raw(0x88b5, pattern(50, source)));
  const port = PORTS[place];
  return port === undefined ? { port: UNDERLAY, datagrams: [vxlan(VNI, frame)], from: PEERS[place - PORTS.length]! } : { port, frame };
}

/** What was sent where, in any order. The source port of a tunnel is left out. */
const outcome = (sent: readonly Sent[]): string[] =>
  sent.map(({ port, destination, bytes }) => `${port} ${destination} ${Buffer.from(bytes).toString("hex")}`).sort();

it("several workers send what one would", async () => {
  const single = engine();
  const crowd = Array.from({ length: 8 }, engine);
  const property = fc.property(steps, fc.integer({ min: 2, max: 8 }), (run, count) => {
    const all = [single, ...crowd.slice(0, count)];
    const memory = learnedMemory(count);
    const learned = crowd.slice(0, count).map((_, number) => new ShardLearned(memory, number, count));
    for (const [i, one] of all.entries()) {
      one.exports.portDelete(PORTS[0]!);
      for (const port of PORTS) one.exports.portDelete(port);
      for (const vtep of [1, 2]) one.exports.memberDelete(0, vtep);
      while (one.exports.forget() !== 0);
      for (const port of PORTS) one.tap(port, 0);
      PEERS.forEach((address, n) => {
        one.vtep(n + 1, address, UNDERLAY, [0]);
      });
      one.exports.workerSet(Math.max(0, i - 1), i === 0 ? 1 : count);
    }
    let nowMs = 0;
    for (const step of run) {
      nowMs += step.waitS * 1000;
      for (const one of all) one.exports.tick(nowMs);
      const worker = (step.place < PORTS.length ? step.place : step.worker) % count;
      const one = crowd[worker]!;
      learned[worker]!.hear(one.exports, { argumentBytes: one.bytes.subarray(ARGUMENTS, ARGUMENTS + ARGUMENTS_LENGTH) });
      const sent = outcome(one.run([inputOf(step)]));
      learned[worker]!.tell(one.exports, { bytes: one.bytes, data: one.view });
      expect(sent).toEqual(outcome(single.run([inputOf(step)])));
      expect(one.lawDifference()).toBe(0);
    }
  });
  await fc.assert(property, { numRuns: 60 });
});
