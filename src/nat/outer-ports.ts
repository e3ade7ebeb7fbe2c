// Published ports of a daemon without root. The daemon has its own network namespace, and pasta opens the same ports on the host
// (bin/rootless). pasta checks once a second, and doesn't report failures.
import { setTimeout as wait } from "node:timers/promises";
import { unavailable } from "../base/errors.ts";
import { bracketed } from "../net/text.ts";
import { sockets } from "./listeners.ts";
import type { HostPort } from "./types.ts";

const OPENED_MS = 2500;
const LOOK_MS = 20;
/** The kernel's default of net.ipv4.ip_unprivileged_port_start. */
const FIRST_FREE = 1024;

function refuse({ protocol, hostAddress, hostPort }: HostPort, remedy: string): never {
  throw unavailable(`host port ${bracketed(hostAddress)}:${hostPort}/${protocol} can't be published without root: ${remedy}`);
}

/** Throws UNAVAILABLE for ports that can't be forwarded into a namespace without root. */
export function checkOuterPort(port: HostPort): void {
  if (port.protocol === "sctp") refuse(port, "only TCP and UDP are supported");
  if (port.count > 1) refuse(port, "publish each port of the range separately");
}

/** The host's side, for a daemon without root. */
export interface Outside {
  /** The pid of a process in the host's network namespace. */
  readonly process: string;
  /** Reports whether pasta is running, which opens ports there. */
  readonly hasPasta: () => boolean;
}

/** Resolves when the port is open on the host. Throws UNAVAILABLE if it can't be opened without root. */
export async function awaitOuterPort(port: HostPort, { process, hasPasta }: Outside): Promise<void> {
  checkOuterPort(port);
  const { protocol, hostPort } = port;
  const isOpen = (): boolean =>
    [protocol, `${protocol}6`].some((file) => sockets(file, protocol, process).some(({ port }) => port === hostPort));
  for (let waitedMs = 0; !isOpen(); waitedMs += LOOK_MS) {
    if (waitedMs < OPENED_MS) await wait(LOOK_MS);
    else if (!hasPasta()) refuse(port, "pasta, which opens it, isn't running: see the daemon's log");
    else if (hostPort < FIRST_FREE)
      refuse(port, `choose a port from ${FIRST_FREE} up, or run \`sudo sysctl net.ipv4.ip_unprivileged_port_start=${hostPort}\``);
    else if (protocol === "udp") refuse(port, "this host's pasta only opens UDP ports when it starts: install version 2023-11 or newer");
    else refuse(port, "pasta hasn't opened it: choose another port, or restart the daemon");
  }
}
