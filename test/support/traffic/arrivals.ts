// Numbered datagrams whose arrival the kernel dates (arrivals.py), and how many of them it forwarded without the engine.
import { fileURLToPath } from "node:url";
import type { Daemon } from "../daemon.ts";
import type { Background, Host } from "../hosts.ts";

const PROGRAM = ["/usr/bin/python3", "-I", "-S", fileURLToPath(new URL("arrivals.py", import.meta.url))];
let ports = 7000;

export interface Arrivals {
  readonly received: number;
  readonly lost: number;
  /** Arrived at a forbidden time. */
  readonly late: number;
  /** The late ones that weren't already in flight when that time began. */
  readonly leaked: number;
  readonly doubled: number;
  readonly overtaken: number;
  /** By the kernel, without the engine. Others' packets count, too. */
  readonly forwarded: number;
  readonly text: string;
}

/** Packets that the kernel has forwarded since the daemon's start. */
export const byKernel = async (daemon: Daemon): Promise<number> => Number((await daemon.figures()).counters["kernel-forwarded"]);

export class NumberedFlow {
  readonly #daemon: Daemon;
  readonly #receiver: Background;
  readonly #sender: Background;
  readonly #before: number;

  private constructor(daemon: Daemon, receiver: Background, sender: Background, before: number) {
    this.#daemon = daemon;
    this.#receiver = receiver;
    this.#sender = sender;
    this.#before = before;
  }

  /** `rate`: datagrams a second. */
  static async start(daemon: Daemon, from: Host, to: Host, address: string, rate: number, at = ports++): Promise<NumberedFlow> {
    const port = String(at);
    const before = await byKernel(daemon);
    const receiver = to.background([...PROGRAM, "receive", port]);
    await receiver.until(/listening/);
    const sender = from.background([...PROGRAM, "send", address, port, String(rate)]);
    await sender.until(/sending/);
    return new NumberedFlow(daemon, receiver, sender, before);
  }

  /** `forbidden`: when nothing could arrive, by process.hrtime. */
  async end(forbidden: readonly (readonly [from: bigint, to: bigint])[] = []): Promise<Arrivals> {
    const forwarded = (await byKernel(this.#daemon)) - this.#before;
    this.#receiver.child.stdin!.end(forbidden.map((interval) => `${interval.join(" ")}\n`).join(""));
    await this.#receiver.ended;
    await this.#sender.end("SIGKILL");
    const text = this.#receiver.stdout.replace("listening\n", "");
    const count = (what: string): number => Number(new RegExp(`${what} (\\d+)`).exec(text)?.[1]);
    const [received, lost, late] = [count("received"), count("lost"), count("late")];
    return { received, lost, late, leaked: count("leaked"), doubled: count("doubled"), overtaken: count("overtaken"), forwarded, text };
  }
}
