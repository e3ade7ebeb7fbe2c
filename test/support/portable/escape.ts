// Runs escape.mjs with the bundled library.
// @needs bundle engine tcp
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { ROOT } from "../../../src/base/paths.ts";
import { temporaryFolder } from "../folders.ts";
import { TMPDIR } from "./programs.ts";

/** What a client gets from the program's network, and from the machine's ports with HTTP and HTTPS. */
export const CONFINED = ["hello", "ENETUNREACH", "ENETUNREACH"];
/** `fetch` also reads a body that is cut off, and one that it aborts. */
export const FETCHED = [...CONFINED, "TypeError", "AbortError"];

export const REFUSED = ["FORBIDDEN", "FORBIDDEN", "FORBIDDEN"];

interface Outcomes {
  readonly fetch: readonly string[];
  /** The text and the Content-Encoding of a compressed response. */
  readonly decoded: readonly (string | null)[] | null;
  readonly agents: readonly string[];
  /** The connections that have reached the machine. */
  readonly escapes: number;
}

/** `runtime`: a program and its options. */
export async function tryToEscape([program, ...options]: readonly string[]): Promise<Outcomes> {
  const folder = temporaryFolder();
  const argv = [...options, join(ROOT, "test/support/portable/escape.mjs"), join(ROOT, "build/library.cjs")];
  const env = { [TMPDIR]: folder, HOME: folder, DO_NOT_TRACK: "1", DENO_NO_UPDATE_CHECK: "1" };
  return JSON.parse((await promisify(execFile)(program!, argv, { env, timeout: 60_000, killSignal: "SIGKILL" })).stdout);
}
