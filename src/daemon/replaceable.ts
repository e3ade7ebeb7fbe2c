// A daemon only takes over from a running one of the previous release or newer. It asks before it stops that one, which then goes on.
import { isSupported } from "../api/version-check.ts";
import { forbidden, WeftError } from "../base/errors.ts";
import { VERSION } from "../config/defaults.ts";
import { PREVIOUS_RELEASE } from "../previous-release/hosts.ts";

const ANSWER_MS = 3000;

/** Returns null if the daemon doesn't answer. */
async function versionAt(socket: string): Promise<string | null> {
  const { ApiClient } = await import("../api/client.ts");
  using client = new ApiClient(socket);
  const signal = AbortSignal.timeout(ANSWER_MS);
  try {
    return (await client.call("node", "Version", {}, { signal })).version;
  } catch (error) {
    if (signal.aborted || error instanceof WeftError) return null;
    throw error;
  }
}

/** Throws FORBIDDEN if the daemon at this socket is too old. One that doesn't answer may be replaced, which repairs it. */
export async function requireReplaceable(socket: string): Promise<void> {
  const version = await versionAt(socket);
  if (version === null || isSupported(version)) return;
  throw forbidden(
    `the running daemon has version ${version}, and ${VERSION} only takes over from ${PREVIOUS_RELEASE} or newer: upgrade to ${PREVIOUS_RELEASE} first, or stop the daemon and reboot`,
  );
}
