// Lets a server of node:http, node:https, node:http2, node:tls or node:net handle a listener's connections, as if it listened itself.
//
// Node's public way to give a server a connection is the event "connection". The server then knows nothing of its port, so the members
// that depend on the port are replaced on that one object. They also cover a port of the machine, where it may listen as well.
import type { Server as NetServer } from "node:net";
import tls from "node:tls";
import { promisify } from "node:util";
import { acceptHttp2, isHttp2Server } from "./http2.ts";
import { keepBody } from "./request-bodies.ts";
import { type AcceptSettings, hasRoom, type Server } from "./server.ts";
import { acceptTls } from "./tls.ts";

/** Node copies a server's options into these fields. `keepAliveInitialDelay` is in seconds. `_unref` notes an `unref` before `listen`. */
type NodeServer = NetServer & AcceptSettings & { readonly _unref?: boolean };

class Served {
  readonly #server: NodeServer;
  /** Those that listen, or still have connections. */
  readonly #listeners = new Set<Server>();
  readonly #closeOwn: NetServer["close"];
  #isClosing = false;
  #owesClose = false;

  constructor(server: NodeServer) {
    this.#server = server;
    this.#closeOwn = server.close.bind(server);
    this.#replaceState();
    this.#replaceEmit();
    this.#replaceClosing();
  }

  add(listener: Server): void {
    const options = listener.settings();
    const server = this.#server;
    listener.settings = () => this.#settings(options);
    listener.admits = () => hasRoom(this.#count(), server.maxConnections);
    this.#listeners.add(listener);
    if (server._unref) listener.unref();
    listener.on("connection", (socket) => {
      socket.server = server;
      if (server instanceof tls.Server) acceptTls(socket, server);
      else if (isHttp2Server(server)) acceptHttp2(socket, server);
      else server.emit("connection", socket);
    });
    // An HTTP server starts to enforce its time limits with this event.
    listener.on("listening", () => server.emit("listening"));
    listener.on("drop", (ends) => server.emit("drop", ends));
    listener.on("error", (error) => {
      this.#forget(listener);
      const isHandled = listener.listenerCount("error") > 1;
      if (!isHandled || server.listenerCount("error") > 0) server.emit("error", error);
    });
    listener.once("close", () => this.#forget(listener));
    listener.stopped = () => {
      if (!this.#isClosing && this.#open().length === 0) this.#closeOwn();
    };
  }

  /** An option of `listen` only adds to the server's. Nagle's algorithm stays off, because Node's default looks like `noDelay: false`. */
  #settings(options: AcceptSettings): AcceptSettings {
    const server = this.#server;
    const blockLists = [server.blockList, options.blockList];
    return {
      allowHalfOpen: server.allowHalfOpen || options.allowHalfOpen,
      pauseOnConnect: server.pauseOnConnect || options.pauseOnConnect,
      noDelay: options.noDelay,
      keepAlive: server.keepAlive || options.keepAlive,
      keepAliveInitialDelay: options.keepAliveInitialDelay ?? (server.keepAliveInitialDelay ?? 0) * 1000,
      highWaterMark: options.highWaterMark ?? server.highWaterMark,
      blockList: { check: (address, family) => blockLists.some((list) => list?.check(address, family)) },
    };
  }

  #open(): Server[] {
    return [...this.#listeners].filter(({ isOpen }) => isOpen);
  }

  #count(): number {
    return [...this.#listeners].reduce((count, { connectionCount }) => count + connectionCount, 0);
  }

  #forget(listener: Server): void {
    this.#listeners.delete(listener);
    if (this.#owesClose && this.#listeners.size === 0) this.#server.emit("close");
  }

  #replaceState(): void {
    const server = this.#server;
    const listening = (): Server | undefined => [...this.#listeners].find((listener) => listener.listening);
    const address = server.address.bind(server);
    const getConnections = server.getConnections.bind(server);
    server.address = () => address() ?? listening()?.address() ?? null;
    Object.defineProperty(server, "listening", {
      get: () => listening() !== undefined || Reflect.get(Object.getPrototypeOf(server), "listening", server),
      configurable: true,
    });
    server.getConnections = (callback) => {
      const count = this.#count();
      getConnections((error, own) => callback(error, own + count));
      return server;
    };
    for (const name of ["ref", "unref"] as const) {
      const own = server[name].bind(server);
      server[name] = () => {
        for (const listener of this.#listeners) listener[name]();
        return own();
      };
    }
  }

  /** The server's own `close` ends its idle connections and timers. It emits "close" at once, so that is held back. */
  #replaceEmit(): void {
    const server = this.#server;
    const emit: (event: string, ...args: unknown[]) => boolean = server.emit.bind(server);
    server.emit = (event: string, ...args: unknown[]): boolean => {
      keepBody(args[0]);
      if (event !== "close") return emit(event, ...args);
      this.#owesClose = this.#listeners.size > 0;
      return !this.#owesClose && emit(event, ...args);
    };
  }

  #replaceClosing(): void {
    const server = this.#server;
    server.close = (callback) => {
      const open = this.#open();
      if (open.length === 0) return this.#closeOwn(callback);
      if (typeof callback === "function") server.once("close", callback);
      this.#isClosing = true;
      for (const listener of open) listener.close();
      this.#isClosing = false;
      return this.#closeOwn();
    };
    server[Symbol.asyncDispose] = async () => {
      if (server.listening) await promisify(server.close).call(server);
    };
  }
}

const served = new WeakMap<NetServer, Served>();

/** Closing the server closes its listeners, and closing the last listener closes the server. */
export function serve(listener: Server, server: NetServer): void {
  served.getOrInsertComputed(server, () => new Served(server)).add(listener);
}
