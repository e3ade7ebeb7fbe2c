// ESP that a host passes on between two others: who may send what where, how it is shared out, and that each datagram has one outcome.
import { beforeEach, describe, expect, it } from "vitest";
import * as abi from "../../wasm/shared/abi.ts";
import { CAPTURE_RING, ESP_EVENTS, RELAYS, TRACE_RING, UNKNOWN_SPIS } from "../../wasm/shared/layout.ts";
import { RELAY_MAX } from "../../wasm/shared/limits.ts";
import { ESP_UDP_PORT } from "../../wasm/shared/protocol.ts";
import { concat, pattern } from "../support/engine/packet-builder.ts";
import { BUILDS, destinationOf, Engine, type Sent, type UnderlayInput } from "../support/engine/wasm.ts";
import { type Random, random } from "../support/random.ts";

const [ESP, ESP6, RAW] = [2, 3, 4];
/** Bytes in a millisecond: 5 Mbit/s. */
const LIMIT = 5 * 125;

interface Peer {
  readonly vtep: number;
  readonly name: string;
  /** Where its ESP comes from and goes to. */
  readonly address: string;
  readonly udpPort: number;
  readonly port: number;
}

const LAPTOP: Peer = { vtep: 1, name: "240.0.0.7", address: "198.51.100.7", udpPort: 61000, port: ESP };
const SERVER: Peer = { vtep: 2, name: "192.0.2.2", address: "192.0.2.2", udpPort: ESP_UDP_PORT, port: ESP };
const OTHER: Peer = { vtep: 3, name: "fd09::3", address: "fd09::3", udpPort: ESP_UDP_PORT, port: ESP6 };
const PEERS = [LAPTOP, SERVER, OTHER];

const SPI = 0x80123456;
const BACK = 0x80654321;

/** A datagram that begins with this SPI. `index`: which key of the session. */
const esp = (spi: number, length: number, seed = 1, index = 0): Uint8Array => {
  const bytes = pattern(length, seed).slice();
  new DataView(bytes.buffer).setUint32(0, spi + index * 2 ** 29);
  return bytes;
};

const from = ({ address, udpPort, port }: Peer, ...datagrams: Uint8Array[]): UnderlayInput => ({
  port,
  datagrams,
  from: address,
  fromPort: udpPort,
});

const outbound = (peer: Peer): number => 10 + peer.vtep;

/** Where a peer's datagrams go. */
const at = ({ address, udpPort, port }: Peer): Partial<Sent> => ({ port, destination: destinationOf(address), destinationPort: udpPort });

describe.each(BUILDS)("a relay (%s)", (build) => {
  let relay: Engine;

  beforeEach(() => {
    relay = new Engine(build);
    relay.cipher = () => 0; // nothing is opened or sealed
    relay.exports.relayLimitSet(1e9);
    for (const port of [ESP, ESP6]) relay.esp(port);
    for (const peer of PEERS) connect(peer);
    expect([relay.relay(1, SPI, LAPTOP.name, SERVER.name), relay.relay(2, BACK, SERVER.name, LAPTOP.name)]).toEqual([0, 0]);
  });

  /** Gives the relay a key by which it sends to the peer. */
  function connect({ vtep, name, address, udpPort, port }: Peer): void {
    relay.vtep(vtep, name, 1);
    relay.sa(10 + vtep, { spi: 5000 + vtep, vtep, port, flags: abi.SA_FLAG_OUTBOUND, udpPort, remote: address });
  }

  /** What the relay counts for an entry. */
  const figures = (entry: number): [packets: bigint, bytes: bigint] => {
    const start = RELAYS + entry * abi.RELAY_LENGTH;
    return [relay.view.getBigUint64(start + abi.RELAY_PACKETS, true), relay.view.getBigUint64(start + abi.RELAY_BYTES, true)];
  };

  it("sends datagrams to where the receiver is, as they are, whichever key of the session they have", () => {
    for (const [index, length] of [60, 1400, 28, 8].entries()) {
      const there = esp(SPI, length, index, index);
      expect(relay.run([{ ...from(LAPTOP, there), tos: 0x8a }])).toMatchObject([{ ...at(SERVER), bytes: there, packets: 1, tos: 0x8a }]);
      const back = esp(BACK, length, index, index);
      expect(relay.run([from(SERVER, back)])).toMatchObject([{ ...at(LAPTOP), bytes: back }]);
    }
    expect([relay.counter("rx"), relay.counter("tx"), relay.counter("relayed"), relay.lawDifference()]).toEqual([8, 8, 8, 0]);
    expect([figures(1), figures(2)]).toEqual([
      [4n, 1496n],
      [4n, 1496n],
    ]);
  });

  it("sends what the kernel has joined by one message, without a copy, with the session's order", () => {
    const train = Array.from({ length: 40 }, (_, i) => esp(SPI, i === 39 ? 700 : 1400, i));
    const small = Array.from({ length: 64 }, (_, i) => esp(SPI, 100, i));
    const sent = relay.run([from(LAPTOP, ...train), from(LAPTOP, ...small)]);
    expect(sent.map(({ segment, packets }) => [segment, packets])).toEqual([
      [1400, 40],
      [100, 64],
    ]);
    expect(concat(...sent.map(({ bytes }) => bytes))).toEqual(concat(...train, ...small));
    expect([relay.counter("tx"), relay.lawDifference()]).toEqual([104, 0]);
  });

  it("leads from IPv4 to IPv6 and back", () => {
    expect([relay.relay(3, SPI + 1, LAPTOP.name, OTHER.name), relay.relay(4, BACK + 1, OTHER.name, LAPTOP.name)]).toEqual([0, 0]);
    expect(relay.run([from(LAPTOP, esp(SPI + 1, 100))])).toMatchObject([at(OTHER)]);
    expect(relay.run([from(OTHER, esp(BACK + 1, 100))])).toMatchObject([at(LAPTOP)]);
  });

  it("takes ESP without UDP for a session as well", () => {
    relay.esp(RAW, abi.PORT_FLAG_IPV4_HEADER);
    const raw: Peer = { vtep: 2, name: SERVER.name, address: SERVER.address, udpPort: 0, port: RAW };
    relay.sa(20, { spi: 6000, vtep: 2, port: RAW, flags: abi.SA_FLAG_OUTBOUND, udpPort: 0, remote: raw.address });
    const header = Uint8Array.of(0x45, ...new Array<number>(19).fill(0));
    const back = esp(BACK, 100);
    expect(relay.run([from(raw, concat(header, back))])).toMatchObject([{ ...at(LAPTOP), bytes: back }]);
    expect(relay.run([from(LAPTOP, esp(SPI, 100))])).toMatchObject([at(raw)]);
  });

  it("drops what comes from anywhere else, and reports no unknown SPI", () => {
    const places: Partial<UnderlayInput>[] = [
      { from: "198.51.100.8" },
      { fromPort: 61001 },
      { from: SERVER.address, fromPort: ESP_UDP_PORT },
    ];
    for (const place of places) expect(relay.run([{ ...from(LAPTOP, esp(SPI, 100)), ...place }])).toEqual([]);
    expect(relay.drops()).toEqual({ "relay-source": 3 });
    for (const region of [ESP_EVENTS, UNKNOWN_SPIS]) expect(relay.view.getUint32(region, true)).toBe(8);
    expect(relay.lawDifference()).toBe(0);
  });

  it("passes nothing on while it has no key for one of the two, and goes on when it has", () => {
    relay.exports.saDelete(outbound(SERVER));
    expect(relay.run([from(LAPTOP, esp(SPI, 100)), from(SERVER, esp(BACK, 100))])).toEqual([]);
    relay.exports.vtepDelete(SERVER.vtep);
    expect(relay.run([from(LAPTOP, esp(SPI, 100)), from(SERVER, esp(BACK, 100))])).toEqual([]);
    expect(relay.drops()).toEqual({ "esp-no-sa": 2, "relay-source": 2 });
    connect(SERVER);
    expect(relay.run([from(LAPTOP, esp(SPI, 100)), from(SERVER, esp(BACK, 100))])).toHaveLength(2);
    relay.exports.portDelete(ESP6);
    relay.relay(3, SPI + 1, LAPTOP.name, OTHER.name);
    expect(relay.run([from(LAPTOP, esp(SPI + 1, 100))])).toEqual([]);
    expect([relay.drops()["no-underlay"], relay.lawDifference()]).toEqual([1, 0]);
  });

  it("treats what belongs to no session, or is cut off, as ever", () => {
    const keepalive = from(LAPTOP, Uint8Array.of(0xff));
    const cut = { ...from(LAPTOP, esp(SPI, 1400)), flags: abi.RX_FLAG_TRUNCATED };
    expect(relay.run([keepalive, cut, from(LAPTOP, esp(SPI, 7)), from(LAPTOP, esp(SPI + 2, 100))])).toEqual([]);
    expect(relay.drops()).toEqual({ "esp-keepalive": 1, truncated: 1, "esp-short": 1, "esp-unknown-spi": 1 });
    relay.exports.relayDelete(1);
    expect(relay.run([from(LAPTOP, esp(SPI, 100))])).toEqual([]);
    expect(relay.drops()["esp-unknown-spi"]).toBe(2);
    relay.reset();
    relay.esp(ESP);
    relay.run([from(SERVER, esp(BACK, 100))]);
    expect(relay.drops()).toEqual({ "esp-unknown-spi": 1 });
  });

  it("keeps its own keys apart from sessions, which have one entry for each SPI", () => {
    expect([relay.relay(3, SPI, OTHER.name, LAPTOP.name), relay.relay(1, SPI, OTHER.name, LAPTOP.name)]).toEqual([4, 0]);
    const refused = [0, RELAY_MAX].map((entry) => relay.relay(entry, SPI + 9, LAPTOP.name, SERVER.name));
    expect([...refused, relay.relay(9, SPI + 2 ** 29, LAPTOP.name, SERVER.name), relay.relay(9, 255, LAPTOP.name, SERVER.name)]).toEqual([
      1, 1, 1, 1,
    ]);
    // A key of this host has precedence, and only for its very SPI.
    relay.sa(5, { spi: BACK + 2 ** 29, vtep: 1, port: ESP });
    expect(relay.run([from(SERVER, esp(BACK, 100, 1, 1)), from(SERVER, esp(BACK, 100, 1, 0))])).toMatchObject([at(LAPTOP)]);
    expect(relay.drops()).toEqual({ "esp-forged": 1 });
  });

  it("shows what it passes on to captures and traces", () => {
    relay.exports.captureSet(1, 2000);
    relay.exports.traceSet(0xffff, 0, 9);
    const two = [esp(SPI, 100, 1), esp(SPI, 100, 2)];
    relay.run([from(LAPTOP, ...two)]);
    const records: [direction: number, bytes: Uint8Array][] = [];
    for (let record = CAPTURE_RING; record < CAPTURE_RING + relay.exports.captureLength();) {
      const start = record + abi.CAPTURE_DATAGRAM_HEADER_LENGTH;
      const length = relay.view.getUint32(record + abi.CAPTURE_LENGTH, true);
      records.push([relay.view.getUint16(record + abi.CAPTURE_DIRECTION, true), relay.bytes.slice(start, start + length)]);
      record += relay.view.getUint32(record + abi.CAPTURE_RECORD, true);
    }
    const [rx, tx] = [abi.DIRECTION_RX, abi.DIRECTION_TX];
    expect(records).toEqual([
      [rx, two[0]],
      [rx, two[1]],
      [tx, two[0]],
      [tx, two[1]],
    ]);
    const events = Array.from({ length: relay.exports.traceCount() }, (_, i) => {
      return relay.view.getUint16(TRACE_RING + i * abi.TRACE_ENTRY_LENGTH + abi.TRACE_EVENT, true);
    });
    expect(events).toEqual([abi.EVENT_ENTER, abi.EVENT_ENTER, abi.EVENT_RELAYED, abi.EVENT_RELAYED]);
  });

  it("has one outcome for each datagram, and passes on what comes from the right place alone", () => {
    const rnd = random(20260131);
    let passed = 0;
    for (let round = 0; round < 400; round++) {
      const before = { ...relay.drops() };
      const inputs: UnderlayInput[] = [];
      const expected: string[] = [];
      let astray = 0;
      for (let i = rnd.below(12); i >= 0; i--) {
        const { input, isRight } = anything(rnd);
        inputs.push(input);
        if (isRight) expected.push(...input.datagrams.map((one) => Buffer.from(one).toString("hex")));
        else astray += input.datagrams.length;
      }
      relay.polledAt(round * 1000);
      const refuse = rnd.chance(0.1) ? () => 111 : undefined;
      const sent = relay.run(inputs, refuse === undefined ? {} : { refuse });
      const arrived = sent.flatMap(({ datagrams }) => datagrams.map((one) => Buffer.from(one).toString("hex")));
      if (refuse === undefined) expect(arrived.sort()).toEqual(expected.sort());
      else expect(arrived).toEqual([]);
      const drops = relay.drops();
      expect((drops["relay-source"] ?? 0) - (before["relay-source"] ?? 0)).toBe(astray);
      expect(relay.lawDifference()).toBe(0);
      passed += arrived.length;
    }
    expect(passed).toBeGreaterThan(5000);
    expect(relay.drops()["relay-source"]).toBeGreaterThan(1000);
  });

  /** Some datagrams of a session, from the right place or another one. */
  function anything(rnd: Random): { input: UnderlayInput; isRight: boolean } {
    const [spi, sender] = rnd.pick([
      [SPI, LAPTOP],
      [BACK, SERVER],
    ] as const);
    const place = rnd.pick([sender, sender, sender, LAPTOP, SERVER, { ...sender, udpPort: 1 + rnd.below(65535) }]);
    const size = rnd.pick([8, 60, 180, 200, 1400]);
    const last = 8 + rnd.below(size - 7);
    const count = 1 + rnd.below(8);
    const datagrams = Array.from({ length: count }, (_, i) => esp(spi, i === count - 1 ? last : size, rnd.below(1000), rnd.below(4)));
    return { input: from(place, ...datagrams), isRight: place.address === sender.address && place.udpPort === sender.udpPort };
  }

  // ── the limit ──

  interface Stream {
    readonly peer: Peer;
    readonly spi: number;
    /** What it wants at `ms`, in percent of the limit. */
    readonly wants: (ms: number) => number;
  }

  const STEP_MS = 4;
  let nowMs = 1e6;

  /** Lets the streams send datagrams of 1250 bytes for a time, and returns how many percent of the limit each has had from `fromMs` on. */
  function share(streams: readonly Stream[], forMs: number, fromMs: number): number[] {
    relay.exports.relayLimitSet(LIMIT);
    const datagrams = streams.map(({ spi }) => esp(spi, 1250));
    const owed = streams.map(() => 0);
    const got = streams.map(() => 0);
    for (let ms = 0; ms < forMs; ms += STEP_MS, nowMs += STEP_MS) {
      relay.polledAt(nowMs);
      const inputs = streams.flatMap(({ peer, wants }, i) => {
        owed[i]! += (wants(ms) / 100) * LIMIT * STEP_MS;
        const count = Math.floor(owed[i]! / 1250);
        owed[i]! -= count * 1250;
        return count === 0 ? [] : [from(peer, ...new Array<Uint8Array>(count).fill(datagrams[i]!))];
      });
      for (const { bytes } of relay.run(inputs)) {
        for (let start = 0; start < bytes.length; start += 1250) {
          const spi = new DataView(bytes.buffer, bytes.byteOffset).getUint32(start);
          if (ms >= fromMs) got[streams.findIndex((stream) => stream.spi === spi)]! += 1250;
        }
      }
    }
    expect(relay.lawDifference()).toBe(0);
    return got.map((bytes) => (bytes / LIMIT / (forMs - fromMs)) * 100);
  }

  const always = (percent: number) => () => percent;

  it("gives a pair that is alone all that there is, and two busy ones half of it each", () => {
    relay.relay(3, SPI + 1, LAPTOP.name, OTHER.name);
    const first = { peer: LAPTOP, spi: SPI, wants: always(600) };
    const second = { peer: LAPTOP, spi: SPI + 1, wants: always(160) };
    const [alone] = share([first], 3000, 1000);
    expect(Math.abs(alone! - 100)).toBeLessThan(2);
    for (const one of share([first, second], 6000, 2000)) expect(Math.abs(one - 50)).toBeLessThan(2);
    expect(Object.keys(relay.drops())).toEqual(["relay-limit"]);
  });

  it("leaves to others what a pair doesn't want, and counts both directions of a pair together", () => {
    relay.relay(3, SPI + 1, LAPTOP.name, OTHER.name);
    relay.relay(4, SPI + 2, SERVER.name, OTHER.name);
    const [small, back, large, larger] = share(
      [
        { peer: LAPTOP, spi: SPI, wants: always(8) },
        { peer: SERVER, spi: BACK, wants: always(2) },
        { peer: LAPTOP, spi: SPI + 1, wants: always(80) },
        { peer: SERVER, spi: SPI + 2, wants: always(800) },
      ],
      6000,
      2000,
    );
    expect(Math.abs(small! - 8)).toBeLessThan(0.5);
    expect(Math.abs(back! - 2)).toBeLessThan(0.5);
    for (const one of [large!, larger!]) expect(Math.abs(one - 45)).toBeLessThan(2);
  });

  it("stays within its limit on average when pairs come and go", () => {
    relay.relay(3, SPI + 1, LAPTOP.name, OTHER.name);
    relay.relay(4, SPI + 2, SERVER.name, OTHER.name);
    const inTurn = (turn: number) => (ms: number) => (Math.floor(ms / 150) % 3 === turn ? 400 : 0);
    const streams = [
      { peer: LAPTOP, spi: SPI, wants: inTurn(0) },
      { peer: LAPTOP, spi: SPI + 1, wants: inTurn(1) },
      { peer: SERVER, spi: SPI + 2, wants: inTurn(2) },
    ];
    const sum = share(streams, 9000, 3000).reduce((all, one) => all + one);
    expect(sum).toBeGreaterThan(85);
    expect(sum).toBeLessThan(102);
  });

  it("loses no small datagram of a pair that sends too many large ones", () => {
    const large = { peer: LAPTOP, spi: SPI, wants: always(600) };
    share([large], 2000, 0);
    const lost = relay.drops()["relay-limit"];
    expect(lost).toBeGreaterThan(0);
    for (let i = 0; i < 100; i++, nowMs += STEP_MS) {
      relay.polledAt(nowMs);
      const train = new Array<Uint8Array>(20).fill(esp(SPI, 1250));
      const sent = relay.run([from(LAPTOP, ...train), from(LAPTOP, esp(SPI, 250))]);
      expect(sent.at(-1)!.datagrams.at(-1)).toHaveLength(250);
    }
    expect(relay.drops()["relay-limit"]).toBeGreaterThan(lost! + 1000);
  });

  it("passes single datagrams on, however small the share is", () => {
    relay.exports.relayLimitSet(2);
    expect(relay.run([from(LAPTOP, esp(SPI, 1400))])).toHaveLength(1);
  });

  it("passes nothing on if its limit is 0", () => {
    relay.exports.relayLimitSet(0);
    expect(relay.run([from(LAPTOP, esp(SPI, 100))])).toEqual([]);
    expect(relay.drops()).toEqual({ "relay-limit": 1 });
  });
});
