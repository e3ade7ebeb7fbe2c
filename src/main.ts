// The entry point of bin/weft: passes the arguments and the process's streams to the CLI, and exits with its code.
import { fstatSync } from "node:fs";
import { Socket } from "node:net";
import { createInterface } from "node:readline";
import { consumeUpTo } from "./base/limited-input.ts";
import { type CliHost, runCli } from "./cli/index.ts";
import { requireDaemon, requireLinuxDaemon } from "./cli/remote.ts";
import { hasAddon, native } from "./ports/native.ts";

// `weft network ls | head -1` closes the pipe early, which isn't a failure.
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (error.code === "EPIPE") process.exit(0);
  process.stderr.write(`weft: cannot write to stdout: ${error.message}\n`);
  process.exit(1);
});

/** Calls `closed` at the end of a pipe or socket at standard input, unless data comes first. */
function watchByReading(closed: () => void): void {
  const { stdin } = process;
  if (!(stdin instanceof Socket) || stdin.isTTY) return;
  stdin.once("end", closed).once("data", () => stdin.off("end", closed).pause());
  stdin.on("error", closed).unref();
}

/** Reports whether another program has the other end. */
function canClose(fd: number): boolean {
  const stream = fstatSync(fd);
  return stream.isFIFO() || stream.isSocket();
}

function loadDaemon() {
  requireLinuxDaemon();
  return import("./daemon/daemon.ts");
}

const host: CliHost = {
  env: process.env,
  stdout: process.stdout,
  stderr: process.stderr,
  stdoutIsTerminal: process.stdout.isTTY === true,
  // The width is 0 if the kernel doesn't know it, for example on a serial console.
  columns: process.stdout.isTTY ? process.stdout.columns || undefined : undefined,
  size: () => (process.stdout.columns && process.stdout.rows ? { columns: process.stdout.columns, rows: process.stdout.rows } : null),
  readLine() {
    const lines = createInterface({ input: process.stdin });
    return new Promise((done) => {
      lines.once("line", (line) => {
        done(line);
        lines.close();
      });
      lines.once("close", () => done(null));
    });
  },
  async readHidden(prompt) {
    if (!process.stdin.isTTY) return null;
    // Without an output, it turns the terminal's echo off and shows nothing itself.
    const lines = createInterface({ input: process.stdin, terminal: true });
    process.stderr.write(prompt);
    const line = await new Promise<string>((done) => lines.once("line", done).once("close", () => done("")));
    lines.close();
    process.stderr.write("\n");
    return line;
  },
  readInput: (bytesMax) => consumeUpTo(process.stdin, bytesMax),
  interrupted() {
    const controller = new AbortController();
    for (const signal of ["SIGINT", "SIGTERM"] as const) process.once(signal, () => controller.abort());
    return controller.signal;
  },
  inputClosed() {
    const controller = new AbortController();
    // Reading consumes the rest of a script that arrives on the same input, but only the addon can watch without it.
    if (!hasAddon()) watchByReading(() => controller.abort());
    else if (canClose(0) && !native().watchInput(0, () => controller.abort())) controller.abort();
    return controller.signal;
  },
  outputClosed() {
    const controller = new AbortController();
    if (hasAddon() && canClose(1)) native().watchInput(1, () => controller.abort());
    return controller.signal;
  },
  async runDaemon(flags) {
    if (flags.portable) {
      requireDaemon();
      const { runPortableDaemon } = await import("./portable/daemon.ts");
      return runPortableDaemon(flags);
    }
    const { runDaemon } = await loadDaemon();
    return runDaemon(flags);
  },
  async runGvproxy(flags, socket) {
    const { runGvproxy } = await loadDaemon();
    return runGvproxy(flags, socket);
  },
  async purgeDaemon(flags, say) {
    const { purgeDaemon } = await loadDaemon();
    return purgeDaemon(flags, say);
  },
  async rollBackDaemon(flags, confirm) {
    if (flags.portable) {
      requireDaemon();
      const { rollBackPortableDaemon } = await import("./portable/daemon.ts");
      return rollBackPortableDaemon(flags, confirm);
    }
    const { rollBackDaemon } = await loadDaemon();
    return rollBackDaemon(flags, confirm);
  },
};

/** Under systemd, a misspelt option is handled like a misspelt setting (src/daemon/start-failures.ts). */
async function runService(argv: string[]): Promise<number> {
  let refusal = "";
  const write = (text: string | Uint8Array): boolean => {
    refusal ||= String(text)
      .split("\n")[0]!
      .replace(/^weft: /, "");
    return process.stderr.write(text);
  };
  const code = await runCli(argv, { ...host, stderr: { write } });
  // A daemon that has begun to start has removed the variable.
  if (code === 0 || !process.env.WEFT_LAST_SETTINGS) return code;
  return await runCli(["daemon"], { ...host, runDaemon: (flags) => host.runDaemon({ ...flags, refusal }) });
}

const argv = process.argv.slice(2);
void (argv[0] === "daemon" && process.env.WEFT_LAST_SETTINGS ? runService(argv) : runCli(argv, host)).then((code) => {
  process.exitCode = code;
});
