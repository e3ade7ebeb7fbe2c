// Keeps a session with the host. After the first login, only Ctrl-C or the host's explicit end of the session stops that.
//
// A session whose host is silent keeps its connections for as long as the host would, because the gap may end. New connections get a new
// login meanwhile, so there can be several sessions. The host lets a login with --serve replace the earlier one. So while that one has
// connections, the new login leaves out the service. It also does if a local client comes while the host can't give the service, whose
// container may be stopped.
import { EventEmitter } from "node:events";
import { unavailable } from "../../base/errors.ts";
import { linkedController, race, untilAborted } from "../../base/waiting.ts";
import { SshError } from "../../remote/errors.ts";
import type { Hello, Name } from "../protocol.ts";
import { type Attempt, type Login, type Opened, openSession } from "./login.ts";
import { Pace } from "./pace.ts";
import type { LaptopSession } from "./session.ts";

/** How long new connections wait while the host is lost. The next login is due within that time. */
const WAIT_MS = 20_000;
/** The same while the host waits for the network, which may have just been created. */
const HOST_WAIT_MS = 3000;
const NAMES_MS = 3000;

export interface LinkOptions {
  /** The host's name, for messages. */
  readonly host: string;
  /** The arguments with which ssh logs in there, for advice. Null: the host is this computer. */
  readonly sshLogin: string | null;
  readonly login: Login;
  /** Gets a line for the user. */
  say(text: string): void;
  /** Ends the link. */
  readonly signal: AbortSignal;
}

interface Held extends Opened {
  /** Whether it has all that the command asks for, including the service. */
  readonly isWhole: boolean;
}

interface Pending {
  readonly controller: AbortController;
  /** Whether it has logged in, and the host waits for something. */
  isWaiting: boolean;
}

/** "session" is emitted for each session that has all that the command asks for. */
export class Link extends EventEmitter<{ session: [LaptopSession]; names: []; change: []; refused: [string] }> {
  readonly host: string;
  readonly sshLogin: string | null;
  readonly #options: LinkOptions;
  readonly #pace = new Pace();
  /** Oldest first. One that the other end has closed stays until its ssh has ended, which says whether that was for good. */
  #held: Held[] = [];
  readonly #ending = new Set<Promise<unknown>>();
  #hello: Hello | undefined;
  #names: readonly Name[] = [];
  #namesAt = 0;
  #isKeeping = false;
  #state: "connected" | "silent" | "lost" = "connected";
  /** The logins in progress, by `isWhole`. A second one only starts while the first waits on the host, so prompts don't overlap. */
  readonly #attempts = new Map<boolean, Pending>();
  #timer: NodeJS.Timeout | undefined;
  /** Whether a local client has come since the last login began. */
  #isAsked = false;
  /** How many local clients wait for a session. */
  #clients = 0;
  /** Why the host doesn't give a session with the service. Empty: no reason is known. */
  #serviceObstacle = "";
  /** How often a server has answered a login without giving a session. */
  #turnedAway = 0;
  #obstacle = "";

  constructor(options: LinkOptions) {
    super();
    this.setMaxListeners(0);
    this.host = options.host;
    this.sshLogin = options.sshLogin;
    this.#options = options;
  }

  /** The facts of the latest session. */
  get hello(): Hello {
    return this.#hello!;
  }

  /** Says why there is no session. */
  get trouble(): string {
    return this.#obstacle || `the connection to ${this.host} is lost`;
  }

  /** Logs in for the first time, and throws if that fails. */
  async open(): Promise<void> {
    await this.#connect({ isFirst: true, isWhole: true, signal: this.#options.signal, onWaiting() {} });
  }

  /** Ends the sessions, and waits for the host to remove their sandboxes. */
  async close(): Promise<void> {
    this.#isKeeping = false;
    clearTimeout(this.#timer);
    this.#abortAttempts();
    for (const one of this.#held) this.#drop(one);
    await Promise.all(this.#ending);
  }

  /** Resolves when the signal aborts. Throws if the host ends the session for good. */
  async keep(): Promise<void> {
    const refused = new Promise<string>((done) => this.once("refused", done));
    this.#isKeeping = true;
    for (const { session } of this.#held) this.emit("session", session);
    this.#review();
    const refusal = await race([refused, untilAborted(this.#options.signal)]);
    await this.close();
    if (refusal !== undefined) throw unavailable(refusal);
  }

  /** Returns the session for a new connection, after waiting a while if the host is lost. Null: it still is. */
  async session(): Promise<LaptopSession | null> {
    const [since, turnedAway] = [performance.now(), this.#turnedAway];
    if (this.#best()?.session.isQuiet !== false) {
      this.#isAsked = true;
      this.#review();
    }
    for (;;) {
      const session = this.#best()?.session ?? null;
      const isHostWaiting = this.#attempts.get(!this.#hello?.service)?.isWaiting;
      const leftMs = since + (isHostWaiting ? HOST_WAIT_MS : WAIT_MS) - performance.now();
      if (session?.isQuiet === false || leftMs <= 0 || this.#turnedAway > turnedAway) return session;
      this.#clients++;
      await this.#next("change", leftMs);
      this.#clients--;
    }
  }

  /** The names on the network, as last heard. */
  get names(): readonly Name[] {
    return this.#names;
  }

  /** Asks for the names again, unless they are younger than that. Resolves when they have arrived, or after a while. */
  async refreshNames(maxAgeMs = 0): Promise<void> {
    const session = this.#best()?.session;
    if (session === undefined || performance.now() - this.#namesAt < maxAgeMs) return;
    session.send({ type: "names" });
    await this.#next("names", NAMES_MS);
  }

  #next(event: "change" | "names", limitMs: number): Promise<void> {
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

  /** The session for new connections. */
  #best(): Held | undefined {
    const alive = this.#held.filter(({ session }) => !session.isClosed && !session.isSilent);
    return alive.findLast(({ isWhole }) => isWhole) ?? alive.at(-1);
  }

  #abortAttempts(): void {
    for (const { controller } of this.#attempts.values()) controller.abort();
  }

  #drop(held: Held): void {
    this.#held = this.#held.filter((one) => one !== held);
    held.session.close();
  }

  /** Runs after every change, and every second: ends the sessions that aren't needed, and starts or ends a login. */
  #review(): void {
    this.emit("change");
    clearTimeout(this.#timer);
    if (!this.#isKeeping || this.#options.signal.aborted || this.#held.some(({ session }) => session.isClosed)) return;
    const best = this.#best();
    const serves = ({ hello }: Held): boolean => hello.service !== null;
    for (const one of this.#held.filter((other) => other !== best)) {
      if (best !== undefined && one.session.isSilent) one.session.abandonDials();
      if (one.session.channelCount === 0 && (best !== undefined || serves(one))) this.#drop(one);
    }
    this.#announce(best);
    if (best?.session.isQuiet === false) this.#isAsked = false;
    const hasWhole = this.#held.some(({ isWhole }) => isWhole);
    const isComplete = best !== undefined && hasWhole;
    if (isComplete) this.#abortAttempts();
    if (isComplete || (hasWhole && !this.#isAsked)) return;
    const isWhole = !this.#held.some(serves) && !(best === undefined && this.#isAsked && this.#serviceObstacle !== "");
    if (this.#attempts.has(isWhole) || this.#attempts.get(!isWhole)?.isWaiting === false) return;
    const delayMs = this.#pace.delayMs(performance.now(), this.#isAsked);
    if (delayMs > 0) this.#timer = setTimeout(() => this.#review(), delayMs);
    else void this.#logInAgain(isWhole);
  }

  #announce(best: Held | undefined): void {
    const state = best !== undefined ? "connected" : this.#held.length > 0 ? "silent" : "lost";
    if (state === this.#state) return;
    if (this.#state === "connected") this.#pace.lost(performance.now());
    if (state === "silent" && this.#held.some(({ session }) => session.isDialling)) this.#isAsked = true;
    if (state === "connected") this.#obstacle = "";
    this.#state = state;
    const lines = {
      connected: `connected to ${this.host} again`,
      silent: `${this.host} doesn't answer: open connections wait for up to a minute`,
      lost: `lost ${this.host}: connecting again`,
    };
    this.#options.say(lines[state]);
  }

  #noteObstacle(prefix: string, reason: string): void {
    if (reason !== this.#obstacle) this.#options.say(`${prefix}: ${reason}`);
    this.#obstacle = reason;
  }

  /** Reports whether the login has asked for a service. If so, the clients that wait get a login without it. */
  #noteServiceObstacle(isWhole: boolean, reason: string): boolean {
    if (!isWhole || this.hello.service === null) return false;
    this.#serviceObstacle = reason;
    this.#isAsked ||= this.#clients > 0;
    return true;
  }

  async #logInAgain(isWhole: boolean): Promise<void> {
    const attempt = linkedController(this.#options.signal);
    const pending: Pending = { controller: attempt, isWaiting: false };
    this.#attempts.set(isWhole, pending);
    this.#isAsked = false;
    if (isWhole) this.#serviceObstacle = "";
    const onWaiting = (reason: string): void => {
      pending.isWaiting = true;
      this.#noteObstacle(`waiting on ${this.host}`, reason);
      this.#noteServiceObstacle(isWhole, reason);
      this.#review();
    };
    try {
      const held = await this.#connect({ isFirst: false, isWhole, signal: attempt.signal, onWaiting });
      if (isWhole) this.#serviceObstacle = "";
      // The announcement comes before what the listeners say.
      this.#review();
      if (isWhole && !held.session.isClosed) this.emit("session", held.session);
      if (this.#serviceObstacle !== "") this.#options.say(`${this.hello.service} isn't redirected: ${this.#serviceObstacle}`);
    } catch (error) {
      if (attempt.signal.aborted) return;
      const reason = error instanceof SshError ? error.reason : "failed";
      const mayBeService = reason !== "unreachable" && reason !== "login" && this.#noteServiceObstacle(isWhole, (error as Error).message);
      if (reason !== "unreachable" && !mayBeService) this.#turnedAway++;
      this.#pace.failed(performance.now(), reason !== "unreachable");
      this.#noteObstacle("still trying", (error as Error).message);
    } finally {
      attempt.abort();
      this.#attempts.delete(isWhole);
      this.#review();
    }
  }

  async #connect(attempt: Attempt): Promise<Held> {
    const { isFirst, isWhole } = attempt;
    this.#pace.started(performance.now());
    const held = { ...(await openSession(this.host, this.#options.login, attempt, () => this.#review())), isWhole };
    const { session, hello, over } = held;
    const noteNames = (names: readonly Name[]): void => {
      [this.#names, this.#namesAt] = [names, performance.now()];
      this.emit("names");
    };
    if (isWhole) this.#hello = hello;
    noteNames(hello.names);
    session.on("message", (message) => message.type === "names" && noteNames(message.names));
    this.#held.push(held);
    const ended = over.then((refusal) => {
      this.#ending.delete(ended);
      if (!this.#held.includes(held)) return;
      this.#drop(held);
      if (refusal === null) this.#review();
      else this.emit("refused", refusal);
    });
    this.#ending.add(ended);
    // The command has ended during the login.
    if (!isFirst && !this.#isKeeping) this.#drop(held);
    return held;
  }
}
