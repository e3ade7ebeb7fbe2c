// Reads the kernel's random generator, for src/keys/fresh-random.ts. Node only offers OpenSSL's, whose state is in the process.
import { readSync } from "node:fs";
import { orNull } from "../base/errors.ts";
import { openFile } from "../base/open-file.ts";

/** Returns no bytes if the system has no /dev/urandom, or it can't be opened. */
export function kernelRandomBytes(count: number): Uint8Array {
  using file = orNull(() => openFile("/dev/urandom", "r"));
  if (file === null) return new Uint8Array();
  const bytes = new Uint8Array(count);
  return bytes.subarray(0, readSync(file.fd, bytes));
}
