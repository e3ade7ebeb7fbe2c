// What this host does as a relay: it passes on ESP, which it can't read, between two hosts that can't reach each other.
//
//   A ── note: register SPI s for C ──> here ── note: A comes with s ──> C
//                                        └─ stored, then declared to the datapath, then answered
//
// It knows where both are from its own associations with them. The SPIs of a sender's session differ only in the key's index, so new keys
// need no new registration.
//
// Traffic passes through one relay at most, so it can't loop. Where two would be needed, promote a host in the middle to manager: it
// reaches both sides. Unencrypted overlays aren't relayed: nothing in them proves who sent a packet, and the relay could read them.
import type { DatapathLog, DatapathService } from "../../datapath/datapath-api.ts";
import type { SocketAddress } from "../../net/socket-address.ts";
import { RELAY_PREFIX, relayKey } from "../../store/keys.ts";
import type { Entry, Put } from "../../store/store.ts";
import type { RelayedPair } from "../key-service.ts";
import type { Note, Refusal } from "./notes.ts";

/** How many directions it accepts. Each pair has two. */
export const RELAYED_MAX = 16_000;
/** A direction is forgotten after this long without a datagram. Its sender asks again when it needs it. */
const UNUSED_MS = 86_400_000;
const SWEEP_MS = 600_000;

export interface RelayingHost {
  readonly datapath: Pick<DatapathService, "declare" | "withdraw" | "dumpRelays">;
  readonly log: DatapathLog;
  list(prefix: string): Promise<readonly Entry[]>;
  commit(puts: readonly Put[], deletes?: readonly string[]): Promise<void>;
  /** The peer with this id, if this host reaches it directly. */
  addressOf(host: string): string | null;
  isKnown(address: string): boolean;
  /** Whether this host itself sends to the peer through a relay. */
  isBehindRelay(address: string): boolean;
  tell(address: string, note: Note, place?: SocketAddress): Promise<void>;
}

interface Relayed {
  readonly sender: string;
  readonly receiver: string;
  readonly spi: number;
  packets: bigint;
  usedMs: number;
}

type Registration = Extract<Note, { readonly spi: number; readonly host: string }>;

const ownerOf = ({ sender, receiver }: Pick<Relayed, "sender" | "receiver">): string => `relay/${sender}/${receiver}`;

export class Relaying {
  readonly #host: RelayingHost;
  readonly #pairs = new Map<string, Relayed>();
  #sweepMs = 0;

  constructor(host: RelayingHost) {
    this.#host = host;
  }

  /** Continues with what was stored. Call this when the peers have their associations. */
  async start(nowMs: number): Promise<void> {
    for (const { key, value } of await this.#host.list(RELAY_PREFIX)) {
      const [sender = "", receiver = ""] = key.slice(RELAY_PREFIX.length).split("/");
      const { spi } = (value ?? {}) as { readonly spi?: unknown };
      const isWhole = typeof spi === "number" && this.#host.isKnown(sender) && this.#host.isKnown(receiver);
      if (isWhole && (await this.#declare({ sender, receiver, spi, packets: 0n, usedMs: nowMs }))) continue;
      await this.#host.commit([], [key]);
    }
  }

  /** Returns false if the datapath refuses the SPI because this host receives with the same one. */
  async #declare(pair: Relayed): Promise<boolean> {
    const { sender, receiver, spi } = pair;
    try {
      await this.#host.datapath.declare(ownerOf(pair), { relays: [{ spi, sender, receiver }] });
    } catch (error) {
      this.#host.log("info", "cannot relay ESP between two hosts", { sender, receiver, error: (error as Error).message });
      return false;
    }
    this.#pairs.set(ownerOf(pair), pair);
    return true;
  }

  /** `from`: the host that asks. `seen`: where its datagram came from. `isOn`: whether this host relays. */
  async register(
    from: { readonly address: string; readonly id: string },
    { spi, host }: Registration,
    { seen, isOn, nowMs }: { readonly seen: SocketAddress; readonly isOn: boolean; readonly nowMs: number },
  ): Promise<void> {
    const receiver = isOn ? this.#host.addressOf(host) : null;
    const isBetween = receiver !== null && receiver !== from.address;
    const refusal = !isOn ? "off" : isBetween ? await this.#take(from.address, receiver, spi, nowMs) : "unknown-host";
    await this.#host.tell(from.address, { kind: "registered", spi, refusal, seen }, seen);
    if (refusal === "none") await this.#host.tell(receiver!, { kind: "coming", spi, host: from.id });
  }

  async #take(sender: string, receiver: string, spi: number, nowMs: number): Promise<Refusal> {
    const known = this.#pairs.get(ownerOf({ sender, receiver }));
    if (known?.spi === spi) {
      known.usedMs = nowMs;
      return "none";
    }
    if (known === undefined && this.#pairs.size >= RELAYED_MAX) return "full";
    await this.#host.commit([{ key: relayKey(sender, receiver), value: { spi } }]);
    if (await this.#declare({ sender, receiver, spi, packets: 0n, usedMs: nowMs })) return "none";
    await this.#drop({ sender, receiver });
    return "taken";
  }

  async #drop(pair: Pick<Relayed, "sender" | "receiver">): Promise<void> {
    await this.#host.commit([], [relayKey(pair.sender, pair.receiver)]);
    this.#pairs.delete(ownerOf(pair));
    await this.#host.datapath.withdraw(ownerOf(pair));
  }

  /** Ends everything that involves a removed peer. */
  async forget(address: string): Promise<void> {
    for (const pair of [...this.#pairs.values()]) if (pair.sender === address || pair.receiver === address) await this.#drop(pair);
  }

  /**
   * Forgets directions that aren't used, and those to hosts that this host doesn't reach directly: two relays could send their datagrams to
   * each other forever. To be called once a second. `isOn`: whether this host relays. A manager that becomes a worker stops relaying.
   */
  async tick(nowMs: number, isOn: boolean): Promise<void> {
    if (this.#pairs.size === 0) return;
    const isRelayed = ({ sender, receiver }: Relayed): boolean => isOn && ![sender, receiver].some(this.#host.isBehindRelay);
    for (const pair of [...this.#pairs.values()]) if (!isRelayed(pair)) await this.#drop(pair);
    if (nowMs - this.#sweepMs < SWEEP_MS) return;
    this.#sweepMs = nowMs;
    for (const { sender, receiver, packets } of await this.#host.datapath.dumpRelays()) {
      const pair = this.#pairs.get(ownerOf({ sender, receiver }));
      if (pair === undefined || pair.packets === packets) continue;
      pair.packets = packets;
      pair.usedMs = nowMs;
    }
    for (const pair of [...this.#pairs.values()]) if (nowMs - pair.usedMs >= UNUSED_MS) await this.#drop(pair);
  }

  async list(): Promise<readonly RelayedPair[]> {
    if (this.#pairs.size === 0) return [];
    return (await this.#host.datapath.dumpRelays()).map(({ sender, receiver, packets, bytes }) => ({ sender, receiver, packets, bytes }));
  }
}
