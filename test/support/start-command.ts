// The command that Weft advises for a socket without a daemon.
import { quotedPath } from "../../src/system/advice.ts";

export const toStart = (socket: string): string =>
  process.platform === "linux" ? "weft daemon" : `weft daemon --portable --socket ${quotedPath(socket)}`;
