// Messages of handshakes in the engine: it sends them without a key, and lists those that it receives for the host.
import { beforeEach, describe, expect, it } from "vitest";
import { senderIdOf } from "../../src/datapath/handshakes/envelope.ts";
import { ESP_EVENTS, HANDSHAKES, UNKNOWN_SPIS } from "../../wasm/shared/layout.ts";
import { HANDSHAKE_HYBRID_LENGTH } from "../../wasm/shared/protocol.ts";
import { datagramAt, partsAt, senderOf } from "../support/encryption/handshake-messages.ts";
import { nodeCipher } from "../support/engine/node-cipher.ts";
import { concat } from "../support/engine/oracle.ts";
import { BUILDS, destinationOf, Engine } from "../support/engine/wasm.ts";

const UNDERLAY = 1;
const ESP = 2;
const PEER = "192.0.2.2";
const MESSAGE = Uint8Array.from(datagramAt(senderOf(1), 1));
const PART = Uint8Array.from(partsAt(senderOf(1), 1)[0]);

describe.each(BUILDS)("the %s engine", (build) => {
  let engine: Engine;
  beforeEach(() => {
    engine = new Engine(build);
    engine.cipher = nodeCipher(new Map());
    engine.underlay(UNDERLAY);
    engine.esp(ESP);
  });

  it.each([
    { address: PEER, udpPort: 4500 },
    { address: PEER, udpPort: 0 },
    { address: "2001:db8::2", udpPort: 1234 },
  ])("sends a message unchanged to $address port $udpPort, without a VTEP", ({ address, udpPort }) => {
    const sent = engine.sendHandshake(MESSAGE, { port: ESP, address, udpPort });
    expect(sent).toMatchObject([{ port: ESP, datagrams: [MESSAGE], destination: destinationOf(address), destinationPort: udpPort }]);
    expect(engine.lawDifference()).toBe(0);
  });

  it("sends a part of a hybrid message unchanged", () => {
    expect(engine.sendHandshake(PART, { port: ESP, address: PEER, udpPort: 4500 })).toMatchObject([{ datagrams: [PART] }]);
  });

  it("sends nothing through other ports, and nothing empty or too long", () => {
    const place = { port: ESP, address: PEER, udpPort: 4500 };
    for (const port of [0, UNDERLAY, 99, 0xffff]) expect(engine.sendHandshake(MESSAGE, { ...place, port })).toEqual([]);
    for (const length of [0, HANDSHAKE_HYBRID_LENGTH + 1]) expect(engine.sendHandshake(new Uint8Array(length), place)).toEqual([]);
    expect(engine.lawDifference()).toBe(0);
  });

  it.each([
    { kind: "classic", valid: MESSAGE },
    { kind: "hybrid", valid: PART },
  ])("lists exactly what the host takes for a $kind handshake, and reports the rest as unknown SPIs", ({ valid }) => {
    const variants: Uint8Array[] = [valid.subarray(0, -1), concat(valid, Uint8Array.of(0)), valid.with(8, 1), valid.with(8, 2)];
    for (let bit = 0; bit < 8 * MESSAGE.length; bit++) variants.push(valid.with(bit >> 3, valid[bit >> 3]! ^ (1 << (bit & 7))));
    for (const datagram of variants) {
      engine.clearEspEvents();
      engine.run([{ port: ESP, from: PEER, datagrams: [datagram] }]);
      const listed = senderIdOf(datagram) === null ? 0 : 1;
      expect(engine.view.getUint32(HANDSHAKES, true)).toBe(listed);
      expect(engine.view.getUint32(UNKNOWN_SPIS + 4, true)).toBe(1 - listed);
      expect(engine.view.getUint32(ESP_EVENTS + 4, true)).toBe(0);
    }
    const handshakes = variants.filter((datagram) => senderIdOf(datagram) !== null).length;
    expect(engine.drops()).toEqual({ "esp-handshake": handshakes, "esp-unknown-spi": variants.length - handshakes });
    expect(engine.lawDifference()).toBe(0);
  });
});
