// Waits for the last connections of members that leave. A member's clients may be on any host of the cluster, and the engine of the
// client's host chose the member and knows the connection. So all of these engines are asked, until each has reported once that it sends
// the member no new connections and has none open. The cluster's rows would also say that a member leaves, but later, and not while no
// manager answers.
//
// An engine gets one question for all members that leave at the same time. The pauses between questions grow with the time that members
// have waited, so a long wait is at most a tenth longer than it had to be. A host that doesn't answer is left out after SILENCE_MS.
import { pause, systemTimers, within } from "../../base/clock.ts";
import type { EndpointUse } from "../../cluster/protocol.ts";
import type { Id } from "../../records/records.ts";

/** An engine that may have connections to members: that of this host or another. */
export interface Engine {
  /** The host's name. */
  readonly name: string;
  connect(): Promise<EngineLink>;
}

export interface EngineLink {
  /** Returns one answer for each member. The members are sandboxes of this host. */
  ask(members: readonly Id[]): Promise<readonly EndpointUse[]>;
  close(): void;
}

const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 500;
const PAUSE_SHARE = 0.1;
/** A daemon that is just busy answers within this time, and gossip takes longer to find out that a host is down. */
const SILENCE_MS = 3000;

/** A member that is leaving. */
export class Leaving {
  readonly member: Id;
  readonly sinceMs = performance.now();
  /** Resolves when no engine uses the member any more, or when its time is up. */
  readonly over: Promise<void>;
  /** The answers of engines that may still use the member, by the host's name. */
  readonly #uses = new Map<string, EndpointUse>();
  #end = (): void => {};
  isOver = false;

  constructor(member: Id, engines: readonly Engine[], timeoutMs: number) {
    this.member = member;
    for (const { name } of engines) this.#uses.set(name, { takesNew: false, open: 0 });
    this.over = new Promise((resolve) => {
      const cancel = systemTimers.after(timeoutMs, () => this.end());
      this.#end = () => {
        cancel();
        resolve();
      };
    });
  }

  /** How many connections are still open. */
  get open(): number {
    return [...this.#uses.values()].reduce((sum, { open }) => sum + open, 0);
  }

  /** The hosts that still send it new connections, because they don't know yet that it is leaving. */
  get unaware(): string[] {
    return [...this.#uses].filter(([, { takesNew }]) => takesNew).map(([name]) => name);
  }

  /** Stores an engine's answer. Returns whether it may still use the member. */
  note(engine: string, use: EndpointUse): boolean {
    const isUsed = use.takesNew || use.open > 0;
    if (isUsed) this.#uses.set(engine, use);
    else this.leaveOut(engine);
    return isUsed;
  }

  leaveOut(engine: string): void {
    this.#uses.delete(engine);
    if (this.#uses.size === 0) this.end();
  }

  end(): void {
    this.isOver = true;
    this.#end();
  }
}

export class LastConnections {
  readonly #questions = new Map<string, Questions>();
  readonly #silent: (host: string, reason: Error) => void;

  /** `silent`: called when a host is ignored, because it doesn't answer. */
  constructor(silent: (host: string, reason: Error) => void) {
    this.#silent = silent;
  }

  /** Starts to query the engines. Without engines, the member's connections are unknown, and it waits for the whole time. */
  follow(member: Id, engines: readonly Engine[], timeoutMs: number): Leaving {
    const leaving = new Leaving(member, engines, timeoutMs);
    for (const engine of engines) {
      const known = this.#questions.get(engine.name);
      if (known?.add(leaving)) continue;
      const questions = new Questions(engine, leaving, this.#silent);
      this.#questions.set(engine.name, questions);
      void questions.run().finally(() => {
        if (this.#questions.get(engine.name) === questions) this.#questions.delete(engine.name);
      });
    }
    return leaving;
  }
}

/** The questions to one engine. */
class Questions {
  readonly #engine: Engine;
  readonly #silent: (host: string, reason: Error) => void;
  #members: Leaving[];
  #link: EngineLink | null = null;
  #heardMs = performance.now();
  #pause = new AbortController();
  #isOver = false;

  constructor(engine: Engine, first: Leaving, silent: (host: string, reason: Error) => void) {
    this.#engine = engine;
    this.#members = [first];
    this.#silent = silent;
  }

  /** Returns false if the last question was already asked. */
  add(leaving: Leaving): boolean {
    if (this.#isOver) return false;
    this.#members.push(leaving);
    this.#pause.abort();
    return true;
  }

  async run(): Promise<void> {
    const { name } = this.#engine;
    while (this.#members.length > 0) {
      this.#pause = new AbortController();
      try {
        await this.#ask();
      } catch (error) {
        this.#link?.close();
        this.#link = null;
        if (performance.now() - this.#heardMs >= SILENCE_MS) {
          this.#silent(name, error as Error);
          for (const one of this.#members.splice(0)) one.leaveOut(name);
        }
      }
      this.#forgetOver();
      if (this.#members.length === 0) break;
      const waitedMs = performance.now() - Math.max(...this.#members.map(({ sinceMs }) => sinceMs));
      await pause(systemTimers, Math.min(PAUSE_MAX_MS, Math.max(PAUSE_MIN_MS, waitedMs * PAUSE_SHARE)), this.#pause.signal);
      this.#forgetOver();
    }
    this.#isOver = true;
    this.#link?.close();
  }

  #forgetOver(): void {
    this.#members = this.#members.filter(({ isOver }) => !isOver);
  }

  async #ask(): Promise<void> {
    const asked = this.#members;
    const ask = async () => {
      this.#link ??= await this.#engine.connect();
      return await this.#link.ask(asked.map(({ member }) => member));
    };
    const answers = await within(systemTimers, Math.max(0, this.#heardMs + SILENCE_MS - performance.now()), ask());
    if (answers === null) throw new Error(`no answer for ${SILENCE_MS / 1000} s`);
    this.#heardMs = performance.now();
    const free = new Set(asked.filter((one, index) => !one.note(this.#engine.name, answers[index]!)));
    this.#members = this.#members.filter((one) => !free.has(one));
  }
}
