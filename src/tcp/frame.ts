// The frames between a stack and its NIC. The TCP segment within a received one gets the same mark.

export interface Frame extends Buffer {
  /**
   * Set for a large TCP segment, which stands for several packets with this much data each. Its checksum field only has the sum of the
   * pseudo-header. The NIC splits those that a stack sends, and has verified the parts of those that it passes on.
   * Whoever reads such a frame last gives its buffer back (src/base/large-buffers.ts).
   */
  segmentBytes?: number;
}
