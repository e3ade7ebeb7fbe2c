// Sends trains of datagrams (UDP_SEGMENT) by the poller in a virtual machine, which runs the built code. Arguments, repeated: this host's
// address, and the peer's as 32 hexadecimal digits. Prints the result of each train.
import { native } from "../../../src/ports/native.ts";
import * as abi from "../../../wasm/shared/abi.ts";

const [TX_RING, PEER, IOVECS, PAYLOAD, ARENA, LENGTH] = [0x2000, 0x1000, 0x4000, 0x8000, 0x20000, 0x80000];
const SEGMENT = 1000;

/** One descriptor per list, with parts of these lengths. Their bytes identify the datagram. */
function describe(memory, ...descriptors) {
  const view = new DataView(memory.buffer);
  let [iovec, payload, position] = [0, PAYLOAD, 0];
  for (const [index, lengths] of descriptors.entries()) {
    const at = TX_RING + index * abi.TX_DESCRIPTOR_LENGTH;
    view.setUint16(at + abi.TX_PORT, 1, true);
    view.setUint32(at + abi.TX_IOVEC, iovec, true);
    view.setUint32(at + abi.TX_IOVECS, lengths.length, true);
    view.setUint32(at + abi.TX_SEGMENT, SEGMENT, true);
    view.setUint32(at + abi.TX_DESTINATION, PEER, true);
    view.setUint16(at + abi.TX_DESTINATION_PORT, 4789, true);
    position = Math.ceil(position / SEGMENT) * SEGMENT;
    for (const length of lengths) {
      view.setUint32(IOVECS + iovec * abi.IOVEC_LENGTH + abi.IOVEC_OFFSET, payload, true);
      view.setUint32(IOVECS + iovec * abi.IOVEC_LENGTH + abi.IOVEC_BYTES, length, true);
      iovec++;
      for (let i = 0; i < length; i++) memory[payload++] = 0x61 + Math.floor(position++ / SEGMENT);
    }
  }
}

async function send(address, peer) {
  const memory = new Uint8Array(LENGTH);
  const poller = new (native().Poller)();
  poller.attach(memory, {
    ...{ rxRing: 0x3000, rxRingCount: 16, txRing: TX_RING, txRingCount: 16, iovecs: IOVECS, iovecCount: 64 },
    ...{ arena: ARENA, arenaBytes: LENGTH - ARENA, headroomBytes: 64, tailroomBytes: 64, perTap: 4, perUnderlay: 4, batchBytes: 65536 },
    ...{ polledMs: 0x100, known: 0x1800 },
  });
  const options = { gro: false, packetInfo: false, reusePort: false, receiveBufferBytes: 0, sendBufferBytes: 0 };
  poller.addUdp(1, [await native().openUdp({ namespace: null, address, port: 0, ...options })]);
  memory.set(Buffer.from(peer, "hex"), PEER);
  // Trains whose parts end at datagram boundaries and elsewhere, with a single datagram between them. They must stay in order.
  describe(memory, [50, 950, 50, 950], [500], [1700, 1, 900]);
  const refused = poller.flush(3);
  console.log(`${address}: refused ${refused}, errors ${JSON.stringify(poller.stats().sendErrors)}`);
}

for (let i = 2; i < process.argv.length; i += 2) await send(process.argv[i], process.argv[i + 1]);
process.exit();
