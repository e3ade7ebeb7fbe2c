// The project of docs/tutorial.md as its fifth step leaves it, on two stock machines, while a visitor writes rows (numbered-rows.mjs).
//
//   router (the visitor, DNS, ACME) ── a: manager, Miniflux with a domain and an allowlist
//                                   ╰─ b: worker, PostgreSQL
//
// Miniflux keeps no connections here, so each request needs DNS, the allowlist and the encrypted network.
// @needs image:miniflux/miniflux image:postgres:17
// @reads docs/tutorial.md
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { parse, stringify } from "yaml";
import { pull } from "../apps/images.ts";
import { eventually } from "../daemon.ts";
import type { Lab } from "../hosts.ts";
import { codeOf, isComposeFile } from "../manual/pages.ts";
import { StockLan } from "./stock-lan.ts";
import { StockMachine } from "./stock-machine.ts";

const DOMAIN = "news.example.com";
const TOKEN = "token-of-the-visitor";
const VISITOR = fileURLToPath(new URL("numbered-rows.mjs", import.meta.url));
const RETURN_MS = 120_000;

interface Write {
  readonly number: number;
  readonly startedMs: number;
  readonly endedMs: number;
  readonly isAcknowledged: boolean;
}

const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6;

function composeFile(): string {
  const [file, added] = codeOf("docs/tutorial.md")
    .filter(isComposeFile)
    .map(({ text }) => parse(text));
  const { app, db } = file.services;
  app.labels = { ...added.services.app.labels, "weft.egress": "db:5432, miniflux.app:443" };
  app.environment.DATABASE_MIN_CONNS = 0;
  db.labels = { "weft.egress": "none" };
  return stringify({ ...file, networks: added.networks });
}

export class NewsSite {
  readonly a: StockMachine;
  readonly b: StockMachine;
  readonly #writes: Write[] = [];

  private constructor(a: StockMachine, b: StockMachine) {
    this.a = a;
    this.b = b;
  }

  /** Resolves when the visitor succeeds. `prepare` gets each machine before Weft is installed. The lab removes everything. */
  static async start(lab: Lab, prepare?: (machine: StockMachine) => Promise<void>): Promise<NewsSite> {
    const lan = await StockLan.start(lab);
    const server = async (name: string, image: Parameters<typeof pull>[1], setting: string): Promise<StockMachine> => {
      const machine = await StockMachine.boot(lan, name);
      await machine.installDocker();
      await prepare?.(machine);
      await Promise.all([machine.installWeft(), pull(machine, image)]);
      await machine.write("news/compose.yaml", composeFile());
      await machine.write("news/.env", `PASSWORD=password\n${setting}\n`);
      return machine;
    };
    const [a, b] = await Promise.all([server("a", "miniflux/miniflux", "DB_COPIES=0"), server("b", "postgres:17", "APP_COPIES=0")]);
    await lan.point(DOMAIN, a.address);
    await b.must(/weft cluster join .*/.exec(await a.must("weft cluster init"))![0]);
    await b.must("cd news && docker compose up -d --wait db");
    // Compose wants the images of services without replicas, too.
    await a.must("docker tag miniflux/miniflux postgres:17 && cd news && weft project share news && docker compose up -d");
    await eventually("the site is open", async () => (await lan.visit(`https://${DOMAIN}/`)).endsWith(" 200"), RETURN_MS);
    const site = new NewsSite(a, b);
    await site.#query(`insert into api_keys (user_id, token, description) values (1, '${TOKEN}', 'visitor')`);
    const visitor = lab.background(lan.router, [process.execPath, VISITOR, DOMAIN, a.address, lan.issuer, TOKEN]);
    createInterface(visitor.child.stdout!).on("line", (line) => {
      const [number = 0, startedMs = 0, endedMs = 0, status] = line.split(" ").map(Number);
      site.#writes.push({ number, startedMs, endedMs, isAcknowledged: status === 201 });
    });
    await site.works();
    return site;
  }

  #query(sql: string): Promise<string> {
    return this.b.system.must("docker", "exec", "news-db-1", "psql", "-U", "postgres", "-Atc", sql);
  }

  /** Waits until a second's worth of rows, all sent from now on, are acknowledged. */
  async works(): Promise<void> {
    const fromMs = nowMs();
    const count = (): number => this.#writes.filter(({ startedMs, isAcknowledged }) => isAcknowledged && startedMs > fromMs).length;
    await eventually("the site stores rows", () => count() >= 5, RETURN_MS);
  }

  /** Runs `event`, and waits until the site works. Returns the longest time without an acknowledgement, and how many requests have failed. */
  async during(event: () => Promise<unknown>): Promise<{ readonly gapMs: number; readonly failures: number }> {
    await this.works();
    const from = this.#writes.length - 1;
    await event();
    await this.works();
    const writes = this.#writes.slice(from);
    const times = writes.flatMap(({ endedMs, isAcknowledged }) => (isAcknowledged ? endedMs : []));
    return { gapMs: Math.max(...times.slice(1).map((ms, at) => ms - times[at]!)), failures: writes.length - times.length };
  }

  /** The numbers of rows that were acknowledged, but aren't in the database. */
  async lostRows(): Promise<number[]> {
    const acknowledged = this.#writes.flatMap(({ number, isAcknowledged }) => (isAcknowledged ? number : []));
    const stored = new Set((await this.#query("select title from categories")).split("\n"));
    return acknowledged.filter((number) => !stored.has(`row ${number}`));
  }
}
