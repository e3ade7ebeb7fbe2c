// What kernels support, judging by their version, where they can't be asked.
import { versionNumber } from "./versions.ts";

/**
 * Linux 7.0 to 7.1.4 write the length of a whole train into the UDP header if all its datagrams have the same length and a NIC
 * does the segmentation. Receivers drop such datagrams. A shorter last datagram avoids the bug.
 */
export function breaksEqualTrains(release: string): boolean {
  const version = versionNumber(release);
  return version >= 7_000_000 && version < 7_001_005;
}
