// Commands that need the host itself, such as `weft run`, run there through ssh. Both ends are here.
//
// With -t, ssh gives the command a terminal, and passes on ctrl-c and the window's size. Otherwise ssh passes on no signal, and its end
// sends none. So the command's input carries the names of signals, unless its program reads that input (-i). And when ssh ends, the host's
// end sends itself SIGTERM.
import type { Socket } from "node:net";
import { constants } from "node:os";
import { createInterface } from "node:readline";
import { isatty } from "node:tty";
import { onAbort } from "../base/waiting.ts";
import { lostError } from "./errors.ts";
import { EXIT_SSH } from "./exit-codes.ts";
import type { SshHost } from "./host.ts";
import { openWeft, type SshOptions } from "./ssh.ts";
import { OVER_SSH } from "./words.ts";

/** Windows has only the first three. */
const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT", "SIGUSR1", "SIGUSR2"] as const;
const SIGNALLED = 128;

/** The command's -t and -i. */
export interface Streams {
  readonly tty?: boolean;
  readonly interactive?: boolean;
}

/** Runs the command with the streams of this process, and returns its exit code. Throws SshError. */
export async function runThere(host: SshHost, words: readonly string[], streams: Streams, options: SshOptions): Promise<number> {
  // Not without -t: a terminal merges stderr into stdout, and ssh would stop a command that runs in the background to read it.
  const terminal = streams.tty === true && isatty(0);
  let isLost = false;
  const onStderr = (text: string | Uint8Array): void => {
    isLost = /^(Connection to .* closed by remote host|Timeout, server .* not responding|client_loop: .*)\.?\r?\n$/m.test(String(text));
    options.onStderr?.(text);
  };
  const { child, ended } = await openWeft(host, [OVER_SSH, ...words], { ...options, terminal, onStderr });
  child.stdout.pipe(process.stdout, { end: false });
  const passesInput = !terminal && streams.interactive === true;
  if (passesInput) process.stdin.pipe(child.stdin);

  let endedBy: NodeJS.Signals | undefined;
  const sent = new Set<NodeJS.Signals>();
  const pass = (signal: NodeJS.Signals): void => {
    const isSecondInterrupt = signal === "SIGINT" && sent.has(signal);
    sent.add(signal);
    if (!terminal && !passesInput && !isSecondInterrupt) child.stdin.write(`${signal}\n`);
    else {
      endedBy = signal;
      child.kill();
    }
  };
  const signals = SIGNALS.filter((signal) => signal in constants.signals);
  for (const signal of signals) process.on(signal, pass);
  const code = await ended;
  for (const signal of signals) process.off(signal, pass);
  if (passesInput) process.stdin.destroy();

  if (code !== null && code !== EXIT_SSH) return code;
  // On Windows, ctrl-c also ends ssh.
  const signal = endedBy ?? (sent.has("SIGINT") ? "SIGINT" : undefined);
  if (signal !== undefined) return SIGNALLED + constants.signals[signal];
  // The program may end with 255, too.
  if (code === null || isLost) throw lostError(host);
  return code;
}

/** The host's end. `outputClosed` returns a signal that aborts when nobody reads this process's output any more. */
export function followLaptop({ interactive }: Streams, outputClosed: () => AbortSignal): void {
  if (isatty(0)) return;
  const raise = (signal: string): void => void process.kill(process.pid, signal);
  if (interactive) {
    void onAbort(outputClosed(), () => raise("SIGTERM"));
    return;
  }
  createInterface({ input: process.stdin })
    .on("line", (line) => SIGNALS.some((signal) => signal === line) && raise(line))
    .on("close", () => raise("SIGTERM"));
  (process.stdin as Partial<Socket>).unref?.();
}
