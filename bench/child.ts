// The programs of a measurement: servers that run until they are told to end, and clients that print JSON.
import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { inNamespace } from "../scripts/lab.ts";
import { ROOT, run, StepError } from "../scripts/steps.mjs";

export const SENDER = join(ROOT, "build/sender/release/weft-sender");
const READY_MS = 5000;

/**
 * Starts a server in a namespace, and waits until it reports that it is listening. `end` closes its stdin, waits for it to end, and returns
 * the rest of its output.
 * @param session detached: in its own session, like daemons. The kernel divides processors between sessions
 */
export async function serve(namespacePath: string, argv: string[], ready: RegExp, session?: { detached: boolean }) {
  const [program = "", ...rest] = inNamespace(namespacePath, argv);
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
    /** For servers that don't read stdin. */
    async end(signal?: NodeJS.Signals) {
      child.stdin.end();
      if (signal) child.kill(signal);
      await closed;
      return output.replace(ready, "");
    },
  };
}

export type Open = ReturnType<typeof open>;

/** Starts a program in a namespace, and exchanges lines with it. */
export function open(namespacePath: string, argv: string[]) {
  const [program = "", ...rest] = inNamespace(namespacePath, argv);
  const child = spawn(program, rest, { stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: child.stdout });
  const closed = new Promise((resolve) => child.on("close", resolve));
  return {
    pid: child.pid as number,
    write: (text: string) => child.stdin.write(text),
    onLine: (take: (line: string) => void) => void lines.on("line", take),
    /** Resolves with the next matching line; null: it didn't arrive in time. */
    line: (wanted: (line: string) => boolean, ms: number) =>
      new Promise((resolve: (line: string | null) => void) => {
        const end = (line: string | null) => {
          clearTimeout(timer);
          lines.off("line", take);
          resolve(line);
        };
        const take = (line: string) => wanted(line) && end(line);
        const timer = setTimeout(end, ms, null);
        lines.on("line", take);
      }),
    /** @param signal for programs that don't end when their standard input does */
    async end(signal?: NodeJS.Signals) {
      child.stdin.end();
      if (signal) child.kill(signal);
      await closed;
    },
  };
}

/** Runs a program that prints JSON. */
export async function ask(namespacePath: string, argv: string[]) {
  const output = await run(inNamespace(namespacePath, argv));
  return JSON.parse(output);
}
