// Which services of a split project have their data on another host (docs/projects.md).
import type { DataOwner__Output } from "../api/generated/weft/v1/DataOwner.ts";

/** Reports whether that host's containers use another host's copy of the service. A copy of its own is then a spare. */
export function usesRemoteData({ host, copies, separate }: DataOwner__Output, nodeName: string): boolean {
  return host !== "" && ![host, ...copies, ...separate].includes(nodeName);
}
