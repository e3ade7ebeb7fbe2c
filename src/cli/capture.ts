// weft capture: writes frames as pcapng, for tshark and Wireshark. The output is binary, so it isn't written to a terminal.

import { once } from "node:events";
import { type FileHandle, open } from "node:fs/promises";
import type { Writable } from "node:stream";
import type { Command } from "commander";
import { WeftError } from "../base/errors.ts";
import { whyUnwritable } from "../base/file-errors.ts";
import { render } from "../base/phrase.ts";
import { linkedController, onAbort } from "../base/waiting.ts";
import { callersPath, ownerSetter } from "./callers-files.ts";
import { addCommand, integer } from "./command.ts";
import { UsageError } from "./errors.ts";
import type { CliRun, CliSession } from "./session.ts";
import { amount } from "./text.ts";
import { durationMs } from "./values.ts";

interface Flags {
  readonly write?: string;
  readonly snaplen?: number;
  readonly duration?: string;
  readonly sandbox?: boolean;
  readonly network?: boolean;
  readonly decrypt?: boolean;
}

const SNAPLEN_MAX = 262144;
/** How long to wait for the last frames. */
const LAST_FRAMES_MS = 1000;

function target(name: string, flags: Flags) {
  if (flags.sandbox && flags.network) throw new UsageError("use --sandbox or --network, not both");
  if (flags.sandbox) return { sandbox: name };
  if (flags.network) return { network: name };
  return name === "underlay" ? { underlay: true } : { name };
}

/** Adds the path to errors of writing a file. */
async function writing<T>(path: string, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    throw new WeftError("UNAVAILABLE", `cannot write ${path}: ${render(whyUnwritable(error))}`);
  }
}

/**
 * Returns a signal that aborts after `end`, once all frames captured until then have arrived. The daemon's response to a request for
 * counters takes the same path as the frames, and so arrives after them.
 */
function afterLastFrame(session: CliSession, end: AbortSignal): AbortSignal {
  const controller = new AbortController();
  const finish = async (): Promise<void> => {
    try {
      for await (const _ of session.client.stream("diagnostics", "Stats", {}, AbortSignal.timeout(LAST_FRAMES_MS))) break;
    } catch {
      // A daemon that doesn't answer sends no more frames either.
    }
    setImmediate(() => controller.abort());
  };
  if (end.aborted) controller.abort();
  else void onAbort(end, () => void finish());
  return controller.signal;
}

async function capture(session: CliSession, name: string, flags: Flags): Promise<void> {
  const toStdout = flags.write === undefined || flags.write === "-";
  if (toStdout && session.host.stdoutIsTerminal) {
    throw new UsageError(`a capture is binary, and stdout is a terminal: use -w FILE, or pipe it: weft capture ${name} | tshark -r -`);
  }
  const ends = [session.host.interrupted()];
  if (flags.duration !== undefined) ends.push(AbortSignal.timeout(durationMs(flags.duration)));
  const request = { ...target(name, flags), snapLength: flags.snaplen ?? 0, decrypt: flags.decrypt ?? false };
  const stream = session.client.stream("diagnostics", "Capture", request, afterLastFrame(session, linkedController(...ends).signal));

  // The file is created with the first data, so a refused capture doesn't leave a file behind.
  let file: FileHandle | undefined;
  let bytes = 0;
  try {
    for await (const { data } of stream) {
      bytes += data.length;
      if (toStdout) {
        if (session.host.stdout.write(data) === false) await once(session.host.stdout as Writable, "drain");
        continue;
      }
      if (file === undefined) {
        const path = callersPath(flags.write!);
        const setOwner = ownerSetter(path);
        file = await writing(flags.write!, open(path, "w"));
        setOwner(path);
        if (!session.quiet) session.host.stderr.write(`weft: capturing ${name} to ${flags.write}, press ctrl-c to stop\n`);
      }
      await writing(flags.write!, file.appendFile(data));
    }
  } finally {
    await file?.close();
  }
  if (file !== undefined && !session.quiet) session.host.stderr.write(`weft: ${amount(bytes, "B")} written to ${flags.write}\n`);
}

export function register(program: Command, host: CliRun): void {
  addCommand<Flags>(program, host, {
    usage: "capture <target>",
    summary: "Capture the frames of a sandbox, a network or the underlay as pcapng",
    examples: [
      "weft capture -w a.pcapng a                            # frames of sandbox a, until ctrl-c",
      "weft capture prod | tshark -r -                       # frames of network prod",
      "weft capture underlay --duration 5s -w wire.pcapng    # VXLAN and ESP as they are on the wire",
      "weft capture underlay --decrypt -w inner.pcapng       # the frames inside ESP",
    ],
    run: (session, [name], flags) => capture(session, name!, flags),
  })
    .option("-w, --write <file>", "write to this file; - for stdout")
    .option("--snaplen <bytes>", "bytes to capture per frame (default: all)", integer("--snaplen", 1, SNAPLEN_MAX))
    .option("--duration <duration>", "stop after this time")
    .option("--decrypt", "with underlay: capture decrypted frames instead of ESP")
    .option("--sandbox", "the target is a sandbox, even if a network has the same name")
    .option("--network", "the target is a network, even if a sandbox has the same name");
}
