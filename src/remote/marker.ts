// A login shell may print text before it starts Weft, from .bashrc for example. So the command on the host prints a marker when it is
// ready, and the laptop skips everything up to it. The marker also says that the login is over, including its questions.
import type { Readable } from "node:stream";

/** Has no line break, which a terminal would change. */
export const MARKER = "\x02weft is ready\x03";

/** How much of the text before the marker is kept, for error messages. */
const KEPT_BYTES = 16 * 1024;

/**
 * Reads up to the marker, and leaves the stream paused right after it. Returns null then, or the last of the text if the stream closed
 * without a marker.
 */
export function skipToMarker(stream: Readable): Promise<string | null> {
  return new Promise((done) => {
    let seen = Buffer.alloc(0);
    const closed = (): void => done(seen.toString());
    const look = (chunk: Buffer): void => {
      seen = Buffer.concat([seen.subarray(-KEPT_BYTES), chunk]);
      const at = seen.indexOf(MARKER);
      if (at < 0) return;
      stream.pause().off("data", look).off("close", closed);
      const rest = seen.subarray(at + MARKER.length);
      if (rest.length > 0) stream.unshift(rest);
      done(null);
    };
    stream.on("data", look).once("close", closed);
  });
}
