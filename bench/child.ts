// The programs of a measurement: servers that run until they are told to end, and clients that print JSON.
import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { inNamespace } from "../scripts/lab/netns.ts";
import { ROOT, run, StepError } from "../scripts/steps.mjs";

export const SENDER = join(ROOT, "build/sender/release/weft-sender");
const READY_MS = 5000;

export interface Server {
  /** Closes its stdin, waits for it to end, and returns the rest of its output. `signal` is for servers that don't read stdin. */
  end(signal?: NodeJS.Signals): Promise<string>;
}

/**
 * Starts a server in a namespace, and waits until it reports that it is listening.
 * @param session detached: in its own session, like daemons. The kernel divides processors between sessions
 */
export async function serve(namespacePath: string, argv: string[], ready: RegExp, session?: { detached: boolean }): Promise<Server> {
  const [program, ...rest] = inNamespace(namespacePath, argv);
  const child = spawn(program, rest, { stdio: ["pipe", "pipe", "pipe"], ...session });
  let output = "";
  let errors = "";
  child.stderr.on("data", (bytes) => {
    errors += bytes;
  });
  const closed = new Promise((resolve) => child.on("close", resolve));
  await new Promise((resolve, reject) => {
    const fail = () => reject(new StepError(`\`${argv.join(" ")}\` does not listen`, output + errors));
    const timer = setTimeout(fail, READY_MS);
    child.on("error", fail);
    child.on("close", fail);
    child.stdout.on("data", (bytes) => {
      output += bytes;
      if (!ready.test(output)) return;
      clearTimeout(timer);
      resolve(undefined);
    });
  }).catch((error) => {
    child.kill("SIGKILL");
    throw error;
  });
  return {
    async end(signal) {
      child.stdin.end();
      if (signal) child.kill(signal);
      await closed;
      return output.replace(ready, "");
    },
  };
}

/** A program with which lines are exchanged. */
export interface Open {
  readonly pid: number;
  write(text: string): void;
  onLine(take: (line: string) => void): void;
  /** Resolves with the next matching line. Null: it didn't arrive in time. */
  line(wanted: (line: string) => boolean, ms: number): Promise<string | null>;
  /** @param signal for programs that don't end when their standard input does */
  end(signal?: NodeJS.Signals): Promise<void>;
}

/** Starts a program in a namespace, and exchanges lines with it. */
export function open(namespacePath: string, argv: string[]): Open {
  const [program, ...rest] = inNamespace(namespacePath, argv);
  const child = spawn(program, rest, { stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: child.stdout });
  const closed = new Promise((resolve) => child.on("close", resolve));
  return {
    pid: child.pid as number,
    write: (text) => child.stdin.write(text),
    onLine: (take) => void lines.on("line", take),
    line: (wanted, ms) =>
      new Promise((resolve) => {
        const end = (line: string | null) => {
          clearTimeout(timer);
          lines.off("line", take);
          resolve(line);
        };
        const take = (line: string) => wanted(line) && end(line);
        const timer = setTimeout(end, ms, null);
        lines.on("line", take);
      }),
    async end(signal) {
      child.stdin.end();
      if (signal) child.kill(signal);
      await closed;
    },
  };
}

/** Runs a program that prints JSON with these fields. */
export async function ask<T>(namespacePath: string, argv: string[]): Promise<T> {
  const output = await run(inNamespace(namespacePath, argv));
  return JSON.parse(output);
}
