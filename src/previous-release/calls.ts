// Lets a command line and a daemon work together if one of them is of 0.7.0.
import { WeftError } from "../base/errors.ts";

/** For ListServicesResponse. Without these, the command line of 0.7.0 refuses domains with options. */
export const KNOWN_OPTIONS = { knowsDomainOptions: true, knowsRequestOptions: true } as const;

/** For the `catch` of a call that a daemon of 0.7.0 lacks. Rethrows all other errors. */
export function ifPreviousDaemon(error: unknown): null {
  if (error instanceof WeftError && error.facts.missing === "call") return null;
  throw error;
}
