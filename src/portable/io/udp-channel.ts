// A UDP port of the underlay, for VXLAN or ESP. It converts between the engine's addresses and Node's.

import { orNull } from "../../base/errors.ts";
import { giveBack } from "../../base/large-buffers.ts";
import { addressBytes, addressText, readAddress } from "../../datapath/address-codec.ts";
import { canonicalAddress } from "../../net/address.ts";
import type { SocketAddress } from "../../net/socket-address.ts";
import type { UdpPort, UdpPorts } from "../underlay/udp-ports.ts";
import { Channel, EAGAIN, SENT, segmentsOf, type UdpEnd } from "./channel.ts";

/** Anybody can send from any number of addresses. */
const SENDERS_KEPT = 4096;

export class UdpChannel extends Channel {
  override readonly local: Uint8Array;
  readonly #senders = new Map<string, Uint8Array>();
  #port!: UdpPort;
  #lastDestination = { bytes: Buffer.alloc(0), text: "" };

  private constructor(address: string) {
    super();
    this.local = addressBytes(address);
  }

  static async open(ports: UdpPorts, address: string, port: number): Promise<UdpChannel> {
    const channel = new UdpChannel(address);
    channel.#port = await ports.open(address, port, (bytes, from, isSole = false) => channel.#receive(bytes, from, isSole));
    return channel;
  }

  #receive(bytes: Buffer, from: SocketAddress, isSole: boolean): void {
    let address = this.#senders.get(from.address);
    if (address === undefined) {
      if (this.#senders.size === SENDERS_KEPT) this.#senders.clear();
      // Anybody can choose a source that the engine doesn't accept, such as an IPv4 address in IPv6's form.
      address = orNull(() => addressBytes(canonicalAddress(from.address.replace(/%.*/, "")))) ?? undefined;
      if (address === undefined) return;
      this.#senders.set(from.address, address);
    }
    this.arrive({ bytes, sender: { address, port: from.port }, mayFree: isSole });
  }

  send(bytes: Buffer, segment: number, destination: UdpEnd | null): number {
    if (this.#port.isFull()) return EAGAIN;
    const address = this.#textOf(destination!.address);
    const datagrams = segmentsOf(bytes, segment);
    const last = datagrams.pop()!;
    for (const datagram of datagrams) this.#port.send(datagram, address, destination!.port);
    // A socket sends in order. A single datagram rarely has a large buffer, and isn't worth the callback.
    this.#port.send(last, address, destination!.port, datagrams.length === 0 ? undefined : () => giveBack(bytes));
    return SENT;
  }

  #textOf(address: Uint8Array): string {
    if (!this.#lastDestination.bytes.equals(address)) {
      const words = readAddress(new DataView(address.buffer, address.byteOffset), 0);
      this.#lastDestination = { bytes: Buffer.from(address), text: addressText(words) };
    }
    return this.#lastDestination.text;
  }

  close(): Promise<void> {
    return this.#port.close();
  }
}
