// Keeps this host's own row correct: it sends the manager the host's addresses, ports, version and features whenever they change.
import { isDeepStrictEqual } from "node:util";
import type { Logger } from "../../base/log.ts";
import type { HostFacts, ManagerLink } from "../protocol.ts";
import type { NodeRow } from "../rows.ts";
import type { Session } from "./session.ts";

export interface DescriptionOptions {
  readonly facts: () => HostFacts;
  /** This host's row. */
  readonly node: () => NodeRow | undefined;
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
    const { facts, node } = this.#options;
    // A manager of an earlier version doesn't store which subnets this host is attached to. To tell it anything, this host has to follow it
    // again.
    const heard = (host: HostFacts): HostFacts => (node()?.mtuBytes === undefined ? { ...host, attached: [], mtuBytes: 0 } : host);
    if (this.#told !== null && !isDeepStrictEqual(heard(this.#told), heard(facts()))) void this.send();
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
      // A manager of an earlier version learns it when this host follows it again.
      session?.leaveManager();
      this.#isRefused = session === null;
      log.info({ err: error }, "cannot send this host's description to the manager yet");
    });
  }
}
