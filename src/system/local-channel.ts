// The channels on which the daemon serves its API and its NICs, and which only its own user can use.
import type { Channels } from "./channels/channel.ts";
import { keyedPipes } from "./channels/keyed-pipes.ts";
import { unixSockets } from "./channels/unix-sockets.ts";
import { requirePrivate } from "./folders.ts";
import { IS_WINDOWS } from "./name.ts";

export const channels: Channels = IS_WINDOWS ? keyedPipes({ pipeFolder: "\\\\.\\pipe\\", requirePrivate }) : unixSockets;
