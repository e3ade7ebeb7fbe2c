// Keeps the packet path from allocating in V8's old generation.
//
// V8 rebuilds a Set's table after a few additions and deletions, in the generation of the previous table. And whenever it needs room in
// the old generation, it starts a full collection if buffers have grown by about 8 MB since the last one. So a long-lived Set that changes
// with each batch of packets makes a busy host collect without a pause, which halves its throughput.

/** Returns a copy to use from now on. Call it for each batch. */
export const youngCopy = <T>(set: ReadonlySet<T>): Set<T> => new Set(set);
