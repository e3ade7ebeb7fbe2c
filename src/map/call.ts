// The unit of the map: each line and each row stands for one or more calls.
import type { Drop } from "./drops.ts";
import type { MapHistory } from "./line.ts";
import type { Party } from "./parties.ts";
import type { Flow } from "./traffic.ts";

/** The most notable first. audited: an allowlist would refuse it. */
export const STATES = ["refused", "failed", "fault", "audited", "ok"] as const;
export type State = (typeof STATES)[number];

/** All connections of one party to a port of another. */
export interface Call {
  readonly from: Party;
  readonly to: Party;
  /** "lookup" for a name that was refused. */
  readonly protocol: string;
  readonly port: number;
  readonly flows: Flow[];
  /** Those of the last minute. */
  readonly drops: Drop[];
  row?: MapHistory["rows"][number];
  state: State;
  /** Whether any connection has worked. */
  hasWorked: boolean;
  bytesPerS: number;
  /** When it last had a connection that this map has seen. */
  seenMs: number;
  /** It has had a connection in the last minute. */
  isActive: boolean;
  /** How many servers its client has on this port, with either names or addresses like this one. */
  alike: number;
  /** The server is one of its client's many public addresses. */
  isInSwarm: boolean;
}
