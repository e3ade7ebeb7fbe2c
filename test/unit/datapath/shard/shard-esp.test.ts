// What a shard reports about ESP without a key: handshakes and unknown SPIs.
import { describe, expect, it } from "vitest";
import { addressBytes, addressWords } from "../../../../src/datapath/address-codec.ts";
import type { ReceivedHandshake } from "../../../../src/datapath/messages.ts";
import { ESP_EVENT_HEADER_LENGTH } from "../../../../wasm/shared/abi.ts";
import { ESP_EVENTS } from "../../../../wasm/shared/layout.ts";
import { UNKNOWN_SPIS_MAX } from "../../../../wasm/shared/limits.ts";
import { HANDSHAKE_CLASSIC_LENGTH } from "../../../../wasm/shared/protocol.ts";
import { datagramAt, forgerOf, messageAt, senderOf } from "../../../support/encryption/handshake-messages.ts";
import { TestShard } from "../../../support/engine/shard.ts";
import { BUILDS } from "../../../support/engine/wasm.ts";

const SENDER = senderOf(1);
const PEER = "10.9.0.2";
/** Datagrams in one receive buffer. */
const TRAIN = 64;

describe.each(BUILDS)("with the %s engine", (build) => {
  function listening(): TestShard {
    const shard = new TestShard(build);
    shard.openEsp();
    shard.execute({ kind: "expectHandshakes", senders: [{ peer: PEER, sender: SENDER }] });
    return shard;
  }

  function deliver(shard: TestShard, from: string, datagram: Uint8Array, count: number = 1): void {
    shard.poller.deliver({
      port: shard.port("esp"),
      bytes: Buffer.alloc(datagram.length * count, datagram),
      segment: datagram.length,
      sender: { address: addressBytes(from), port: 1234 },
      local: addressBytes("10.9.0.1"),
    });
  }

  const handshakes = ({ notices }: TestShard): ReceivedHandshake[] =>
    notices.flatMap((notice) => (notice.notice === "handshakes" ? notice.handshakes : []));

  it.each([
    { real: PEER, flooder: (): string => "10.9.0.3" },
    { real: "fd09::2", flooder: (train: number): string => `fd0a::${train + 1}` },
  ])("reports a message from $real at the end of a batch full of junk", ({ real, flooder }) => {
    const shard = listening();
    const junk = [Buffer.alloc(HANDSHAKE_CLASSIC_LENGTH, 0x90), datagramAt(senderOf(2), 9), datagramAt(forgerOf(SENDER), 9)];
    for (let train = 0; train < 900; train++) deliver(shard, flooder(train), junk[train % junk.length]!, 16);
    deliver(shard, real, datagramAt(SENDER, 1));
    shard.run();
    expect(handshakes(shard)).toEqual([
      { peer: PEER, senderId: SENDER.id, message: messageAt(1), address: addressWords(real), port: 1234 },
    ]);
  });

  it("reports a message only once, and nothing for forgeries", () => {
    const shard = listening();
    deliver(shard, PEER, datagramAt(SENDER, 1));
    shard.run();
    deliver(shard, PEER, datagramAt(forgerOf(SENDER), 2), TRAIN);
    deliver(shard, PEER, datagramAt(senderOf(2), 2), TRAIN);
    shard.run();
    expect(shard.notices.map(({ notice }) => notice)).toEqual(["handshakes"]);
  });

  it("reports waiting events before tables change, and before a handshake", () => {
    const shard = listening();
    const addEvent = (): void => new DataView(shard.memory.buffer).setUint32(ESP_EVENTS, 8 + ESP_EVENT_HEADER_LENGTH, true);
    addEvent();
    shard.declare({});
    expect(shard.notices).toHaveLength(1);
    addEvent();
    deliver(shard, PEER, datagramAt(SENDER, 1));
    shard.run();
    expect(shard.notices.map(({ notice }) => notice)).toEqual(["esp-events", "esp-events", "handshakes"]);
  });

  it("reports a limited number of unknown SPIs at a time", () => {
    const shard = listening();
    for (let round = 0; round < 2; round++) {
      for (let train = 0; train < 10; train++) deliver(shard, PEER, Buffer.alloc(32, 0x90), TRAIN);
      shard.run();
    }
    const counts = shard.notices.flatMap((notice) => (notice.notice === "esp-events" ? Buffer.from(notice.events).readUInt32LE(4) : []));
    expect(counts).toEqual([UNKNOWN_SPIS_MAX, UNKNOWN_SPIS_MAX]);
  });
});
