// Decodes a file that the user has named on the command line.
import { decodeText } from "../base/text-input.ts";
import { UsageError } from "./errors.ts";

/** `name`: the file's, for the UsageError if it isn't UTF-8. */
export function textIn(name: string, bytes: Uint8Array): string {
  try {
    return decodeText(bytes);
  } catch (error) {
    throw new UsageError(`${name}: ${(error as Error).message}`);
  }
}
