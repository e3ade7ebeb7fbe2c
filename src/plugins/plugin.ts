// A program that implements Docker's plugin protocol, identified by its name. It is looked up, contacted once (Plugin.Activate returns what
// it implements), and called. If it can't be reached, a call is retried for a few seconds, because the plugin may be restarting. A call
// that the plugin may have received is never repeated.
//
// If a plugin refuses a call ({"Err": ...} or {"Error": ...}), the error has the plugin's message, and the code FORBIDDEN or a more
// specific one. If its answer is missing or invalid, the error is UNAVAILABLE and contains the plugin's name and address.
import { backOff } from "../base/backoff.ts";
import { unavailable, WeftError } from "../base/errors.ts";
import { describeAddress, findPlugin, type PluginAddress, type PluginFolders } from "./discovery.ts";
import { type Answer, NotConnected, post } from "./post.ts";
import { TlsFailed } from "./tls.ts";

const PAUSE_FIRST_MS = 100;
const PAUSE_MAX_MS = 2000;
/** Docker waits without a limit, because a DHCP server behind the plugin may be slow. */
const ANSWER_MS = 300_000;
/** For calls that are repeated later. */
const SHORT_ANSWER_MS = 15_000;

export interface PluginHost {
  readonly folders: PluginFolders;
  /** How long to retry while the plugin can't be reached. */
  readonly retryMs: number;
  /** How long to wait for an answer. Absent: 5 minutes. */
  readonly answerMs?: number;
  monotonicMs(): number;
  wait(ms: number): Promise<void>;
}

export interface CallOptions {
  /** False: makes only one attempt, and waits only briefly. */
  readonly retry?: boolean;
  /** Called with an answer that arrives after the call has failed. */
  readonly late?: (answer: unknown) => void;
}

/** The plugin can't be reached or doesn't answer, as opposed to a refusal or an invalid answer. */
export class PluginSilent extends WeftError {
  constructor(message: string) {
    super("UNAVAILABLE", message);
  }
}

/** The plugin doesn't have this function, which older plugins may lack. */
export class NotImplemented extends Error {}

export class Plugin {
  readonly name: string;
  readonly #host: PluginHost;
  #activated: Promise<readonly string[]> | null = null;

  constructor(name: string, host: PluginHost) {
    this.name = name;
    this.#host = host;
  }

  /** Reports whether a plugin with this name exists. */
  get present(): boolean {
    return findPlugin(this.name, this.#host.folders) !== null;
  }

  /** Throws unless the plugin implements `kind` ("IpamDriver"). */
  async require(kind: string): Promise<void> {
    this.#activated ??= this.#activate();
    try {
      const kinds = await this.#activated;
      if (kinds.includes(kind)) return;
      throw unavailable(
        `plugin ${this.name} does not implement the requested driver: it implements ${kinds.join(", ") || "nothing"}, not ${kind}`,
      );
    } catch (error) {
      this.#activated = null;
      throw error;
    }
  }

  async #activate(): Promise<readonly string[]> {
    const answer = await this.call("Plugin.Activate", null);
    const kinds = (answer as { Implements?: unknown } | null)?.Implements;
    if (!Array.isArray(kinds)) throw unavailable(`plugin ${this.name} answered Plugin.Activate without {"Implements": [...]}`);
    return kinds.filter((kind) => typeof kind === "string");
  }

  /**
   * Calls a method such as "IpamDriver.RequestPool". Throws NotImplemented if the plugin lacks it, and PluginSilent if there is no answer.
   */
  async call(method: string, body: object | null, options: CallOptions = {}): Promise<unknown> {
    const { answer, address } = await this.#reach(method, body === null ? null : JSON.stringify(body), options);
    const value = jsonOf(answer);
    if (answer.status === 404) throw new NotImplemented(`plugin ${this.name} does not implement ${method}`);
    const refusal = refusalIn(value);
    if (refusal !== null) throw refused(refusal);
    if (answer.status !== 200) {
      // The text may contain the reason, whatever format it has.
      const reason = answer.text.trim().slice(0, 200);
      throw unavailable(
        `plugin ${this.name} (${describeAddress(address)}) answered ${method} with HTTP status ${answer.status}: ${reason}`,
      );
    }
    if (value === undefined)
      throw unavailable(`plugin ${this.name} (${describeAddress(address)}) answered ${method} with something other than JSON`);
    return value;
  }

  async #reach(
    method: string,
    body: string | null,
    { retry = true, late }: CallOptions,
  ): Promise<{ answer: Answer; address: PluginAddress }> {
    const { folders, monotonicMs, wait, retryMs, answerMs = ANSWER_MS } = this.#host;
    const deadline = monotonicMs() + (retry ? retryMs : 0);
    const heard = late && ((answer: Answer): void => void (answer.status === 200 && late(jsonOf(answer))));
    for (let pause = PAUSE_FIRST_MS; ; pause = backOff(pause, PAUSE_MAX_MS)) {
      let reason = `it has no file in ${[...folders.sockets, ...folders.specs].join(", ")}`;
      const address = findPlugin(this.name, folders);
      if (address !== null) {
        try {
          return { answer: await post(address, `/${method}`, body, retry ? answerMs : SHORT_ANSWER_MS, heard), address };
        } catch (error) {
          if (error instanceof TlsFailed) {
            this.#activated = null;
            throw new PluginSilent(`cannot use TLS with plugin ${this.name} (${describeAddress(address)}): ${error.message}`);
          }
          reason = `${(error as Error).message} (${describeAddress(address)})`;
          if (!(error instanceof NotConnected)) throw this.#silent(method, reason);
        }
      }
      if (monotonicMs() + pause > deadline) {
        this.#activated = null;
        throw this.#silent(method, reason);
      }
      await wait(pause);
    }
  }

  #silent(method: string, reason: string): WeftError {
    return new PluginSilent(`plugin ${this.name} doesn't answer ${method}: ${reason}; start it, or check its log`);
  }
}

/** Returns null for an empty answer, and undefined if it isn't JSON. */
function jsonOf({ text }: Answer): unknown {
  try {
    return text.trim() === "" ? null : JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Returns the text of {"Err": "..."} or {"Error": "..."}. Empty texts don't count. */
function refusalIn(value: unknown): string | null {
  const { Err, Error: error } = (typeof value === "object" && value !== null ? value : {}) as Record<string, unknown>;
  for (const text of [Err, error]) if (typeof text === "string" && text !== "") return text;
  return null;
}

/** The error has Docker's wording. The protocol has no codes, so the code is derived from the words that libnetwork's drivers use. */
function refused(text: string): WeftError {
  const code = /no available addresses|fully subnetted/i.test(text)
    ? "RESOURCE_EXHAUSTED"
    : /already in use|overlaps/i.test(text)
      ? "ADDRESS_IN_USE"
      : /out of range|invalid/i.test(text)
        ? "INVALID_ARGUMENT"
        : "FORBIDDEN";
  return new WeftError(code, `remote: ${text}`);
}
