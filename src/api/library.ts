// What programs import from the package weft-cli: the API's services as objects, over the same client that the command line uses. Methods
// and types come from the .proto files, so a new call needs nothing here. library/ has what tests need beyond the plain calls.
import { invalidArgument } from "../base/errors.ts";
import { localSocketPath } from "../config/socket.ts";
import { chosenHost, parseHost } from "../remote/host.ts";
import { ApiClient, type RemoteDaemon } from "./client.ts";
import type { CallOptions, Services } from "./generated/library.ts";
import { type Events, withFollow } from "./library/events.ts";
import { type Faults, withHandles } from "./library/faults.ts";
import { checkRequest, remember } from "./library/fields.ts";
import { type Leases, withAcquire } from "./library/leases.ts";
import { requestTypeOf, SERVICES } from "./proto.ts";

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

function methodsOf(client: ApiClient, service: keyof Services): object {
  const methods = Object.entries(SERVICES[service]).map(([name, { path, responseStream }]) => {
    // The generated types relate names, requests and responses.
    const [method, key] = [name as never, name.replace(/^./, (letter) => letter.toLowerCase())];
    async function call(request = {}, { signal }: CallOptions = {}): Promise<unknown> {
      checkRequest(requestTypeOf(path), request);
      return remember(await client.call(service, method, request as never, { signal }));
    }
    async function* stream(request = {}, { signal }: CallOptions = {}): AsyncGenerator<unknown> {
      checkRequest(requestTypeOf(path), request);
      for await (const response of client.stream(service, method, request as never, signal)) yield remember(response);
    }
    return [key, responseStream ? stream : call];
  });
  return Object.fromEntries(methods);
}

/** Connects to a daemon, and resolves once it has answered. A call after a lost connection connects again. Throws WeftError. */
export async function connect(options: ConnectOptions = {}): Promise<Weft> {
  const client = new ApiClient(daemonOf(options), undefined, "connect({ host })");
  try {
    await client.call("node", "Version", {}, { signal: options.signal });
  } catch (error) {
    client.close();
    throw error;
  }
  const names = Object.keys(SERVICES) as (keyof typeof SERVICES)[];
  const services = Object.fromEntries(names.map((name) => [name, methodsOf(client, name)])) as unknown as Services;
  return {
    ...services,
    fault: withHandles(services.fault, client.closed),
    event: withFollow(services.event, client),
    lease: withAcquire(services.lease, client),
    close: () => client.close(),
  };
}
