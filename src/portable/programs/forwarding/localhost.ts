// The machine's own sockets at localhost. That name stands for two addresses, and clients and servers differ in which one they use.
import { once } from "node:events";
import { type AddressInfo, createServer, type Server, Socket } from "node:net";
import { addressInUse, forbidden, unavailable } from "../../../base/errors.ts";
import { wouldSharePort } from "../../../system/busy-ports.ts";
import { pastMocks } from "../../io/past-mocks.ts";

const IPV4 = "127.0.0.1";
const IPV6 = "::1";
export const LOCALHOST: readonly string[] = [IPV4, IPV6];

/** The errors of a machine without ::1. */
const NO_IPV6: readonly unknown[] = ["EADDRNOTAVAIL", "EAFNOSUPPORT"];
/** How many free IPv4 ports may turn out to be in use with IPv6. */
const MOST_CANDIDATES = 20;

export interface LocalServer {
  /** They are tried in order. */
  readonly addresses: readonly string[];
  readonly port: number;
}

export interface LocalPort {
  readonly port: number;
  /** The port is free at once. Its connections stay. */
  close(): void;
}

type Accept = (client: Socket) => void;

async function listenAt(host: string, port: number, accept: Accept): Promise<Server> {
  // Without `exclusive`, the workers of node:cluster would share one port.
  const server = createServer({ allowHalfOpen: true }, accept).listen({ host, port, exclusive: true });
  await once(server, "listening");
  // A client that can't be accepted only concerns that client.
  return server.on("error", () => {});
}

async function listenAtBoth(wanted: number, accept: Accept): Promise<LocalPort> {
  const servers = [await listenAt(IPV4, wanted, accept)];
  const { port } = servers[0]!.address() as AddressInfo;
  const close = (): void => {
    for (const server of servers) server.close();
  };
  try {
    servers.push(await listenAt(IPV6, port, accept));
  } catch (error) {
    if (NO_IPV6.includes((error as NodeJS.ErrnoException).code)) return { port, close };
    close();
    throw error;
  }
  return { port, close };
}

function explain(port: number, { code, message }: Partial<NodeJS.ErrnoException>): Error {
  const what = `cannot listen on port ${port} of localhost`;
  if (code === "EADDRINUSE") return addressInUse(`${what}, because it is in use: choose another, or leave out the port to get a free one`);
  if (code === "EACCES") return forbidden(`${what}, because only root may: choose a port from 1024 on`);
  return unavailable(`${what}: ${message}`);
}

/**
 * Listens on the same port at both addresses, or else a client of localhost could reach somebody else's server. 0 chooses a free port.
 * The clients allow half-open connections. Throws WeftError.
 */
export async function listenLocally(port: number, accept: Accept): Promise<LocalPort> {
  if (await wouldSharePort(LOCALHOST, port)) throw explain(port, { code: "EADDRINUSE" });
  for (let candidates = 1; ; candidates++) {
    try {
      return await listenAtBoth(port, accept);
    } catch (error) {
      const failure = error as NodeJS.ErrnoException;
      if (port !== 0 || failure.code !== "EADDRINUSE" || candidates === MOST_CANDIDATES) throw explain(port, failure);
    }
  }
}

/** Returns a socket that allows half-open connections. Rejects with the first address's error. `signal` only ends the attempt. */
export async function connectLocally({ addresses, port }: LocalServer, signal: AbortSignal): Promise<Socket> {
  let firstError: unknown;
  for (const address of addresses) {
    signal.throwIfAborted();
    const socket = new Socket({ allowHalfOpen: true }).on("error", () => {});
    try {
      pastMocks(() => socket.connect(port, address));
      await once(socket, "connect", { signal });
      return socket;
    } catch (error) {
      socket.destroy();
      firstError ??= error;
    }
  }
  throw firstError;
}
