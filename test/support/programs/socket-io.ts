// socket.io, whose sessions need affinity, for the tests of the front door. It is installed under build/partners.
import { npmPackages } from "./npm-packages.ts";

const VERSION = "4.8.4";

/** Returns a folder from which `require` finds socket.io and socket.io-client. */
export function socketIoFolder(): Promise<string> {
  return npmPackages(`socket.io-${VERSION}`, [`socket.io@${VERSION}`, `socket.io-client@${VERSION}`]);
}
