// The questions that are only asked in a terminal: whether to edit a file that git tracks, and whether to wait longer for a slow starter.
import { basename } from "node:path";
import { createInterface } from "node:readline";
import { isatty } from "node:tty";
import { printable } from "../../base/text-output.ts";
import { linkedController, onAbort } from "../../base/waiting.ts";
import type { Target } from "../compose/targets.ts";
import type { CliSession } from "../session.ts";
import { roughly } from "../text.ts";

/** Returns the answer in lower case. Null: the input has ended, or the signal has aborted. */
export type Ask = (question: string, signal?: AbortSignal) => Promise<string | null>;

/** With nobody there, the project mustn't stay down for long. */
const ANSWER_MS = 600_000;

/** Null: nobody could answer. */
export function terminalOf({ host, format, quiet }: CliSession): Ask | null {
  if (!host.stdoutIsTerminal || !isatty(0) || format !== "table" || quiet) return null;
  return (question, signal) =>
    new Promise((done) => {
      host.stderr.write(printable(question));
      const lines = createInterface({ input: process.stdin });
      const forget = onAbort(signal, () => {
        host.stderr.write("\n");
        lines.close();
      });
      lines.once("line", (line) => {
        done(line.trim().toLowerCase());
        lines.close();
      });
      lines.once("error", () => lines.close());
      lines.once("close", () => {
        forget();
        done(null);
      });
    });
}

/** `reason`: why an override wouldn't do. Null: Weft knows none. */
export async function mayEditTracked(ask: Ask, { path }: Target, reason: string | null): Promise<boolean> {
  const name = basename(path);
  const why =
    reason === null
      ? `Every start of the project reads it. Otherwise Weft uses the override, and a start with \`-f ${name}\` would then break the project.`
      : `No other file will do, because ${reason}.`;
  return /^y(es)?$/.test(
    (await ask(`Git tracks ${name}, so you would have to commit a change there.\n${why}\nEdit ${name}? [y/N] `)) ?? "",
  );
}

export interface Patience {
  readonly limitMs: number;
  readonly ask: Ask | null;
  /** Ends all waiting. */
  readonly interrupted?: AbortSignal | undefined;
}

/** Runs a step whose signal aborts when its time is up. In a terminal, the step continues while the user decides whether it gets more. */
export async function patiently<T>({ limitMs, ask, interrupted }: Patience, step: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const controller = linkedController(interrupted);
  const beganMs = Date.now();
  let timer: NodeJS.Timeout;
  const timeIsUp = async (): Promise<void> => {
    timer = setTimeout(() => controller.abort(), ANSWER_MS);
    const question = `The project doesn't work yet after ${roughly((Date.now() - beganMs) / 1000)}. Keep waiting? [Y/n] `;
    const answer = ask === null ? null : await ask(question, controller.signal);
    clearTimeout(timer);
    if (answer === null || answer.startsWith("n")) controller.abort();
    else timer = setTimeout(timeIsUp, limitMs);
  };
  timer = setTimeout(timeIsUp, limitMs);
  try {
    return await step(controller.signal);
  } finally {
    clearTimeout(timer);
    controller.abort();
  }
}
