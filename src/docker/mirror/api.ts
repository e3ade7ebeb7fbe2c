// Docker's own API, which has what Docker doesn't tell its drivers. podman has the same one.
import { systemTimers } from "../../base/clock.ts";
import { type Dockerd, dockerdAt } from "./dockerd.ts";

const ANSWER_MS = 5000;
/** The time for an answer while Docker may be waiting for one from Weft. */
export const PROMPT_MS = 2000;
/** The time for an answer that a user's command waits for. A busy Docker can take far longer than usual. */
export const PATIENT_MS = 60_000;
const ACTION_MS = 20_000;

export interface DockerEvent {
  readonly Type?: string;
  readonly Action: string;
  readonly Actor: { readonly ID: string; readonly Attributes: Readonly<Record<string, string>> };
  readonly timeNano?: number;
}

/** Docker answered, but refused the request. */
export class DockerRefusal extends Error {
  readonly status: number;

  constructor(message: string, status: number) {
    super(message);
    this.status = status;
  }
}

/** Docker hasn't answered in time. */
export class DockerTimeout extends Error {}

export function ifUnknown(error: unknown): null {
  if (error instanceof DockerRefusal && error.status === 404) return null;
  throw error;
}

export function ifRefused(error: unknown): null {
  if (error instanceof DockerRefusal) return null;
  throw error;
}

export class DockerApi {
  /** The engine's name in messages. */
  readonly name: string;
  readonly dockerd: Dockerd;
  isClosed = false;
  readonly #running = new Set<AbortController>();

  /** `engine`: the path of its socket, or the engine itself. */
  constructor(engine: string | Dockerd, name = "Docker") {
    this.name = name;
    this.dockerd = typeof engine === "string" ? dockerdAt(engine) : engine;
  }

  /** Docker is only asked while it is running: if systemd holds its socket, a request would start it. */
  get isDockerRunning(): boolean {
    return this.dockerd.isRunning() && !this.dockerd.isStopping();
  }

  /** Runs periodic work, and ignores its failure if Docker is stopping or has stopped in the meantime. */
  async unlessStopping(work: () => Promise<unknown>): Promise<void> {
    const wasRunning = this.isDockerRunning;
    await work().catch((error: Error) => {
      if (!this.dockerd.isStopping() && !(wasRunning && this.dockerd.hasEnded())) throw error;
    });
  }

  async get<T>(path: string, timeoutMs = ANSWER_MS): Promise<T> {
    return JSON.parse(await this.send("GET", path, undefined, timeoutMs)) as T;
  }

  /** Like `get`. Null: Docker has no such object. */
  find<T>(path: string, timeoutMs = ANSWER_MS): Promise<T | null> {
    return this.get<T>(path, timeoutMs).catch(ifUnknown);
  }

  /** Has Docker do something, and returns its answer. It is no error if that is done already. A refusal has Docker's own words. */
  send(method: "GET" | "POST" | "DELETE", path: string, body?: object, timeoutMs = ACTION_MS): Promise<string> {
    return this.#within(timeoutMs, async (signal) => {
      const { status, body: parts } = await this.dockerd.request(method, path, body, signal);
      let said = "";
      for await (const part of parts) said += part;
      if (status < 300 || status === 304) return said;
      const message = /"message":("(?:[^"\\]|\\.)*")/.exec(said)?.[1];
      throw new DockerRefusal(message ? JSON.parse(message) : `${this.name}'s API returned status ${status} for ${path}`, status);
    });
  }

  /** Calls `each` for the events that match the query, after `begun`. Without `until` in the query, it ends when Docker does. */
  events(query: string, each: (event: DockerEvent) => void, begun = (): void => {}): Promise<void> {
    return this.#within(ANSWER_MS, async (signal, lift) => {
      const { status, body } = await this.dockerd.request("GET", `/events?${query}`, undefined, signal);
      if (status !== 200) throw new DockerRefusal(`${this.name}'s API returned status ${status} for /events`, status);
      lift();
      begun();
      let rest = "";
      for await (const part of body) {
        const lines = (rest + part).split("\n");
        rest = lines.pop()!;
        for (const line of lines) if (line.trim() !== "") each(JSON.parse(line) as DockerEvent);
      }
    });
  }

  /** Ends the requests that are under way, and refuses new ones. */
  close(): void {
    this.isClosed = true;
    for (const one of this.#running) one.abort(new Error("Weft is stopping"));
  }

  /** `lift` ends the time limit. */
  async #within<T>(timeoutMs: number, ask: (signal: AbortSignal, lift: () => void) => Promise<T>): Promise<T> {
    if (this.isClosed) throw new Error("Weft is stopping");
    if (this.dockerd.isStopping()) throw new Error(`${this.name} is stopping`);
    if (this.dockerd.hasEnded()) throw new Error(`${this.name} isn't running`);
    const asking = new AbortController();
    const lift = systemTimers.after(timeoutMs, () =>
      asking.abort(new DockerTimeout(`${this.name} hasn't answered for ${timeoutMs / 1000} s`)),
    );
    this.#running.add(asking);
    try {
      return await ask(asking.signal, lift);
    } catch (error) {
      asking.abort(error);
      // An answer that the time limit cuts off only fails with "aborted".
      throw asking.signal.reason instanceof DockerTimeout ? asking.signal.reason : error;
    } finally {
      lift();
      this.#running.delete(asking);
    }
  }
}

/** The part of a query that filters a list. */
export const filters = (values: Readonly<Record<string, readonly string[]>>): string =>
  `filters=${encodeURIComponent(JSON.stringify(values))}`;
