// Keeps this host's own row correct: it sends the manager the host's addresses, ports, version and features whenever they change.
import { isDeepStrictEqual } from "node:util";
import type { Logger } from "../../base/log.ts";
import type { HostFacts, ManagerLink } from "../protocol.ts";
import type { Session } from "./session.ts";

export interface DescriptionOptions {
  readonly facts: () => HostFacts;
  readonly call: <T>(request: (link: ManagerLink) => Promise<T>) => Promise<T>;
  /** Null: this host serves the rows from its own file. */
  readonly session: Pick<Session, "leaveManager"> | null;
  readonly log: Logger;
}

export class Description {
  readonly #options: DescriptionOptions;
  /** What a manager was last told about this host; null: nothing yet. */
  #told: HostFacts | null = null;
  /** Whether this host's own store has refused that, for example because the disk was full. */
  #isRefused = false;

  constructor(options: DescriptionOptions) {
    this.#options = options;
  }

  /** Returns what to tell the manager, and remembers it. */
  take(): HostFacts {
    this.#told = this.#options.facts();
    return this.#told;
  }

  /** Sends the description if it has changed since the last time. */
  changed(): void {
    if (this.#told !== null && !isDeepStrictEqual(this.#told, this.#options.facts())) void this.send();
  }

  /** Sends the description again if this host's own store has refused it. */
  retry(): void {
    if (this.#isRefused) void this.send();
  }

  /** Resolves when the manager has it, or has failed to take it. */
  async send(): Promise<void> {
    const { call, session, log } = this.#options;
    this.#isRefused = false;
    await call((link) => link.describe(this.take())).catch((error: Error) => {
      // The request to follow has the description too.
      session?.leaveManager();
      this.#isRefused = session === null;
      log.info({ err: error }, "cannot send this host's description to the manager yet");
    });
  }
}
