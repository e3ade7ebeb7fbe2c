// Connections that stay open and busy through an event, such as an upgrade. held-connections.mjs has both ends.
import { fileURLToPath } from "node:url";
import { expect } from "vitest";
import type { Background, Host, Lab } from "../hosts.ts";

const HOLDER = fileURLToPath(new URL("held-connections.mjs", import.meta.url));
const SOON = { timeout: 90_000, interval: 500 };

export class HeldConnections {
  readonly #lab: Lab;
  readonly #holders: Background[] = [];
  /** The program that has each connection, by the connection's label. */
  readonly #connections = new Map<string, Background>();

  constructor(lab: Lab) {
    this.#lab = lab;
  }

  /** Starts the servers in a namespace, and returns the program, which can also open connections from there. */
  async holder(host: Host): Promise<Background> {
    const program = this.#lab.background(host, [process.execPath, HOLDER]);
    this.#holders.push(program);
    await program.until(/^ready\n/);
    return program;
  }

  /** `how`: as in held-connections.mjs, such as "tcp 10.0.0.2 7". */
  hold(holder: Background, label: string, how: string): void {
    this.#connections.set(label, holder);
    holder.child.stdin!.write(`${label} ${how}\n`);
  }

  /** Waits until every connection has carried new data, and fails if one has ever broken. */
  async expectAlive(): Promise<void> {
    const lines = (label: string, word: string): string[] =>
      this.#connections.get(label)!.stdout.match(new RegExp(`^${label} ${word}.*`, "gm")) ?? [];
    const labels = [...this.#connections.keys()];
    // Some data may be from before this call.
    const wanted = new Map(labels.map((label) => [label, lines(label, "alive").length + 5]));
    const silent = (): string[] =>
      labels.filter((label) => lines(label, "alive").length < wanted.get(label)! && lines(label, "broke").length === 0);
    await expect.poll(silent, SOON).toEqual([]);
    expect(labels.flatMap((label) => lines(label, "broke"))).toEqual([]);
  }

  async end(): Promise<void> {
    await Promise.all(this.#holders.splice(0).map((program) => program.end()));
  }
}
