// Why Weft didn't start on a host, from the exit code of ssh and from what ssh, the login shell and Weft have printed.
import { type ErrorCode, WeftError } from "../base/errors.ts";
import { VERSION } from "../config/defaults.ts";
import { EXIT_NOT_FOUND, EXIT_REFUSED, EXIT_SSH } from "./exit-codes.ts";
import { loginOf, type SshHost } from "./host.ts";

const CODES = {
  /** ssh didn't reach the host. */
  unreachable: "UNAVAILABLE",
  /** The host refused the key or the password, or ssh refused the host's key. */
  login: "PERMISSION_DENIED",
  /** This computer has no ssh, or the host has no Weft that is new enough. */
  missing: "UNAVAILABLE",
  /** Weft on the host refused this user. */
  refused: "PERMISSION_DENIED",
  /** Weft on the host failed, for example because no daemon runs. */
  failed: "UNAVAILABLE",
  /** The connection broke after the login. */
  lost: "UNAVAILABLE",
} as const satisfies Record<string, ErrorCode>;

export type SshFailure = keyof typeof CODES;

export class SshError extends WeftError {
  readonly reason: SshFailure;

  constructor(reason: SshFailure, message: string) {
    super(CODES[reason], message);
    this.reason = reason;
  }

  /** Whether another attempt would fail too, until somebody changes something. */
  get isFinal(): boolean {
    return this.reason === "login" || this.reason === "missing" || this.reason === "refused";
  }
}

/** The start of a line that Weft has printed, and not ssh or the shell. bin/weft says "weft needs Node ...". */
export const WEFTS_LINE = /^weft(?:: (?!Command not found)| (?=needs ))/m;
const LOGIN_REFUSED = /Permission denied [(]|Host key verification failed|Too many authentication failures/;

/** Returns the last message of Weft, without "weft: ". */
export function lastMessage(text: string): string | undefined {
  const line = text.split(/\r?\n/).findLast((one) => WEFTS_LINE.test(one));
  return line?.replace(/^weft: /, "");
}

/** The error for a host whose Weft lacks a command or an option. Such a host doesn't tell its version. */
export const tooOldError = (host: string): SshError =>
  new SshError("missing", `Weft on ${host} is too old for this program, which has version ${VERSION}: upgrade it there`);

/** The error for an ssh that ended before Weft was ready. `code` null: a signal ended it. `text`: its stderr. */
export function startError(host: SshHost, code: number | null, text: string): SshError {
  const [name, login] = [host.name, loginOf(host)];
  const message = lastMessage(text);
  if (code === EXIT_SSH || code === null)
    return new SshError(LOGIN_REFUSED.test(text) ? "login" : "unreachable", `cannot log in to ${name}: \`ssh ${login}\` must work first`);
  if (code === EXIT_REFUSED) return new SshError("refused", message ?? `${name} has refused this login: ask its administrator`);
  if (message !== undefined)
    return /^unknown (command|option) /.test(message) ? tooOldError(name) : new SshError("failed", `${name}: ${message}`);
  // Weft explains its own calls of sudo, so this one is in a grant's line.
  if (code === 1 && /^sudo(-rs)?: (?!unable to resolve)/m.test(text))
    return new SshError(
      "refused",
      `sudo on ${name} refused to start Weft: whoever made your grant must run \`weft grant\` again to see why`,
    );
  // csh ends with 1.
  if (code === EXIT_NOT_FOUND || text.includes("weft: Command not found"))
    return new SshError(
      "missing",
      `ssh finds no command weft on ${name}, and doesn't see aliases: install Weft there, or add its folder to the PATH that \`ssh ${login} printenv PATH\` shows. If Weft runs in a container there, upgrade its image, which installs the command`,
    );
  return new SshError(
    "missing",
    `Weft didn't start on ${name}, where the login ended with ${code}: \`ssh ${login} weft version\` must work first`,
  );
}

/** The error for an ssh that ended after Weft was ready. */
export const lostError = (host: SshHost): SshError =>
  new SshError("lost", `lost the connection to ${host.name}: check that \`ssh ${loginOf(host)}\` works, and run the command again`);
