// Finds the sandbox or service that publishes a host port, quickly even among thousands of ports.
import { NO_PORT, portsOverlap } from "../../records/published-ports.ts";
import type { Id, PublishedPort } from "../../records/records.ts";

/** How many consecutive ports share a page. A range spans few pages, and a page has few entries. */
const PAGE = 32;

export interface Entry {
  /** Id of the sandbox or service. */
  readonly owner: Id;
  readonly port: PublishedPort;
}

export class PortBook {
  readonly #pages = new Map<number, Entry[]>();

  add(owner: Id, port: PublishedPort): void {
    const entry = { owner, port };
    for (const page of pagesOf(port)) this.#pages.getOrInsert(page, []).push(entry);
  }

  remove(owner: Id, ports: readonly PublishedPort[]): void {
    for (const page of new Set(ports.flatMap(pagesOf))) {
      const rest = (this.#pages.get(page) ?? []).filter((entry) => entry.owner !== owner);
      if (rest.length === 0) this.#pages.delete(page);
      else this.#pages.set(page, rest);
    }
  }

  /** An entry that uses the same host port. `except`: owners whose entries are ignored. */
  findConflict(wanted: PublishedPort, ...except: readonly (Id | null)[]): Entry | undefined {
    for (const page of pagesOf(wanted)) {
      const found = this.#pages.get(page)?.find(({ owner, port }) => !except.includes(owner) && portsOverlap(port, wanted));
      if (found !== undefined) return found;
    }
    return undefined;
  }
}

function pagesOf({ hostPort, count }: PublishedPort): number[] {
  if (hostPort === NO_PORT) return [];
  const first = Math.floor(hostPort / PAGE);
  if (count === 1) return [first];
  return Array.from({ length: Math.floor((hostPort + count - 1) / PAGE) - first + 1 }, (_, n) => first + n);
}
