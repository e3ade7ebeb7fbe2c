// Tells which ports that the internet has reached are closed by now, so that the warnings about them end. If in doubt, a port is open.
import { threadsMs } from "../base/clock.ts";
import type { Controller } from "../controller/controller.ts";
import type { Row } from "../history/types.ts";
import type { Container, Containers } from "../observe/containers.ts";
import { isAtLoopback } from "../records/doors.ts";

export type Sandboxes = Pick<Controller["sandboxes"], "list">;

/** Clients reach the addresses on other networks without a published port. */
const BEHIND_NAT = ["bridge", "overlay"];

/** A visit is recorded up to this long after it, when the next container may already run. */
const LATE_MS = 10_000;

/** Returns a test for rows. It passes if the service has started since the last visit, and doesn't publish that TCP port. */
export function unpublishedPorts(containers: Pick<Containers, "all">, sandboxes: Sandboxes): (row: Row) => boolean {
  const isClosedByWeft = ({ name }: Container, port: number): boolean => {
    const found = sandboxes.list().find(({ sandbox }) => sandbox.name === name);
    // A service may publish the port for its member.
    if (found === undefined || found.sandbox.service || found.endpoints.some(({ network }) => !BEHIND_NAT.includes(network.driver)))
      return false;
    return found.sandbox.ports.every((one) => isAtLoopback(one) || port < one.port || port >= one.port + one.count);
  };
  const isClosed = (container: Container, { port, lastMs }: Row): boolean => {
    const { places, sinceMs, publishedTcpPorts } = container;
    const startedMs = Date.now() - (threadsMs() - sinceMs);
    if (lastMs - startedMs > LATE_MS || publishedTcpPorts.has(port) || places.length === 0) return false;
    return places.every(({ network }) => (network.isOfWeft ? isClosedByWeft(container, port) : network.driver === "bridge"));
  };
  return (row) => {
    if (row.direction !== "in" || row.peer.kind !== "internet" || row.protocol !== "tcp") return false;
    const running = [...containers.all.values()].filter(({ service, isRunning }) => isRunning && service === row.service);
    return running.length > 0 && running.every((container) => isClosed(container, row));
  };
}
