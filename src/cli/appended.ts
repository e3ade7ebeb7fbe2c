// Output that users append to a file, with `>>` or `tee -a`. If the file's last line has no newline, the first new line would become part
// of it, and spoil both.
import { fstatSync, readFileSync } from "node:fs";

const STDOUT = 1;

/** Reports whether the last line lacks its newline. Null: the file can't be read. */
function isUnterminated(path: string): boolean | null {
  try {
    return /[^\n]$/.test(readFileSync(path, "latin1"));
  } catch {
    return null;
  }
}

/** Returns the newline that must come first, or "". `usual`: the file that the output is meant for, unless it is redirected to another. */
export function missingNewline(usual: string | null): string {
  const redirected = fstatSync(STDOUT).isFile() ? isUnterminated(`/dev/fd/${STDOUT}`) : null;
  return (redirected ?? (usual !== null && isUnterminated(usual))) ? "\n" : "";
}
