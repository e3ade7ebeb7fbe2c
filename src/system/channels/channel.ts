// What a local channel is: a stream between processes of one user, which has a path. The manual calls it a socket on every system.
import type { Socket } from "node:net";

export interface ChannelListener {
  /** Takes no more connections, and removes the path. Resolves when the accepted connections have ended. */
  close(): Promise<void>;
}

/** Where a channel's listener is at this moment. */
export interface ChannelAddress {
  /** For `net.connect`. */
  readonly path: string;
  /** Returns the stream to use in place of the connected socket. Absent: the socket is used as it is. */
  readonly authenticate?: (socket: Socket) => Promise<Socket>;
}

export interface Channels {
  /** Whether they are Unix sockets, which any program can use. Otherwise only Weft's own code can. */
  readonly areUnixSockets: boolean;
  /** Throws if no channel can have this path. `setting`: how the user chooses another, such as "--socket". */
  checkPath(path: string, setting: string): void;
  /** Calls `accept` with each connection of this user. Nothing may exist at the path. */
  listen(path: string, accept: (socket: Socket) => void): Promise<ChannelListener>;
  locate(path: string): ChannelAddress;
  /** Reports whether the path is a channel's, whose listener may have ended. */
  exists(path: string): boolean;
  /** Reports whether it is certain that nothing listens. A listener that is stopped or busy doesn't answer either. */
  isAbandoned(path: string): Promise<boolean>;
}
