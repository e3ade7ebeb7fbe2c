// Reads and checks the arguments of sockets and servers. The forms and the errors' codes are Node's, because libraries rely on them.
import { ADDRCONFIG, ALL, V4MAPPED } from "node:dns";
import { isIP } from "node:net";
import { invalidArgument } from "../base/errors.ts";
import { checkPort, nodeError } from "./errors.ts";
import { shown } from "./shown.ts";
import type { TcpDialOptions, TcpListenOptions, TcpStreamOptions } from "./types.ts";

const CONNECT_FORMS = 'write connect(5432, "db"), or connect({ host: "db", port: 5432 })';
const FAMILIES: readonly unknown[] = [0, 4, 6, "IPv4", "IPv6"];

const invalid = (code: string, name: string, value: unknown, remedy: string, kind = TypeError): Error =>
  nodeError(code, `invalid ${name} ${shown(value)}: ${remedy}`, kind);

/** Throws if a value is given, and has another type. */
function checkType(name: string, value: unknown, type: "boolean" | "function" | "number" | "string"): void {
  if (value !== undefined && value !== null && typeof value !== type) throw invalid("ERR_INVALID_ARG_TYPE", name, value, `use a ${type}`);
}

/** Throws unless the value is a function. */
export function checkListener(value: unknown): void {
  if (typeof value !== "function") throw invalid("ERR_INVALID_ARG_TYPE", "listener", value, "use a function");
}

/** Throws unless the value is a finite number from `lowest` on. */
export function checkDuration(name: string, value: unknown, lowest: number): void {
  const remedy = `use a number of milliseconds from ${lowest} on`;
  if (typeof value !== "number") throw invalid("ERR_INVALID_ARG_TYPE", name, value, remedy);
  if (!Number.isFinite(value) || value < lowest) throw invalid("ERR_OUT_OF_RANGE", name, value, remedy, RangeError);
}

function checkSignal(signal: unknown): void {
  if (signal === undefined || signal === null || (typeof signal === "object" && "aborted" in signal)) return;
  throw invalid("ERR_INVALID_ARG_TYPE", "signal", signal, "use an AbortSignal");
}

function checkBlockList(blockList: TcpDialOptions["blockList"]): void {
  if (blockList && typeof blockList.check !== "function")
    throw invalid("ERR_INVALID_ARG_TYPE", "blockList", blockList, "use a net.BlockList");
}

function refuseMachineSockets(options: object): void {
  for (const name of ["path", "fd", "handle"]) {
    const value: unknown = Reflect.get(options, name);
    if (!value && value !== 0) continue;
    throw invalid("ERR_INVALID_ARG_VALUE", name, value, "programs only have TCP ports, so pass a port, or use node:net");
  }
}

/** Throws if `new net.Socket()` would, or if a program can't do what the options ask. */
export function checkStreamOptions(options: TcpStreamOptions): void {
  for (const name of ["objectMode", "readableObjectMode", "writableObjectMode"]) {
    const value: unknown = Reflect.get(options, name);
    if (value) throw invalid("ERR_INVALID_ARG_VALUE", name, value, "sockets only carry bytes, so leave it out");
  }
  refuseMachineSockets(options);
  checkSignal(options.signal);
  checkType("keepAliveInitialDelay", options.keepAliveInitialDelay, "number");
  if (options.timeout) checkDuration("timeout", options.timeout, 0);
  const { onread } = options;
  if (!onread || (typeof onread.callback === "function" && (typeof onread.buffer === "function" || onread.buffer?.length > 0))) return;
  throw invalid("ERR_INVALID_ARG_VALUE", "onread", onread, "pass a buffer that isn't empty, and a callback");
}

export interface Destination extends TcpDialOptions {
  readonly host: string;
  readonly port: number;
}

/** Takes `(options, listener)` or `(port, host, listener)`. As for `tls.connect`, options may also follow the port or the host. */
export function connectArguments(args: readonly unknown[]): { options: TcpDialOptions; listener: (() => void) | undefined } {
  const [first, second] = args;
  const last = args.at(-1);
  const listener = typeof last === "function" ? (last as () => void) : undefined;
  if (typeof first === "object" && first !== null) return { options: first, listener };
  if (typeof first === "string" && !(Number(first) >= 0)) throw invalidArgument(`invalid port ${shown(first)}: ${CONNECT_FORMS}`);
  if (typeof second === "number") throw invalidArgument(`invalid host ${second}: ${CONNECT_FORMS}`);
  const more = args.find((one) => typeof one === "object" && one !== null) as TcpDialOptions | undefined;
  const port = typeof first === "function" ? undefined : (first as number);
  return { options: { port, host: typeof second === "string" ? second : undefined, ...more }, listener };
}

/** Throws if `socket.connect()` would, or if a program can't do what the options ask. */
export function destinationOf(options: TcpDialOptions): Destination {
  const { port, host, localAddress, localPort, family, hints, autoSelectFamilyAttemptTimeout: attemptMs } = options;
  refuseMachineSockets(options);
  if (port === undefined) throw nodeError("ERR_MISSING_ARGS", 'The "options" or "port" or "path" argument must be specified', TypeError);
  if (localAddress && isIP(localAddress) === 0) throw invalid("ERR_INVALID_IP_ADDRESS", "localAddress", localAddress, "use an IP address");
  if (localPort) checkType("localPort", localPort, "number");
  if (localPort) checkPort(localPort, 0);
  if (typeof port !== "number" && typeof port !== "string") throw invalid("ERR_INVALID_ARG_TYPE", "port", port, CONNECT_FORMS);
  checkType("host", host, "string");
  checkType("lookup", options.lookup, "function");
  checkType("autoSelectFamily", options.autoSelectFamily, "boolean");
  if (attemptMs !== undefined && attemptMs !== null) checkDuration("autoSelectFamilyAttemptTimeout", attemptMs, 1);
  if (family && !FAMILIES.includes(family)) throw invalid("ERR_INVALID_ARG_VALUE", "family", family, "use 4, 6 or 0");
  if (hints && !options.lookup && (hints & ~(ADDRCONFIG | ALL | V4MAPPED)) !== 0) {
    throw nodeError("ERR_INVALID_ARG_VALUE", `The argument 'hints' is invalid. Received ${hints}: use flags of node:dns`, TypeError);
  }
  checkBlockList(options.blockList);
  return { ...options, host: host || "localhost", port: checkPort(port, 0) };
}

/** Throws if `server.listen()` would, or if a program can't do what the options ask. Returns the port. */
export function checkListenOptions(options: TcpListenOptions): number {
  refuseMachineSockets(options);
  checkSignal(options.signal);
  checkType("host", options.host, "string");
  checkType("keepAliveInitialDelay", options.keepAliveInitialDelay, "number");
  checkType("highWaterMark", options.highWaterMark, "number");
  checkBlockList(options.blockList);
  const port: unknown = "port" in options ? (options.port ?? 0) : undefined;
  if (typeof port === "number" || typeof port === "string") return checkPort(port, 0);
  throw invalid("ERR_INVALID_ARG_VALUE", "port", port, "use a number from 0 to 65535");
}
