// What `weft project share` is asked for, and what follows from the daemon's preview of it.
import type { PreviewShareResponse__Output } from "../../api/generated/weft/v1/PreviewShareResponse.ts";

export interface ShareOrder {
  readonly project: string;
  /** Empty: those that the project was started with, or else the folder's. */
  readonly files: readonly string[];
  /** False: not even in a terminal. */
  readonly mayAsk: boolean;
  readonly isDryRun: boolean;
  readonly timeoutMs: number;
}

/** Says what happens to the services with data. The lines read the same before and after the choice. */
export function sharingLines({ spares }: PreviewShareResponse__Output): string[] {
  return spares.flatMap(({ service, owner, unusedPath }) => {
    const clients = owner === "" ? "it gets no clients, although its owner has left the cluster" : `clients use the data on ${owner}`;
    return [
      `With sharing, a copy of ${service} on this host is a spare: ${clients}.`,
      ...(unusedPath === "" ? [] : [`Any data of ${service} at ${unusedPath} on this host stays, but goes unused.`]),
    ];
  });
}

/** Reports whether a copy would miss the cluster's project. `spanning`: whether each of its services is on a network that spans. */
export function needsCluster(spanning: ReadonlyMap<string, boolean>, { hosts, spares }: PreviewShareResponse__Output): boolean {
  const hasNone = !spanning.values().some(Boolean);
  return hosts.length > 0 && (hasNone || spares.some(({ service }) => spanning.get(service) === false));
}
