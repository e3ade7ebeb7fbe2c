// Ports between a program and localhost. They use the program's ordinary sockets, so its names, allowlists and faults apply.
//
//   forward   local client ─> port of localhost ─> program's socket ─> target
//   serve     sandbox ─> program's port ─> machine's socket ─> local server
//
// Both accept a client before they know whether the other side answers, and reset it if not. A TCP health check would take that for
// success, so it asks the local server too (stations/health.ts).
import { once } from "node:events";
import type { Socket } from "node:net";
import { systemTimers } from "../../../base/clock.ts";
import { addressInUse, forbidden } from "../../../base/errors.ts";
import { linkedController, onAbort } from "../../../base/waiting.ts";
import { watchWaiting } from "../../../system/waiting-clients.ts";
import { abortError } from "../../../tcp/errors.ts";
import type { TcpSocket } from "../../../tcp/types.ts";
import type { ForwardOptions, Program, RelayOptions } from "../../library/program.ts";
import { reset, splice } from "../../relay/splice.ts";
import { checkOptions, checkOwnPort, parseLocalServer, parseTarget, type Target } from "./arguments.ts";
import { connectLocally, type LocalServer, listenLocally } from "./localhost.ts";
import { whyStranger } from "./own-user.ts";

type Report = (error: NodeJS.ErrnoException) => void;

/** A client only sees a reset, so somebody has to tell the reason. `what`: the call, for the warning. */
function warnOnce(what: string): Report {
  const seen = new Set<string | undefined>();
  return ({ code, message }) => {
    if (!seen.has(code)) process.emitWarning(`${what} has reset a client: ${message}`, "WeftWarning");
    seen.add(code);
  };
}

function resetOnAbort(client: Socket | TcpSocket, signal: AbortSignal | undefined): void {
  const detach = onAbort(signal, () => reset(client));
  client.once("close", detach);
}

async function passToLocal(client: TcpSocket, server: LocalServer, report: Report): Promise<void> {
  const left = new AbortController();
  client.on("error", () => {}).once("close", () => left.abort());
  try {
    splice(await connectLocally(server, left.signal), client);
  } catch (error) {
    if (left.signal.aborted) return;
    reset(client);
    // An exception of the program's function must be an uncaught one, as in any listener.
    process.nextTick(report, error);
  }
}

export class Forwarding {
  readonly #program: Pick<Program, "connect" | "listen">;
  readonly #closed = new AbortController();
  /** By the program's port. */
  readonly #servers = new Map<number, LocalServer>();

  constructor(program: Pick<Program, "connect" | "listen">) {
    this.#program = program;
  }

  /** As in `Program`. */
  async forward(text: string, options: ForwardOptions = {}): Promise<number> {
    const target = parseTarget(text);
    checkOptions(options, ["port", "allowOtherUsers", "signal", "onError"]);
    const { port = 0, allowOtherUsers = false, signal, onError = warnOnce(`forward("${text}")`) } = options;
    this.#checkOpen(signal);
    const report = (error: Error): void => {
      if (!this.#closed.signal.aborted) process.nextTick(onError, error);
    };
    const local = await listenLocally(port, (client) => {
      void this.#passToTarget(client, target, allowOtherUsers, report);
      resetOnAbort(client, signal);
    });
    this.#atEnd(signal, local.close);
    this.#checkOpen(signal);
    return local.port;
  }

  /** As in `Program`. */
  async serve(wanted: number, given: number | string, options: RelayOptions = {}): Promise<number> {
    checkOwnPort(wanted);
    const server = parseLocalServer(given);
    checkOptions(options, ["signal", "onError"]);
    const { signal, onError = warnOnce(`serve(${wanted}, ${JSON.stringify(given)})`) } = options;
    this.#checkOpen(signal);
    const listener = this.#program.listen({ port: wanted, allowHalfOpen: true }, (client) => {
      void passToLocal(client, server, onError);
      resetOnAbort(client, signal);
    });
    // A listener that is closed at once emits nothing.
    const ending = linkedController(signal, this.#closed.signal);
    try {
      await once(listener, "listening", { signal: ending.signal });
    } catch (error) {
      listener.on("error", () => {}).close();
      this.#checkOpen(signal);
      if ((error as NodeJS.ErrnoException).code !== "EADDRINUSE") throw error;
      throw addressInUse(`the program already listens on port ${wanted}: close that server, or choose another port`);
    } finally {
      ending.abort();
    }
    const port = listener.address()?.port ?? wanted;
    this.#servers.set(port, server);
    this.#atEnd(signal, () => {
      this.#servers.delete(port);
      listener.close();
    });
    this.#checkOpen(signal);
    return port;
  }

  /** Rejects if the program's port leads to a local server that accepts no connection. Reports whether it leads to one. */
  async checkServer(port: number, timeoutMs: number): Promise<boolean> {
    const server = this.#servers.get(port);
    if (server === undefined) return false;
    const late = new AbortController();
    const cancel = systemTimers.after(timeoutMs, () => late.abort());
    try {
      (await connectLocally(server, late.signal)).destroy();
      return true;
    } catch (error) {
      const reason = late.signal.aborted ? `no answer within ${timeoutMs} ms` : (error as Error).message;
      throw new Error(`its local server is down: ${reason}`, { cause: error });
    } finally {
      cancel();
    }
  }

  /** Closes the ports. Their connections end with the program's sockets, so written data can still arrive. */
  close(): void {
    this.#closed.abort();
  }

  async #passToTarget(client: Socket, target: Target, allowOtherUsers: boolean, report: Report): Promise<void> {
    client.on("error", () => {}); // "close" follows
    const { sent, stopWatching } = watchWaiting(client);
    const refusal = allowOtherUsers ? null : await whyStranger(client);
    if (client.destroyed) return;
    if (refusal !== null) report(refusal);
    if (refusal !== null || this.#closed.signal.aborted) return reset(client);
    const inside = this.#program.connect({ ...target, allowHalfOpen: true });
    inside.once("error", report).once("connect", () => inside.off("error", report));
    splice(client, inside.once("connect", stopWatching), sent);
  }

  #atEnd(signal: AbortSignal | undefined, close: () => void): void {
    void onAbort(linkedController(signal, this.#closed.signal).signal, close);
  }

  #checkOpen(signal: AbortSignal | undefined): void {
    if (signal?.aborted) throw abortError(signal);
    if (this.#closed.signal.aborted) throw forbidden("the program is closed: create another with createProgram()");
  }
}
