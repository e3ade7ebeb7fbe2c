// Packets that wait in the engine for a sleeping service. When a member serves, it must get what it would have got at once.
//
//   clients 10.0.0.1 and .3 (ports 1 and 3)    VIP 10.0.0.100, fd00::100    member 10.0.0.2 (port 2)
import { describe, expect, it } from "vitest";
import { addressBytes, addressText, readAddress } from "../../src/datapath/address-codec.ts";
import { VIP_MAC } from "../../src/datapath/declarations.ts";
import type { WaitingChange } from "../../src/datapath/messages.ts";
import { waitingChanges } from "../../src/datapath/shard/shard-waiting.ts";
import { CALL_CLIENT, CALL_LENGTH, CALL_PORT, CALL_PROTOCOL, CALL_VIP, VIP_HOLD_SHIFT, VNET_HEADER_LENGTH } from "../../wasm/shared/abi.ts";
import { ARGUMENTS, CALLS } from "../../wasm/shared/layout.ts";
import { HELD_MAX, HELD_PER_CLIENT } from "../../wasm/shared/limits.ts";
import { ACK, ethernet, ipv4, ipv6, type L4, pattern, SYN, tcp, udp } from "../support/engine/packet-builder.ts";
import { BUILDS, Engine, type Sent } from "../support/engine/wasm.ts";

const HOLD_S = 5;
const mac = (port: number): string => `02:00:00:00:00:0${port}`;
const syn = (source: number): L4 => tcp({ source, destination: 80, flags: SYN });
const datagram = (length: number, source = 40000): L4 => udp({ source, destination: 53 }, pattern(length));
const frames = (sent: readonly Sent[]): [number, string][] => sent.map(({ port, frame }) => [port, Buffer.from(frame).toString("hex")]);

describe.each(BUILDS.flatMap((build) => ([4, 6] as const).map((family) => [build, family] as const)))("%s, IPv%i", (build, family) => {
  const addressOf = (host: number): string => (family === 4 ? `10.0.${host >> 8}.${host & 0xff}` : `fd00::${host}`);
  const weigh = (engine: Engine, weight: number): void => engine.backend(1, 1, addressOf(2), mac(2), weight);

  function network(holdS = HOLD_S, weight = 0): Engine {
    const engine = new Engine(build);
    engine.domain(0);
    for (const port of [1, 2, 3]) {
      engine.tap(port, 0);
      engine.pin(0, mac(port), { port });
    }
    for (const vip of [1, 2]) engine.vip(vip, 0, addressOf(99 + vip), holdS << VIP_HOLD_SHIFT);
    weigh(engine, weight);
    engine.exports.tick(0);
    return engine;
  }

  function from(client: number, payload: L4, vip = 100): { port: number; frame: Uint8Array } {
    const port = client === 3 ? 3 : 1;
    const ends = { source: addressOf(client), destination: addressOf(vip) };
    return { port, frame: ethernet({ source: mac(port), destination: VIP_MAC }, family === 4 ? ipv4(ends, payload) : ipv6(ends, payload)) };
  }

  function calls(engine: Engine): string[] {
    const { view, exports } = engine;
    const found = Array.from({ length: exports.callCount() }, (_, n) => {
      const at = CALLS + n * CALL_LENGTH;
      const [client, vip] = [CALL_CLIENT, CALL_VIP].map((field) => addressText(readAddress(view, at + field)));
      return `${client} ${vip} ${view.getUint16(at + CALL_PORT)}/${view.getUint8(at + CALL_PROTOCOL)}`;
    });
    exports.callsTold();
    return found;
  }

  it("gives a member that wakes what one that serves gets, in the same order", () => {
    const inputs = [from(1, syn(40000)), from(3, datagram(10)), from(3, datagram(1400, 40001)), from(1, syn(40001)), from(3, datagram(11))];
    const engine = network();
    expect([...engine.run(inputs), ...engine.release()]).toEqual([]);
    expect(calls(engine)).toEqual([`${addressOf(1)} ${addressOf(100)} 80/6`, `${addressOf(3)} ${addressOf(100)} 53/17`]);
    expect(engine.lawDifference()).toBe(0);
    weigh(engine, 1);
    const expected = frames(network(0, 1).run(inputs));
    expect(expected).toHaveLength(inputs.length);
    expect(frames(engine.release())).toEqual(expected);
    expect([engine.release(), engine.drops(), engine.lawDifference()]).toEqual([[], {}, 0]);
  });

  it("reports the datagrams that wait, oldest first, and their places when they leave", () => {
    const engine = network();
    const views = { argumentBytes: engine.bytes.subarray(ARGUMENTS), argumentData: new DataView(engine.bytes.buffer, ARGUMENTS) };
    const changes = (): WaitingChange[] => waitingChanges(engine.exports, views);
    const inputs = [from(3, datagram(10)), from(1, syn(40000)), from(1, datagram(1400), 101), from(1, datagram(12))];
    engine.run(inputs);
    const waiting = changes();
    const saved = waiting.map(({ port, holdS, frame }) => ({ port, holdS, frame: frame.slice(VNET_HEADER_LENGTH) }));
    expect(saved).toEqual(
      inputs.filter((_, at) => at !== 1).map(({ port, frame }) => ({ port, holdS: HOLD_S, frame: Uint8Array.from(frame) })),
    );
    expect(changes()).toEqual([]);
    weigh(engine, 1);
    engine.release();
    // The place that was freed last gets the next datagram before anybody has asked.
    engine.run([from(3, datagram(13), 101)]);
    const lengths = changes().map(({ slot, frame }) => [slot, frame.length > 0]);
    expect(lengths).toEqual([
      [waiting[2]!.slot, true],
      [waiting[0]!.slot, false],
    ]);
  });

  it("keeps one SYN of a connection, and tells the daemon of a client again after a second", () => {
    const engine = network();
    engine.run([from(1, syn(40000)), from(1, syn(40000)), from(1, syn(40001))]);
    expect(calls(engine)).toHaveLength(1);
    engine.exports.tick(1000);
    engine.run([from(1, syn(40002))]);
    expect(calls(engine)).toHaveLength(1);
    weigh(engine, 1);
    expect([engine.release().length, engine.drops()]).toEqual([3, { "wake-repeated": 1 }]);
  });

  it("holds no segments of open connections, but datagrams of flows to a member that has fallen asleep", () => {
    const engine = network(HOLD_S, 1);
    expect(engine.run([from(1, syn(40000)), from(1, datagram(10))])).toHaveLength(2);
    weigh(engine, 0);
    const sent = engine.run([from(1, tcp({ source: 40000, destination: 80, flags: ACK }, pattern(5))), from(1, datagram(10))]);
    expect([sent.map(({ port }) => port), calls(engine)]).toEqual([[2], [`${addressOf(1)} ${addressOf(100)} 53/17`]]);
  });

  it("refuses a client in the usual way when its time is up, when it is dismissed, or when the service stops sleeping", () => {
    const refusalOf = (client: number): [number, string][] => frames(network(0).run([from(client, syn(40000))]));
    const engine = network();
    engine.run([from(1, syn(40000)), from(3, syn(40000))]);
    engine.argument(Uint8Array.of(...addressBytes(addressOf(100)), ...addressBytes(addressOf(3))));
    engine.exports.callDismiss(0);
    expect(refusalOf(3)).toHaveLength(1);
    expect(frames(engine.release())).toEqual(refusalOf(3));
    engine.exports.tick(HOLD_S * 1000 - 250);
    expect(engine.release()).toEqual([]);
    engine.run([from(3, syn(40000))]);
    engine.exports.tick(HOLD_S * 1000);
    expect(frames(engine.release())).toEqual(refusalOf(1));
    engine.vip(1, 0, addressOf(100), 0);
    expect(engine.release().map(({ port }) => port)).toEqual([3]);
    expect([engine.drops(), engine.lawDifference()]).toEqual([{ "wake-denied": 1, "wake-timeout": 1, "vip-without-members": 1 }, 0]);
  });

  it("leaves room for other clients and other services", () => {
    const engine = network();
    engine.run(Array.from({ length: HELD_PER_CLIENT + 7 }, () => from(3, datagram(10))));
    expect(engine.drops()).toEqual({ "wake-limit": 7 });
    engine.run(Array.from({ length: HELD_MAX }, (_, n) => from(1000 + n, syn(40000))));
    calls(engine);
    const dropped = engine.drops();
    engine.run([from(1, syn(40000), 101)]);
    expect([engine.drops(), calls(engine).length]).toEqual([dropped, 1]);
    weigh(engine, 1);
    engine.release();
    expect([engine.counter("tx"), engine.lawDifference()]).toEqual([HELD_MAX / 2, 0]);
  });

  it("wakes the service for a datagram that is too long to wait", () => {
    const engine = network();
    engine.run([from(1, datagram(2100))]);
    expect([calls(engine).length, engine.drops(), engine.lawDifference()]).toEqual([1, { "wake-limit": 1 }, 0]);
  });

  it("doesn't give the packets of a removed port or VIP to their successors", () => {
    const engine = network();
    engine.run([from(1, syn(40000)), from(3, syn(40000)), from(1, syn(40001), 101)]);
    engine.exports.portDelete(3);
    engine.tap(3, 0);
    engine.exports.vipDelete(2);
    engine.vip(2, 0, addressOf(101), 0);
    weigh(engine, 1);
    expect([engine.release().length, engine.drops(), engine.lawDifference()]).toEqual([1, { "port-down": 1, "vip-unknown": 1 }, 0]);
  });
});
