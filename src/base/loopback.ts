// Servers that only programs on this computer can reach.
import { once } from "node:events";
import type { AddressInfo, Server } from "node:net";
import { unavailable } from "./errors.ts";

export const LOOPBACK_ADDRESSES = ["127.0.0.1", "::1"] as const;
/** Hosts without IPv6 have no ::1. */
const NO_ADDRESS = ["EADDRNOTAVAIL", "EAFNOSUPPORT"];

/**
 * Returns a server for each loopback address of the host, at least one, all on the same port. `port` 0: any free one. `explain` returns the
 * error for a code such as EADDRINUSE, or undefined.
 */
export async function listenOnLoopback<S extends Server>(
  port: number,
  create: () => S,
  explain: (code: string, port: number, address: string) => Error | undefined,
): Promise<{ readonly servers: readonly S[]; readonly port: number }> {
  const servers: S[] = [];
  let bound = port;
  for (const address of LOOPBACK_ADDRESSES) {
    const server = create();
    try {
      await once(server.listen(bound, address), "listening");
    } catch (error) {
      const { code = "", message } = error as NodeJS.ErrnoException;
      if (NO_ADDRESS.includes(code)) continue;
      for (const one of servers) one.close();
      throw explain(code, bound, address) ?? unavailable(`cannot listen on port ${bound} of ${address}: ${message}`);
    }
    servers.push(server);
    bound = (server.address() as AddressInfo).port;
  }
  if (servers.length === 0)
    throw unavailable("this host has neither 127.0.0.1 nor ::1: bring up its loopback interface with `ip link set lo up`");
  return { servers, port: bound };
}
