// Docker's own API, which has what Docker doesn't tell its drivers. podman has the same one.
import { type ClientRequest, type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import { dockerdPid, hasDockerEnded, isDockerRunning, isDockerStopping } from "../../netns/dockerd.ts";

const ANSWER_MS = 5000;
/** The time for an answer while Docker may be waiting for one from Weft. */
export const PROMPT_MS = 2000;
const ACTION_MS = 20_000;
/** After the end of its events, a stopping Docker may still wait for its containers. */
const STOP_MS = 30_000;

export interface DockerEvent {
  readonly Type?: string;
  readonly Action: string;
  readonly Actor: { readonly ID: string; readonly Attributes: Readonly<Record<string, string>> };
}

/** Docker answered, but refused the request. */
export class DockerRefusal extends Error {
  readonly status: number;

  constructor(message: string, status: number) {
    super(message);
    this.status = status;
  }
}

export const isUnknown = (error: unknown): boolean => error instanceof DockerRefusal && error.status === 404;

export function ifUnknown(error: unknown): null {
  if (isUnknown(error)) return null;
  throw error;
}

export function ifRefused(error: unknown): null {
  if (error instanceof DockerRefusal) return null;
  throw error;
}

export class DockerApi {
  /** The engine's name in messages. */
  readonly name: string;
  readonly #socketPath: string;
  readonly #running = new Set<ClientRequest>();
  #isClosed = false;
  /** The dockerd that has last ended its events, and until when it counts as stopping. */
  #stopping: { readonly pid: number | null; readonly untilMs: number } | null = null;

  constructor(socketPath: string, name = "Docker") {
    this.name = name;
    this.#socketPath = socketPath;
  }

  /** Docker is only asked while it is running: if systemd holds its socket, a request would start it. */
  get isDockerRunning(): boolean {
    const { pid = null, untilMs = 0 } = this.#stopping ?? {};
    const hasEndedEvents = (): boolean => pid !== null && performance.now() < untilMs && pid === dockerdPid(this.#socketPath);
    return isDockerRunning(this.#socketPath) && !hasEndedEvents() && !this.isDockerStopping;
  }

  /** Docker's events may go on for a while, but it takes no more requests. */
  get isDockerStopping(): boolean {
    return isDockerStopping(this.#socketPath);
  }

  /** Runs periodic work, and ignores its failure if Docker is stopping or has stopped in the meantime. */
  async unlessStopping(work: () => Promise<unknown>): Promise<void> {
    const wasRunning = this.isDockerRunning;
    await work().catch((error: Error) => {
      if (!this.isDockerStopping && !(wasRunning && hasDockerEnded(this.#socketPath))) throw error;
    });
  }

  async get<T>(path: string): Promise<T> {
    const answer = await this.#open(path);
    return JSON.parse(await text(answer)) as T;
  }

  /** Like `get`. Null: Docker has no such object. */
  find<T>(path: string): Promise<T | null> {
    return this.get<T>(path).catch(ifUnknown);
  }

  /** Which of these actions the container had, the oldest first. Docker remembers the last 256 events since its own start. */
  async recentActions(container: string, actions: readonly string[]): Promise<string[]> {
    const filters = encodeURIComponent(JSON.stringify({ container: [container], event: actions }));
    const lines = await text(await this.#open(`/events?since=1&until=${(Date.now() / 1000).toFixed(3)}&filters=${filters}`));
    return lines.split("\n").flatMap((line) => (line.trim() === "" ? [] : (JSON.parse(line) as DockerEvent).Action));
  }

  /** Has Docker do something, and returns its answer. It is no error if that is done already. A refusal has Docker's own words. */
  async send(method: "GET" | "POST" | "DELETE", path: string, body?: object, timeoutMs = ACTION_MS): Promise<string> {
    const answer = await this.#request(method, path, timeoutMs, body);
    const said = await text(answer);
    const { statusCode = 0 } = answer;
    if (statusCode < 300 || statusCode === 304) return said;
    const message = /"message":("(?:[^"\\]|\\.)*")/.exec(said)?.[1];
    throw new DockerRefusal(message ? JSON.parse(message) : `${this.name}'s API returned status ${statusCode}`, statusCode);
  }

  /** Calls `each` for events of containers and networks after `begun`. Ends when Docker does. */
  async follow(actions: readonly string[], begun: () => void, each: (event: DockerEvent) => void): Promise<void> {
    const filters = encodeURIComponent(JSON.stringify({ type: ["container", "network"], event: actions }));
    const answer = await this.#open(`/events?filters=${filters}`);
    answer.socket.setTimeout(0);
    const pid = dockerdPid(this.#socketPath);
    begun();
    let rest = "";
    try {
      for await (const part of answer.setEncoding("utf8") as AsyncIterable<string>) {
        const lines = (rest + part).split("\n");
        rest = lines.pop()!;
        for (const line of lines) if (line.trim() !== "") each(JSON.parse(line) as DockerEvent);
      }
    } finally {
      this.#stopping = { pid, untilMs: performance.now() + STOP_MS };
    }
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Ends the requests that are under way, and refuses new ones. */
  close(): void {
    this.#isClosed = true;
    for (const one of this.#running) one.destroy();
  }

  async #open(path: string): Promise<IncomingMessage> {
    const answer = await this.#request("GET", path, ANSWER_MS);
    const { statusCode = 0 } = answer;
    if (statusCode === 200) return answer;
    answer.resume();
    throw new DockerRefusal(`${this.name}'s API returned status ${statusCode} for ${path}`, statusCode);
  }

  #request(method: string, path: string, timeoutMs: number, body?: object): Promise<IncomingMessage> {
    if (this.#isClosed) return Promise.reject(new Error("Weft is stopping"));
    if (this.isDockerStopping) return Promise.reject(new Error(`${this.name} is stopping`));
    if (hasDockerEnded(this.#socketPath)) return Promise.reject(new Error(`${this.name} isn't running`));
    return new Promise((resolve, reject) => {
      const headers = body === undefined ? {} : { "Content-Type": "application/json" };
      const asking = request({ socketPath: this.#socketPath, method, path, headers, timeout: timeoutMs, agent: false }, resolve);
      this.#running.add(asking);
      asking.on("close", () => this.#running.delete(asking));
      asking.on("timeout", () => asking.destroy(new Error(`${this.name} hasn't answered for ${timeoutMs / 1000} s`)));
      asking.on("error", reject);
      asking.end(body && JSON.stringify(body));
    });
  }
}
