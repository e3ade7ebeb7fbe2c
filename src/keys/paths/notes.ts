// What hosts tell each other about their paths, inside ESP: a note is the payload of a dummy packet. The pair's keys prove who sent it, no
// other port has to be open, and kernels drop it. gRPC would need a connection to a host that can't be reached.
//
//   0    1      2     4        8
//   ┌────┬──────┬─────┬────────┬──────────────────────────────────────────┐
//   │ 87 │ kind │ 0   │ number │ a host's id, or places of 18 bytes       │
//   └────┴──────┴─────┴────────┴──────────────────────────────────────────┘
//
//   register    to a relay: pass what I send with this SPI on to that host
//   registered  the relay's answer, with the place where it sees the asker
//   coming      the relay to the receiver: that host sends to you through me, with this SPI
//   ping        send the answer to where this came from
//   answer      with the ping's number, and the place it came from
//   places      where the sender may be reached directly
//   probe       a ping that tests a size (mtu-search.ts). Zeros pad it, and byte 2 has its flags
//   probed      its answer, followed by two bytes: the mean length of the packets that arrive from the asker
//
// A note of an unknown kind is ignored, so later versions may add some.
import { addressBytes, addressText, readAddress } from "../../datapath/address-codec.ts";
import type { SocketAddress } from "../../net/socket-address.ts";

const MARK = 87;
const HEADER = 8;
const PLACE_BYTES = 18;
const ID_BYTES = 16;
const LENGTH_BYTES = 2;
export const PLACES_MAX = 8;

const KINDS = ["register", "registered", "coming", "ping", "answer", "places", "probe", "probed"] as const;

/** Why a relay refuses to relay. */
export const REFUSALS = ["none", "off", "unknown-host", "taken", "full"] as const;
export type Refusal = (typeof REFUSALS)[number];

export type Note =
  /** `spi`: without the key's index, as the relay knows the session. `host`: an id of 32 hexadecimal digits. */
  | { readonly kind: "register" | "coming"; readonly spi: number; readonly host: string }
  | { readonly kind: "registered"; readonly spi: number; readonly refusal: Refusal; readonly seen: SocketAddress }
  | { readonly kind: "ping"; readonly number: number }
  | { readonly kind: "answer"; readonly number: number; readonly seen: SocketAddress }
  /** `asks`: the other host should report its own places. `shifts`: the sender's NAT uses a different port for each destination. */
  | { readonly kind: "places"; readonly asks: boolean; readonly shifts: boolean; readonly places: readonly SocketAddress[] }
  | ProbeNote
  | { readonly kind: "probed"; readonly number: number; readonly arrivingBytes: number };

export interface ProbeNote {
  readonly kind: "probe";
  readonly number: number;
  /** The sender's direct path is too narrow, so the receiver should leave it too. */
  readonly isDirectNarrow: boolean;
  /** Its relayed path is, so the receiver should test its own path to the relay. */
  readonly isRelayedNarrow: boolean;
  /** The receiver is that relay, and should test the way back. */
  readonly asksRelay: boolean;
}

/** Only hosts of a cluster have such ids, so only they choose paths. */
export const isHostId = (id: string | null): id is string => id !== null && /^[0-9a-f]{32}$/.test(id);

/** `paddedBytes`: the least length of the result. */
export function encodeNote(note: Note, paddedBytes = 0): Uint8Array {
  const places = note.kind === "places" ? note.places.slice(0, PLACES_MAX) : "seen" in note ? [note.seen] : [];
  const hasHost = note.kind === "register" || note.kind === "coming";
  const bodyBytes = hasHost ? ID_BYTES : note.kind === "probed" ? LENGTH_BYTES : places.length * PLACE_BYTES;
  const bytes = new Uint8Array(Math.max(HEADER + bodyBytes, paddedBytes));
  const view = new DataView(bytes.buffer);
  view.setUint8(0, MARK);
  view.setUint8(1, KINDS.indexOf(note.kind));
  view.setUint8(2, detailOf(note));
  view.setUint32(4, numberOf(note));
  if (note.kind === "probed") view.setUint16(HEADER, note.arrivingBytes);
  if (hasHost) bytes.set(Buffer.from(note.host, "hex"), HEADER);
  for (const [i, { address, port }] of places.entries()) {
    bytes.set(addressBytes(address), HEADER + i * PLACE_BYTES);
    view.setUint16(HEADER + i * PLACE_BYTES + 16, port);
  }
  return bytes;
}

const ASKS = 1;
const SHIFTS = 2;
const DIRECT_NARROW = 1;
const RELAYED_NARROW = 2;
const ASKS_RELAY = 4;

function detailOf(note: Note): number {
  if (note.kind === "probe")
    return (note.isDirectNarrow ? DIRECT_NARROW : 0) | (note.isRelayedNarrow ? RELAYED_NARROW : 0) | (note.asksRelay ? ASKS_RELAY : 0);
  return note.kind === "registered" ? REFUSALS.indexOf(note.refusal) : 0;
}

function numberOf(note: Note): number {
  if ("spi" in note) return note.spi;
  if (note.kind === "places") return (note.asks ? ASKS : 0) | (note.shifts ? SHIFTS : 0);
  return note.number;
}

/** Null: this version doesn't know such a note. */
export function decodeNote(bytes: Uint8Array): Note | null {
  if (bytes.length < HEADER || bytes[0] !== MARK) return null;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const kind = KINDS[bytes[1]!];
  const number = view.getUint32(4);
  const places: SocketAddress[] = [];
  for (let at = HEADER; at + PLACE_BYTES <= bytes.length && places.length < PLACES_MAX; at += PLACE_BYTES)
    places.push({ address: addressText(readAddress(view, at)), port: view.getUint16(at + 16) });
  const [seen] = places;
  switch (kind) {
    case "register":
    case "coming":
      if (bytes.length < HEADER + ID_BYTES) return null;
      return { kind, spi: number, host: Buffer.from(bytes.subarray(HEADER, HEADER + ID_BYTES)).toString("hex") };
    case "registered": {
      const refusal = REFUSALS[bytes[2]!];
      return refusal === undefined || seen === undefined ? null : { kind, spi: number, refusal, seen };
    }
    case "ping":
      return { kind, number };
    case "answer":
      return seen === undefined ? null : { kind, number, seen };
    case "places":
      return { kind, asks: (number & ASKS) !== 0, shifts: (number & SHIFTS) !== 0, places };
    case "probe": {
      const has = (flag: number): boolean => (bytes[2]! & flag) !== 0;
      return { kind, number, isDirectNarrow: has(DIRECT_NARROW), isRelayedNarrow: has(RELAYED_NARROW), asksRelay: has(ASKS_RELAY) };
    }
    case "probed":
      return bytes.length < HEADER + LENGTH_BYTES ? null : { kind, number, arrivingBytes: view.getUint16(HEADER) };
    default:
      return null;
  }
}
