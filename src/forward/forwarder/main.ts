// The program in a laptop's sandbox. Its standard input and output are those of ssh, and descriptor 3 leads to `weft ssh-session`.
import { Socket } from "node:net";
import { MARKER } from "../../remote/marker.ts";
import { Wire } from "../wire.ts";
import { runForwarder } from "./forwarder.ts";
import { supervisorAt } from "./supervisor.ts";

async function main(): Promise<void> {
  process.title = "weft-forwarder";
  const stopped = new AbortController();
  for (const signal of ["SIGTERM", "SIGINT", "SIGHUP"] as const) process.on(signal, () => stopped.abort());
  const control = new Socket({ fd: 3 }).on("error", () => {}).once("close", () => stopped.abort());
  // Not process.stdout, whose writes block.
  const [input, output] = [new Socket({ fd: 0, writable: false }), new Socket({ fd: 1, readable: false })];
  const ask = supervisorAt(control);
  const hello = await ask("hello");
  output.write(MARKER);
  await runForwarder(new Wire(input, output), { hello, ask, signal: stopped.signal });
  process.exit(0);
}

void main();
