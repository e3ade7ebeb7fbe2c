// The NIC of a virtual machine or of a program. A machine connects to a stream socket, and sends each frame after its length, in four bytes
// and big-endian. A program in this process attaches directly. The latest connection counts, as on Linux (native/src/poller/machine.rs).
//
// A machine that sends faster than the engine forwards has to wait. One that doesn't read loses whole frames, never a part of one.
import { mkdirSync, rmdirSync, unlinkSync } from "node:fs";
import type { Socket } from "node:net";
import { dirname } from "node:path";
import { FRAME_LENGTH_MAX } from "../../../wasm/shared/limits.ts";
import { orNull } from "../../base/errors.ts";
import type { ChannelListener } from "../../system/channels/channel.ts";
import { channels } from "../../system/local-channel.ts";
import { Channel, EAGAIN, ENOTCONN, SENT, segmentsOf } from "./channel.ts";
import { largeFrames, plainFrames } from "./offloads.ts";

const LENGTH_BYTES = 4;
/** An Ethernet header. */
const FRAME_MIN = 14;
/** Longer frames end a connection, as in QEMU. */
const STREAM_FRAME_MAX = 4096 + 65_536;
/** How much may wait for a machine that reads slowly. */
const UNSENT_BYTES = 1 << 20;
const EMPTY = Buffer.alloc(0);

/** What is at the other end of the NIC. */
export interface Guest {
  /** Whether it takes large TCP segments. */
  readonly takesLarge?: boolean;
  /** Reports false if it has no room for the frames. It must not throw. */
  take(frames: readonly Buffer[]): boolean;
  /** Called when the channel has room again. */
  resume(): void;
  /** Called when another guest has replaced it, or the NIC is removed. */
  end(): void;
}

export class MachineChannel extends Channel {
  readonly hasOffloads: boolean;
  readonly #path: string;
  #listener: ChannelListener | undefined;
  #guest: Guest | null = null;

  /** `hasOffloads`: the engine treats it as a TAP, which takes and gives large TCP segments. */
  constructor(path: string, hasOffloads = false) {
    super();
    this.hasOffloads = hasOffloads;
    this.#path = path;
  }

  /** Opens the stream socket. */
  async listen(): Promise<void> {
    const path = this.#path;
    channels.checkPath(path, "name for the machine, or a shorter --socket");
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    // A daemon that was killed has left it.
    if (channels.exists(path)) unlinkSync(path);
    this.#listener = await channels.listen(path, (socket) => this.#accept(socket));
  }

  /** Returns a function that detaches the guest again. */
  attach(guest: Guest): () => void {
    const before = this.#guest;
    this.#guest = guest;
    before?.end();
    return () => {
      if (this.#guest === guest) this.#guest = null;
    };
  }

  /** Passes a guest's frame to the engine, unless it can't be one. */
  receive(frame: Uint8Array): void {
    if (frame.length >= FRAME_MIN && frame.length <= FRAME_LENGTH_MAX) this.arrive({ bytes: frame });
  }

  #accept(socket: Socket): void {
    let rest: Buffer = EMPTY;
    const detach = this.attach({
      take: (frames) => writeFrames(socket, frames),
      resume: () => socket.resume(),
      end: () => socket.destroy(),
    });
    socket.on("error", () => {}).on("close", detach);
    socket.on("data", (chunk: Buffer) => {
      rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
      while (rest.length >= LENGTH_BYTES) {
        const end = LENGTH_BYTES + rest.readUInt32BE(0);
        if (end > LENGTH_BYTES + STREAM_FRAME_MAX) return void socket.destroy();
        if (end > rest.length) break;
        this.receive(rest.subarray(LENGTH_BYTES, end));
        rest = rest.subarray(end);
      }
      if (this.isCrowded) socket.pause();
    });
  }

  protected override drained(): void {
    this.#guest?.resume();
  }

  send(bytes: Buffer, segment: number): number {
    if (this.#guest === null) return ENOTCONN;
    return this.#guest.take(this.#framesFor(this.#guest, bytes, segment)) ? SENT : EAGAIN;
  }

  #framesFor(guest: Guest, bytes: Buffer, segment: number): Buffer[] {
    if (!this.hasOffloads) return segmentsOf(bytes, segment);
    return guest.takesLarge ? largeFrames(bytes) : plainFrames(bytes, true);
  }

  /** Also removes the socket, and its folder if that leaves it empty. */
  async close(): Promise<void> {
    const closed = this.#listener?.close();
    this.#guest?.end();
    this.#guest = null;
    await closed;
    orNull(() => rmdirSync(dirname(this.#path)));
  }
}

function writeFrames(socket: Socket, frames: readonly Buffer[]): boolean {
  if (socket.writableLength > UNSENT_BYTES) return false;
  // All frames of a round share one system call.
  if (socket.writableCorked === 0) {
    socket.cork();
    process.nextTick(() => socket.uncork());
  }
  for (const frame of frames) {
    const length = Buffer.allocUnsafe(LENGTH_BYTES);
    length.writeUInt32BE(frame.length);
    socket.write(length);
    socket.write(frame);
  }
  return true;
}
