// Notices that the client of a forwarded port gives up while its target hasn't accepted the connection. On a real network, that client
// would still be connecting, and would have sent nothing. So its request must never arrive.
//
// Its FIN looks like that of a client which is merely done sending. But that one ends right after its last data, and one that gives up has
// waited in between. Linux also tells whether a client still has its socket, and so has only half-closed it.
import type { Socket } from "node:net";
import { PassThrough, type Readable } from "node:stream";
import { ownerOfClient } from "./local-clients.ts";

/** A client that sends nothing for this long is waiting. */
const SILENCE_MS = 50;
/** The FIN comes after the request, so this much is read although the target takes nothing yet. */
const READ_AHEAD_BYTES = 4 * 2 ** 20;

async function hasLeft(client: Socket): Promise<boolean> {
  return client.readableEnded && typeof (await ownerOfClient(client).catch(() => undefined)) !== "number";
}

export interface WaitingClient {
  /** What the client sends. Read this in place of its socket. */
  readonly sent: Readable;
  /** Call this when its target has accepted. */
  stopWatching(): void;
}

/** Starts to read a client that has just connected, and resets it if it gives up. */
export function watchWaiting(client: Socket): WaitingClient {
  const sent = client.pipe(new PassThrough());
  let isOver = false;
  let hasWaited = false;
  const stop = (): void => {
    isOver = true;
    clearTimeout(silence);
    client.off("data", received).off("end", ended).off("close", stop);
  };
  const look = async (isSilent: boolean): Promise<void> => {
    const isGone = await hasLeft(client);
    if (isOver) return;
    if (isGone) stop();
    if (isGone && hasWaited) client.resetAndDestroy();
    hasWaited ||= isSilent;
    // Nothing arrives when a client closes a socket that it has half-closed before.
    if (!isGone && client.readableEnded) silence.refresh();
  };
  const ended = (): void => void look(false);
  const received = (): void => {
    hasWaited = false;
    silence.refresh();
    if (client.bytesRead < READ_AHEAD_BYTES) client.resume();
  };
  const silence = setTimeout(() => {
    // After a busy moment, Node runs timers before it looks at sockets.
    const bytes = client.bytesRead;
    setImmediate(() => void look(client.bytesRead === bytes));
  }, SILENCE_MS);
  client.on("data", received).on("end", ended).on("close", stop);
  return { sent, stopWatching: stop };
}
