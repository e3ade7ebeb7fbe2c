// What kernels support, judging by their version, where they can't be asked.

/** The version as a comparable number: "6.5.3-1-amd64" is 6005003. */
export function kernelVersion(release: string): number {
  const [major = 0, minor = 0, patch = 0] = release.split(/[.-]/, 3).map((part) => Number.parseInt(part, 10) || 0);
  return (major * 1000 + minor) * 1000 + patch;
}

/**
 * Linux 7.0 to 7.1.4 write the length of a whole train into the UDP header if all its datagrams have the same length and a NIC
 * does the segmentation. Receivers drop such datagrams. A shorter last datagram avoids the bug.
 */
export function breaksEqualTrains(release: string): boolean {
  const version = kernelVersion(release);
  return version >= 7_000_000 && version < 7_001_005;
}
