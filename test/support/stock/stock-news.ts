// The tutorial's Miniflux with PostgreSQL, on a cluster of stock machines. Visitors write rows, and it remembers those that were
// acknowledged. All copies of the database have the same password and administrator, so only the rows reveal a split.
// @needs image:miniflux/miniflux image:postgres:17
// @reads docs/tutorial.md
import { setTimeout } from "node:timers/promises";
import { expect } from "vitest";
import { parse, stringify } from "yaml";
import { codeOf, isComposeFile } from "../manual/pages.ts";
import type { StockLan } from "./stock-lan.ts";
import type { StockMachine } from "./stock-machine.ts";
import { CLUSTER } from "./stock-shop.ts";

export const SOON = { timeout: 180_000, interval: 1000 };
const LOGIN = "admin:password";
/** The front door takes turns, so this many requests reach each app several times. */
const VISITORS = 4;
/** Miniflux hashes the password for each request, so a tight loop would take all of the CPU. */
const WRITE_PERIOD_MS = 2000;

export class NewsProject {
  readonly name: string;
  readonly #port: number;
  /** Null: visitors only come through `ports:`. */
  readonly #domain: string | null;
  readonly #acknowledged: string[] = [];
  #written = 0;

  constructor(name: string, port: number, domain: string | null) {
    this.name = name;
    this.#port = port;
    this.#domain = domain;
  }

  /** Writes its folder, which is the same on all machines. */
  async copyTo(machine: StockMachine): Promise<void> {
    const { services, volumes } = parse(codeOf("docs/tutorial.md").find(isComposeFile)!.text);
    services.app.ports = [`${this.#port}:8080`];
    if (this.#domain !== null) services.app.labels = { "weft.domain": this.#domain };
    const networks = { default: parse(CLUSTER) };
    await machine.write(`${this.name}/.env`, "PASSWORD=password\n");
    await machine.write(`${this.name}/compose.yaml`, stringify({ services, volumes, networks }));
  }

  /** Runs a command line in its folder. */
  run(machine: StockMachine, line: string): Promise<string> {
    return machine.must(`cd ${this.name} && ${line}`);
  }

  /** Returns the result of a query in the machine's own copy of the database. */
  query(machine: StockMachine, sql: string): Promise<string> {
    return machine.must(`docker exec ${this.name}-db-1 psql -U postgres -Atc "${sql}"`);
  }

  /** Reports whether an app has ever used the machine's own copy of the database. */
  async isSetUpOn(machine: StockMachine): Promise<boolean> {
    return (await this.query(machine, "select count(*) from pg_tables where schemaname = 'public'")) !== "0";
  }

  #urlsOf(apps: readonly StockMachine[]): string[] {
    const origins = apps.map(({ address }) => `http://${address}:${this.#port}`);
    if (this.#domain !== null) origins.push(...Array.from({ length: VISITORS }, () => `https://${this.#domain}`));
    return origins.map((origin) => `${origin}/v1/categories`);
  }

  async #write(lan: StockLan, url: string): Promise<boolean> {
    const title = `row ${++this.#written}`;
    const isStored = (await lan.visit(url, "--user", LOGIN, "--data", JSON.stringify({ title }))).endsWith(" 201");
    if (isStored) this.#acknowledged.push(title);
    return isStored;
  }

  /** Writes a row through each machine's app and through the domain. Returns the URLs that have refused theirs. */
  async #refusing(apps: readonly StockMachine[]): Promise<string[]> {
    const refusing: string[] = [];
    for (const url of this.#urlsOf(apps)) if (!(await this.#write(apps[0]!.lan, url))) refusing.push(url);
    return refusing;
  }

  /** Keeps writing rows until `work` has ended. `expectAllRows` then demands those that were acknowledged. */
  async writeDuring(apps: readonly StockMachine[], work: Promise<unknown>): Promise<void> {
    let hasEnded = false;
    void Promise.allSettled([work]).then(() => {
      hasEnded = true;
    });
    while (!hasEnded) await Promise.all([this.#refusing(apps), setTimeout(WRITE_PERIOD_MS)]);
    await work;
  }

  /** Fails if a row is acknowledged. */
  async expectDown(apps: readonly StockMachine[]): Promise<void> {
    expect(await this.#refusing(apps)).toEqual(this.#urlsOf(apps));
  }

  /** Writes until all these machines' apps work, and then fails at once if a visitor or the owner's database misses a row. */
  async expectAllRows(apps: readonly StockMachine[], owner: StockMachine): Promise<void> {
    await expect.poll(() => this.#refusing(apps), SOON).toEqual([]);
    for (const url of this.#urlsOf(apps)) {
      const answer = await owner.lan.visit(url, "--user", LOGIN);
      const missing = this.#acknowledged.filter((title) => !answer.includes(`"${title}"`));
      expect(missing, `${url} answers ${answer}`).toEqual([]);
    }
    const stored = await this.query(owner, "select title from categories");
    expect(stored.split("\n")).toEqual(expect.arrayContaining(this.#acknowledged));
  }
}
