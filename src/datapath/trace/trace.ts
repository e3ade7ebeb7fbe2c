// Decodes the trace ring: turns what the engine wrote about single packets into text, with the names of declarations.
import * as abi from "../../../wasm/shared/abi.ts";
import { TRACE_RING_LENGTH } from "../../../wasm/shared/layout.ts";
import { DROP_NAMES, DROP_TEXTS, NODE_NAMES } from "../../../wasm/shared/names.ts";
import { macText } from "../address-codec.ts";
import type { TraceLine } from "../datapath-api.ts";

const RING_ENTRIES = TRACE_RING_LENGTH / abi.TRACE_ENTRY_LENGTH;

/** Names of the entries that the engine identifies by index; undefined: the index is free. */
export interface EngineNames {
  readonly port: (index: number) => string | undefined;
  readonly domain: (index: number) => string | undefined;
  readonly vtep: (index: number) => string | undefined;
  /** "10.0.0.5 behind 10.0.0.2 of bridge domain ..." */
  readonly backend: (index: number) => string | undefined;
}

export interface DecodedTrace {
  readonly lines: TraceLine[];
  readonly lost: number;
  /** How many different packets were seen. */
  readonly packets: number;
}

/** Decodes the lines from number `from` up to, but not including, `to`. The ring may have overwritten some, which are lost. */
export function decodeTrace(ring: Uint8Array, from: number, to: number, names: EngineNames): DecodedTrace {
  const view = new DataView(ring.buffer, ring.byteOffset, ring.byteLength);
  const written = (to - from) >>> 0;
  const kept = Math.min(written, RING_ENTRIES);
  const numbers = new Map<number, number>();
  const lines: TraceLine[] = [];
  for (let i = written - kept; i < written; i++) {
    const at = (((from + i) >>> 0) % RING_ENTRIES) * abi.TRACE_ENTRY_LENGTH;
    const id = view.getUint32(at + abi.TRACE_PACKET, true);
    const packet = numbers.getOrInsert(id, numbers.size + 1);
    const domain = view.getUint32(at + abi.TRACE_DOMAIN, true);
    lines.push({
      packet,
      node: NODE_NAMES[view.getUint16(at + abi.TRACE_NODE, true)] ?? `node ${view.getUint16(at + abi.TRACE_NODE, true)}`,
      ...textOf(view, at, names),
      domain: names.domain(domain) ?? "",
    });
  }
  return { lines, lost: written - kept, packets: numbers.size };
}

/** Why a packet goes to a member, if the flow's hash didn't decide. */
const REASONS = new Map([
  [abi.BALANCED_BY_FLOW, "which has this flow"],
  [abi.BALANCED_AFTER_SILENCE, "because another member didn't answer"],
  [abi.BALANCED_AFTER_REFUSAL, "because another member refused the connection"],
]);

const datagrams = (count: number): string => `${count} datagram${count === 1 ? "" : "s"}`;

function textOf(view: DataView, at: number, names: EngineNames): { event: string; text: string } {
  const event = view.getUint16(at + abi.TRACE_EVENT, true);
  const a = view.getUint32(at + abi.TRACE_A, true);
  const b = view.getUint32(at + abi.TRACE_B, true);
  const length = view.getUint32(at + abi.TRACE_LENGTH, true);
  const c = view.getBigUint64(at + abi.TRACE_C, true);
  const port = (index: number): string => `port ${names.port(index) ?? `#${index}`}`;
  const vtep = (index: number): string => `VTEP ${names.vtep(index) ?? `#${index}`}`;
  const domain = (index: number): string => `bridge domain ${names.domain(index) ?? `#${index}`}`;
  const backend = (index: number): string => names.backend(index) ?? `#${index}`;
  const place = b === 0 ? port(a) : vtep(b);
  const mac = macText(Number((c >> 32n) & 0xffffn), Number(c & 0xffffffffn));
  switch (event) {
    case abi.EVENT_ENTER:
      return { event: "enter", text: `${length} bytes from ${port(a)}` };
    case abi.EVENT_NEXT:
      return { event: "next", text: `to ${NODE_NAMES[a] ?? `node ${a}`}` };
    case abi.EVENT_DROP:
      return { event: "drop", text: `${DROP_NAMES[a] ?? `reason ${a}`}: ${DROP_TEXTS[a] ?? "unknown reason"}` };
    case abi.EVENT_TO_PORT:
      return { event: "to-port", text: `to ${port(a)}` };
    case abi.EVENT_TO_VTEP:
      return { event: "to-vtep", text: `to ${vtep(a)} with VNI ${b}` };
    case abi.EVENT_FDB_HIT:
      return { event: "fdb-hit", text: `${mac} is behind ${place}` };
    case abi.EVENT_FDB_MISS:
      return { event: "fdb-miss", text: `${mac} is unknown` };
    case abi.EVENT_LEARNED:
      return { event: "learned", text: `${mac} is behind ${place}` };
    case abi.EVENT_CLONED:
      return { event: "cloned", text: `a copy for ${place}` };
    case abi.EVENT_SEGMENTED:
      return { event: "segmented", text: `into ${a} segments of ${b} bytes` };
    case abi.EVENT_COALESCED:
      return { event: "coalesced", text: `segment ${a} of a super-frame` };
    case abi.EVENT_ANSWERED:
      return { event: "answered", text: `answered here: the address is at ${mac}` };
    case abi.EVENT_CLAMPED:
      return { event: "clamped", text: `TCP MSS from ${a} to ${b}` };
    case abi.EVENT_TOO_BIG:
      return { event: "too-big", text: `the sender gets an error with MTU ${a}` };
    case abi.EVENT_FROM_VTEP:
      return { event: "from-vtep", text: `from ${vtep(a)} with VNI ${b}` };
    case abi.EVENT_SENT:
      return { event: "sent", text: `${datagrams(b)} through ${port(a)}` };
    case abi.EVENT_SEALED:
      return { event: "sealed", text: `${datagrams(b)} with security association ${a}, up to sequence number ${c}` };
    case abi.EVENT_OPENED:
      return { event: "opened", text: `with security association ${a} of ${vtep(b)}, sequence number ${c}` };
    case abi.EVENT_PATH_MTU:
      return { event: "path-mtu", text: `the path to ${vtep(a)} carries ${b} bytes` };
    case abi.EVENT_BALANCED: {
      const [target, place] = c > 0xffffn ? ["the members of", ""] : ["member", c === 0n ? "" : ` in ${domain(Number(c))}`];
      return { event: "balanced", text: `to ${target} ${backend(a)}${place}, ${REASONS.get(b) ?? "chosen by the flow's hash"}` };
    }
    case abi.EVENT_FROM_BACKEND: {
      const onward = c === 0n ? "" : `, and goes to the gateway of host ${c & 0xffffn}`;
      return { event: "from-backend", text: `the reply from member ${backend(a)} gets the VIP's address${onward}` };
    }
    case abi.EVENT_FROM_HOST:
      return { event: "from-host", text: `the reply from a member of ${backend(a)}` };
    case abi.EVENT_RELAYED:
      return { event: "relayed", text: `from ${vtep(a)} to ${vtep(b)}, unchanged` };
    default:
      return { event: `event-${event}`, text: `a ${a}, b ${b}, c ${c}` };
  }
}
