// A Unix socket of the host whose connections lead into the machine. Connections wait until the other end is ready.
import { existsSync, lstatSync, unlinkSync } from "node:fs";
import { createServer, type Server, type Socket } from "node:net";
import { answers } from "../base/json-server.ts";
import { failed } from "./host.ts";

/** Only this user may connect, as with gvproxy. */
const UMASK = 0o177;

export class Listener {
  readonly #server: Server;
  readonly #connections = new Set<Socket>();

  /** Replaces a leftover socket, but nothing else. `dial` connects to the other end. */
  static async open(path: string, dial: () => Promise<Socket>): Promise<Listener> {
    const found = lstatSync(path, { throwIfNoEntry: false });
    if (found !== undefined && !found.isSocket()) throw failed(`${path} exists and isn't a socket: remove it, or choose another path`);
    if (found !== undefined) unlinkSync(path);
    const listener = new Listener(dial);
    await new Promise<void>((resolve, reject) => {
      listener.#server.once("error", (error) => reject(failed(`cannot listen at ${path}: ${error.message}`)));
      const before = process.umask(UMASK);
      listener.#server.listen(path, resolve); // binds at once
      process.umask(before);
    });
    return listener;
  }

  private constructor(dial: () => Promise<Socket>) {
    this.#server = createServer({ allowHalfOpen: true }, (client) => {
      this.#connections.add(client);
      client.on("close", () => this.#connections.delete(client));
      client.on("error", () => {}); // it is closed
      dial().then(
        (other) => join(client, other),
        () => client.destroy(),
      );
    });
  }

  /** Removes the socket, and ends its connections. */
  async close(): Promise<void> {
    const closed = new Promise((done) => this.#server.close(done));
    for (const one of this.#connections) one.destroy();
    await closed;
  }
}

/** Passes on what both sides send. Each direction ends separately, and an error ends both. */
export function join(one: Socket, other: Socket): void {
  for (const [from, to] of [
    [one, other],
    [other, one],
  ] as const) {
    from.on("error", () => to.destroy());
    from.on("close", () => to.destroySoon());
    from.pipe(to);
  }
}

/** Throws if something exists at a socket's path. What a killed program left behind is removed: a dead socket, or a link to one. */
export async function requireFree(path: string): Promise<void> {
  const found = lstatSync(path, { throwIfNoEntry: false });
  if (found === undefined) return;
  const isLeft = found.isSymbolicLink() ? !existsSync(path) : found.isSocket() && !(await answers(path));
  if (!isLeft) throw failed(`"${path}" already exists: stop the program that uses it, or remove it`);
  unlinkSync(path);
}
