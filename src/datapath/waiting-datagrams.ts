// Saves the datagrams that wait for sleeping services, so that the next daemon can deliver them. Unlike TCP, their senders may never repeat
// them. The next engine receives them again at their ports, so it judges them by its own rules.
//
// The file has a place for each of the engine's, so each datagram costs two small writes, however many wait. It is on an in-memory file
// system, and only exists while some do. A place has these fields, in little-endian order:
//
//   0 frame's length, 0: free   2 length of the port's id   4 order of arrival   8 deadline, ms since 1970 (f64)   16 id   272 frame
import { closeSync, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { waitingPath } from "../config/defaults.ts";
import type { DatapathState } from "./datapath-state.ts";
import type { WaitingChange } from "./messages.ts";
import { PORT_INDEXES } from "./tables/ports.ts";

const [ID_LENGTH, ORDER, DEADLINE, ID, FRAME] = [2, 4, 8, 16, 272];
const PLACE_BYTES = FRAME + 2048;
const FREE = Buffer.alloc(2);

interface Saved {
  readonly port: string;
  readonly order: number;
  readonly deadlineMs: number;
  readonly frame: Uint8Array;
}

export class WaitingDatagrams {
  readonly #state: DatapathState;
  readonly #taken = new Set<number>();
  #flowsPath: string | undefined;
  #fd: number | null = null;
  #order = 0;
  /** What the last daemon has left. Null: the file hasn't been read yet. */
  #earlier: Saved[] | null = null;

  constructor(state: DatapathState) {
    this.#state = state;
  }

  /** It is remembered, because the engine's last reports arrive while the data path stops. */
  get #path(): string | undefined {
    this.#flowsPath ??= this.#state.settings?.options.flowsPath;
    return this.#flowsPath && waitingPath(this.#flowsPath);
  }

  /** Never fails: without the file, datagrams wait as long as this process runs. */
  save(changes: readonly WaitingChange[]): void {
    const path = this.#path;
    if (path === undefined) return;
    try {
      this.#earlier ??= take(path);
      for (const change of changes) this.#write(path, change);
      if (this.#taken.size > 0) return;
      this.close();
      rmSync(path, { force: true });
    } catch (error) {
      this.#state.log("debug", `cannot save waiting datagrams: ${(error as Error).message}`);
    }
  }

  #write(path: string, { slot, port, holdS, frame }: WaitingChange): void {
    const id = frame.length === 0 ? undefined : this.#state.names.port(port);
    if (id === undefined) {
      if (this.#taken.delete(slot) && this.#fd !== null) writeSync(this.#fd, FREE, 0, FREE.length, slot * PLACE_BYTES);
      return;
    }
    const place = Buffer.alloc(FRAME + frame.length);
    place.writeUInt16LE(frame.length);
    place.writeUInt16LE(place.write(id, ID, FRAME - ID), ID_LENGTH);
    place.writeUInt32LE(this.#order++ >>> 0, ORDER);
    place.writeDoubleLE(Date.now() + 1000 * holdS, DEADLINE);
    place.set(frame, FRAME);
    this.#fd ??= openSync(path, "w", 0o600);
    this.#taken.add(slot);
    writeSync(this.#fd, place, 0, place.length, slot * PLACE_BYTES);
  }

  /** Call this once, when the engine has all of its tables. */
  async restore(): Promise<void> {
    const path = this.#path;
    if (path === undefined) return;
    const earlier = this.#earlier ?? take(path);
    this.#earlier = [];
    const { rows, firstShard } = this.#state;
    const replay = async ({ port: id, frame, deadlineMs }: Saved): Promise<void> => {
      const port = rows.indexes.of(PORT_INDEXES).indexOf(id);
      if (port !== undefined && Date.now() < deadlineMs) await firstShard.client.request({ kind: "replay", port, frame });
    };
    await Promise.all(earlier.map(replay));
  }

  /** Leaves the file to the next daemon. */
  close(): void {
    if (this.#fd !== null) closeSync(this.#fd);
    this.#fd = null;
  }
}

/** Reads and removes the file. Returns its datagrams, oldest first. */
function take(path: string): Saved[] {
  let bytes: Buffer;
  try {
    bytes = readFileSync(path);
    rmSync(path);
  } catch {
    return []; // none were waiting
  }
  const saved: Saved[] = [];
  for (let at = 0; at + FRAME < bytes.length; at += PLACE_BYTES) {
    const place = bytes.subarray(at, at + PLACE_BYTES);
    const frame = Uint8Array.from(place.subarray(FRAME, FRAME + place.readUInt16LE()));
    const port = place.toString("utf8", ID, ID + place.readUInt16LE(ID_LENGTH));
    if (frame.length > 0) saved.push({ port, frame, order: place.readUInt32LE(ORDER), deadlineMs: place.readDoubleLE(DEADLINE) });
  }
  return saved.sort((a, b) => a.order - b.order);
}
