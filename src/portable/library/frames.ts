// The NIC of a sandbox as a stream of Ethernet frames, for a program in the host's process.
import { Duplex } from "node:stream";
import { FRAME_LENGTH_MAX } from "../../../wasm/shared/limits.ts";
import { invalidArgument } from "../../base/errors.ts";
import { Context } from "../../tcp/context.ts";
import type { MachineChannel } from "../io/machine-channel.ts";

/** How many frames wait for a program that reads slowly. Further ones are dropped, and counted as machine-full. */
const UNREAD_MAX = 1024;
const HEADER_BYTES = 14;

/** Attaches a new stream to the NIC, instead of whatever was there. */
export function frameStream(channel: MachineChannel): Duplex {
  // The stream's events run in the context that opened it.
  const context = new Context();
  let arrived: Buffer[] = [];
  let resume = (): void => {};
  const stream = new Duplex({
    objectMode: true,
    read() {},
    write(frame: unknown, _, done) {
      if (!(frame instanceof Uint8Array) || frame.length < HEADER_BYTES || frame.length > FRAME_LENGTH_MAX)
        return done(invalidArgument(`invalid frame: write a Buffer with ${HEADER_BYTES} to ${FRAME_LENGTH_MAX} bytes, one for each frame`));
      // The program may reuse its buffer.
      channel.receive(Buffer.from(frame));
      if (channel.isCrowded) resume = done;
      else done();
    },
    destroy(error, done) {
      detach();
      done(error);
    },
  });
  // The program's listeners mustn't run in the middle of the engine's batch.
  const deliver = (): void => {
    const frames = arrived;
    arrived = [];
    for (const frame of frames) stream.push(frame);
  };
  const detach = channel.attach({
    take(frames) {
      if (stream.readableLength + arrived.length >= UNREAD_MAX) return false;
      if (arrived.length === 0) context.run(() => queueMicrotask(deliver));
      arrived.push(...frames);
      return true;
    },
    resume() {
      context.run(() => queueMicrotask(resume));
      resume = () => {};
    },
    end: () => void context.run(() => stream.destroy()),
  });
  return stream;
}
