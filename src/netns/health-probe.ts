// Health checks of a service's members: a TCP connection, or an HTTP request, from inside the member's namespace to its own address. So a
// program that only listens on loopback counts as unhealthy, because no client can reach it.
//
// A service with a domain is asked as the door would ask it, because Django and Rails refuse other names, and many programs redirect plain
// requests before they are ready. After a status of 4xx, it is asked by address too, so a new domain can't make members unhealthy.
import { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { nodeClientRequest } from "../base/client-request.ts";
import { bracketed } from "../net/text.ts";
import type { Native } from "../ports/native.ts";
import type { MemberCheck } from "../records/domains.ts";

/** Rejects with the reason if the member is unhealthy. */
export type HealthProbe = (namespacePath: string, address: string, check: MemberCheck) => Promise<void>;

/** Connects from within a namespace. */
export type Connector = Pick<Native, "connectTcp">;

type Headers = Readonly<Record<string, string>>;

const isGood = (status: number): boolean => status >= 200 && status < 400;

/** Resolves when the member has accepted a connection from within its namespace. */
export type Connect = (namespacePath: string, address: string, port: number, withinMs: number) => Promise<Duplex>;

/** The probe of the Linux daemon. */
export function healthProbe(native: Connector): HealthProbe {
  return probeWith(async (namespacePath, address, port, withinMs) => {
    const fd = await native.connectTcp(namespacePath, address, port, withinMs).catch((error: Error) => {
      // Users know the member by its name, not by the path of its namespace.
      throw new Error(error.message.replace(` in ${namespacePath}`, ""), { cause: error });
    });
    return new Socket({ fd });
  });
}

/** Returns a probe that opens its connections with this function. */
export function probeWith(connectTo: Connect): HealthProbe {
  return async (namespacePath, address, check) => {
    const { protocol, port, site, timeoutMs } = check;
    const endMs = performance.now() + timeoutMs;
    const leftMs = (): number => Math.max(Math.ceil(endMs - performance.now()), 1);
    const connect = (withinMs: number): Promise<Duplex> => connectTo(namespacePath, address, port, withinMs);
    const first = await connect(timeoutMs);
    if (protocol === "tcp") return void first.destroy();
    const byAddress = { host: `${bracketed(address)}:${port}` };
    const status = await askHttp(first, check, site ? { host: site.name, "x-forwarded-proto": "https" } : byAddress, leftMs());
    if (isGood(status)) return;
    if (site === undefined) throw new Error(`status ${status}`);
    if (status < 500 && isGood(await askHttp(await connect(leftMs()), check, byAddress, leftMs()))) return;
    throw new Error(`status ${status} for ${site.name}`);
  };
}

/** Returns the status, and closes the socket. */
async function askHttp(plain: Duplex, { path, site, timeoutMs }: MemberCheck, given: Headers, leftMs: number): Promise<number> {
  // Node's module for TLS would delay each start.
  const tls = site?.isTls ? process.getBuiltinModule("node:tls") : undefined;
  const socket = tls?.connect({ socket: plain, servername: site!.name, rejectUnauthorized: false }) ?? plain;
  let timer: NodeJS.Timeout | undefined;
  try {
    return await new Promise((resolve, reject) => {
      timer = setTimeout(() => reject(new Error(`no answer within ${timeoutMs} ms`)), leftMs);
      const headers = { ...given, "user-agent": "weft-health-check", connection: "close" };
      const ClientRequest = nodeClientRequest();
      const call = new ClientRequest({ createConnection: () => socket, path, headers }, ({ statusCode = 0 }) => resolve(statusCode));
      call.on("error", (error) => reject(error.message.includes("SSL routines") ? new Error(NO_TLS) : error));
      call.end();
    });
  } finally {
    clearTimeout(timer);
    socket.destroy();
  }
}

const NO_TLS = "the TLS handshake fails: if the member speaks plain HTTP, remove the option https from the domain";
