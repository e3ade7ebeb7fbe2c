// Opens TCP connections in the laptop's sandbox. Only Weft's resolver is asked for names, so neither the hosts file nor a search domain
// leads anywhere else.
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { BlockList, connect, isIP, isIPv6, type Socket } from "node:net";
import { onAbort } from "../../base/waiting.ts";
import type { Failure } from "../protocol.ts";

/** Policies drop connections without an answer, but a sleeping service may take 30 s. */
const CONNECT_MS = 35_000;
const NO_SUCH_NAME = ["ENOTFOUND", "ENODATA", "EBADNAME", "EFORMERR"];

export class DialError extends Error {
  readonly failure: Failure;

  constructor(failure: Failure) {
    super(failure);
    this.failure = failure;
  }
}

/** Returns the addresses of a name, in the order in which they are tried. Throws DialError. */
export type Lookup = (name: string) => Promise<string[]>;

export function weftLookup(): Lookup {
  const resolver = new Resolver({ timeout: 1000, tries: 3 });
  return async (name) => {
    const answers = await Promise.allSettled([resolver.resolve4(name), resolver.resolve6(name)]);
    const addresses = answers.flatMap((answer) => (answer.status === "fulfilled" ? answer.value : []));
    if (addresses.length > 0) return addresses;
    const isUnknown = answers.every((answer) => answer.status === "fulfilled" || NO_SUCH_NAME.includes(answer.reason.code));
    throw new DialError(isUnknown ? "no-name" : "no-daemon");
  };
}

/** Returns a lookup that finds a name on the first of these networks that has it. */
export function lookupIn(zones: readonly string[], lookup: Lookup): Lookup {
  return async (name) => {
    for (const zone of zones) {
      try {
        return await lookup(`${name}.${zone}`);
      } catch (error) {
        if (!(error instanceof DialError) || error.failure !== "no-name") throw error;
      }
    }
    throw new DialError("no-name");
  };
}

const familyOf = (address: string): "ipv4" | "ipv6" => (isIPv6(address) ? "ipv6" : "ipv4");

/** Returns a lookup that only knows addresses in these subnets. */
export function lookupWithin(subnets: readonly string[], lookup: Lookup): Lookup {
  const inside = new BlockList();
  for (const [address = "", length] of subnets.map((one) => one.split("/"))) inside.addSubnet(address, Number(length), familyOf(address));
  return async (name) => {
    const addresses = (await lookup(name)).filter((address) => inside.check(address, familyOf(address)));
    if (addresses.length === 0) throw new DialError("no-name");
    return addresses;
  };
}

/** Tries each address of the host until one accepts. Throws DialError, also when `cancelled` aborts. */
export async function dial(lookup: Lookup, host: string, port: number, cancelled?: AbortSignal): Promise<Socket> {
  const waiting = new AbortController();
  const giveUp = (): void => waiting.abort();
  const timer = setTimeout(giveUp, CONNECT_MS);
  const detach = onAbort(cancelled, giveUp);
  try {
    let failure: Failure = "unreachable";
    for (const address of isIP(host) ? [host] : await lookup(host)) {
      if (waiting.signal.aborted) break;
      const socket = connect({ host: address, port, allowHalfOpen: true, noDelay: true }).on("error", () => {});
      try {
        await once(socket, "connect", { signal: waiting.signal });
        return socket;
      } catch (error) {
        socket.destroy();
        if ((error as NodeJS.ErrnoException).code === "ECONNREFUSED") failure = "refused";
      }
    }
    throw new DialError(waiting.signal.aborted ? "timeout" : failure);
  } finally {
    clearTimeout(timer);
    detach();
  }
}
