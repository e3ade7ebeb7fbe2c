// Reads the arguments of a program's `forward` and `serve`. Each function throws INVALID_ARGUMENT.
import { isIP, isIPv6 } from "node:net";
import { invalidArgument } from "../../../base/errors.ts";
import { addressRange, tryParseAddress } from "../../../net/address.ts";
import { shown } from "../../../tcp/shown.ts";
import type { ForwardOptions } from "../../library/program.ts";
import { LOCALHOST, type LocalServer } from "./localhost.ts";

export interface Target {
  readonly host: string;
  readonly port: number;
}

const HOST_AND_PORT = /^(?:\[(?<ipv6>[^\]]+)\]|(?<host>[\w.-]+)):(?<port>\d+)$/;

const isPort = (port: unknown, lowest: 0 | 1): port is number =>
  typeof port === "number" && Number.isInteger(port) && port >= lowest && port <= 65535;

function tryParseTarget(text: unknown): Target | null {
  const parts = typeof text === "string" ? HOST_AND_PORT.exec(text)?.groups : undefined;
  const port = Number(parts?.port);
  if (parts === undefined || !isPort(port, 1)) return null;
  if (parts.ipv6 !== undefined) return isIPv6(parts.ipv6) ? { host: parts.ipv6, port } : null;
  // "10.0.0.300" isn't a name.
  return /^[\d.]+$/.test(parts.host!) && isIP(parts.host!) === 0 ? null : { host: parts.host!, port };
}

/** Reads "db:5432", "10.0.0.2:5432" or "[fd00::2]:5432". */
export function parseTarget(text: unknown): Target {
  const target = tryParseTarget(text);
  if (target !== null) return target;
  throw invalidArgument(
    `invalid target ${shown(text)}: write a name or an address, and a port from 1 to 65535, as in "db:5432" or "[fd00::2]:5432"`,
  );
}

/** Reads 3000, "localhost:3000", "127.0.0.1:3000" or "[::1]:3000". */
export function parseLocalServer(given: unknown): LocalServer {
  if (Object(given) === given)
    throw invalidArgument(`invalid server ${shown(given)}: pass its port, as in serve(80, 3000), or use listen(80, server)`);
  const target = tryParseTarget(/^\d+$/.test(String(given)) ? `localhost:${given}` : given);
  if (target === null)
    throw invalidArgument(`invalid server ${shown(given)}: write its port from 1 to 65535, as in 3000 or "127.0.0.1:3000"`);
  const { host, port } = target;
  if (host.toLowerCase() === "localhost") return { addresses: LOCALHOST, port };
  const address = tryParseAddress(host);
  if (address !== null && addressRange(address) === "loopback") return { addresses: [host], port };
  throw invalidArgument(`invalid server ${shown(given)}: it must be on this machine, so use localhost or a loopback address`);
}

/** Checks a port to listen on. */
export function checkOwnPort(port: unknown): void {
  if (!isPort(port, 0)) throw invalidArgument(`invalid port ${shown(port)}: use a number from 1 to 65535, or 0 for a free port`);
}

/** `known`: the options that the call has. */
export function checkOptions(options: ForwardOptions, known: readonly (keyof ForwardOptions)[]): void {
  const remedy = `use an object with ${known.join(", ")}`;
  if (typeof options !== "object" || options === null) throw invalidArgument(`invalid options ${shown(options)}: ${remedy}`);
  const unknown = Object.keys(options).find((key) => !known.includes(key as keyof ForwardOptions));
  if (unknown !== undefined) throw invalidArgument(`unknown option ${unknown}: ${remedy}`);
  const { port, allowOtherUsers, signal, onError } = options;
  if (port !== undefined) checkOwnPort(port);
  if (allowOtherUsers !== undefined && typeof allowOtherUsers !== "boolean")
    throw invalidArgument(`invalid allowOtherUsers ${shown(allowOtherUsers)}: use true or false`);
  if (signal !== undefined && typeof signal?.addEventListener !== "function")
    throw invalidArgument(`invalid signal ${shown(signal)}: use the signal of an AbortController`);
  if (onError !== undefined && typeof onError !== "function") throw invalidArgument(`invalid onError ${shown(onError)}: use a function`);
}
