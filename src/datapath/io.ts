// What the data path needs from its surroundings: a place where the engine runs, and ports through which frames enter and leave.
// kernel-io.ts implements it with the addon, and src/portable with Node's sockets. The daemon chooses one when it starts.
//
// An open port is known by a number, which is a file descriptor for the kernel's ports. Only the implementation and its poller use it.
import type { MessagePort } from "node:worker_threads";
import type { EspTransport } from "../ports/esp.ts";
import type { OpenTap } from "../ports/tap.ts";
import type { UnderlaySockets } from "../ports/underlay.ts";
import type { Veths } from "../ports/veths.ts";
import type { OpenPortDeclaration, TapPortDeclaration } from "./declarations.ts";
import type { RecordsNotice, WorkerStart } from "./messages.ts";

/** The loop of one shard, which reads requests from a message port and answers there. */
export interface ShardLoop {
  /** Makes it read its messages. `wakeFd`: from its notice "ready". */
  wake(wakeFd: number): void;
  /** Ends it at any point. */
  terminate(): Promise<unknown>;
  /** Resolves with the reason when it has ended, however it ended. */
  readonly ended: Promise<string>;
}

export interface DatapathIo {
  /** Whether BPF programs can forward flows between its ports. */
  readonly hasFastPath: boolean;
  compileEngine(): Promise<WebAssembly.Module>;
  /** A shard in the caller's thread passes ESP for the TCP streams to `onRecords`, and sends no message for it. */
  startShard(start: WorkerStart, messages: MessagePort, onRecords: (notice: RecordsNotice) => void): ShardLoop;
  /** The functions for the underlay are those of src/ports/underlay.ts and esp.ts. */
  openUnderlay(
    namespace: string | null,
    address: string,
    port: number,
    seed: number,
    warn: (message: string) => void,
    workers: number,
  ): Promise<UnderlaySockets>;
  openEsp(namespace: string | null, address: string, transport: EspTransport): Promise<number>;
  /** Opens many TAPs in one call. Null: that one has to be opened with `openPort`. */
  openTaps?(taps: readonly TapPortDeclaration[], veths: Veths | null): Promise<readonly (OpenTap | null)[]>;
  openPort(port: OpenPortDeclaration, veths: Veths | null): Promise<OpenTap>;
  /** Gives an open TAP another MAC or MTU. */
  configureTap(tap: TapPortDeclaration): Promise<void>;
  /** Closes the port's descriptors, and deletes its interface or its sockets. */
  deletePort(port: Exclude<OpenPortDeclaration, { kind: "packet" }>, fds: readonly number[]): Promise<void>;
  /** Closes descriptors. Their interfaces stay for the next daemon. */
  close(fds: readonly number[]): Promise<void>;
}
