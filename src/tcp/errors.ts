// Errors of sockets, with the fields and messages of Node's own, because programs and libraries test those.
import { constants } from "node:os";

export type Errno = keyof typeof constants.errno;

export interface Place {
  readonly address: string;
  readonly port: number;
}

/** Returns an error such as "connect ECONNREFUSED 10.0.0.2:80". */
export function socketError(syscall: string, code: Errno, place?: Place, reason?: string): NodeJS.ErrnoException {
  const where = place === undefined ? "" : ` ${place.address}:${place.port}`;
  const error = new Error(`${syscall} ${code}${where}${reason === undefined ? "" : `: ${reason}`}`);
  return Object.assign(error, { errno: -constants.errno[code], code, syscall }, place);
}

/** Returns an error with one of Node's codes, such as ERR_SOCKET_CLOSED. */
export function nodeError(code: string, message: string, kind: ErrorConstructor = Error): NodeJS.ErrnoException {
  return Object.assign(new kind(message), { code });
}

export function abortError(signal: AbortSignal | undefined): Error {
  return Object.assign(new Error("The operation was aborted", { cause: signal?.reason }), { name: "AbortError", code: "ABORT_ERR" });
}

export function nameNotFound(hostname: string, code: "ENOTFOUND" | "EAI_AGAIN" = "ENOTFOUND", reason?: string): Error {
  const error = new Error(`getaddrinfo ${code} ${hostname}${reason === undefined ? "" : `: ${reason}`}`);
  return Object.assign(error, { code, syscall: "getaddrinfo", hostname });
}

/** Returns the port as a number, because Node also accepts it as text. Throws if it is invalid. */
export function checkPort(port: number | string, lowest: 0 | 1): number {
  const number = typeof port === "string" && port.trim() !== "" ? Number(port) : port;
  if (typeof number === "number" && Number.isInteger(number) && number >= lowest && number <= 65535) return number;
  throw nodeError("ERR_SOCKET_BAD_PORT", `invalid port ${port}: use a number from ${lowest} to 65535`, RangeError);
}
