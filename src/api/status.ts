// Errors in gRPC. The server sends a WeftError as a status, with the error's code in the trailer `weft-error-code`, and the client turns it
// into the same WeftError. Any other error is a bug: the client gets INTERNAL with an id, and the log has the id with the stack.
// proto/weft/v1/network.proto documents the codes.
import { randomBytes } from "node:crypto";
import { Metadata, type ServiceError, type StatusObject, status } from "@grpc/grpc-js";
import { ERROR_CODES, type ErrorCode, WeftError } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import { phraseOf, render } from "../base/phrase.ts";

const ERROR_CODE_TRAILER = "weft-error-code";
/** The error's facts and phrase, as JSON. Only Weft reads it. */
const VALUES_TRAILER = "weft-error-values-bin";
/** HTTP/2 limits trailers to 64 KiB, and a character takes up to twelve bytes there. A status that is too long would never be sent. */
const DETAILS_MAX = 4000;

const STATUS: Readonly<Record<ErrorCode, status>> = {
  INVALID_ARGUMENT: status.INVALID_ARGUMENT,
  NOT_FOUND: status.NOT_FOUND,
  ALREADY_EXISTS: status.ALREADY_EXISTS,
  FORBIDDEN: status.FAILED_PRECONDITION,
  RESOURCE_EXHAUSTED: status.RESOURCE_EXHAUSTED,
  ADDRESS_IN_USE: status.ALREADY_EXISTS,
  UNAVAILABLE: status.UNAVAILABLE,
  PERMISSION_DENIED: status.PERMISSION_DENIED,
  DATA_LOSS: status.DATA_LOSS,
  INTERNAL: status.INTERNAL,
  ABORTED: status.ABORTED,
};

function asWeftError(error: unknown, method: string, log: Logger): WeftError {
  if (error instanceof WeftError && error.code !== "INTERNAL") return error;
  const id = randomBytes(4).toString("hex");
  log.error({ err: error, request: id, method }, "internal error");
  return new WeftError("INTERNAL", `internal error ${id}: search the daemon's log for this id`);
}

/** Keeps the start, which names the problem, and the end, which has the remedy. */
function shortened(message: string): string {
  if (message.length <= DETAILS_MAX) return message;
  const characters = [...message];
  const [beginning, end] = [characters.slice(0, DETAILS_MAX / 2), characters.slice(-DETAILS_MAX / 2)];
  return `${beginning.join("")} … ${end.join("")}`;
}

/** A phrase is only sent if it has more than the message. */
function valuesOf({ facts, phrase, message }: WeftError): string {
  const isPlain = message.length > DETAILS_MAX || phrase.every((part) => typeof part === "string");
  return JSON.stringify({ facts, ...(!isPlain && { phrase }) });
}

/** Values that can't be read are left out. */
function restored(code: ErrorCode, message: string, values: string): WeftError {
  try {
    const { facts, phrase = message } = JSON.parse(values);
    return new WeftError(code, render(phraseOf(phrase)) === message ? phrase : message, { facts });
  } catch {
    return new WeftError(code, message);
  }
}

export function toStatus(error: unknown, method: string, log: Logger): StatusObject {
  const known = asWeftError(error, method, log);
  const metadata = new Metadata();
  metadata.set(ERROR_CODE_TRAILER, known.code);
  metadata.set(VALUES_TRAILER, Buffer.from(valuesOf(known)));
  return { code: STATUS[known.code], details: shortened(known.message), metadata };
}

/** An error as message fields, for a stream that answers many requests. */
export interface Failure {
  readonly errorCode: string;
  readonly error: string;
  readonly errorValues: string;
}

export function toFailure(error: unknown, method: string, log: Logger): Failure {
  const known = asWeftError(error, method, log);
  return { errorCode: known.code, error: known.message, errorValues: valuesOf(known) };
}

/** Returns the error that the daemon threw; undefined if the message has none. */
export function fromFailure({ errorCode, error, errorValues }: Failure): WeftError | undefined {
  if (errorCode === "") return undefined;
  return restored(ERROR_CODES.find((one) => one === errorCode) ?? "INTERNAL", error, errorValues);
}

/** Returns the error that the daemon threw; undefined if the status comes from gRPC itself. */
export function fromStatus(error: ServiceError): WeftError | undefined {
  const code = error.metadata?.get(ERROR_CODE_TRAILER)[0];
  const known = ERROR_CODES.find((one) => one === code);
  return known === undefined ? undefined : restored(known, error.details, String(error.metadata.get(VALUES_TRAILER)[0] ?? ""));
}
