// Two namespaces that lead nowhere else: a host, and its whole "internet". Each has the servers of servers.mjs.
import { join } from "node:path";
import type { Background, Host, Lab } from "../hosts.ts";

export const HOST = { 4: "198.18.0.2", 6: "fd18::2" } as const;
/** The outside's addresses on the host's link. */
export const NEIGHBOUR = { 4: "198.18.0.1", 6: "fd18::1" } as const;
export const SERVER = { 4: "203.0.113.7", 6: "2001:db8::7" } as const;

/** Starts the servers. They answer UDP at these addresses, of which the first is IPv4 and the second IPv6. */
export async function startServers(lab: Lab, host: Host, addresses: readonly string[]): Promise<Background> {
  const servers = lab.background(host, [process.execPath, join(import.meta.dirname, "servers.mjs"), ...addresses]);
  await servers.until(/^ready$/m);
  return servers;
}

const CLIENT = `
const [host, port, localAddress] = process.argv.slice(1);
const socket = require("node:net").connect({ host, port, localAddress });
socket.on("error", ({ code }) => console.log(code)).pipe(process.stdout);`;

/** Connects from the namespace, and returns what the server sends, or the code of the error. */
export const fetchFrom = async (host: Host, address: string, port: number, ...source: readonly string[]): Promise<string> =>
  (await host.must([process.execPath, "-e", CLIENT, address, `${port}`, ...source])).trim();

export interface ClosedWorld {
  readonly host: Host;
  readonly outside: Host;
  readonly onHost: Background;
  readonly onOutside: Background;
}

/** `more`: further addresses of the outside. */
export async function closedWorld(lab: Lab, more: readonly string[] = []): Promise<ClosedWorld> {
  const host = await lab.host("h");
  const outside = await lab.host("o");
  await lab.wire([host, "up0", `${HOST[4]}/24`, `${HOST[6]}/64`], [outside, "down0", `${NEIGHBOUR[4]}/24`, `${NEIGHBOUR[6]}/64`]);
  await outside.ip([SERVER[4], SERVER[6], ...more].map((address) => `address add ${address} dev lo`).join("\n"));
  await host.ip(`route add default via ${NEIGHBOUR[4]}\nroute add default via ${NEIGHBOUR[6]}`);
  const [onHost, onOutside] = await Promise.all([
    startServers(lab, host, ["127.0.0.1", "::1"]),
    startServers(lab, outside, [SERVER[4], SERVER[6], NEIGHBOUR[4], NEIGHBOUR[6]]),
  ]);
  return { host, outside, onHost, onOutside };
}
