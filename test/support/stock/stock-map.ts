// `weft map` as the user of a stock machine starts it. curl reads the page and its data there, as the user's browser would.
import type { MapLine } from "../../../src/map/line.ts";
import type { Background } from "../hosts.ts";
import type { StockMachine } from "./stock-machine.ts";

export class StockMap {
  readonly page: string;
  readonly #command: Background;
  readonly #reader: Background;

  private constructor(page: string, command: Background, reader: Background) {
    this.page = page;
    this.#command = command;
    this.#reader = reader;
  }

  /** Resolves with the first reading. */
  static async open(machine: StockMachine, line = "weft map"): Promise<StockMap> {
    const command = machine.background(line);
    const [, url, secret] = await command.until(/(http:\S+\/)#(\S+)\n/);
    const page = await machine.must(`curl -sSf ${url}`);
    const reader = machine.background(`curl -sSfN -H 'Authorization: Bearer ${secret}' ${url}connections`);
    await reader.until(/^\{"reading".*\n/m);
    return new StockMap(page, command, reader);
  }

  #lines(): MapLine[] {
    return this.#reader.stdout
      .split("\n")
      .slice(0, -1)
      .map((line) => JSON.parse(line) as MapLine);
  }

  /** The domains that the front door serves now. */
  get openDomains(): string[] {
    const domains = this.#lines().findLast(({ door }) => door !== undefined)?.door?.domains ?? [];
    return domains.filter(({ open }) => open).map(({ text }) => text);
  }

  /** The connections so far in which the server has answered, as "CLIENT -> SERVER:PORT". */
  get connections(): string[] {
    const readings = this.#lines().flatMap(({ reading }) => reading ?? []);
    const names = new Map(readings.flatMap(({ ends }) => ends).map(({ number, name, address }) => [number, name || address]));
    const answered = readings.flatMap(({ connections }) => connections).filter(({ serverBytes }) => Number(serverBytes) > 0);
    return [...new Set(answered.map(({ client, server, serverPort }) => `${names.get(client)} -> ${names.get(server)}:${serverPort}`))];
  }

  /** The command ends when its input does, and the reader with it. */
  async close(): Promise<void> {
    this.#command.child.stdin!.end();
    await Promise.all([this.#command.ended, this.#reader.ended]);
  }
}
