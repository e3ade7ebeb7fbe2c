// What programs import from the package weft-cli: the API's services as objects, over the same client that the command line uses. Methods
// and types come from the .proto files, so a new call needs nothing here. library/ has what tests need beyond the plain calls.
import { invalidArgument } from "../base/errors.ts";
import { localSocketPath } from "../config/socket.ts";
import { chosenHost, parseHost } from "../remote/host.ts";
import { ApiClient, type RemoteDaemon } from "./client.ts";
import type { Services } from "./generated/library.ts";
import type { Events } from "./library/events.ts";
import type { Faults } from "./library/faults.ts";
import type { Leases } from "./library/leases.ts";
import { typedApi } from "./library/typed-api.ts";

export { WeftError } from "../base/errors.ts";

/** Without `host` and `socket`, WEFT_HOST and WEFT_SOCKET decide, as for the command line. */
export interface ConnectOptions {
  /** A host that the system's ssh reaches: "db-1", "me@db-1", "ssh://me@db-1:2222". */
  readonly host?: string | undefined;
  /** The path of the daemon's socket; with `host`, on that host. */
  readonly socket?: string | undefined;
  /** Ends the attempt to connect, which otherwise waits for as long as ssh asks the user. */
  readonly signal?: AbortSignal | undefined;
}

export interface Weft extends Services {
  readonly fault: Faults;
  readonly event: Events;
  readonly lease: Leases;
  /** Ends the connection. Until then, one over ssh keeps the process alive. */
  close(): void;
}

function daemonOf(options: ConnectOptions): string | RemoteDaemon {
  const forms = 'write connect(), connect({ host: "db-1" }) or connect({ socket: "/run/weft/weft.sock" })';
  if (typeof options !== "object") throw invalidArgument(`invalid options ${JSON.stringify(options)}: ${forms}`);
  const { host, socket, signal: _, ...others } = options;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) throw invalidArgument(`unknown option ${unknown}: ${forms}`);
  if (socket === "") throw invalidArgument(`invalid socket "": ${forms}`);
  if (host !== undefined) return { host: parseHost(host, "host"), socketPath: socket };
  const chosen = socket === undefined ? chosenHost(undefined, process.env) : null;
  return chosen === null ? localSocketPath(socket, process.env) : { host: chosen };
}

/** Resolves once a daemon has answered that is new enough. A call after a lost connection connects again. Throws WeftError. */
export async function connect(options: ConnectOptions = {}): Promise<Weft> {
  const client = new ApiClient(daemonOf(options), undefined, "connect({ host })");
  try {
    await client.connect({ signal: options.signal });
  } catch (error) {
    client.close();
    throw error;
  }
  return { ...typedApi(client), close: () => client.close() };
}
