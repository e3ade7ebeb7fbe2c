// Runs a program of a test until it ends, with a time limit.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { exitCodeOf } from "../../../scripts/lab/at-exit.ts";

export interface Outcome {
  /** 128 + n if signal n ended it, as in a shell. */
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface ExecuteOptions {
  readonly input?: string;
  readonly timeoutMs?: number;
  readonly env?: Readonly<Record<string, string>>;
}

export const TIMEOUT_MS = 30_000;

/** Runs a program until it ends. Rejects only if the program can't be started or takes too long. */
export async function execute(argv: readonly string[], { input = "", timeoutMs = TIMEOUT_MS, env }: ExecuteOptions = {}): Promise<Outcome> {
  const [program, ...rest] = argv;
  const child = spawn(program!, rest, { env: { ...process.env, ...env } });
  const stdout: Buffer[] = [];
  const stderr: Buffer[] = [];
  child.stdout.on("data", (chunk: Buffer) => stdout.push(chunk));
  child.stderr.on("data", (chunk: Buffer) => stderr.push(chunk));
  child.stdin.on("error", () => {}); // the program may end without reading everything
  child.stdin.end(input);
  // The option `timeout` of `spawn` wouldn't do: it stops counting when the program exits, although its children may keep the pipes open.
  const deadline = AbortSignal.timeout(Math.ceil(timeoutMs));
  try {
    const [code, signal] = await once(child, "close", { signal: deadline });
    return { code: code ?? exitCodeOf(signal), stdout: Buffer.concat(stdout).toString(), stderr: Buffer.concat(stderr).toString() };
  } catch (error) {
    if (!deadline.aborted) throw error;
    child.kill("SIGKILL");
    throw new Error(`\`${argv.join(" ")}\` did not end within ${timeoutMs} ms\n${Buffer.concat(stderr)}${Buffer.concat(stdout)}`);
  }
}

/** Runs a program that must succeed, and returns its standard output. */
export async function must(argv: readonly string[], options: ExecuteOptions = {}): Promise<string> {
  const outcome = await execute(argv, options);
  if (outcome.code !== 0) throw new Error(`\`${argv.join(" ")}\` ended with ${outcome.code}:\n${outcome.stderr}${outcome.stdout}`);
  return outcome.stdout;
}
