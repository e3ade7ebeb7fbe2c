// The channels on which the daemon serves its API and its NICs, and which only its own user can use.
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import type { Channels } from "./channels/channel.ts";
import { keyedPipes } from "./channels/keyed-pipes.ts";
import { unixSockets } from "./channels/unix-sockets.ts";
import { requirePrivate } from "./folders.ts";
import { IS_WINDOWS } from "./name.ts";

export const channels: Channels = IS_WINDOWS ? keyedPipes({ pipeFolder: "\\\\.\\pipe\\", requirePrivate }) : unixSockets;

/** Returns a connection to the channel's listener. */
export async function connectChannel(path: string, kind: Channels = channels): Promise<Socket> {
  const address = kind.locate(path);
  const socket = connect(address.path);
  await once(socket, "connect");
  return (await address.authenticate?.(socket)) ?? socket;
}
