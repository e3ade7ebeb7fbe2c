// Temporary folders, which vitest's set-up files remove behind each test file.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const folders: string[] = [];

/** A Mac's TMPDIR has half of the length that a socket's path may have. */
export const SHORT_TMPDIR: string = process.platform === "darwin" ? "/tmp" : tmpdir();

export function temporaryFolder(parent: string = tmpdir()): string {
  const folder = mkdtempSync(join(parent, "weft-t"));
  folders.push(folder);
  return folder;
}

export function removeFolders(): void {
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
}
