// The smallest machine that can use a network: it asks for its address with DHCP, and speaks ARP, DNS, ping and UDP over IPv4. It takes the
// place of QEMU in the portable demo and in tests, and knows nothing about Weft except the socket of its NIC.
import { randomInt } from "node:crypto";
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import dnsPacket from "dns-packet";
import { connectNic } from "./nic-socket.ts";
import * as wire from "./packets.ts";

const BROADCAST = "ff:ff:ff:ff:ff:ff";
const DNS_PORT = 53;
const ECHO_REQUEST = 8;
const ECHO_REPLY = 0;
const UNREACHABLE = 3;
/** A busy machine may take this long. */
const PATIENCE_MS = 20_000;
/** Like other systems, it repeats ARP requests, DHCP and DNS. */
const AGAIN_MS = 500;

export interface Nic {
  send(frame: Buffer): void;
  close(): void;
}

/** It emits "frame" for each frame, and "packet" for each IPv4 packet. */
export class Guest extends EventEmitter {
  mac: string;
  nic: Nic;
  address = "0.0.0.0";
  /** What DHCP has told it. */
  lease: wire.Lease = { address: "", mask: "0.0.0.0", router: "", resolver: "", server: "", isOffer: false };
  /** The MACs of its neighbours. */
  #neighbours = new Map<string, string>();
  #servers = new Map<number, (text: string) => string>();

  constructor(mac: string, nic: Nic) {
    super();
    this.mac = mac;
    this.nic = nic;
    this.setMaxListeners(0);
  }

  /** Connects to a stream socket, where each frame follows its length. */
  static async connect({ mac, path }: { mac: string; path: string }): Promise<Guest & { socket: Socket }> {
    const socket = await connectNic(path);
    const guest = new Guest(mac, { send: (frame) => socket.write(wire.withLength(frame)), close: () => socket.destroy() });
    let rest = Buffer.alloc(0);
    socket.on("error", () => {});
    socket.on("data", (chunk: Buffer) => {
      rest = Buffer.concat([rest, chunk]);
      while (rest.length >= 4 && rest.length >= 4 + rest.readUInt32BE()) {
        const frame = rest.subarray(4, 4 + rest.readUInt32BE());
        rest = rest.subarray(4 + frame.length);
        guest.receive(frame);
      }
    });
    return Object.assign(guest, { socket });
  }

  receive(frame: Buffer): void {
    this.emit("frame", frame);
    const arp = wire.readArp(frame);
    if (arp !== null) {
      this.#neighbours.set(arp.sender, arp.senderMac);
      if (arp.isRequest && arp.target === this.address) this.nic.send(wire.arp(this, false, arp.senderMac, arp.sender));
    }
    const packet = wire.readIpv4(frame);
    if (packet === null) return;
    this.emit("packet", packet);
    const { protocol, content, source, sourceMac } = packet;
    if (packet.destination !== this.address) return;
    const reply = (message: Buffer) => this.nic.send(wire.ipv4(this, sourceMac, source, protocol, message));
    if (protocol === wire.ICMP && content[0] === ECHO_REQUEST) reply(wire.icmp(ECHO_REPLY, content.subarray(4)));
    const datagram = wire.readUdp(packet);
    const server = datagram && this.#servers.get(datagram.to);
    if (server) reply(wire.udp(datagram.to, datagram.from, Buffer.from(server(datagram.data.toString()))));
  }

  /** Sends, and resolves with the first answer that `read` finds in a frame. Null: there was none in this time. */
  #exchange<T>(
    send: () => void,
    read: (frame: Buffer) => T | null | undefined | false,
    limitMs = PATIENCE_MS,
    isRepeated = false,
  ): Promise<T | null> {
    return new Promise((resolve) => {
      const end = (answer: T | null) => {
        clearTimeout(late);
        clearInterval(again);
        this.off("frame", hear);
        resolve(answer);
      };
      const hear = (frame: Buffer) => {
        const answer = read(frame);
        if (answer) end(answer);
      };
      const late = setTimeout(() => end(null), limitMs);
      const again = isRepeated ? setInterval(send, AGAIN_MS) : undefined;
      this.on("frame", hear);
      send();
    });
  }

  /** Gets its address, router and resolver. */
  async boot(): Promise<this> {
    const id = randomInt(2 ** 32);
    const ask = async (offer: wire.Lease | null) => {
      const request = wire.udp(68, 67, wire.dhcpRequest(this.mac, id, offer));
      const send = () => this.nic.send(wire.ipv4({ mac: this.mac, address: "0.0.0.0" }, BROADCAST, "255.255.255.255", wire.UDP, request));
      const read = (frame: Buffer) => {
        const lease = wire.readLease(frame, id);
        return lease?.isOffer === (offer === null) && lease;
      };
      const lease = await this.#exchange(send, read, PATIENCE_MS, true);
      if (lease === null) throw new Error(`the machine with MAC ${this.mac} gets no answer from DHCP`);
      return lease;
    };
    this.lease = await ask(await ask(null));
    this.address = this.lease.address;
    return this;
  }

  /** Returns the MAC for packets to the address. Null: nobody has answered. */
  async nextHop(address: string, limitMs = PATIENCE_MS): Promise<string | null> {
    const { mask, router } = this.lease;
    const neighbour = router === "" || wire.isSameSubnet(address, this.address, mask) ? address : router;
    const ask = () => this.nic.send(wire.arp(this, true, BROADCAST, neighbour));
    const read = (frame: Buffer) => wire.readArp(frame)?.sender === neighbour && wire.readArp(frame)?.senderMac;
    return this.#neighbours.get(neighbour) ?? (await this.#exchange(ask, read, limitMs, true));
  }

  /** Sends one echo request, and returns the milliseconds until its reply. Null: there was none. */
  async ping(address: string, limitMs = PATIENCE_MS): Promise<number | null> {
    const mac = await this.nextHop(address, limitMs);
    if (mac === null) return null;
    const echo = Buffer.from(`${randomInt(2 ** 32)} from a small machine`);
    const isReply = (frame: Buffer) => {
      const packet = wire.readIpv4(frame);
      return packet?.protocol === wire.ICMP && packet.content[0] === ECHO_REPLY && packet.content.subarray(4).equals(echo);
    };
    const startedMs = performance.now();
    const send = () => this.nic.send(wire.ipv4(this, mac, address, wire.ICMP, wire.icmp(ECHO_REQUEST, echo)));
    return (await this.#exchange(send, isReply, limitMs)) && performance.now() - startedMs;
  }

  /** Sends a datagram from a new port, and returns the answer. "refused": an ICMP error has arrived instead. Null: nothing has. */
  async #askUdp(address: string, port: number, data: Buffer, limitMs = PATIENCE_MS, isRepeated = false) {
    const mac = await this.nextHop(address, limitMs);
    if (mac === null) return null;
    const own = randomInt(32_768, 61_000);
    const read = (frame: Buffer) => {
      const packet = wire.readIpv4(frame);
      // The error quotes the datagram's IP header, and then its ports.
      if (packet?.protocol === wire.ICMP && packet.content[0] === UNREACHABLE) return packet.content.readUInt16BE(28) === own && "refused";
      const datagram = packet && wire.readUdp(packet);
      return datagram?.to === own && packet?.source === address && datagram.data;
    };
    return await this.#exchange(
      () => this.nic.send(wire.ipv4(this, mac, address, wire.UDP, wire.udp(own, port, data))),
      read,
      limitMs,
      isRepeated,
    );
  }

  /** The same with text. */
  async ask(address: string, port: number, text: string, limitMs = PATIENCE_MS): Promise<string | null> {
    return (await this.#askUdp(address, port, Buffer.from(text), limitMs))?.toString() ?? null;
  }

  /** Answers the datagrams to a port. */
  serve(port: number, answer: (text: string) => string): void {
    this.#servers.set(port, answer);
  }

  /** Returns the name's addresses. */
  async resolve(name: string, type: "A" | "AAAA" = "A"): Promise<string[]> {
    const query = dnsPacket.encode({
      type: "query",
      id: randomInt(2 ** 16),
      flags: dnsPacket.RECURSION_DESIRED,
      questions: [{ type, name }],
    });
    const answer = await this.#askUdp(this.lease.resolver, DNS_PORT, query, PATIENCE_MS, true);
    if (!(answer instanceof Buffer)) throw new Error(`the resolver ${this.lease.resolver} doesn't answer`);
    return (dnsPacket.decode(answer).answers ?? []).flatMap((one) => (one.type === "A" || one.type === "AAAA" ? one.data : []));
  }

  close(): void {
    this.nic.close();
  }
}
