// Sightings for tests of the history, written as a user would describe them.
import { isIP } from "node:net";
import type { Peer, Sighting } from "../../../src/history/types.ts";
import { isGlobalAddress } from "../../../src/net/address.ts";

function peerOf(name: string): Peer {
  if (name === "internet" || name === "host") return { kind: name, name: "", isPublic: name === "internet" };
  if (isIP(name) !== 0) return { kind: "address", name, isPublic: isGlobalAddress(name) };
  return name.includes("/") ? { kind: "service", name, isPublic: false } : { kind: "name", name, isPublic: true };
}

/** One TCP connection of `service` to `server` that worked. */
export const call = (service: string, server: string, port: number, more: Partial<Sighting> = {}): Sighting => ({
  service,
  direction: "out",
  peer: peerOf(server),
  protocol: "tcp",
  port,
  connections: 1,
  sentBytes: 100,
  receivedBytes: 2000,
  closed: 0,
  unanswered: 0,
  refused: 0,
  ...more,
});

/** The same from `client` to `service`. */
export const visit = (client: string, service: string, port: number, more: Partial<Sighting> = {}): Sighting =>
  call(service, client, port, { direction: "in", sentBytes: 2000, receivedBytes: 100, ...more });

/** The counts of one attempt that failed. */
export const failed = (how: "closed" | "unanswered" | "refused"): Partial<Sighting> => ({
  ...{ connections: 0, sentBytes: 0, receivedBytes: 0 },
  [how]: 1,
});
