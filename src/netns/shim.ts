// Starts weft-shim (native/src/programs/shim), a small process that runs a program in a sandbox and survives whatever started it. It
// reports on a pipe whether the program has started.
import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync } from "node:fs";
import { dirname } from "node:path";
import type { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { unavailable } from "../base/errors.ts";
import { SHIM_PATH } from "../base/paths.ts";
import { race } from "../base/waiting.ts";
import type { ProcessOptions } from "./process.ts";

export interface ShimOrder
  extends Pick<ProcessOptions, "namespacePath" | "argv" | "hostname" | "domainname" | "files" | "user" | "hidden"> {
  /** The program's whole environment. */
  readonly env: NodeJS.ProcessEnv;
  /** Absent: this process's working directory. */
  readonly cwd?: string;
  /** A command that runs the shim, such as one of scope.ts. If that fails, the shim is started without it. */
  readonly wrapper?: readonly string[] | null;
  /** "open": a pipe that stays empty. */
  readonly input: "null" | "open" | "terminal";
  /** Null: neither the output nor the exit code is stored. */
  readonly output: { readonly logPath: string; readonly logBytes: number; readonly exitPath: string } | null;
}

export interface Detached {
  /** The program's process id. */
  readonly pid: number;
  readonly shimPid: number;
}

/** `errno`: the error of execve(2). `reason`: what failed before that. */
export type ShimFailure = { readonly errno: string } | { readonly reason: string };

export async function startShim(order: ShimOrder): Promise<Detached | ShimFailure> {
  const { namespacePath, hostname = "", domainname = "", files = [], user, hidden = [""], input } = order;
  const { logPath = "", logBytes = 0, exitPath = "" } = order.output ?? {};
  if (logPath !== "") mkdirSync(dirname(logPath), { recursive: true, mode: 0o700 });
  const words = [namespacePath, hostname, domainname, logPath, String(logBytes), exitPath, input];
  words.push(user === undefined ? "" : `${user.uid}:${user.gid}`, hidden[0]!, ...files.map(({ source, target }) => `${source}:${target}`));
  const shim = start([...(order.wrapper ?? []), SHIM_PATH, ...words, "--", ...order.argv], order);
  if (shim === null) return { errno: "E2BIG" };
  const failed = new Promise<never>((_, reject) =>
    shim.once("error", (error) => reject(unavailable(`${SHIM_PATH} can't be run (${error.message}): build it with \`npm run build\``))),
  );
  const report = await race([text(shim.stdio[3] as Readable), failed]);
  shim.unref();
  if (report === "" && order.wrapper) return await startShim({ ...order, wrapper: null });
  const [, pid] = /^pid (\d+)\n/.exec(report) ?? [];
  if (pid !== undefined) return { pid: Number(pid), shimPid: shim.pid! };
  const [, errno] = /^failed execve (\w+)\n/.exec(report) ?? [];
  return errno === undefined ? { reason: /^failed (.*)\n/.exec(report)?.[1] ?? "weft-shim ended without a report" } : { errno };
}

/** Returns null if the arguments and variables are too long for the kernel. They would be for the program as well. */
function start([program = SHIM_PATH, ...argv]: readonly string[], { env, cwd }: ShimOrder): ChildProcess | null {
  try {
    return spawn(program, argv, { detached: true, stdio: ["ignore", "ignore", "ignore", "pipe"], env, cwd });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "E2BIG") throw error;
    return null;
  }
}
