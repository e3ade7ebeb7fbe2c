// Tries a connection, to learn whether something listens.
import { connect } from "node:net";

/** Returns the error's code, or null if the connection was accepted. */
export function connectError(path: string): Promise<string | null> {
  return new Promise((resolve) => {
    const socket = connect(path, () => {
      socket.destroy();
      resolve(null);
    });
    socket.on("error", ({ code = "" }: NodeJS.ErrnoException) => resolve(code));
  });
}
