// Runs docker and Compose. Each gets its own session, so that Ctrl-C or a closed terminal never ends it in the middle of a step.
import { spawn } from "node:child_process";
import { orNull } from "../base/errors.ts";
import { onAbort } from "../base/waiting.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

export interface Outcome {
  /** Null: it couldn't start, or was ended. */
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface ProgramOptions {
  readonly env: Environment;
  readonly cwd?: string;
  readonly input?: string | undefined;
  /** Ends the program. */
  readonly signal?: AbortSignal | undefined;
}

/** `endedBy`: the signal that has ended it. */
function runOnce(
  [program, ...argv]: readonly string[],
  { env, cwd, input, signal }: ProgramOptions,
): Promise<Outcome & { endedBy?: string | null }> {
  return new Promise((done) => {
    const child = spawn(program!, argv, { env, cwd, detached: true });
    let stdout = "";
    let stderr = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      stdout += text;
    });
    child.stderr.setEncoding("utf8").on("data", (text: string) => {
      stderr += text;
    });
    // A program may end without reading it.
    child.stdin.on("error", () => {}).end(input);
    // Compose is a child of docker, so the whole group gets the signal.
    const end = (): void => {
      if (child.pid !== undefined) orNull(() => process.kill(-child.pid!, "SIGTERM"));
    };
    const forget = onAbort(signal, end);
    child.on("error", (error) => done({ code: null, stdout, stderr: error.message }));
    child.on("close", (code, endedBy) => {
      forget();
      done({ code, stdout, stderr, endedBy });
    });
  });
}

export async function runProgram(argv: readonly string[], options: ProgramOptions): Promise<Outcome> {
  const outcome = await runOnce(argv, options);
  // The terminal's signals only reach a child between fork and setsid, so the program hasn't begun.
  const isFromTerminal = outcome.endedBy === "SIGHUP" || outcome.endedBy === "SIGINT";
  return isFromTerminal && !options.signal?.aborted ? await runOnce(argv, options) : outcome;
}
