// Connects the first worker with the TCP streams that carry ESP where UDP is blocked. The cluster owns the streams
// (src/cluster/tcp-fallback), and names each by the number of the host at its other end.
import type { DatapathState } from "./datapath-state.ts";
import { STREAM_HANDED, STREAM_ROOM, type StreamRoom } from "./messages.ts";

const UNCONFIRMED_MAX_BYTES = 8192;

export interface StreamPort {
  isOpen(): boolean;
  open(): Promise<void>;
}

export class EspStreams {
  /** Takes ownership of the records that the engine sends. */
  onRecords: (member: number, records: Uint8Array) => void = () => {};
  readonly #state: DatapathState;
  readonly #port: StreamPort;
  readonly #counters = new Map<number, Int32Array>();
  /** What the worker was sent since the last request that it has to reply to. */
  #unconfirmedBytes = 0;

  constructor(state: DatapathState, port: StreamPort) {
    this.#state = state;
    this.#port = port;
  }

  /** Sets how many more bytes the stream takes. Null: there is no stream. */
  setRoom(member: number, bytes: number | null): void {
    if (bytes === null) {
      if (this.#counters.delete(member)) this.#tellWorker([{ member, counters: null }]);
      return;
    }
    const known = this.#counters.get(member);
    const counters = known ?? new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT));
    Atomics.store(counters, STREAM_ROOM, bytes);
    if (known !== undefined) return;
    this.#counters.set(member, counters);
    this.#tellWorker([{ member, counters }]);
  }

  /** Call this when the engine has got the port, because its worker may be new. */
  portOpened(): void {
    for (const counters of this.#counters.values()) Atomics.store(counters, STREAM_HANDED, 0);
    this.#tellWorker([...this.#counters].map(([member, counters]) => ({ member, counters })));
  }

  #tellWorker(rooms: readonly StreamRoom[]): void {
    // If the worker has died, the next one gets all rooms.
    if (this.#port.isOpen()) this.#state.shards[0]?.client.request({ kind: "streamRooms", rooms }).catch(() => {});
  }

  /** Passes on what the worker has sent. */
  takeRecords(member: number, records: Uint8Array): void {
    const counters = this.#counters.get(member);
    if (counters === undefined) return;
    const { length } = records;
    this.onRecords(member, records);
    // Records of an earlier stream weren't counted here.
    Atomics.sub(counters, STREAM_HANDED, Math.min(length, Atomics.load(counters, STREAM_HANDED)));
  }

  /** Takes ownership of the records' buffer. While little waits for the engine, nothing has to wait for its reply. */
  receive(member: number, records: Uint8Array<ArrayBuffer>): Promise<void> | void {
    this.#unconfirmedBytes += records.length;
    if (this.#unconfirmedBytes > UNCONFIRMED_MAX_BYTES || !this.#port.isOpen()) return this.#receiveConfirmed(member, records);
    this.#state.shards[0]?.client.tell({ kind: "receiveRecords", member, records }, [records.buffer]);
  }

  /** Resolves when the engine has processed these records and all before them, or can't. */
  async #receiveConfirmed(member: number, records: Uint8Array<ArrayBuffer>): Promise<void> {
    this.#unconfirmedBytes = 0;
    try {
      if (!this.#port.isOpen()) await this.#port.open();
      await this.#state.firstShard.client.request({ kind: "receiveRecords", member, records }, [records.buffer]);
    } catch {
      // Without a worker, they are lost like datagrams at its UDP port.
    }
  }
}
