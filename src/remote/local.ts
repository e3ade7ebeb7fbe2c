// Starts `weft WORDS...` on this host as ssh.ts does on another, for commands that work the same with both.
import { spawn } from "node:child_process";
import { join } from "node:path";
import { ROOT } from "../base/paths.ts";
import { lastMessage, SshError } from "./errors.ts";
import { EXIT_REFUSED } from "./exit-codes.ts";
import { type RemoteWeft, type SshOptions, whenReady } from "./ssh.ts";

/** Resolves when the command has printed the marker. Throws SshError. */
export function openLocalWeft(words: readonly string[], options: SshOptions): Promise<RemoteWeft> {
  // With this variable, bin/weft wouldn't look for a daemon without root.
  const { WEFT_ROOTLESS: _, ...env } = options.env ?? process.env;
  const child = spawn(join(ROOT, "bin", "weft"), words, { env });
  child.stdin.on("error", () => {});
  return whenReady(child, options, (code, text) => {
    const message = lastMessage(text) ?? `\`weft ${words.join(" ")}\` ended with ${code}`;
    return new SshError(code === EXIT_REFUSED ? "refused" : "failed", message);
  });
}
