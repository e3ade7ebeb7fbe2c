// Logs and namespaces are files of the daemon's host. A client that only has the socket, forwarded by ssh or mounted into a container,
// doesn't see them, and must not conclude that they are gone.
import { readdirSync, statSync } from "node:fs";
import { unavailable } from "../base/errors.ts";
import { bootId } from "../base/lifetime.ts";
import type { CliSession } from "./session.ts";

/** Without permission, it is unknown. */
function isMissing(look: () => boolean): boolean {
  try {
    return !look();
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ENOENT";
  }
}

/** Throws if a file of the daemon is missing because this command runs elsewhere. The daemon is only asked if it is missing. */
export async function requireDaemonsHost(session: CliSession, command: string, path: string): Promise<void> {
  if (!isMissing(() => Boolean(statSync(path)))) return;
  const info = await session.client.call("node", "Info", {});
  const isOtherMachine = info.bootId !== "" && info.bootId !== bootId();
  if (!isOtherMachine && !isMissing(() => readdirSync(info.stateDir).length > 0)) return;
  throw unavailable(
    `weft ${command} only works on the daemon's host, because it needs the files in ${info.stateDir}: run it there, or specify that host with -H`,
  );
}
