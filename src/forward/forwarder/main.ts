// The program in a laptop's sandbox. Its standard input and output are those of ssh, and descriptor 3 leads to `weft ssh-session`.
import { Socket } from "node:net";
import { unlessAborted } from "../../base/waiting.ts";
import { EXIT_REFUSED } from "../../remote/exit-codes.ts";
import { MARKER } from "../../remote/marker.ts";
import { END_SIGNAL } from "../protocol.ts";
import { runForwarder } from "./forwarder.ts";
import { supervisorAt } from "./supervisor.ts";

/** Each connection whose receiver doesn't read can hold a window of data. This limit protects the host. */
const MEMORY_BYTES_MAX = 512 * 2 ** 20;
const MEMORY_CHECK_MS = 100;

async function main(): Promise<void> {
  process.title = "weft-forwarder";
  const stopped = new AbortController();
  for (const signal of ["SIGTERM", "SIGINT", "SIGHUP"] as const) process.on(signal, () => stopped.abort());
  process.on(END_SIGNAL, () => {
    process.exitCode = EXIT_REFUSED;
    stopped.abort();
  });
  const control = new Socket({ fd: 3 }).on("error", () => {}).once("close", () => stopped.abort());
  setInterval(() => process.memoryUsage.rss() > MEMORY_BYTES_MAX && stopped.abort(), MEMORY_CHECK_MS);
  // Not process.stdout, whose writes block.
  const [input, output] = [new Socket({ fd: 0, writable: false }), new Socket({ fd: 1, readable: false })];
  const ask = supervisorAt(control);
  const hello = await unlessAborted(ask("hello"), stopped.signal);
  if (hello === null) process.exit();
  output.write(MARKER);
  await runForwarder(input, output, { hello, ask, signal: stopped.signal });
  process.exit();
}

void main();
