// Finds out for which container Docker requests an address. Before version 29, it doesn't say.
//
// It is one of the suspects: the containers that have no endpoint on the network. Docker locks a container while it connects it, so any
// suspect that can be inspected is ruled out. That finds a container that starts by itself, however many others are stopped, and however
// long ago it stopped. Containers that start at the same time can't be told apart, and while dockerd restores them its API is silent.
import type { Timers } from "../../base/clock.ts";
import { DockerRefusal, PROMPT_MS } from "./api.ts";
import type { DockerMirror } from "./mirror.ts";

/** After Docker's API was silent, it isn't asked for this long. */
const SILENT_MS = 5000;
/** Each costs a request. */
const SUSPECTS_MAX = 200;

export interface Suspect {
  readonly id: string;
  readonly name: string;
}

export class Requesters {
  readonly #docker: Pick<DockerMirror, "inspect">;
  readonly #timers: Timers;
  /** Ends the search that is in progress on a network. */
  readonly #searches = new Map<string, () => void>();
  #isSilent = false;

  constructor(docker: Pick<DockerMirror, "inspect">, timers: Timers) {
    this.#docker = docker;
    this.#timers = timers;
  }

  /** Returns the requester's name. Null: it is unknown, or none for which `matters` is true. */
  async find(network: string, suspects: readonly Suspect[], matters: (name: string) => boolean): Promise<string | null> {
    // Both containers stay locked until one of them has its answer.
    this.#searches.get(network)?.();
    const left = new Set(suspects);
    const isOpen = (): boolean => left.size > 1 && [...left].some(({ name }) => matters(name));
    if (isOpen() && !this.#isSilent && left.size <= SUSPECTS_MAX) await this.#ruleOut(network, left, isOpen);
    const [only, ...others] = left;
    return only !== undefined && others.length === 0 && matters(only.name) ? only.name : null;
  }

  #ruleOut(network: string, left: Set<Suspect>, isOpen: () => boolean): Promise<void> {
    const count = left.size;
    return new Promise((resolve) => {
      const end = (): void => {
        cancel();
        if (this.#searches.get(network) === end) this.#searches.delete(network);
        resolve();
      };
      const cancel = this.#timers.after(PROMPT_MS, () => {
        if (left.size === count) this.#noteSilence();
        end();
      });
      this.#searches.set(network, end);
      for (const suspect of left) {
        const answered = (): void => {
          left.delete(suspect);
          if (!isOpen()) end();
        };
        this.#docker.inspect(suspect.id).then(answered, (error) => (error instanceof DockerRefusal ? answered() : end()));
      }
    });
  }

  #noteSilence(): void {
    this.#isSilent = true;
    this.#timers.after(SILENT_MS, () => {
      this.#isSilent = false;
    });
  }
}
