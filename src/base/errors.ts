// Every refusal of the control plane is a WeftError. It has one of a fixed set of codes, from which the API derives gRPC statuses and the
// CLI derives exit codes, and a message that names the value, the rule and the remedy. Both can be passed to other threads and processes.
import { type Phrase, phraseOf, render } from "./phrase.ts";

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

/** What an error is about, for code that handles it. No code reads an error's message. */
export interface Facts {
  /** The address, subnet or interface name that is taken, or the range that is full. */
  readonly address?: string | undefined;
  /** What has that subnet, in words. */
  readonly overlaps?: string | undefined;
  /** Addresses that this host has published, and that belong to others. `network` is a name. */
  readonly disputed?: readonly { readonly address: string; readonly network: string }[];
  /**
   * "simd": the CPU lacks instructions that the daemon needs (cpu.ts). "call": the daemon is of a version without this call. "version": it
   * is too old for any call.
   */
  readonly missing?: "daemon" | "object" | "simd" | "call" | "version";
}

type Message = string | Phrase;

export class WeftError extends Error {
  readonly code: ErrorCode;
  // Private, so that they stay out of logs.
  readonly #phrase: Phrase;
  readonly #facts: Facts;

  constructor(code: ErrorCode, message: Message, options?: { cause?: unknown; facts?: Facts }) {
    super(render(phraseOf(message)), options);
    this.#phrase = phraseOf(message);
    this.#facts = options?.facts ?? {};
    this.name = "WeftError";
    this.code = code;
  }

  /** The message, for readers who don't use Weft's CLI. */
  get phrase(): Phrase {
    return this.#phrase;
  }

  get facts(): Facts {
    return this.#facts;
  }
}

export const invalidArgument = (message: Message): WeftError => new WeftError("INVALID_ARGUMENT", message);
/** For a name that fits several objects. `candidates`: a name for each that only it has. */
export function ambiguous(name: string, candidates: readonly string[]): WeftError {
  const sorted = [...new Set(candidates)].sort();
  return invalidArgument(`${name} is ambiguous: use ${sorted.slice(0, -1).join(", ")} or ${sorted.at(-1)}`);
}
export const notFound = (message: Message, facts: Facts = {}): WeftError => new WeftError("NOT_FOUND", message, { facts });
export const alreadyExists = (message: Message): WeftError => new WeftError("ALREADY_EXISTS", message);
export const forbidden = (message: Message): WeftError => new WeftError("FORBIDDEN", message);
export const addressInUse = (message: Message, facts: Facts = {}): WeftError => new WeftError("ADDRESS_IN_USE", message, { facts });
export const exhausted = (message: Message, facts: Facts = {}): WeftError => new WeftError("RESOURCE_EXHAUSTED", message, { facts });
export const unavailable = (message: Message, facts: Facts = {}): WeftError => new WeftError("UNAVAILABLE", message, { facts });

/** Expected errors of file systems, by errno name: the code to report, and the remedy. */
export const DISK_ERRORS: Readonly<Record<string, readonly [ErrorCode, string]>> = {
  ENOSPC: ["RESOURCE_EXHAUSTED", "free some space on its file system"],
  EDQUOT: ["RESOURCE_EXHAUSTED", "free some space in its quota"],
  EROFS: ["FORBIDDEN", "its file system is read-only: mount it writable, or remove options such as ProtectSystem= from the service"],
};

const USERS_FILE_ERRORS: typeof DISK_ERRORS = {
  ...DISK_ERRORS,
  EACCES: ["FORBIDDEN", "run this command with sudo"],
  EPERM: ["FORBIDDEN", "run this command with sudo"],
  EROFS: ["FORBIDDEN", "its file system is read-only: mount it writable"],
};

/** The error for a daemon file that can't be written or removed. `error` is Node's. */
export function cannotWriteState(path: string, error: unknown): WeftError {
  const { code = "", message } = error as NodeJS.ErrnoException;
  const [kind, remedy] = DISK_ERRORS[code] ?? ["UNAVAILABLE", "check the daemon's state directory"];
  return new WeftError(kind, `cannot write ${path}: ${message}; ${remedy}`, { cause: error });
}

/** The error for a user's file that the CLI can't write. `error` is Node's. */
export function cannotWrite(path: string, error: unknown): WeftError {
  const { code = "", message } = error as NodeJS.ErrnoException;
  const [kind, remedy] = USERS_FILE_ERRORS[code] ?? ["UNAVAILABLE", "check that file and its folder"];
  return new WeftError(kind, `cannot write ${path}: ${message}; ${remedy}`, { cause: error });
}

/** Reports whether this is a WeftError with that code. */
export const hasCode = (error: unknown, code: ErrorCode): error is WeftError => error instanceof WeftError && error.code === code;

/** Rethrows all errors but NOT_FOUND. */
export function ifFound(error: unknown): void {
  if (!hasCode(error, "NOT_FOUND")) throw error;
}

/** Null: `read` has failed, so the value is unknown. */
export function orNull<T>(read: () => T): T | null {
  try {
    return read();
  } catch {
    return null;
  }
}
