// What reflector.ts needs to know about a protocol of discovery.
import type { Family } from "../net/address.ts";

/** Gives an advertised sandbox the place at which the LAN reaches it. */
export interface Translation {
  /** Reports whether the sandbox has the address. */
  owns(address: string): boolean;
  /** The host's address on the LAN. Undefined: it has none in this family. */
  address(family: Family): string | undefined;
  /** The host's port that leads to one of the sandbox. Undefined: that isn't published. */
  port(protocol: string, port: number): number | undefined;
  /** The ports of the instances that the sandbox has announced. The protocol keeps and limits them. */
  readonly instances: Map<string, { readonly protocol: string; readonly port: number }>;
  /** Sends a question to the sandbox's network, and hands the announcement in again when the answer should have come. */
  hold(announcement: Buffer, question: Buffer): void;
}

export interface Protocol {
  readonly name: string;
  readonly port: number;
  readonly groups: Readonly<Record<Family, string>>;
  readonly ttl: number;
  /** Whether clients accept a unicast answer whose source address isn't on their link. */
  readonly acceptsRemoteAnswers: boolean;
  /**
   * What a datagram is. A question is answered to the group, a search to its sender, and anything else is an announcement or an answer.
   * Null: it is invalid.
   */
  kindOf(datagram: Buffer, sourcePort: number): "question" | "search" | "announcement" | null;
  /** Returns a question or search as it is passed on. Null: nothing is left of it. */
  question(datagram: Buffer): Buffer | null;
  /** Returns a sandbox's announcement as the LAN gets it. Null: nothing in it can be reached from there. */
  advertised(datagram: Buffer, translation: Translation, wasHeld?: boolean): Buffer | null;
}
