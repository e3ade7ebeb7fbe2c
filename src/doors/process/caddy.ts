// The host's program caddy: whether it will do, how it runs, and the calls of its admin API, which listens on a Unix socket.
//
// Caddy parses what strangers send, so it runs as a user of its own. That user can't enter the state directory. Caddy gets its folder there
// as its working directory, and reaches it through /proc.
import { execFile } from "node:child_process";
import { chownSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { dirname, join } from "node:path";
import { text as consumeText } from "node:stream/consumers";
import { promisify } from "node:util";
import { unavailable, WeftError } from "../../base/errors.ts";
import { responseTo } from "../../base/http-response.ts";
import { remedy, say } from "../../base/phrase.ts";
import { isAtLeast } from "../../base/versions.ts";
import type { Json } from "../../store/store.ts";

/** Older ones end all websockets at each change of their configuration. */
const OLDEST = "2.8";
export const NEEDED = `Caddy ${OLDEST} or newer`;
/** With hundreds of names and a busy machine, a change takes seconds. */
const ANSWER_MS = 30_000;
const PING_MS = 5000;
/** sun_path of unix(7), without the final zero. */
const SOCKET_PATH_MAX = 107;

export interface Caddy {
  readonly path: string;
  /** "2.11.4" */
  readonly version: string;
  /** Changes when the file is replaced. */
  readonly stamp: string;
}

export const isUsable = (version = ""): boolean => isAtLeast(version, OLDEST);

/** Reports whether it removes request headers with _ or . in their names. Weft's own build doesn't (packaging/caddy). */
export const dropsHeaders = (version: string): boolean => isAtLeast(version, "2.11.4") && !version.endsWith("-weft");

/** Caddy's folder, as Caddy sees it. */
export const FOLDER = "/proc/self/cwd";
export const RUN = ["run", "--config", `${FOLDER}/start.json`];
export const ENVIRONMENT = { HOME: FOLDER, XDG_CONFIG_HOME: FOLDER, XDG_DATA_HOME: FOLDER };
/**
 * With Go's default, a busy door spends a sixth of its time collecting the garbage of a heap of a few megabytes. Go's listeners would also
 * use MPTCP, which the program in native/src/network/reuse_port.rs isn't meant for.
 */
export const TUNING = { GOGC: "400", GOMEMLIMIT: "512MiB", GODEBUG: "multipathtcp=0" };

export type User = { readonly uid: number; readonly gid: number } | undefined;

/** Undefined: this user namespace has no such user, as without root. Caddy then runs as the daemon's user. */
export function userWith(id: number): User {
  const isMapped = (file: string): boolean =>
    readFileSync(`/proc/self/${file}`, "utf8")
      .trim()
      .split("\n")
      .map((line) => line.trim().split(/\s+/).map(Number))
      .some(([first = 0, , count = 0]) => id >= first && id < first + count);
  return isMapped("uid_map") && isMapped("gid_map") ? { uid: id, gid: id } : undefined;
}

/** Replaces the folder with one that has only these files. Nothing is written into a folder that Caddy could have changed. */
export function furnish(folder: string, user: User, files: Readonly<Record<string, string>>): void {
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(dirname(folder), { recursive: true, mode: 0o700 });
  const made = new Set<string>();
  for (const [name, content] of Object.entries(files)) {
    for (let path = name; path !== "."; path = dirname(path)) made.add(join(folder, path));
    mkdirSync(dirname(join(folder, name)), { recursive: true, mode: 0o700 });
    writeFileSync(join(folder, name), content, { mode: 0o600 });
  }
  if (user !== undefined) for (const path of [...made, folder]) chownSync(path, user.uid, user.gid);
}

export const STORAGE = { module: "file_system", root: `${FOLDER}/data` };

/** What a door starts with: nothing but its admin socket. The daemon loads the rest. */
export const INITIAL_CONFIG = {
  admin: { listen: `unix/${FOLDER}/admin.sock`, config: { persist: false } },
  storage: STORAGE,
  // Warnings contain visitors' addresses, for example of those who look for challenges.
  logging: { logs: { default: { level: "ERROR" } } },
};

/** Returns why Caddy wouldn't load the configuration; null if it would. */
export async function objection({ path }: Caddy, user: User, folder: string, config: Json): Promise<string | null> {
  furnish(folder, user, { ".empty": "" });
  const run = promisify(execFile)(path, ["validate", "--config", "-"], { ...user, cwd: folder, env: ENVIRONMENT, timeout: ANSWER_MS });
  run.child.stdin?.on("error", () => {}).end(JSON.stringify(config));
  try {
    await run;
    return null;
  } catch (error) {
    const { stderr = "", message } = error as { stderr?: string; message: string };
    return stderr.trim().split("\n").at(-1) || message;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Caddy has answered a request with an error. */
export class CaddyRefusal extends WeftError {
  /** Go joins the steps that have failed with colons. The last is the cause, such as "permission denied". */
  get lastCause(): string {
    return this.message.split(": ").at(-1)!;
  }
}

export class CaddyAdmin {
  readonly #socketPath: string;

  /** `folder`: Caddy's, as the daemon sees it. */
  constructor(folder: string) {
    this.#socketPath = join(folder, "admin.sock");
    if (Buffer.byteLength(this.#socketPath) > SOCKET_PATH_MAX)
      throw unavailable(say`${this.#socketPath} is too long for a socket: ${remedy`use a --state-dir with a shorter path`}`);
  }

  /** The present configuration, as it was loaded. */
  async config(): Promise<Json | null> {
    return JSON.parse(await this.#call("GET", "/config/")) as Json;
  }

  /** Resolves when it is in force. Rejects with Caddy's reason if it can't be, and the former one goes on. */
  async load(config: Json): Promise<void> {
    await this.#call("POST", "/load", JSON.stringify(config));
  }

  /** Reports whether it leaves a request unanswered for some seconds. */
  async isSilent(): Promise<boolean> {
    const limit = AbortSignal.timeout(PING_MS);
    return await this.#call("GET", "/config/admin", "", limit).then(
      () => false,
      () => limit.aborted,
    );
  }

  async #call(method: string, path: string, body = "", signal = AbortSignal.timeout(ANSWER_MS)): Promise<string> {
    const fail = (error: Error): never => {
      throw unavailable(`Caddy doesn't answer at ${this.#socketPath}: ${error.message}`);
    };
    const headers = { Host: "127.0.0.1", "Content-Type": "application/json", "Content-Length": Buffer.byteLength(body) };
    const asking = request({ socketPath: this.#socketPath, agent: false, method, path, headers, signal });
    const answer = await responseTo(asking, body).catch(fail);
    const text = await consumeText(answer).catch(fail);
    if (answer.statusCode !== 200) throw new CaddyRefusal("UNAVAILABLE", reasonIn(text));
    return text;
  }
}

/** {"error": "loading new config: ..."} */
function reasonIn(text: string): string {
  let reason = text;
  try {
    reason = String((JSON.parse(text) as { error?: unknown }).error ?? text);
  } catch {
    // It isn't JSON: shown as it is.
  }
  return reason.replace(/\s+/g, " ").trim();
}
