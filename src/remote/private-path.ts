// A place for a socket that other users can't reach: a private folder.
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { temporaryFiles } from "../system/folders.ts";
import { channels } from "../system/local-channel.ts";

/** A socket's path has at most 103 bytes on macOS. */
const FOLDER_MAX_BYTES = 85;

/** Returns a path for a socket that only this user can connect to. */
export function privatePath(): { readonly path: string; remove(): void } {
  const isTooLong = channels.areUnixSockets && Buffer.byteLength(temporaryFiles()) > FOLDER_MAX_BYTES;
  const folder = mkdtempSync(join(isTooLong ? "/tmp" : temporaryFiles(), "weft-"));
  return { path: join(folder, "api"), remove: () => rmSync(folder, { recursive: true, force: true }) };
}
