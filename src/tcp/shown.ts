// How an error names an argument that it refuses. An object can hold secrets, as a server holds its private key, and errors end up in logs.
import { inspect } from "node:util";

/** Returns what follows "invalid port": "70000", "'db'", or for an object or a function only "of type Server". */
export function shown(value: unknown): string {
  if (typeof value === "function") return "of type Function";
  if (typeof value !== "object" || value === null) return inspect(value);
  return `of type ${Object.getPrototypeOf(value)?.constructor?.name || "Object"}`;
}
