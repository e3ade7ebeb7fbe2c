// Two engines that share an encrypted network. The cipher is node:crypto's.
import { randomBytes } from "node:crypto";
import * as abi from "../../../wasm/shared/abi.ts";
import { AEAD_BYTES, AEAD_KIND, AEAD_OFFSET, AEAD_OP_LENGTH, AEAD_SEAL } from "../../../wasm/shared/aead.ts";
import { ESP_UDP_PORT } from "../../../wasm/shared/protocol.ts";
import { copyPayload, type NodeKey, nodeCipher } from "./node-cipher.ts";
import { concat, frame, pattern, type Segment, vnetHeader } from "./oracle.ts";
import { type Build, Engine, type Sent, type TapInput, type UnderlayInput } from "./wasm.ts";

export const DOMAIN = 1;
export const NETWORK = { vni: 4097, flags: abi.DOMAIN_FLAG_LEARNING | abi.DOMAIN_FLAG_ENCRYPTED, mtuBytes: 1400 };
export const [ESP, TAP] = [2, 3];
const [UNDERLAY, MACHINE, SERVICE] = [1, 4, 5];
const ADDRESSES = ["192.0.2.1", "192.0.2.2"] as const;
export const [OUT, NEXT_IN] = [1, 3];
const IN = 2;
/** Last bytes of MACs, by host. */
export const TAPS = [2, 0x20] as const;
export const MACHINES = [4, 0x40] as const;

export const KEY: NodeKey = { algorithm: "aes-128-gcm", key: randomBytes(16), salt: randomBytes(4) };
export const macOf = (last: number): string => `02:00:00:00:00:${last.toString(16).padStart(2, "0")}`;

/** Host 0 or 1, with a sandbox and a virtual machine. */
export class Host {
  readonly engine: Engine;
  readonly at: 0 | 1;
  /** The VXLAN datagrams that it has encrypted. */
  readonly plain: Uint8Array[] = [];

  /** With `isMarking` false, the associations are those of a version without marks, or of a peer that isn't Weft. */
  constructor(build: Build, at: 0 | 1, isMarking = true) {
    this.at = at;
    const engine = new Engine(build);
    this.engine = engine;
    const other = 1 - at;
    const cipher = nodeCipher(new Map([OUT, IN, NEXT_IN].map((slot) => [slot, KEY])));
    engine.cipher = (memory, ring, count) => {
      for (let op = ring; op < ring + count * AEAD_OP_LENGTH; op += AEAD_OP_LENGTH) {
        if (memory.getUint8(op + AEAD_KIND) !== AEAD_SEAL) continue;
        copyPayload(memory, op);
        const content = memory.getUint32(op + AEAD_OFFSET, true);
        const length = memory.getUint32(op + AEAD_BYTES, true);
        this.plain.push(engine.bytes.slice(content + 8, content + length - 2 - engine.bytes[content + length - 2]!));
      }
      return cipher(memory, ring, count);
    };
    engine.domain(DOMAIN, NETWORK);
    engine.underlay(UNDERLAY);
    engine.esp(ESP);
    engine.tap(TAP, DOMAIN);
    engine.machine(MACHINE, DOMAIN, SERVICE);
    engine.vtep(1, ADDRESSES[other]!, UNDERLAY, [DOMAIN]);
    engine.pin(DOMAIN, macOf(TAPS[at]), { port: TAP });
    engine.pin(DOMAIN, macOf(MACHINES[at]), { port: MACHINE });
    for (const macs of [TAPS, MACHINES]) engine.pin(DOMAIN, macOf(macs[other]!), { vtep: 1 });
    const flags = isMarking ? abi.SA_FLAG_MARKS : 0;
    engine.sa(OUT, { spi: 1000 + at, vtep: 1, port: ESP, flags: abi.SA_FLAG_OUTBOUND | flags });
    engine.sa(IN, { spi: 1000 + other, vtep: 1, port: ESP, flags });
  }

  send(inputs: readonly TapInput[]): Sent[] {
    this.plain.length = 0;
    return this.engine.run(inputs);
  }

  /** Receives what the other host has sent. */
  receive(sent: readonly Sent[]): Sent[] {
    const inputs = sent
      .filter(({ port }) => port === ESP)
      .map(({ datagrams }): UnderlayInput => {
        const from = { from: ADDRESSES[1 - this.at]!, fromPort: ESP_UDP_PORT, local: ADDRESSES[this.at]! };
        return { port: ESP, ...from, datagrams: datagrams.map((one) => one.slice()) };
      });
    return this.engine.run(inputs);
  }

  /** The marks of what it has sent last, each once. */
  get marks(): number[] {
    return [...new Set(this.plain.map((one) => one[7]!))].sort();
  }
}

/** A frame from the sandbox of host `from` to the other one, as the sandbox's kernel writes it. With `size`, it is a super-frame. */
export function input(from: 0 | 1, segment: Segment, size = 0): TapInput {
  const whole = outgoing(from, segment);
  return { port: TAP, frame: frame(whole), bytes: concat(vnetHeader(whole, size), frame(whole)) };
}
export const outgoing = (from: 0 | 1, segment: Segment): Segment => ({
  sourceMac: TAPS[from],
  destinationMac: TAPS[1 - from]!,
  checksum: "partial",
  ...segment,
});

export const tcp = (payload: number, more: Partial<Segment> = {}): Segment => ({
  family: 4,
  protocol: "tcp",
  payload: pattern(payload),
  ...more,
});
/** Host 1 answers host 0, which so hears what host 1 understands. */
export function greet(a: Host, b: Host): void {
  a.receive(b.send([input(1, tcp(10))]));
}
