// Connects gRPC's client to a daemon on another host. `weft dial-stdio` there joins its input and output to the daemon's socket.
//
// grpc-js only connects to addresses, not to streams. So it gets a local channel in a private folder. That takes one connection, and is
// removed as soon as it has it. A TCP port would be open to all users of the computer.
import type { Socket } from "node:net";
import { unavailable } from "../base/errors.ts";
import type { ChannelAddress, ChannelListener } from "../system/channels/channel.ts";
import { channels } from "../system/local-channel.ts";
import { lostError, type SshError } from "./errors.ts";
import { EXIT_SSH } from "./exit-codes.ts";
import type { SshHost } from "./host.ts";
import { privatePath } from "./private-path.ts";
import { openWeft, type RemoteWeft, type SshOptions } from "./ssh.ts";

export const DIAL_COMMAND = "dial-stdio";

export interface Tunnel {
  /** Where gRPC connects. */
  readonly address: ChannelAddress;
  /** Whether the daemon's output has ended. */
  readonly isOver: boolean;
  /** Resolves when ssh has ended: with an error if it lost the host, and with null if the daemon closed the connection. */
  readonly ended: Promise<SshError | null>;
  close(): void;
}

/** Logs in, and connects ssh's streams to the daemon. `socketPath`: on the host; undefined: the one that its `weft` uses. */
export const dial = (host: SshHost, socketPath: string | undefined, options: SshOptions): Promise<RemoteWeft> =>
  openWeft(host, [...(socketPath ? ["--socket", socketPath] : []), DIAL_COMMAND], options);

/** Throws SshError if the login fails. */
export async function openTunnel(host: SshHost, socketPath: string | undefined, options: SshOptions): Promise<Tunnel> {
  const weft = await dial(host, socketPath, options);
  const { stdin, stdout } = weft.child;
  let listener: ChannelListener | undefined;
  let place: ReturnType<typeof privatePath> | undefined;
  let isOver = false;
  const stopListening = (): void => {
    void listener?.close();
    place?.remove();
  };
  const close = (): void => {
    isOver = true;
    stopListening();
    stdout.unpipe();
    weft.release();
  };
  stdout.once("end", () => {
    isOver = true;
  });
  const accept = (socket: Socket): void => {
    stopListening();
    socket.on("error", () => {}).pipe(stdin);
    stdout.pipe(socket);
    socket.once("close", () => {
      isOver = true;
      stdin.end();
      stdout.resume();
    });
  };
  try {
    place = privatePath();
    listener = await channels.listen(place.path, accept);
  } catch (error) {
    close();
    throw unavailable(`cannot create a socket for ${host.name}: ${(error as Error).message}: set TMPDIR to a folder that you may write to`);
  }
  return {
    address: channels.locate(place.path),
    get isOver() {
      return isOver;
    },
    ended: weft.ended.then((code) => (code === EXIT_SSH || code === null ? lostError(host) : null)),
    close,
  };
}
