// Finds the addresses to try for a destination, with Node's options for that. A caller's `lookup` replaces the stack's own.
import { ADDRCONFIG, ALL, type LookupAddress, V4MAPPED } from "node:dns";
import { isIP } from "node:net";
import { type Address, tryParseAddress } from "../net/address.ts";
import type { Destination } from "./arguments.ts";
import { nameNotFound, nodeError } from "./errors.ts";
import { shown } from "./shown.ts";
import type { TcpSocketOptions } from "./types.ts";

/** 0: either. */
function familyOf({ family, localAddress }: Destination): number {
  if (family) return family === 4 || family === "IPv4" ? 4 : 6;
  return isIP(localAddress ?? "");
}

function parseAnswer({ address, family }: LookupAddress, { host, port }: Destination): Address | Error {
  const parsed = typeof address === "string" ? tryParseAddress(address) : null;
  if (parsed === null)
    return nodeError(
      "ERR_INVALID_IP_ADDRESS",
      `lookup gave the invalid address ${shown(address)} for ${host}: return an IP address`,
      TypeError,
    );
  if (family === 4 || family === 6) return parsed;
  const error = nodeError("ERR_INVALID_ADDRESS_FAMILY", `Invalid address family: ${family} ${host}:${port}`, RangeError);
  return Object.assign(error, { host, port });
}

async function askCaller(destination: Destination): Promise<Address[]> {
  const family = familyOf(destination);
  const all = family === 0 && destination.autoSelectFamily !== false;
  const hints = destination.hints || (family === 0 ? ADDRCONFIG : 0);
  const answers = await new Promise<LookupAddress[]>((resolve, reject) => {
    destination.lookup!(destination.host, { family: family || undefined, hints, all }, (error, found, foundFamily) => {
      if (error) reject(error);
      else resolve(Array.isArray(found) ? found : [{ address: found, family: foundFamily! }]);
    });
  });
  const parsed = answers.map((answer) => parseAnswer(answer, destination));
  const addresses = parsed.filter((one): one is Address => !(one instanceof Error));
  if (addresses.length === 0 && parsed.length > 0) throw parsed[0];
  return addresses;
}

async function askStack(destination: Destination, lookup: TcpSocketOptions["lookup"]): Promise<Address[]> {
  const addresses = ((await lookup?.(destination.host)) ?? []).flatMap((text) => tryParseAddress(text) ?? []);
  const family = familyOf(destination);
  const matching = addresses.filter((address) => family === 0 || address.family === family);
  const hints = destination.hints ?? 0;
  const takesIpv4 = family === 6 && (hints & V4MAPPED) !== 0 && (matching.length === 0 || (hints & ALL) !== 0);
  return takesIpv4 ? [...matching, ...addresses.filter((address) => address.family === 4)] : matching;
}

/** Returns at least one address for the destination's name, in the order in which to try them. */
export async function resolve(destination: Destination, lookup: TcpSocketOptions["lookup"]): Promise<Address[]> {
  const addresses = await (destination.lookup ? askCaller(destination) : askStack(destination, lookup));
  if (addresses.length === 0) throw nameNotFound(destination.host);
  return destination.autoSelectFamily === false ? addresses.slice(0, 1) : addresses;
}
