// Hosts with key services over a network that loses, repeats, delays and plays back; time is moved by hand. The datapath is a model: it
// really seals and opens (node:crypto), keeps every number it has seen, and notes what must never happen. Pairs of hosts are cut off from
// each other for a time, and each host has its own clocks, which jump.
import { createCipheriv, createDecipheriv } from "node:crypto";
import { setImmediate as turn } from "node:timers/promises";
import { addressInUse } from "../../../src/base/errors.ts";
import type { AssociationEntry, EspListener } from "../../../src/datapath/datapath-api.ts";
import type { AssociationDeclaration, Declaration, RelayDeclaration } from "../../../src/datapath/declarations.ts";
import { kindOf, senderIdOf } from "../../../src/datapath/handshakes/envelope.ts";
import { HandshakeFilter } from "../../../src/datapath/handshakes/filter.ts";
import { KeyMaterial } from "../../../src/datapath/key-material.ts";
import type { SeedSecret } from "../../../src/keys/key-service.ts";
import type { RelaySettings } from "../../../src/keys/paths/relay-directory.ts";
import { Keys } from "../../../src/keys/service.ts";
import type { SocketAddress } from "../../../src/net/socket-address.ts";
import { isStreamAddress, streamAddress } from "../../../src/net/stream-address.ts";
import { VXLAN_BYTES } from "../../../src/net/tunnel-length.ts";
import { clusterPeerKey } from "../../../src/store/keys.ts";
import type { CommitResult, Entry, Json, Transaction } from "../../../src/store/store.ts";
import { NOTE_BYTES_MAX } from "../../../wasm/shared/limits.ts";
import { MemoryStore } from "../fakes/memory-store.ts";
import type { Random } from "../random.ts";
import type { SimRouter } from "./sim-router.ts";
import { SimStreams } from "./sim-streams.ts";

const ESP_PORT = 4500;
/** What associations count for a packet besides itself: the headers of VXLAN and Ethernet. */
const COUNTED_HEADER_BYTES = 22;

/** A packet of a network. */
export interface SimPacket {
  readonly bytes: number;
  readonly isIpv6?: boolean;
}

const SHORT_PACKET: SimPacket = { bytes: 78 };

export interface Sent {
  readonly from: string;
  readonly to: string;
  /** UDP ports of ESP. Any port other than 4500 belongs to a NAT. */
  readonly fromPort: number;
  readonly toPort: number;
  readonly bytes: Buffer;
  /** What it carries; null: a dummy. */
  readonly payload: string | null;
  /** The text in a dummy. */
  readonly text?: Uint8Array;
  /** The length of the network's packet that it carries, or that would make it as long. Absent: it is a message of a handshake. */
  readonly packetBytes?: number;
  /** Absent: a test has made it. */
  readonly sender?: SimHost;
  /** Set if it is in a TCP stream: the receiver. */
  readonly streamTo?: SimHost;
}

export const isHandshake = ({ bytes }: Sent): boolean => senderIdOf(bytes) !== null;

/** A store whose disk can fill up. */
class FillableStore extends MemoryStore {
  isFull: () => boolean = () => false;

  override async commit(transaction: Transaction): Promise<CommitResult> {
    if (transaction.puts?.length && this.isFull()) throw new Error("no space left on device");
    return await super.commit(transaction);
  }
}

interface Standing {
  readonly declared: AssociationDeclaration;
  readonly key: Buffer;
  sequence: bigint;
  packets: bigint;
  /** Payload bytes. */
  bytes: bigint;
  longestIpv6Bytes: number;
  told: Set<string>;
  readonly seen: Set<bigint>;
  newest: bigint;
  /** The source of its newest datagram; "": there was none. */
  place: string;
}

export class World {
  readonly random: Random;
  readonly hosts = new Map<string, SimHost>();
  readonly wire: Sent[] = [];
  readonly recorded: Sent[] = [];
  /** Forbidden events, as they happened. */
  readonly violations: string[] = [];
  readonly logged: string[] = [];
  readonly sealedBy = new Set<string>();
  nowMs = 1000;
  readonly streams = new SimStreams(this);
  /** Whether a datagram passes the firewalls between two hosts. */
  udpPasses: (from: SimHost, to: SimHost, sent: Sent) => boolean = () => true;
  /** When two hosts can reach each other again. */
  readonly #cuts = new Map<string, number>();

  constructor(random: Random) {
    this.random = random;
  }

  cut(a: string, b: string, untilMs: number): void {
    this.#cuts.set([a, b].sort().join(), untilMs);
  }

  mend(): void {
    this.#cuts.clear();
  }

  deliver(sent: Sent): void {
    const until = this.#cuts.get([sent.from, sent.to].sort().join()) ?? 0;
    sent.streamTo?.arrive(sent);
    const to = sent.streamTo === undefined && this.nowMs >= until ? this.#at(sent) : undefined;
    if (to !== undefined && (sent.sender === undefined || this.udpPasses(sent.sender, to, sent))) to.arrive(sent);
  }

  /** Routers with NAT, by the address of the host behind them. */
  readonly routers = new Map<string, SimRouter>();

  /** Address and port that a NAT assigned to hosts behind it. */
  readonly nat = new Map<string, { readonly address: string; readonly port: number }>();

  #at({ to: address, toPort: port, from, fromPort }: Sent): SimHost | undefined {
    for (const [inside, router] of this.routers)
      if (router.outside === address && router.lets(port, { address: from, port: fromPort })) return this.hosts.get(inside);
    if (this.routers.has(address)) return undefined;
    for (const [inside, outside] of this.nat) if (outside.address === address && outside.port === port) return this.hosts.get(inside);
    return this.nat.has(address) ? undefined : this.hosts.get(address);
  }

  send(sent: Sent): void {
    this.wire.push(sent);
    if (this.recorded.length < 3000) this.recorded.push(sent);
    else this.recorded[this.random.below(3000)] = sent;
  }

  async settle(): Promise<void> {
    for (let i = 0; i < 3; i++) await turn();
  }

  /** Advances all hosts by a second, and delivers everything that is in transit. */
  async second(): Promise<void> {
    this.nowMs += 1000;
    for (const host of this.hosts.values()) if (!host.isHung) await host.keys?.tick();
    await this.exchange();
  }

  /** Delivers what is in transit, and the answers. */
  async exchange(): Promise<void> {
    for (let round = 0; round < 6; round++) {
      await this.settle();
      for (const sent of this.wire.splice(0)) this.deliver(sent);
    }
    await this.settle();
  }
}

export class SimHost {
  readonly address: string;
  readonly world: World;
  store = new FillableStore();
  keys: Keys | null = null;
  /** The key service that the next start runs. It may be the previous release's. */
  version: typeof Keys = Keys;
  /** The ids of the hosts whose rows say 0.7.0 in this host's copy. */
  readonly awaited = new Set<string>();
  declareFails: () => boolean = () => false;
  /** Whether the worker dies while associations are declared to it. */
  diesDeclaring: () => boolean = () => false;
  /** How far the host's clocks are ahead of the world's time: the wall clock as somebody sets it, the other since the machine's start. */
  ahead = { wallMs: 0, monotonicMs: 0 };
  /** The same for its RTC. Null: that can't be read. */
  rtcAheadMs: number | null = 0;
  /** The state directory before the last start; null: there is no copy. */
  copy: readonly Entry[] | null = null;
  /** The age at which keys are replaced, from the next start on. */
  rekeyS = 600;
  networkMtuBytes = 1408;
  /** Peers to which dummies and keepalives were sent. */
  readonly probed: string[] = [];
  /** Payloads received in all lives. */
  readonly received: string[] = [];
  /** Keys and sequence numbers used in all lives. */
  readonly #taken = new Set<string>();
  #owners = new Map<string, Map<string, Standing>>();
  /** What it relays for others, by owner. */
  readonly #relays = new Map<string, { readonly declared: RelayDeclaration; packets: bigint }>();
  readonly relay: { -readonly [K in keyof RelaySettings]: RelaySettings[K] } = { mbit: 0, avoid: false };
  #listener: EspListener = () => {};
  /** Whether ESP's port is open. The first association opens it. */
  #hears = false;
  #filter = new HandshakeFilter();
  #counter = 0;
  /** What waits in the socket of a hung daemon, and how much fits. Null: it runs. */
  #backlog: { readonly waiting: Sent[]; readonly room: number } | null = null;

  randomBytes = (count: number): Uint8Array => this.world.random.bytes(count);

  constructor(world: World, address: string) {
    this.world = world;
    this.address = address;
    world.hosts.set(address, this);
  }

  async start(): Promise<void> {
    this.keys = new this.version({
      store: this.store,
      datapath: {
        declare: (owner, declaration) => this.#declare(owner, declaration),
        awaitPeer: async () => {
          this.#hears = true;
        },
        expectHandshakes: async (peer, sender) => this.#filter.expect(peer, sender),
        sendHandshake: async (datagram, place) => {
          this.#post(place, { bytes: Buffer.from(datagram), payload: null });
          return true;
        },
        withdraw: async (owner) => {
          this.#owners.delete(owner);
          this.#relays.delete(owner);
        },
        probe: async (peer, what) => {
          this.probed.push(peer);
          return what === "dummy" && this.#seal(peer, null);
        },
        tell: async (peer, text, place) => this.#seal(peer, null, { text, place }),
        dumpAssociations: async () => this.entries(),
        dumpRelays: async () =>
          [...this.#relays.values()].map(({ declared, packets }) => ({ ...declared, packets, bytes: packets * 100n })),
        onEspEvent: (listener) => {
          this.#listener = listener;
        },
      },
      clock: {
        nowIso: () => new Date(this.world.nowMs + this.ahead.wallMs).toISOString(),
        monotonicMs: () => this.world.nowMs + this.ahead.monotonicMs,
      },
      readRtc: async () => (this.rtcAheadMs === null ? null : this.world.nowMs + this.rtcAheadMs),
      randomBytes: (count) => this.randomBytes(count),
      underlayAddresses: [this.address],
      relay: this.relay,
      awaitsUpgrade: (id) => this.awaited.has(id),
      declaredMtus: () => ({ networkBytes: this.networkMtuBytes, linkBytes: 1500 }),
      needStream: (member) => this.world.streams.need(this, member),
      limits: { rekeyS: this.rekeyS, packetLimit: 2 ** 32, byteLimit: 2 ** 38, keepaliveS: 20 },
      log: (level, message, fields) => void this.world.logged.push(`${level} ${message} ${JSON.stringify(fields ?? {})}`),
    });
    await this.keys.start();
  }

  /** Sets the secret for another host of its cluster. */
  async setClusterPeer(address: string, secret: SeedSecret): Promise<void> {
    await this.store.commit({ puts: [{ key: clusterPeerKey(address), value: "an exchange key" }] });
    await this.keys!.setPeer(address, 4789, secret);
  }

  /** kill -9: anything that isn't in the store is lost. */
  crash(): void {
    this.world.streams.close(this);
    this.keys = null;
    this.#hears = false;
    this.#owners.clear();
    this.#relays.clear();
    this.#filter = new HandshakeFilter();
    this.#listener = () => {};
  }

  get isHung(): boolean {
    return this.#backlog !== null;
  }

  /** SIGSTOP. The socket has room for this many datagrams. */
  hang(room: number): void {
    this.#backlog = { waiting: [], room };
  }

  /** SIGCONT. The engine reads the socket in batches, and the key service runs in between. */
  async resume(): Promise<void> {
    const { waiting } = this.#backlog!;
    this.#backlog = null;
    await this.keys!.tick();
    while (waiting.length > 0) {
      for (const sent of waiting.splice(0, 64)) this.arrive(sent);
      await this.world.settle();
    }
  }

  loseWorker(): void {
    this.#hears = false;
    this.#owners.clear();
    this.#listener({ kind: "lost" });
  }

  /** Restores an old copy of the state directory. */
  restore(entries: readonly { readonly key: string; readonly value: Json }[]): Promise<unknown> {
    this.crash();
    this.store = new FillableStore();
    return this.store.commit({ puts: entries });
  }

  standing(): Standing[] {
    return [...this.#owners.values()].flatMap((one) => [...one.values()]);
  }

  entries(): AssociationEntry[] {
    return this.standing().map(({ declared: { key: _, ...rest }, sequence, packets, bytes, longestIpv6Bytes }) => {
      return { ...rest, sequence, packets, bytes, longestIpv6Bytes, replayed: 0n, late: 0n, forged: 0n, malformed: 0n, pathMtuBytes: null };
    });
  }

  async #declare(owner: string, { associations = [], relays = [] }: Declaration): Promise<void> {
    if (this.declareFails()) throw new Error("the worker died");
    for (const declared of relays) this.#relays.set(owner, { declared, packets: 0n });
    if (relays.length > 0) return;
    const others = [...this.#owners].flatMap(([name, one]) => (name === owner ? [] : [...one.values()].map(({ declared }) => declared)));
    const inbound = [...others, ...associations].flatMap(({ direction, spi }) => (direction === "in" ? spi : []));
    if (new Set(inbound).size < inbound.length) throw addressInUse("an SPI is taken");
    const before = this.#owners.get(owner);
    const after = new Map<string, Standing>();
    for (const declared of associations) {
      const known = before?.get(declared.id);
      const isSame = known !== undefined && known.declared.key === declared.key;
      const fresh = (): Standing => {
        const key = Buffer.from(declared.key.copy());
        return {
          declared,
          key,
          sequence: BigInt(declared.firstSequence),
          packets: 0n,
          bytes: 0n,
          longestIpv6Bytes: 0,
          told: new Set(),
          seen: new Set(),
          newest: -1n,
          place: "",
        };
      };
      after.set(declared.id, isSame ? { ...known, declared } : fresh());
    }
    this.#owners.set(owner, after);
    if (after.size > 0) this.#hears = true;
    if (this.diesDeclaring()) this.loseWorker();
  }

  /** Returns false if there is no association to send with, or if the packet exceeds its MTU. */
  send(peer: string, packet = SHORT_PACKET): boolean {
    return this.#seal(peer, `${this.address}#${this.#counter++}`, undefined, packet);
  }

  #seal(
    peer: string,
    payload: string | null,
    note?: { readonly text: Uint8Array; readonly place: SocketAddress | undefined },
    packet = SHORT_PACKET,
  ): boolean {
    const out = this.standing().find(({ declared }) => declared.current && declared.peer === peer);
    if (out === undefined) return false;
    if (packet.isIpv6) out.longestIpv6Bytes = Math.max(out.longestIpv6Bytes, packet.bytes);
    if (packet.bytes > (out.declared.mtuBytes ?? packet.bytes)) return false;
    const number = ++out.sequence;
    if (payload !== null) {
      out.packets++;
      out.bytes += BigInt(packet.bytes + COUNTED_HEADER_BYTES);
    }
    const nonce = `${out.key.toString("hex")} ${number}`;
    if (this.world.sealedBy.has(nonce)) this.world.violations.push(`${this.address} used number ${number} of ${out.declared.id} twice`);
    this.world.sealedBy.add(nonce);
    const front = Buffer.alloc(16);
    front.writeUInt32BE(out.declared.spi);
    front.writeUInt32BE(Number(number & 0xffffffffn), 4);
    front.writeBigUInt64BE(number, 8);
    const cipher = createCipheriv("aes-256-gcm", out.key.subarray(0, 32), Buffer.concat([out.key.subarray(32), front.subarray(8)]));
    cipher.setAAD(aadOf(front));
    const text = Buffer.from((payload ?? "").padEnd(8));
    const bytes = Buffer.concat([front, cipher.update(text), cipher.final(), cipher.getAuthTag()]);
    const to = note?.place ?? { address: out.declared.remote ?? peer, port: out.declared.udpPort ?? ESP_PORT };
    const packetBytes = note === undefined ? packet.bytes : note.text.length - VXLAN_BYTES;
    this.#post(to, { bytes, payload, packetBytes, ...(note === undefined ? {} : { text: note.text.subarray(0, NOTE_BYTES_MAX) }) });
    return true;
  }

  #post(to: SocketAddress, sent: Pick<Sent, "bytes" | "payload" | "text" | "packetBytes">): void {
    if (isStreamAddress(to.address)) {
      const streamTo = this.world.streams.endAt(this, to.address);
      const { address: from, port: fromPort } = streamAddress(this.world.streams.numberOf(this));
      if (streamTo !== undefined) this.world.send({ ...sent, from, fromPort, to: to.address, toPort: to.port, streamTo });
      return;
    }
    const own = { address: this.address, port: ESP_PORT };
    const from = this.world.routers.get(this.address)?.out(to) ?? this.world.nat.get(this.address) ?? own;
    this.world.send({ ...sent, from: from.address, fromPort: from.port, to: to.address, toPort: to.port, sender: this });
  }

  /** The destination of the peer's ESP. */
  #placeOf(peer: string): SocketAddress | null {
    const out = this.standing().find(({ declared }) => declared.current && declared.peer === peer)?.declared;
    return out === undefined ? null : { address: out.remote ?? peer, port: out.udpPort ?? ESP_PORT };
  }

  /** Relays the datagram if it belongs to a pair and comes from the sender's address. */
  #passOn({ from, fromPort, streamTo: _, ...sent }: Sent): boolean {
    const spi = (sent.bytes.readUInt32BE(0) & 0x9fffffff) >>> 0;
    const relay = [...this.#relays.values()].find(({ declared }) => declared.spi === spi);
    if (relay === undefined) return false;
    const [sender, receiver] = [this.#placeOf(relay.declared.sender), this.#placeOf(relay.declared.receiver)];
    if (receiver === null || sender?.address !== from || sender.port !== fromPort) return true;
    relay.packets++;
    this.#post(receiver, sent);
    return true;
  }

  arrive(sent: Sent): void {
    const { from, fromPort, bytes, payload, text } = sent;
    if (this.keys === null || !this.#hears) return;
    if (this.#backlog !== null) {
      if (this.#backlog.waiting.length < this.#backlog.room) this.#backlog.waiting.push(sent);
      return;
    }
    const spi = bytes.readUInt32BE(0);
    const found = this.standing().find(({ declared }) => declared.direction === "in" && declared.spi === spi);
    if (found === undefined) {
      if (this.#passOn(sent)) return;
      const source = { sender: from, senderPort: fromPort };
      // To the previous release, a part of a hybrid message is ESP with an unknown SPI.
      const isKnown = isHandshake(sent) && (this.version === Keys || kindOf(bytes) === "classic");
      const admitted = isKnown ? this.#filter.admit(bytes, this.world.nowMs) : null;
      if (admitted !== null) this.#listener({ kind: "handshake", peer: admitted.peer, message: admitted.message, ...source });
      else if (!isKnown) this.#listener({ kind: "unknown-spi", spi, ...source, local: this.address, datagram: bytes });
      return;
    }
    const number = bytes.readBigUInt64BE(8);
    if (found.seen.has(number) || !opens(bytes, found.key)) return;
    const isNewest = number > found.newest;
    if (isNewest) found.newest = number;
    found.seen.add(number);
    found.packets++;
    if (payload !== null) found.bytes += BigInt((sent.packetBytes ?? SHORT_PACKET.bytes) + COUNTED_HEADER_BYTES);
    const name = `${found.key.toString("hex")} ${number}`;
    if (this.#taken.has(name)) this.world.violations.push(`${this.address} took number ${number} of ${found.declared.id} twice`);
    this.#taken.add(name);
    if (payload !== null) this.received.push(payload);
    if (!found.told.has("first")) {
      found.told.add("first");
      this.#listener({ kind: "first-use", association: found.declared.id });
    }
    if (text !== undefined) this.#listener({ kind: "told", association: found.declared.id, text, sender: from, senderPort: fromPort });
    if (!isNewest || found.place === `${from} ${fromPort}`) return;
    found.place = `${from} ${fromPort}`;
    this.#listener({ kind: "moved", association: found.declared.id, sender: from, senderPort: fromPort });
  }
}

const aadOf = (front: Buffer): Buffer => Buffer.concat([front.subarray(0, 4), front.subarray(8, 12), front.subarray(4, 8)]);

function opens(bytes: Buffer, key: Buffer): boolean {
  const decipher = createDecipheriv("aes-256-gcm", key.subarray(0, 32), Buffer.concat([key.subarray(32), bytes.subarray(8, 16)]));
  decipher.setAAD(aadOf(bytes)).setAuthTag(bytes.subarray(-16));
  try {
    decipher.update(bytes.subarray(16, -16));
    decipher.final();
    return true;
  } catch {
    return false;
  }
}

export const seedSecret = (seed: Uint8Array, localId: string | null = null, peerId: string | null = null): SeedSecret => ({
  ...({ kind: "seed", transport: "udp" } as const),
  seed: new KeyMaterial(seed.slice()),
  localId,
  peerId,
});
