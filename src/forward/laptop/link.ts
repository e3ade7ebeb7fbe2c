// Keeps a session with the host: logs in again whenever it is lost, until the login or the grant is refused.
import { EventEmitter } from "node:events";
import { setTimeout as pause } from "node:timers/promises";
import { unavailable } from "../../base/errors.ts";
import { onAbort, race } from "../../base/waiting.ts";
import { EXIT_REFUSED, SshError } from "../../remote/errors.ts";
import type { RemoteWeft } from "../../remote/ssh.ts";
import type { Hello, Name, ToLaptop } from "../protocol.ts";
import { LaptopSession } from "./session.ts";

const AGAIN_MS = [250, 1000, 2000, 4000];
/** How long new connections wait while the host is lost. */
const WAIT_MS = 10_000;
/** How long the host's process may take to remove the sandbox, and to say why it has ended. */
const END_MS = 3000;

export interface LinkOptions {
  /** The host's name, for messages. */
  readonly host: string;
  /** Starts `weft ssh-session` there. `onError` gets what that prints on stderr after the login. Throws SshError. */
  login(isFirst: boolean, onError: (text: string) => void): Promise<RemoteWeft>;
  /** Gets a line for the user. */
  say(text: string): void;
  /** Ends the link. */
  readonly signal: AbortSignal;
}

interface Opened {
  readonly session: LaptopSession;
  /** Resolves after the session and ssh have ended: with the host's reason if it has ended the session for good. */
  readonly over: Promise<string | null>;
}

export class Link extends EventEmitter<{ session: [LaptopSession]; names: [] }> {
  readonly host: string;
  readonly #options: LinkOptions;
  #opened: Opened | undefined;
  #hello: Hello | undefined;
  #names: readonly Name[] = [];
  #namesAt = 0;

  constructor(options: LinkOptions) {
    super();
    this.setMaxListeners(0);
    this.host = options.host;
    this.#options = options;
  }

  /** The facts of the latest session. */
  get hello(): Hello {
    return this.#hello!;
  }

  /** Logs in for the first time, and throws if that fails. */
  async open(): Promise<void> {
    this.#opened = await this.#connect(true);
  }

  /** Ends the session, and waits for the host to remove its sandbox. */
  async close(): Promise<void> {
    this.#opened?.session.close();
    await this.#opened?.over;
  }

  /** Resolves when the signal aborts. Throws if the host refuses a later login. */
  async keep(): Promise<void> {
    const { signal, say } = this.#options;
    const close = (): void => this.#opened?.session.close();
    void onAbort(signal, close);
    while (!signal.aborted) {
      this.emit("session", this.#opened!.session);
      const refusal = await this.#opened!.over;
      if (signal.aborted) return;
      if (refusal !== null) throw unavailable(refusal);
      say(`lost ${this.host}: connecting again`);
      await this.#reconnect();
      if (!signal.aborted) say(`connected to ${this.host} again`);
    }
  }

  /** Returns the session, after waiting a while if the host is lost. Null: it still is. */
  async session(): Promise<LaptopSession | null> {
    if (this.#opened?.session.isClosed !== false) await this.#next("session", WAIT_MS);
    return this.#opened?.session.isClosed === false ? this.#opened.session : null;
  }

  /** The names on the network, as last heard. */
  get names(): readonly Name[] {
    return this.#names;
  }

  /** Asks for the names again, unless they are younger than that. Resolves when they have arrived, or after a while. */
  async refreshNames(maxAgeMs = 0): Promise<void> {
    const session = this.#opened?.session;
    if (session?.isClosed !== false || performance.now() - this.#namesAt < maxAgeMs) return;
    session.send({ type: "names" });
    await this.#next("names", END_MS);
  }

  #next(event: "session" | "names", limitMs: number): Promise<void> {
    return new Promise((done) => {
      const end = (): void => {
        clearTimeout(timer);
        this.off(event, end);
        done();
      };
      const timer = setTimeout(end, limitMs).unref();
      this.once(event, end);
    });
  }

  async #reconnect(): Promise<void> {
    const { signal, say } = this.#options;
    let said = "";
    for (let attempt = 0; await pause(AGAIN_MS[attempt] ?? AGAIN_MS.at(-1), true, { signal }).catch(() => false); attempt++) {
      try {
        this.#opened = await this.#connect(false);
        return;
      } catch (error) {
        if (signal.aborted) return;
        if (!(error instanceof SshError)) throw error;
        if (error.reason === "login" || error.reason === "refused") throw unavailable(error.message);
        const [reason = ""] = error.message.split("\n");
        if (reason !== said) say(`still trying: ${reason}`);
        said = reason;
      }
    }
  }

  async #connect(isFirst: boolean): Promise<Opened> {
    let errors = "";
    const { child, ended, release } = await this.#options.login(isFirst, (text) => {
      errors = `${errors}${text}`.slice(-4096);
    });
    const lastError = (): string | undefined => /^weft: (.*)$/m.exec(errors)?.[1];
    const session = new LaptopSession(child.stdout, child.stdin);
    const closed = new Promise<void>((done) => session.once("close", done));
    const over = closed.then(async () => {
      child.stdin.end();
      const late = new AbortController();
      const code = await race([ended, pause(END_MS, undefined, { signal: late.signal })]);
      late.abort();
      if (code === undefined) child.kill();
      release();
      return code === EXIT_REFUSED ? (lastError() ?? `${this.host} has ended the session`) : null;
    });
    const greeted = new Promise<boolean>((done) => session.on("message", (message) => this.#note(message) && done(true)));
    if (await race([greeted, over.then(() => false)])) return { session, over };
    throw new SshError("failed", `${this.host}: ${lastError() ?? `the session ended at once: ${errors.trim() || "try again"}`}`);
  }

  /** Reports whether the message starts a session. */
  #note(message: ToLaptop): boolean {
    if (message.type === "hello") this.#hello = message;
    if (message.type === "hello" || message.type === "names") {
      [this.#names, this.#namesAt] = [message.names, performance.now()];
      this.emit("names");
    }
    return message.type === "hello";
  }
}
