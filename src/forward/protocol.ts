// What the three processes of `weft forward` tell each other.
//
//   laptop ════ ssh (wire.ts) ════ forwarder ── a socket pair ── weft ssh-session
//   ports, proxy                   in the laptop's sandbox,      root: creates the sandbox, calls the daemon,
//                                  without privileges            and never parses the laptop's bytes
//
// Laptops and hosts are upgraded separately, so add fields and messages, and ignore unknown ones.
import type { Readable, Writable } from "node:stream";

export const SESSION_COMMAND = "ssh-session";

/** Makes the forwarder reset its connections, and exit with the code that keeps the laptop from logging in again. */
export const END_SIGNAL = "SIGUSR2";

/** Both ends send something at least this often. */
export const PING_MS = 1000;
/** After this much silence, either end gives the session up. */
export const GONE_MS = 60_000;

/** Makes `weft ssh-session` wait for what it lacks. It names that on stderr, in lines that start with `WAITING`. */
export const WAIT_OPTION = "--wait";
export const WAITING = "weft is waiting: ";

export type Failure = "no-name" | "address" | "refused" | "timeout" | "unreachable" | "no-daemon" | "too-many" | "not-granted";

/** A service or a sandbox on the network. See NetworkName in network.proto. */
export interface Name {
  readonly name: string;
  readonly aliases: readonly string[];
  readonly isService: boolean;
  readonly memberOf: string;
  readonly ports: readonly number[];
  readonly httpPort: number;
  /** "shop/web". Absent or empty: none. */
  readonly composeService?: string;
  /** The other host that it is on. Absent or empty: none. */
  readonly host?: string;
}

/** A name in lower case, with a range of TCP ports. */
export interface PortsOf {
  readonly name: string;
  readonly first: number;
  readonly last: number;
}

/** "web.shop" -> "web" */
export const withoutNetwork = (name: string, network: string): string =>
  name.toLowerCase().endsWith(`.${network.toLowerCase()}`) ? name.slice(0, -network.length - 1) : name;

/** What a host knows about the name after --serve. */
export interface ServingFacts {
  /** Whether the laptop is a member of a service. Otherwise it only gets the connections that arrive in the host's containers. */
  readonly isMember: boolean;
  /** The TCP ports that the user may mean. */
  readonly ports: readonly number[];
  /** The ports of the host that lead to it. */
  readonly published: readonly { readonly hostPort: number; readonly count: number }[];
}

/** The facts of a session. */
export interface Hello {
  /** The name that policies know the laptop by. */
  readonly user: string;
  readonly sandbox: string;
  /** The network's name for the user, who may know it by its name in Docker. */
  readonly network: string;
  /** Its name for Weft's resolver. */
  readonly zone: string;
  /** The project's other networks, which the session is on too. */
  readonly otherZones?: readonly string[];
  readonly names: readonly Name[];
  /** The service that the laptop may serve. Null: none. */
  readonly service: string | null;
  /** Only with `service`. */
  readonly serving?: ServingFacts;
  /** Why it can't serve now. Null: it can. */
  readonly servedByOther: string | null;
  /** Why the laptop would miss some of the service's clients. Only with `service`. */
  readonly warnings?: readonly string[];
  /** Whether it may connect to addresses, and not only to names. */
  readonly takesAddresses: boolean;
  /** All that its grant lets it connect to. Absent: the whole network. */
  readonly targets?: readonly PortsOf[];
  /** With `targets`: the network's subnets. A grant only reaches addresses in them, whatever a lookup returns. */
  readonly subnets?: readonly string[];
  /** With `takesAddresses`: the prefixes that it can reach. */
  readonly reachable?: readonly string[];
  /** The host knows `WAIT_OPTION`. Laptops refuse a host that doesn't say so. */
  readonly canWait: true;
}

export type FromLaptop =
  | { readonly type: "ping" | "names" | "pause" }
  | { readonly type: "serve"; readonly ports: readonly number[] }
  /** Opens the channel `id` for a TCP connection. Its data may follow at once. */
  | { readonly type: "connect"; readonly id: number; readonly name: string; readonly port: number }
  /** Opens the channel `id` for the connection of a call. */
  | { readonly type: "take"; readonly id: number; readonly call: number };

export type ToLaptop =
  | ({ readonly type: "hello" } & Hello)
  | { readonly type: "ping" | "serving" }
  | { readonly type: "names"; readonly names: readonly Name[] }
  /** While the laptop serves: which clients don't reach it. It replaces the previous list. */
  | { readonly type: "missed"; readonly notes: readonly string[] }
  /** `reason` null: the laptop has asked for it. */
  | { readonly type: "paused"; readonly reason: string | null }
  /** A connection to the service waits. */
  | { readonly type: "call"; readonly call: number; readonly port: number }
  /** The answer to "connect". After a failure, the channel is reset. */
  | { readonly type: "connected"; readonly id: number; readonly failure: Failure | null };

/** All that the forwarder can ask of root's process. Each gets one answer, in order. "active" is followed by the served ports. */
export const REQUESTS = ["hello", "names", "active", "drain", "missed"] as const;
export type Request = (typeof REQUESTS)[number];

export interface Answers {
  readonly hello: Hello;
  readonly names: readonly Name[];
  /** Why it failed. Null: it is done. */
  readonly active: string | null;
  readonly drain: string | null;
  readonly missed: readonly string[];
}

export const SERVED_PORTS_MAX = 64;
export const isPort = (port: number): boolean => Number.isInteger(port) && port >= 1 && port <= 65_535;

/** What the forwarder sends first on a connection from root's process, once the laptop has taken it (host/handover.ts). */
export const TAKEN = "+";

/** For the socket pair. Writes a value as a line of JSON, unless the stream has ended. */
export function sendLine(stream: Writable, value: unknown): void {
  if (stream.writable) stream.write(`${JSON.stringify(value)}\n`);
}

/** Passes on the value of each line. Destroys the stream if a line is longer than `maxLength`, isn't JSON, or makes `take` throw. */
export function readLines<T>(stream: Readable, maxLength: number, take: (value: T) => void): void {
  let rest = "";
  stream.setEncoding("utf8").on("data", (text: string) => {
    const lines = `${rest}${text}`.split("\n");
    rest = lines.pop()!;
    try {
      if ([rest, ...lines].some(({ length }) => length > maxLength)) throw new Error(`a line has more than ${maxLength} characters`);
      for (const line of lines) take(JSON.parse(line) as T);
    } catch (error) {
      stream.destroy(error as Error);
    }
  });
}
