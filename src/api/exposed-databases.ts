// Warns of a database that the internet has reached, for as long as its port may be open. Publishing a port says little by itself, because
// a router or a cloud's firewall may keep strangers out.
import { type Diagnostic, diagnostic, remedy } from "../diagnostics/diagnostic.ts";
import { DAY_MS, type History } from "../history/history.ts";
import { INNER_PORTS } from "../net/inner-ports.ts";
import type { Containers } from "../observe/containers.ts";
import { type Sandboxes, unpublishedPorts } from "./unpublished.ts";

/** Scanners find an open port within hours. After this long without them, a firewall elsewhere has closed it. */
const QUIET_MS = DAY_MS;

export function exposedDatabases(history: History, containers: Pick<Containers, "all">, sandboxes: Sandboxes): Diagnostic[] {
  const sinceMs = history.nowMs() - QUIET_MS;
  const isUnpublished = unpublishedPorts(containers, sandboxes);
  return history.publicVisits().flatMap((row) => {
    const { service, protocol, port, workedMs, result } = row;
    if (protocol !== "tcp" || !(port in INNER_PORTS) || workedMs < sinceMs || result !== "ok" || isUnpublished(row)) return [];
    const container = [...containers.all.values()].find((one) => one.isRunning && one.service === service);
    if (container === undefined) return [];
    const warn = diagnostic("database-exposed", container.name, { object: service });
    return warn`the internet has reached container ${container.name} on port ${port}, which is that of ${INNER_PORTS[port]!}: ${remedy`stop publishing that port, or publish it only on 127.0.0.1`}`;
  });
}
