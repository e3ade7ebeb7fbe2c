// The flood queue: the order in which senders get a turn, the limits, and that frames are dropped with their port or network.
import { describe, expect, it } from "vitest";
import { FLOOD_COPIES, FLOODS_PER_SOURCE } from "../../wasm/shared/limits.ts";
import { BROADCAST, ethernet, raw, vxlan } from "../support/engine/packet-builder.ts";
import { BUILDS, Engine, type Input, type Sent } from "../support/engine/wasm.ts";

const macOf = (port: number): string =>
  `02:00:00:00:${(port >> 8).toString(16).padStart(2, "0")}:${(port & 255).toString(16).padStart(2, "0")}`;
/** A broadcast from this port, with a number to recognize it. */
const broadcast = (port: number, number = 0, bytes = 20): Input => {
  const payload = new Uint8Array(bytes);
  payload.set([port >> 8, port & 255, number]);
  return { port, frame: ethernet({ source: macOf(port), destination: BROADCAST }, raw(0x88b5, payload)) };
};
const HOLD = { holdFloods: true };
/** The ports whose broadcasts were sent, each once, in order. */
const senders = (sent: readonly Sent[]): number[] => [...new Set(sent.map(({ frame }) => (frame[14]! << 8) | frame[15]!))];

/** Domain 0 with ports 1 to `members`, domain 1 with ports 3001 to 3003. */
function networks(build: "debug" | "release", members: number): Engine {
  const engine = new Engine(build);
  engine.domain(0, { vni: 100 });
  engine.domain(1, { vni: 101 });
  for (let port = 1; port <= members; port++) engine.tap(port, 0);
  for (const port of [3001, 3002, 3003]) engine.tap(port, 1);
  return engine;
}

describe.each(BUILDS)("floods that wait (%s)", (build) => {
  it("leave their batch, so that unicast behind them does not wait for the copies", () => {
    const engine = networks(build, 1000);
    engine.pin(0, macOf(2), { port: 2 });
    const unicast = ethernet({ source: macOf(3), destination: macOf(2) }, raw(0x88b5, new Uint8Array(20)));
    const sent = engine.run([broadcast(1), broadcast(1), { port: 3, frame: unicast }], HOLD);
    expect(sent.map(({ frame }) => frame)).toEqual([unicast]);
    expect(engine.exports.floodsWaiting()).toBe(2);
    expect(engine.lawDifference()).toBe(0);
    expect(engine.flood()).toHaveLength(999);
    expect(engine.lawDifference()).toBe(0);
    expect(engine.flood()).toHaveLength(999);
    expect(engine.exports.floodsWaiting()).toBe(0);
    expect(engine.lawDifference()).toBe(0);
  });

  it("take turns by network, and in a network by sender", () => {
    const engine = networks(build, 200);
    for (const port of [1, 2])
      engine.run(
        Array.from({ length: 50 }, (_, i) => broadcast(port, i)),
        HOLD,
      );
    engine.run([broadcast(3), broadcast(3001)], HOLD);
    expect(senders(engine.flood())).toEqual([1]);
    // The other network is next, then the other ports of the first one, although theirs came last.
    expect(senders(engine.flood())).toEqual([3001, 2]);
    expect(senders(engine.flood())).toEqual([3]);
    expect(senders(engine.flood())).toEqual([1]);
  });

  it("are many a call where each has few receivers", () => {
    const engine = networks(build, 0);
    engine.run(
      Array.from({ length: 100 }, (_, i) => broadcast(3001, i)),
      HOLD,
    );
    const sent = engine.flood();
    expect(sent).toHaveLength(FLOOD_COPIES);
    expect(sent.filter(({ port }) => port === 3002).map(({ frame }) => frame[16])).toEqual(Array.from({ length: 64 }, (_, i) => i));
  });

  it("are dropped when their sender has too many, and there is room for others all the same", () => {
    const engine = networks(build, 200);
    for (let batch = 0; batch < 4; batch++)
      engine.run(
        Array.from({ length: 100 }, () => broadcast(1)),
        HOLD,
      );
    expect(engine.drops()).toEqual({ "flood-limit": 400 - FLOODS_PER_SOURCE });
    expect(engine.exports.floodRefused()).toBe(2);
    expect(engine.exports.floodRefused()).toBe(0);
    // All others at once, a hundred times. Each still has room for some.
    for (let batch = 0; batch < 100; batch++)
      engine.run(
        Array.from({ length: 198 }, (_, i) => broadcast(i + 2)),
        HOLD,
      );
    const before = engine.drops()["flood-limit"];
    engine.run([broadcast(3001), broadcast(200)], HOLD);
    expect(engine.drops()["flood-limit"]).toBe(before);
    expect(engine.lawDifference()).toBe(0);
    while (engine.exports.floodsWaiting() !== 0) engine.flood();
    expect(engine.lawDifference()).toBe(0);
  });

  it("of a peer in one network leave those of another peer, and of another network, their turn", () => {
    const engine = networks(build, 10);
    engine.underlay(3500);
    engine.vtep(1, "10.9.0.2", 3500, [0, 1]);
    engine.vtep(2, "10.9.0.3", 3500, [0]);
    const from = (address: string, vni: number, mark: number): Input => {
      const frame = ethernet({ source: macOf(mark), destination: BROADCAST }, raw(0x88b5, Uint8Array.of(mark >> 8, mark & 255)));
      return { port: 3500, datagrams: [vxlan(vni, frame)], from: address };
    };
    for (let i = 0; i < 3; i++)
      engine.run(
        Array.from({ length: 200 }, () => from("10.9.0.2", 100, 4001)),
        HOLD,
      );
    expect(engine.drops()).toEqual({ "flood-limit": 600 - FLOODS_PER_SOURCE });
    expect(engine.exports.floodRefused()).toBe(0);
    engine.run([from("10.9.0.3", 100, 4002), from("10.9.0.2", 101, 4003)], HOLD);
    expect(engine.drops()).toEqual({ "flood-limit": 600 - FLOODS_PER_SOURCE });
    expect(senders(engine.flood()).slice(0, 3)).toEqual([4001, 4003, 4002]);
    expect(engine.lawDifference()).toBe(0);
  });

  it("go with the port or network that they came by, and their number's next owner sends none of them", () => {
    const engine = networks(build, 5);
    engine.underlay(3500);
    engine.vtep(1, "10.9.0.2", 3500, [1]);
    const remote = ethernet({ source: macOf(9), destination: BROADCAST }, raw(0x88b5, new Uint8Array(20)));
    engine.run(
      [broadcast(1), broadcast(1), broadcast(2), broadcast(3001), { port: 3500, datagrams: [vxlan(101, remote)], from: "10.9.0.2" }],
      HOLD,
    );
    engine.exports.portDelete(1);
    engine.tap(2, 1);
    engine.exports.domainDelete(1);
    expect(engine.exports.floodsWaiting()).toBe(0);
    expect(engine.drops()).toEqual({ "port-down": 5 });
    expect(engine.lawDifference()).toBe(0);
    engine.domain(1);
    for (const port of [1, 2, 3001]) engine.tap(port, 1);
    expect(senders(engine.run([broadcast(2)]))).toEqual([2]);
  });

  it("hold super-frames too, fewer of them", () => {
    const engine = networks(build, 5);
    engine.domain(0, { vni: 100, mtuBytes: 9000 });
    engine.run(
      Array.from({ length: 100 }, (_, i) => broadcast(1, i, 9000)),
      HOLD,
    );
    const waiting = engine.exports.floodsWaiting();
    expect(waiting).toBeGreaterThan(8);
    expect(engine.drops()).toEqual({ "flood-limit": 100 - waiting });
    expect(engine.flood()[0]?.frame.length).toBe(9014);
    expect(engine.lawDifference()).toBe(0);
  });
});
