// A file descriptor for `using`. Node's own FileHandle has no synchronous form.
import { closeSync, type OpenMode, openSync } from "node:fs";

/** Like `openSync`, but the end of the block closes the descriptor. */
export function openFile(path: string, flags: OpenMode): Disposable & { readonly fd: number } {
  const fd = openSync(path, flags);
  return { fd, [Symbol.dispose]: () => closeSync(fd) };
}
