// gvproxy's API: HTTP on sockets and ports of the host. Machines can use the part for ports at the gateway.
//
//   /services/forwarder/expose, unexpose, all    /services/dhcp/leases, /leases    /stats
//   /services/dns/add, all                       /cam
//   /tunnel?ip=&port=   "OK", and from then on the connection leads to this port of a machine
//   /connect            from then on the connection carries the frames of a machine
//
// The last two don't answer in HTTP, so they are recognised before Node's server sees the connection.
import { createServer as createHttpServer, type IncomingMessage, type Server } from "node:http";
import { connect, createServer, type Server as Listener, type Socket } from "node:net";
import { WeftError } from "../base/errors.ts";
import { consumeUpTo } from "../base/limited-input.ts";
import type { Client, Forwards } from "./forwards.ts";
import { badRequest, failed, type GvproxyHost, Refusal } from "./host.ts";
import { join } from "./listener.ts";
import type { MachineNetwork } from "./network.ts";
import type { Zones } from "./zones.ts";

const BODY_MAX_BYTES = 1_000_000;
const HEAD_MAX_BYTES = 16_384;
const HEAD_MS = 10_000;

type Method = (message: IncomingMessage, client: Client) => unknown;

export interface ApiParts {
  readonly forwards: Forwards;
  readonly zones: Zones;
  readonly network: MachineNetwork;
  readonly log: GvproxyHost["log"];
}

export interface ApiOptions {
  /** Machines may only ask about ports. */
  readonly forMachines?: boolean;
  /** What /connect does with the connection. Absent: it isn't available. */
  readonly joined?: (connection: Socket) => Promise<void>;
}

/** The methods by path. Their results are sent as JSON; undefined: an empty answer. */
function methodsOf({ forwards, zones, network }: ApiParts, forMachines: boolean): Readonly<Record<string, Method>> {
  const ports: Readonly<Record<string, Method>> = {
    "/services/forwarder/all": () => forwards.all,
    "/services/forwarder/expose": async (message, client) => forwards.expose(await posted(message), client),
    "/services/forwarder/unexpose": async (message, client) => forwards.unexpose(await posted(message), client),
  };
  if (forMachines) return ports;
  return {
    ...ports,
    "/services/dns/all": () => zones.all,
    "/services/dns/add": async (message) => zones.add(await posted(message)),
    "/services/dhcp/leases": () => network.leases(),
    "/leases": () => network.leases(),
    "/cam": () => network.senders(),
    "/stats": () => network.traffic(),
    "/tunnel": (message) => {
      const { searchParams } = urlOf(message.url);
      if (!searchParams.get("ip")) throw failed("ip is mandatory: use /tunnel?ip=ADDRESS&port=PORT");
      throw failed(`port "${searchParams.get("port") ?? ""}" is invalid: use a number from 1 to 65535`);
    },
  };
}

const urlOf = (target = "/"): URL => new URL(target, "http://gvproxy");

export class GvproxyApi {
  readonly #http: Server;
  readonly #listener: Listener;
  readonly #connections = new Set<Socket>();

  constructor(parts: ApiParts, { forMachines = false, joined }: ApiOptions = {}) {
    const methods = methodsOf(parts, forMachines);
    this.#http = createHttpServer(async (message, response) => {
      const say = (status: number, text: string): void => {
        response.writeHead(status, { "Content-Type": "text/plain; charset=utf-8", "X-Content-Type-Options": "nosniff" });
        response.end(text);
      };
      const { pathname } = urlOf(message.url);
      const method = Object.hasOwn(methods, pathname) ? methods[pathname] : undefined;
      if (method === undefined) return say(404, "404 page not found\n");
      try {
        const result = await method(message, { machine: forMachines ? (message.socket.remoteAddress ?? "") : null });
        say(200, result === undefined ? "" : `${JSON.stringify(result)}\n`);
      } catch (error) {
        if (!(error instanceof Refusal || error instanceof WeftError)) parts.log.error({ err: error, path: pathname }, "a request failed");
        say(error instanceof Refusal ? error.status : 500, `${(error as Error).message}\n`);
      }
    });
    this.#listener = createServer((connection) => {
      this.#connections.add(connection);
      connection.on("close", () => this.#connections.delete(connection));
      connection.on("error", () => {}); // it is closed
      if (forMachines) this.#http.emit("connection", connection);
      else this.#recognise(connection, joined);
    });
  }

  /** Returns the port, if it has one. */
  async listen(place: { readonly path: string } | { readonly host: string; readonly port: number }): Promise<number> {
    const shown = "path" in place ? place.path : `${place.host}:${place.port}`;
    await new Promise<void>((resolve, reject) => {
      this.#listener.once("error", ({ message }) => reject(failed(`cannot listen at ${shown}: ${message}`)));
      this.#listener.listen(place, resolve);
    });
    const address = this.#listener.address();
    return typeof address === "object" && address !== null ? address.port : 0;
  }

  async close(): Promise<void> {
    const closed = new Promise((done) => this.#listener.close(done));
    for (const one of this.#connections) one.destroy();
    await closed;
  }

  /** Reads the head of the first request. */
  #recognise(connection: Socket, joined: ApiOptions["joined"]): void {
    let head = Buffer.alloc(0);
    connection.setTimeout(HEAD_MS, () => connection.destroy());
    const read = (chunk: Buffer): void => {
      head = Buffer.concat([head, chunk]);
      const end = head.indexOf("\r\n\r\n") + 4;
      if (end < 4 && head.length <= HEAD_MAX_BYTES) return;
      connection.off("data", read);
      connection.pause();
      connection.setTimeout(0);
      const { pathname, searchParams } = urlOf(/^\S+ (\/\S*) /.exec(head.toString("latin1"))?.[1]);
      const [ip, port] = [searchParams.get("ip"), Number(searchParams.get("port"))];
      const isTunnel = pathname === "/tunnel" && ip && port > 0 && port <= 65535;
      const isMachine = pathname === "/connect" && joined !== undefined;
      connection.unshift(isTunnel || isMachine ? head.subarray(end) : head);
      if (isTunnel) {
        connection.write("OK");
        join(connection, connect({ host: ip, port, allowHalfOpen: true }));
      } else if (isMachine) void joined(connection);
      else {
        this.#http.emit("connection", connection);
        connection.resume();
      }
    };
    connection.on("data", read);
  }
}

async function posted(message: IncomingMessage): Promise<unknown> {
  if (message.method !== "POST") throw badRequest("post only");
  const bytes = await consumeUpTo(message, BODY_MAX_BYTES);
  if (bytes === null) throw badRequest(`the request has more than ${BODY_MAX_BYTES} bytes`);
  try {
    return JSON.parse(bytes.toString());
  } catch (error) {
    throw badRequest(`the request isn't JSON: ${(error as Error).message}`);
  }
}
