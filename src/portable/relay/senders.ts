// The sandboxes behind one gateway, by their addresses. The NAT judges and counts connections by their source, so it has to be true: the
// engine binds each MAC to its port, and this binds each address to its MAC.
import type { Sender } from "../../nat/types.ts";
import { addressBytes, parseAddress } from "../../net/address.ts";
import { addressAt, packetOf } from "../../net/packets.ts";
import type { MemoryInterface } from "../stations/interface.ts";

/** What the controller knows. */
export interface SenderRecords {
  sendersAt(interfaceName: string): readonly Sender[];
  generation(): number;
}

export class Senders {
  readonly gateway: MemoryInterface;
  readonly #records: () => SenderRecords | undefined;
  #generation: number | undefined;
  #byAddress = new Map<string, Sender>();
  /** Both in hexadecimal. */
  #macsByAddress = new Map<string, string>();

  /** `records` returns undefined while the daemon starts. */
  constructor(gateway: MemoryInterface, records: () => SenderRecords | undefined) {
    this.gateway = gateway;
    this.#records = records;
  }

  /** Undefined: no sandbox of this host has the address. */
  at(address: string): Sender | undefined {
    this.update();
    return this.#byAddress.get(address);
  }

  /** Reports whether the frame has the address of another sandbox than its sender. */
  isForged(frame: Buffer): boolean {
    this.update();
    const packet = packetOf(frame);
    const mac = packet && this.#macsByAddress.get(addressAt(packet, "source").toString("hex"));
    return mac !== undefined && mac !== frame.toString("hex", 6, 12);
  }

  /** Reads the records again if they have changed, and tells the gateway's stack about new MACs. */
  update(): void {
    const records = this.#records();
    if (records === undefined || records.generation() === this.#generation) return;
    this.#generation = records.generation();
    const before = this.#macsByAddress;
    this.#byAddress = new Map(records.sendersAt(this.gateway.name).map((sender) => [sender.address, sender]));
    this.#macsByAddress = new Map();
    for (const sender of this.#byAddress.values()) {
      const address = parseAddress(sender.address);
      const key = Buffer.from(addressBytes(address)).toString("hex");
      const mac = sender.mac.replaceAll(":", "");
      this.#macsByAddress.set(key, mac);
      if (before.get(key) !== mac) this.gateway.sockets.learn(address, Buffer.from(mac, "hex"));
    }
  }
}
