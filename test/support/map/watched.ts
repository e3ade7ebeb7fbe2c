// What a client of DiagnosticsService.WatchConnections knows: the messages put together, as the proto file says.
import type { ApiClient } from "../../../src/api/client.ts";
import type { Connection__Output } from "../../../src/api/generated/weft/v1/Connection.ts";
import type { ConnectionDrop__Output } from "../../../src/api/generated/weft/v1/ConnectionDrop.ts";
import type { ConnectionEnd__Output } from "../../../src/api/generated/weft/v1/ConnectionEnd.ts";
import type { MissingHost__Output } from "../../../src/api/generated/weft/v1/MissingHost.ts";

type Request = { readonly sandboxes?: string[]; readonly networks?: string[]; readonly cluster?: boolean };

export class Watcher {
  readonly ends = new Map<number, ConnectionEnd__Output>();
  readonly connections = new Map<string, Connection__Output>();
  readonly drops = new Map<number, ConnectionDrop__Output>();
  unlistedConnections = 0;
  missingHosts: readonly MissingHost__Output[] = [];
  /** When the numbers of the last complete message were read. */
  atMs = 0;
  readonly #stop = new AbortController();
  readonly #over: Promise<void>;
  #looks = new Set<() => void>();

  constructor(api: ApiClient, request: Request = {}) {
    this.#over = this.#follow(api, request);
  }

  async #follow(api: ApiClient, request: Request): Promise<void> {
    for await (const news of api.stream("diagnostics", "WatchConnections", request, this.#stop.signal)) {
      for (const one of news.ends) this.ends.set(one.number, one);
      for (const one of news.connections) this.connections.set(one.number, one);
      for (const one of news.drops) this.drops.set(one.number, one);
      for (const one of [...news.connections, ...news.drops]) {
        const ends = "client" in one ? [one.client, one.server, one.service] : [one.from, one.to];
        if (ends.some((end) => end !== 0 && !this.ends.has(end))) throw new Error(`an end is missing of ${JSON.stringify(one)}`);
      }
      this.unlistedConnections += Number(news.unlistedConnections);
      if (news.more) continue;
      this.atMs = Date.parse(news.at);
      this.missingHosts = news.missingHosts;
      for (const look of this.#looks) look();
    }
  }

  /** Resolves when `find` returns something after a message. Rejects if the stream ends. */
  async until<T>(find: () => T | undefined): Promise<T> {
    const found = find();
    if (found !== undefined) return found;
    return await new Promise((done, fail) => {
      const look = (): void => {
        const found = find();
        if (found === undefined) return;
        this.#looks.delete(look);
        done(found);
      };
      this.#looks.add(look);
      this.#over.then(() => fail(new Error("the stream has ended")), fail);
    });
  }

  /** "web", or the address of an endpoint without a name. */
  nameOf(end: number): string {
    const { name, address } = this.ends.get(end)!;
    return name || address;
  }

  async end(): Promise<void> {
    this.#stop.abort();
    await this.#over;
  }
}
