// Reads the kernel's random generator, for src/keys/fresh-random.ts. Node only offers OpenSSL's, whose state is in the process.
import { closeSync, openSync, readSync } from "node:fs";
import { orNull } from "../base/errors.ts";

/** Returns no bytes if the system has no /dev/urandom, or it can't be opened. */
export function kernelRandomBytes(count: number): Uint8Array {
  const fd = orNull(() => openSync("/dev/urandom", "r"));
  if (fd === null) return new Uint8Array();
  try {
    const bytes = new Uint8Array(count);
    return bytes.subarray(0, readSync(fd, bytes));
  } finally {
    closeSync(fd);
  }
}
