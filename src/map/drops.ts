// Collects what doesn't get through. Apart from the packets that Weft drops, these are the connections that the daemon reports as failed.
import type { Connection__Output } from "../api/generated/weft/v1/Connection.ts";
import type { ConnectionDrop__Output } from "../api/generated/weft/v1/ConnectionDrop.ts";

/** Traffic that doesn't get through, and why. */
export interface Drop extends Omit<ConnectionDrop__Output, "number" | "packets" | "lastAt"> {
  readonly count: number;
  /** What is counted. */
  readonly unit: "packet" | "attempt";
  readonly lastMs: number;
}

/** How long a connection counts after its last packet. */
const KEPT_MS = 60_000;

export class Unanswered {
  /** By both ends and the port. */
  readonly #calls = new Map<string, Drop & { readonly connection: string }>();

  /** Adds a new or changed connection. */
  take(connection: Connection__Output, atMs: number): void {
    const { client, server, serverPort, number, serverPackets, protocol, diagnosis, summed, ended } = connection;
    // It has been silent for a minute.
    if (summed && ended) return;
    if (!diagnosis && this.#calls.size === 0) return;
    const key = `${client} ${server} ${protocol} ${serverPort}`;
    const before = this.#calls.get(key);
    if (diagnosis) {
      const count = summed ? Number(summed.failures) : (before?.count ?? 0) + (before?.connection === number ? 0 : 1);
      const pair = { from: client, to: server, protocol, port: serverPort, answers: false };
      const text = { reason: diagnosis.cause, text: diagnosis.text, diagnosis, rule: "", unit: "attempt" as const };
      this.#calls.set(key, { ...pair, ...text, count, lastMs: atMs, connection: number });
    } else if (before !== undefined && (summed || Number(serverPackets) > (protocol === "tcp" ? 1 : 0))) this.#calls.delete(key);
  }

  *since(nowMs: number): Generator<Drop> {
    for (const [key, call] of this.#calls) {
      if (nowMs - call.lastMs > KEPT_MS) this.#calls.delete(key);
      else yield call;
    }
  }
}
