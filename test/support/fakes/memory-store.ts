// The store in memory, in place of the one on disk. Tests can copy it like a file.
import { MemoryStore as PlainStore } from "../../../src/store/memory.ts";

export class MemoryStore extends PlainStore {
  /** `directory`: a store whose entries the new one starts with, as if its file had been copied. */
  constructor(directory: MemoryStore | null = null) {
    super();
    if (directory === null) return;
    this.entries = new Map(directory.entries);
    this.revision = directory.revision;
  }

  keys(): Iterable<string> {
    return this.entries.keys();
  }
}
