// Gives TCP ports one owner, as Linux does. macOS and Windows let a program listen on all addresses while another listens on one of them,
// at the same port. The second then gets that address's clients, and neither gets an error.
import { once } from "node:events";
import { connect, createServer, isIPv6, type Server } from "node:net";
import { networkInterfaces } from "node:os";
import { IS_LINUX } from "./name.ts";

/** The machine's own kernel accepts at once. But Windows retries after a refusal, and a firewall may drop the packets. */
const CONNECT_MS = 500;

/** By the address that stands for all. */
const LOOPBACK: ReadonlyMap<string, string> = new Map([
  ["0.0.0.0", "127.0.0.1"],
  ["::", "::1"],
]);

function nicAddresses(): string[] {
  return Object.values(networkInterfaces()).flatMap((all = []) =>
    all.map(({ address, scopeid }) => (scopeid ? `${address}%${scopeid}` : address)),
  );
}

/** Reports whether a server accepts connections there. */
function answers(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    const finish = (isConnected: boolean): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(isConnected);
    };
    // After a busy moment, Node runs timers before it looks at sockets.
    const timer = setTimeout(() => setImmediate(finish, false), CONNECT_MS);
    // A free port can be the source port, too, and the socket is then connected to itself.
    socket.once("connect", () => finish(socket.localPort !== port));
    socket.on("error", () => finish(false));
  });
}

/** Reports whether a server listens on exactly this address. That needs no packets, unless only root may listen there. */
async function isBound(host: string, port: number): Promise<boolean> {
  const server = createServer((client) => client.destroy());
  try {
    await once(server.listen({ host, port, exclusive: true }), "listening");
    server.close();
    return false;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return code === "EADDRINUSE" || (code === "EACCES" && (await answers(host, port)));
  }
}

async function isBusy(address: string, port: number): Promise<boolean> {
  const loopback = LOOPBACK.get(address);
  if (loopback === undefined) {
    // Listening reports an address of another machine.
    const isOwn = address === "localhost" || address.startsWith("127.") || nicAddresses().includes(address);
    return isOwn && (await answers(address, port));
  }
  // This also finds a server that has one socket for both IP versions.
  if (await answers(loopback, port)) return true;
  const others = nicAddresses().filter((one) => one !== loopback && isIPv6(one) === isIPv6(address));
  return (await Promise.all(others.map((one) => isBound(one, port)))).includes(true);
}

/** Call this before listening on the addresses. Reports whether that would share the port with another server, without an error. */
export async function wouldSharePort(addresses: readonly string[], port: number): Promise<boolean> {
  if (IS_LINUX || port === 0) return false;
  return (await Promise.all(addresses.map((address) => isBusy(address, port)))).includes(true);
}

/** Returns the addresses at which a later server could take clients. No server chooses a link-local one, and a Mac has a dozen. */
export function addressesAtRisk(): string[] {
  return IS_LINUX ? [] : nicAddresses().filter((address) => !/^fe80:/i.test(address));
}

/** A port that listens on all addresses would lose the clients of one address to a later server there. So this listens on each, too. */
export class PortGuard {
  readonly #address: string;
  readonly #port: number;
  readonly #create: () => Server;
  /** By address. */
  readonly #servers = new Map<string, Server>();

  /** `address`: where the port listens. */
  constructor(address: string, port: number, create: () => Server) {
    this.#address = address;
    this.#port = port;
    this.#create = create;
  }

  /** Listens on those of the addresses that the port stands for, and on no others. Wait for one call before the next. */
  async follow(addresses: readonly string[]): Promise<void> {
    const wanted = LOOPBACK.has(this.#address) ? addresses.filter((one) => isIPv6(one) === isIPv6(this.#address)) : [];
    for (const [host, server] of this.#servers) {
      if (wanted.includes(host)) continue;
      server.close();
      this.#servers.delete(host);
    }
    for (const host of wanted) if (!this.#servers.has(host)) await this.#listen(host);
  }

  close(): void {
    for (const server of this.#servers.values()) server.close();
    this.#servers.clear();
  }

  async #listen(host: string): Promise<void> {
    const server = this.#create().on("error", () => {});
    try {
      await once(server.listen({ host, port: this.#port, exclusive: true }), "listening");
      this.#servers.set(host, server);
    } catch {
      // macOS lets only root listen on one address at a port below 1024. Other programs of the user can't either.
    }
  }
}
