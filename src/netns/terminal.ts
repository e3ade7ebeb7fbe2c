// Connects the user's terminal to a program in a sandbox (-t). The program gets a pseudo-terminal. The user's input is passed on unchanged
// (raw mode: ^C is a byte here, and the pseudo-terminal creates the signal), the program's output is shown, and the pseudo-terminal follows
// changes of the window size.
//
//   user's terminal ── stdin ──> master │ slave ── the program's streams
//                   <─ stdout ──        │
import { once } from "node:events";
import { setImmediate as turn } from "node:timers/promises";
import { ReadStream } from "node:tty";
import { invalidArgument } from "../base/errors.ts";
import { native } from "../ports/native.ts";

const [STDIN_FD, STDOUT_FD] = [0, 1];
/** The size if the user's streams aren't terminals. */
const SIZE_DEFAULT = { rows: 24, columns: 80 };
/** More than the kernel buffers of a terminal's output. Anything beyond it comes from a program that is still running in the background. */
const UNREAD_BYTES = 256 * 1024;

export interface TerminalOptions {
  /** Whether the user's input goes to the program. */
  readonly input: boolean;
}

/** Runs `program` with the slave of a pseudo-terminal, and restores the user's terminal afterwards. */
export async function withTerminal<T>({ input }: TerminalOptions, program: (slave: number) => Promise<T>): Promise<T> {
  if (input && native().terminalSize(STDIN_FD) === null) throw invalidArgument("the input device is not a TTY");
  const { master, slave } = native().openTerminal();
  const resize = (): void => {
    const { rows, columns } = native().terminalSize(STDOUT_FD) ?? native().terminalSize(STDIN_FD) ?? SIZE_DEFAULT;
    native().resizeTerminal(master, rows, columns);
  };
  resize();
  const relay = new ReadStream(master);
  let shownBytes = 0;
  relay.on("data", (bytes) => {
    shownBytes += bytes.length;
    if (process.stdout.write(bytes)) return;
    relay.pause();
    process.stdout.once("drain", () => relay.resume());
  });
  const typed = (bytes: Buffer): void => void relay.write(bytes);
  // Shows all of the program's output, however slow this process or the user's terminal is. The slave stays open until then: otherwise Node
  // considers the terminal closed after its first read, and loses the rest (libuv, POLLHUP after a partial read). It doesn't wait for
  // output of programs that remain in the background.
  const showTheRest = async (): Promise<void> => {
    for (const end = shownBytes + UNREAD_BYTES; shownBytes < end && native().terminalHasOutput(master);) {
      if (relay.isPaused()) await once(process.stdout, "drain");
      await turn();
    }
  };
  process.on("SIGWINCH", resize);
  if (input) {
    native().rawTerminal(STDIN_FD, true);
    process.stdin.on("data", typed);
    process.stdin.resume();
  }
  try {
    return await program(slave);
  } finally {
    await showTheRest();
    relay.destroy();
    await native().closeFd(slave);
    process.removeListener("SIGWINCH", resize);
    if (input) {
      native().rawTerminal(STDIN_FD, false);
      process.stdin.removeListener("data", typed);
      process.stdin.pause();
    }
  }
}
