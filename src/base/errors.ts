// Every refusal of the control plane is a WeftError. It has one of a fixed set of codes, from which the API derives gRPC statuses and the
// CLI derives exit codes, and a message that names the value, the rule and the remedy. Both can be passed to other threads and processes.

/** Append only: the names travel in RPC trailers (`weft-error-code`). */
export const ERROR_CODES = [
  "INVALID_ARGUMENT", // the request is malformed, contradictory or unknown, and would be refused in any state
  "NOT_FOUND", // the network, sandbox, endpoint or peer doesn't exist
  "ALREADY_EXISTS", // a name or id is in use
  "FORBIDDEN", // the state doesn't allow it: active endpoints, a predefined network, already attached
  "RESOURCE_EXHAUSTED", // pools, addresses, VNIs, ports or table space are used up
  "ADDRESS_IN_USE", // a particular address, VNI, port or subnet is in use
  "UNAVAILABLE", // the daemon can't do it at the moment: it is stopping, or the host lacks something
  "PERMISSION_DENIED", // the daemon isn't root, or can't access /dev/net/tun
  "DATA_LOSS", // the store is damaged
  "INTERNAL", // a bug in Weft
  "ABORTED", // nothing was changed, and the same request will work in a moment
] as const;

export type ErrorCode = (typeof ERROR_CODES)[number];

export class WeftError extends Error {
  readonly code: ErrorCode;

  constructor(code: ErrorCode, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.name = "WeftError";
    this.code = code;
  }
}

export const invalidArgument = (message: string): WeftError => new WeftError("INVALID_ARGUMENT", message);
/** For a name that fits several objects. `candidates`: a name for each that only it has. */
export function ambiguous(name: string, candidates: readonly string[]): WeftError {
  const sorted = [...new Set(candidates)].sort();
  return invalidArgument(`${name} is ambiguous: use ${sorted.slice(0, -1).join(", ")} or ${sorted.at(-1)}`);
}
export const notFound = (message: string): WeftError => new WeftError("NOT_FOUND", message);
export const alreadyExists = (message: string): WeftError => new WeftError("ALREADY_EXISTS", message);
export const forbidden = (message: string): WeftError => new WeftError("FORBIDDEN", message);
export const addressInUse = (message: string): WeftError => new WeftError("ADDRESS_IN_USE", message);
export const exhausted = (message: string): WeftError => new WeftError("RESOURCE_EXHAUSTED", message);
/** How the error begins with which a host refuses what needs a manager. Docker keeps it as the reason why a container didn't start. */
export const NO_MANAGER = "no manager of the cluster can be reached";
export const unavailable = (message: string): WeftError => new WeftError("UNAVAILABLE", message);

/** Expected errors of file systems, by errno name: the code to report, and the remedy. */
export const DISK_ERRORS: Readonly<Record<string, readonly [ErrorCode, string]>> = {
  ENOSPC: ["RESOURCE_EXHAUSTED", "free some space on its file system"],
  EDQUOT: ["RESOURCE_EXHAUSTED", "free some space in its quota"],
  EROFS: ["FORBIDDEN", "its file system is read-only: mount it writable"],
};

/** The error for a daemon file that can't be written or removed. `error` is Node's. */
export function cannotWrite(path: string, error: unknown): WeftError {
  const { code = "", message } = error as NodeJS.ErrnoException;
  const [kind, remedy] = DISK_ERRORS[code] ?? ["UNAVAILABLE", "check the daemon's state directory"];
  return new WeftError(kind, `cannot write ${path}: ${message}; ${remedy}`, { cause: error });
}
