// Why a connection fails, in the words that all views use. src/controller/views/diagnosis.ts finds the cause from what the host knows;
// this file has what follows from a connection's packets alone.

export type Cause =
  | "no common network"
  | "isolated"
  | "spare"
  | "fault"
  | "asleep"
  | "no member"
  | "unhealthy"
  | "member listens elsewhere"
  | "port closed"
  | "no answer";

export interface Diagnosis {
  readonly cause: Cause;
  /** One sentence, with the remedy if there is one. */
  readonly text: string;
}

export interface Counted {
  readonly clientPackets: number;
  readonly serverPackets: number;
  readonly clientBytes: number;
  readonly serverBytes: number;
  readonly hasEnded: boolean;
  /** Set if the client has repeated its SYN before the counting began. */
  readonly isUnanswered?: true;
}

export const NO_ANSWER: Diagnosis = {
  cause: "no answer",
  text: "the server doesn't answer: it is down, or something on the path or on the server drops the packets",
};
export const PORT_CLOSED: Diagnosis = {
  cause: "port closed",
  text: "the server refuses the connection, because no program listens on this port",
};

/** For a TCP connection that was counted from its start. Null: it was accepted, or it is too early to tell. */
export function diagnosePackets(counted: Counted): Diagnosis | null {
  const { clientPackets, serverPackets, clientBytes, serverBytes, hasEnded, isUnanswered } = counted;
  // The first packet is repeated after a second.
  if (serverPackets === 0) return isUnanswered || clientPackets > 1 || (hasEnded && clientPackets === 1) ? NO_ANSWER : null;
  // An accepted connection has at least three packets.
  return hasEnded && clientPackets === 1 && serverPackets === 1 && clientBytes + serverBytes === 0 ? PORT_CLOSED : null;
}
