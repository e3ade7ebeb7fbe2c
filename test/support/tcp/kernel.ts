// A stack with the addresses NEAR, on a TAP of a namespace with the addresses FAR. kernel-peer.py runs there.
// @needs root addon python3
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { basename, join } from "node:path";
import { promisify } from "node:util";
import { onTestFinished } from "vitest";
import type { Stack, StackOptions } from "../../../src/tcp/stack.ts";
import { testNamespaces } from "../namespaces.ts";
import { type Deliver, testStack } from "./wire.ts";

export const PORT = { echo: 7, reset: 8, stall: 9, release: 10, closed: 11 } as const;
const PEER = ["python3", "-S", join(import.meta.dirname, "kernel-peer.py")];

export interface KernelWire {
  readonly stack: Stack;
  /** What happens to the frames for each side. Tests replace these. */
  toStack: Deliver;
  toKernel: Deliver;
  /** Runs a program in the namespace, and returns its output. */
  run(...argv: string[]): Promise<string>;
  /** Has the kernel send bytes to an echo server. Returns "intact", "damaged" or an errno's name. */
  exchange(protocol: "tcp" | "udp", address: string, port: number, length: number): Promise<string>;
}

export async function kernelWire(options: Partial<StackOptions> = {}, kernelMtuBytes = 1500): Promise<KernelWire> {
  const namespaces = testNamespaces();
  onTestFinished(() => namespaces.removeAll());
  const inside = ["netns", "exec", basename(await namespaces.create("tcp"))];
  const peer = spawn("ip", [...inside, ...PEER, "serve", String(kernelMtuBytes)], { stdio: ["pipe", "pipe", "inherit"] });
  const exited = once(peer, "exit");
  peer.stdin.on("error", () => {});
  onTestFinished(async () => {
    peer.kill();
    await exited;
  });
  const run = async (...argv: string[]): Promise<string> => (await promisify(execFile)("ip", [...inside, ...argv])).stdout.trim();
  const wire: KernelWire = {
    stack: testStack(1, (frame) => wire.toKernel(frame), options),
    toStack: (frame) => wire.stack.receive(frame),
    toKernel: (frame) => {
      if (!peer.stdin.writableCorked) {
        peer.stdin.cork();
        process.nextTick(() => peer.stdin.uncork());
      }
      peer.stdin.write(Buffer.concat([Buffer.from([frame.length >> 8, frame.length & 255]), frame]));
    },
    run,
    exchange: (protocol, address, port, length) => run(...PEER, protocol, address, String(port), String(length)),
  };
  let rest = Buffer.alloc(0);
  peer.stdout.on("data", (chunk: Buffer) => {
    rest = Buffer.concat([rest, chunk]);
    while (rest.length >= 2 && rest.length >= 2 + rest.readUInt16BE(0)) {
      const end = 2 + rest.readUInt16BE(0);
      wire.toStack(rest.subarray(2, end));
      rest = rest.subarray(end);
    }
  });
  await once(peer.stdout, "data");
  return wire;
}
