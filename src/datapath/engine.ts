// The exports of the engine's module as the host calls them: raw WebAssembly functions that take and return numbers. wasm/index.ts
// implements them, and wasm/shared/abi.ts has the layouts. u32 results are signed in JavaScript, so callers add `>>> 0` where it matters.
//
// A MAC is two arguments: the high 16 and the low 32 bits of the six bytes as one big-endian number. The caller writes an IP address as 16
// bytes (IPv4 as ::ffff:a.b.c.d) at ARGUMENTS before the call.
//
// The calls of tables are declared with each table, in tables/. Those that set an entry add or replace it, and return 0 or a REFUSED_*
// code; those that delete one ignore what doesn't exist.
import type { TableCalls } from "./tables/all.ts";

export interface EngineExports extends TableCalls {
  abiVersion(): number;
  /** Empties everything and sizes the FDB (a power of two <= FDB_SLOTS_MAX). It is the first call of each engine. */
  reset(fdbSlots: number): void;
  /** Lets the engine exchange whole frames with other Weft hosts. It doesn't after `reset`. `key`: four random 32-bit numbers. */
  wholeFramesSet(on: number, ...key: number[]): void;
  /** Sets the random mask of SA_FLAG_MASKED_IV. */
  ivMaskSet(high: number, low: number): void;
  /** Limits what is relayed between other hosts. After `reset`, nothing is relayed. */
  relayLimitSet(bytesPerMs: number): void;

  // ── the batch ──
  /** Processes `count` receive descriptors until the transmit ring needs a flush. Returns the transmit descriptors. */
  run(count: number): number;
  /**
   * Returns how many receive descriptors `run` hasn't processed yet, and at least 1 while a flood is waiting for room. Until it is 0, the
   * caller flushes and calls `resume`, and the receive arena must not change.
   */
  pending(): number;
  /** Continues the batch after a flush. Returns the transmit descriptors. */
  resume(): number;
  /** Returns how many floods are waiting. Frames for several receivers leave their batch, so other frames don't wait for the copies. */
  floodsWaiting(): number;
  /** Sends some floods, outside a batch. Returns the transmit descriptors; `pending` and `resume` follow as after `run`. */
  flood(): number;
  /** Returns the port (+ 1) whose flood was last dropped because too many are waiting, since the last call; 0: none. */
  floodRefused(): number;
  /** Counts packets as dropped instead of sent if their descriptor has an errno after the flush. `count`: how many were flushed. */
  settle(count: number): void;
  /**
   * Sets the clock for ageing, rate limits and capture times. `nowMs` is monotonic, modulo 2^32. The host calls it once a second and
   * before the first batch; more calls make capture times finer. A sweep happens when a second has passed.
   */
  tick(nowMs: number): void;

  // ── ESP: the cipher's work between poll and run, and between run and flush (wasm/shared/aead.ts) ──
  /** Before `run`, with the same `count`: returns the operations in OPEN_OPS that must run first; 0 if no ESP arrived. */
  espPrepare(count: number): number;
  /** After `run` and `resume`: returns the operations in SEAL_OPS that must succeed before the flush. */
  sealCount(): number;
  /** The operations succeeded, so captures of ESP ports can be taken. */
  sealed(): void;
  /** Composes a PROBE_* to the VTEP, outside a batch. Returns the transmit descriptors; `sealCount` and the flush follow. */
  espProbe(vtep: number, kind: number): number;
  /**
   * Composes a note to the VTEP, as espProbe does for a dummy. ARGUMENTS contains 16 bytes of an address, followed by the payload of
   * `length` bytes. The note leaves through the ESP port `port` to that address and `udpPort`; 0: to where the VTEP's other ESP goes.
   */
  espTell(vtep: number, length: number, port: number, udpPort: number): number;
  /** Composes an unencrypted datagram from ARGUMENTS, which is laid out as for `espTell`. `udpPort` is 0 for IP protocol 50. */
  espSendHandshake(length: number, port: number, udpPort: number): number;

  // ── the engine's own ciphers (shard/aead.ts chooses between them and native code) ──
  /** Reads key and salt from ARGUMENTS, and overwrites them with zeros. `reset` forgets all keys. */
  aeadSetKey(slot: number, algorithm: number): number;
  aeadRemoveKey(slot: number): void;
  /** Executes `count` operations (wasm/shared/aead.ts) at `at`. Returns how many didn't end in AEAD_DONE. */
  aeadRun(at: number, count: number): number;

  // ── tables in general ──
  /**
   * Frees a bounded part of what was learned about deleted ports, VTEPs and domains. Returns 1 while more is left. Lookups don't find such
   * entries.
   */
  forget(): number;
  /** After a dump call: the cursor of the next part, or 0 if the table is complete. */
  nextCursor(): number;

  // ── flows to VIPs (shard/shard-flows.ts saves them) ──
  /** Returns how many records FLOW_LOG has: flows that started since the last `flowsSaved`. */
  flowsLogged(): number;
  flowsSaved(): void;
  /** Fills ARGUMENTS with records of open flows and returns how many. `bucket` 0 starts, `flowCursor` continues. */
  flowDump(bucket: number): number;
  /** After `flowDump`: the bucket of the next part, or 0 if the table is complete. */
  flowCursor(): number;
  /** Restores `count` records from ARGUMENTS. Ignores those whose VIP or member doesn't exist. */
  flowRestore(count: number): void;

  // ── sandboxes with limits ──
  /** As for flows to VIPs: records of connections in CONNECTION_LOG and ARGUMENTS. */
  connectionsLogged(): number;
  connectionsSaved(): void;
  connectionDump(bucket: number): number;
  connectionCursor(): number;
  connectionRestore(count: number): void;
  /** After changes of limits and rules: checks open connections again. Returns 1 if `connectionsAsk` has to end some. */
  connectionsRevise(): number;
  /** Composes segments that end some of them, outside a batch. Returns the transmit descriptors; the flush follows. */
  connectionsAsk(): number;
  /** Returns how many records REFUSALS has, since the last `refusalsTold`. */
  refusalCount(): number;
  refusalsTold(): void;

  // ── packets that wait for sleeping services ──
  /** Returns how many records CALLS has, since the last `callsTold`. */
  callCount(): number;
  callsTold(): void;
  /** Has the waiting packets of a client refused. The VIP's address is at ARGUMENTS, and the client's follows it. */
  callDismiss(domain: number): void;
  /** Makes `release` look at all waiting packets again. Returns 0 if there are none. */
  heldReview(): number;
  /** Sends or refuses some packets whose wait is over, outside a batch. Returns the transmit descriptors, as `flood` does. */
  release(): number;
  /** Returns 0 until `release` has looked at all of them. */
  heldReviewed(): number;
  /** Returns how many places have got or lost a waiting datagram. */
  heldChanges(): number;
  /** Describes one of them at ARGUMENTS (WAITING_*). `from`: 0, and then the last result. Call it only while there are changes. */
  heldChange(from: number): number;

  // ── multicast groups (multicast/snooping.ts) ──
  /** Returns how many bytes GROUP_LOG has, and empties it. */
  groupsHeard(): number;
  /** Adds or removes a key of GROUPS. */
  groupSet(last: number, place: number, isWanted: number): void;
  /** Makes the domain's groups of one family go only where they are wanted. */
  groupsSnoop(domain: number, isIpv6: number): void;
  /** Floods the query at ARGUMENTS to the domain's ports and VTEPs, except its uplink. */
  groupsAsk(domain: number, length: number): void;

  // ── several workers (shard/shard-learned.ts) ──
  /** Sets which of the host's workers the engine belongs to, and how many there are. `reset` makes it the only one. */
  workerSet(number: number, count: number): void;
  /** Returns how many entries LEARNED_LOG has: what other workers should know, since the last `learnedTold`. */
  learnedCount(): number;
  learnedTold(): void;
  /** Reads `count` entries of another worker's LEARNED_LOG from ARGUMENTS. */
  learnedHear(count: number): void;

  // ── flows that the kernel forwards (native/bpf/forward.c) ──
  /** Whether the engine writes records of such flows to FAST_LOG, which native reads with each flush. It doesn't after `reset`. */
  fastPathSet(on: number, bySecondPort?: number): void;
  /** Sets the generation of a bridge domain. It is 0 at first, and `domainSet` doesn't change it. */
  domainGenerationSet(domain: number, generation: number): number;

  // ── trace and capture ──
  /**
   * Traces frames that `port` receives (0xffff: any). With `hasAddress`, only those to or from the address at ARGUMENTS. `budget` 0 ends
   * the trace.
   */
  traceSet(port: number, hasAddress: number, budget: number): void;
  /** Returns how many entries were written since the start. The ring keeps the last TRACE_RING_LENGTH / 32. */
  traceCount(): number;
  /** `snapLength` 0 ends the capture. */
  captureSet(all: number, snapLength: number): void;
  /** Returns how many bytes CAPTURE_RING has. The host reads them and calls `captureClear`. */
  captureLength(): number;
  captureClear(): void;

  // ── connections and drops on watched networks (shard/shard-watch.ts) ──
  /**
   * Watches the bridge domains whose bits are set at ARGUMENTS, for the next WATCH_S seconds. `all`: the next calls of `watchedRead` return
   * all connections, not just those that have changed.
   */
  watchSet(all: number): void;
  /** Fills ARGUMENTS with records of connections and returns how many. If it isn't full, these were the last. */
  watchedRead(): number;
  /** Returns how many connections didn't fit since the last call. */
  watchedMissed(): number;
  /** Returns how many records DROP_LOG has. */
  dropsLogged(): number;
  /** Empties DROP_LOG. Returns how many packets didn't fit. */
  dropsRead(): number;

  // ── for tests ──
  /** Executes `unreachable`, as a bug in the engine might. */
  trap(): void;
}

export const REFUSED_RANGE = 1; // an index or value is out of range
export const REFUSED_FULL = 2; // the table is full
export const REFUSED_UNKNOWN = 3; // it refers to a domain, port or VTEP that doesn't exist
export const REFUSED_TAKEN = 4; // the VNI or address belongs to another entry
