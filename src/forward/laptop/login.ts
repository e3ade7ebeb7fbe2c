// One login: starts `weft ssh-session` on the host, and says why that has failed.
import { closeSync, openSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { race } from "../../base/waiting.ts";
import { SshError, tooOldError } from "../../remote/errors.ts";
import { EXIT_REFUSED } from "../../remote/exit-codes.ts";
import type { SshHost } from "../../remote/host.ts";
import { openLocalWeft } from "../../remote/local.ts";
import { openWeft, type RemoteWeft, type SshOptions } from "../../remote/ssh.ts";
import { requestWords, type SessionRequest } from "../grant.ts";
import { type Hello, WAIT_OPTION, WAITING } from "../protocol.ts";
import { LaptopSession } from "./session.ts";

/** How long the host's process may take to remove the sandbox, and to say why it has ended. */
const END_MS = 3000;
/** ssh must not give up on a silent host before the session does. */
const SETTINGS = ["ServerAliveCountMax=4"];
/** A connection that other sessions share may be the one that is lost. */
const AGAIN_SETTINGS = ["ConnectTimeout=10", "ControlPath=none"];

export interface Attempt {
  /** After the first, the host waits for its daemon, the network and the service, instead of failing. */
  readonly isFirst: boolean;
  /** Whether it asks for the service of --serve, if there is one. */
  readonly isWhole: boolean;
  /** Ends the attempt. */
  readonly signal: AbortSignal;
  /** Gets what the host is waiting for. */
  onWaiting(reason: string): void;
}

/** `onError` gets what the host prints on stderr after the login. Throws SshError, whose message is one line unless `isFirst`. */
export type Login = (attempt: Attempt, onError: (text: string) => void) => Promise<RemoteWeft>;

export interface LoginOptions {
  /** Null: this computer. */
  readonly remote: SshHost | null;
  readonly ssh: SshOptions;
  /** The words before the command, such as --socket. */
  readonly words: readonly string[];
  readonly request: SessionRequest;
  /** Gets what ssh prints during the first login. */
  print(text: string | Uint8Array): void;
}

/** Without a terminal or a dialog, ssh would send empty passwords, which servers count as guesses. */
function canPrompt(env: NonNullable<SshOptions["env"]>): boolean {
  if (process.platform === "win32" || env.SSH_ASKPASS || env.DISPLAY || env.WAYLAND_DISPLAY) return true;
  try {
    closeSync(openSync("/dev/tty", "r"));
    return true;
  } catch {
    return false;
  }
}

/** Returns one line about a later login. `printed`: what ssh has printed, where a banner may come before the reason. */
function reasonOf({ reason, message }: SshError, printed: string, host: string): string {
  const last = printed.trim().split("\n").at(-1)!.replace(/\.$/, "");
  if (last === "" || (reason !== "login" && reason !== "unreachable")) return message;
  if (reason === "unreachable") return last;
  return printed.includes("Host key verification failed")
    ? `${host} has an unknown host key, so it may be another machine: ${message}`
    : `${last}: if your key or ssh agent is locked, unlock it`;
}

/** Returns the logins of one command. */
export function loginWith({ remote, ssh, words, request, print }: LoginOptions): Login {
  const again = [...AGAIN_SETTINGS, ...(canPrompt(ssh.env ?? process.env) ? [] : ["BatchMode=yes"])];
  return async ({ isFirst, isWhole, signal, onWaiting }, onError) => {
    let [isReady, printed] = [false, ""];
    const note = (line: string): void => {
      if (line.startsWith(WAITING)) onWaiting(line.slice(WAITING.length));
      else if (line !== "") printed += `${line}\n`;
    };
    const onStderr = (text: string | Uint8Array): void => {
      if (isReady) onError(String(text));
      else if (isFirst) print(text);
      else for (const line of String(text).split(/\r?\n/)) note(line);
    };
    const all = [...words, ...requestWords(isWhole ? request : { ...request, service: null }), ...(isFirst ? [] : [WAIT_OPTION])];
    const options = { ...ssh, signal, onStderr, settings: [...SETTINGS, ...(isFirst ? [] : again)] };
    try {
      const weft = await (remote === null ? openLocalWeft(all, options) : openWeft(remote, all, options));
      isReady = true;
      return weft;
    } catch (error) {
      throw error instanceof SshError && remote !== null ? new SshError(error.reason, reasonOf(error, printed, remote.name)) : error;
    }
  };
}

export interface Opened {
  readonly session: LaptopSession;
  readonly hello: Hello;
  /** Resolves after the session and ssh have ended: with the host's reason if it has ended the session for good. */
  readonly over: Promise<string | null>;
}

/** Logs in, and waits for the host's first message. Throws SshError. */
export async function openSession(host: string, login: Login, attempt: Attempt, onTick: () => void): Promise<Opened> {
  let errors = "";
  const { child, ended, release } = await login(attempt, (text) => {
    errors = `${errors}${text}`.slice(-4096);
  });
  const lastError = (): string | undefined => /^weft: (.*)$/m.exec(errors)?.[1];
  const session = new LaptopSession(child.stdout, child.stdin, onTick);
  const closed = new Promise<void>((done) => session.once("close", done));
  const over = closed.then(async () => {
    child.stdin.end();
    const late = new AbortController();
    const code = await race([ended, pause(END_MS, undefined, { signal: late.signal })]);
    late.abort();
    if (code === undefined) child.kill();
    release();
    return code === EXIT_REFUSED ? (lastError() ?? `${host} has ended the session`) : null;
  });
  const greeted = new Promise<Hello>((done) => session.on("message", (message) => message.type === "hello" && done(message)));
  const hello = await race([greeted, over.then(() => null)]);
  if (hello === null)
    throw new SshError("failed", `${host}: ${lastError() ?? `the session ended at once: ${errors.trim().split("\n")[0] || "try again"}`}`);
  if (hello.canWait) return { session, hello, over };
  session.close();
  await over;
  throw tooOldError(host);
}
