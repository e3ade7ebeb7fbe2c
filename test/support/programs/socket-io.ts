// socket.io, whose sessions need affinity, for the tests of the front door. It is installed under build/partners.
import { existsSync, renameSync } from "node:fs";
import { join } from "node:path";
import { ROOT, run } from "../../../scripts/steps.mjs";

const VERSION = "4.8.4";

/** Returns a folder from which `require` finds socket.io and socket.io-client. */
export async function socketIoFolder() {
  const folder = join(ROOT, "build/partners", `socket.io-${VERSION}`);
  if (existsSync(folder)) return folder;
  const packages = ["socket.io", "socket.io-client"].map((name) => `${name}@${VERSION}`);
  await run(["npm", "install", "--prefix", `${folder}.new`, "--ignore-scripts", "--no-audit", "--no-fund", ...packages]);
  renameSync(`${folder}.new`, folder);
  return folder;
}
