// Servers of etcd on loopback, each with its own folder, and a relay that can cut connections between a client and a server.
// @needs etcd partner:etcd
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { ROOT } from "../../../src/base/paths.ts";
import { bracketed } from "../../../src/net/text.ts";
import { chosenPartner } from "../packages/partners.ts";

const programs = (await chosenPartner("etcd")) ?? join(ROOT, "build/etcd/usr");

/** `npm test` unpacks Debian's etcd. WEFT_ETCD is the path of another version's program, which must be called etcd. */
export const ETCD = process.env.WEFT_ETCD ?? join(programs, "bin/etcd");

export async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return ports;
}

interface Member {
  readonly url: string;
  readonly peerUrl: string;
}

/** Where a server runs: in another network namespace, on an address there. */
export interface EtcdPlace {
  readonly address: string;
  argv(program: readonly string[]): readonly string[];
}

const LOOPBACK: EtcdPlace = { address: "127.0.0.1", argv: (program) => program };

export class EtcdServer {
  readonly folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-etcd-`));
  readonly url: string;
  readonly #members: readonly Member[];
  readonly #options: readonly string[];
  readonly #place: EtcdPlace;
  #process: ChildProcess | null = null;

  /** `options`: more options for etcd's command line. */
  static async start(options: readonly string[] = [], place = LOOPBACK): Promise<EtcdServer> {
    const [server] = await EtcdServer.startMembers(1, options, place);
    return server!;
  }

  /** The paths of all files that the server has written. */
  files(): string[] {
    return readdirSync(this.folder, { recursive: true, encoding: "utf8" }).map((name) => join(this.folder, name));
  }

  static async startMembers(count: number, options: readonly string[] = [], place = LOOPBACK): Promise<EtcdServer[]> {
    const scheme = options.includes("--client-cert-auth") ? "https" : "http";
    const ports = await freePorts(2 * count);
    const members = Array.from({ length: count }, (_, at) => ({
      url: `${scheme}://${bracketed(place.address)}:${ports[2 * at]}`,
      peerUrl: `http://127.0.0.1:${ports[2 * at + 1]}`,
    }));
    const servers = members.map((member) => new EtcdServer(member, members, options, place));
    await Promise.all(servers.map((server) => server.run()));
    return servers;
  }

  private constructor({ url }: Member, members: readonly Member[], options: readonly string[], place: EtcdPlace) {
    this.url = url;
    this.#place = place;
    this.#members = members;
    this.#options = options;
  }

  /** Resolves when the server is ready. `data`: a folder inside its own. */
  async run(data = "data"): Promise<void> {
    const { peerUrl } = this.#members.find(({ url }) => url === this.url)!;
    const urls = ["--listen-client-urls", this.url, "--advertise-client-urls", this.url];
    const peers = ["--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", peerUrl];
    const all = this.#members.map((member) => `${member.url}=${member.peerUrl}`).join(",");
    const member = ["--name", this.url, "--initial-cluster", all, "--unsafe-no-fsync", "--log-outputs", "stderr"];
    const pace = ["--heartbeat-interval", "20", "--election-timeout", "200"];
    const flags = ["--data-dir", join(this.folder, data), ...urls, ...peers, ...member, ...pace, ...this.#options];
    const [program, ...args] = this.#place.argv([ETCD, ...flags]);
    const child = spawn(program!, args, { stdio: ["ignore", "ignore", "pipe"] });
    this.#process = child;
    const last: string[] = [];
    for await (const line of createInterface(child.stderr!)) {
      last.push(line);
      if (!/ready to serve client requests|serving (insecure )?client (requests|traffic)/.test(line)) continue;
      child.stderr!.resume();
      return;
    }
    throw new Error(`etcd has ended:\n${last.slice(-5).join("\n")}`);
  }

  async stop(): Promise<void> {
    const child = this.#process;
    this.#process = null;
    if (child === null || child.exitCode !== null) return;
    child.kill("SIGKILL");
    await once(child, "exit");
  }

  async remove(): Promise<void> {
    await this.stop();
    rmSync(this.folder, { recursive: true, force: true });
  }

  /** Copies the data of a stopped server. */
  copyData(from: string, to: string): void {
    execFileSync("cp", ["-r", join(this.folder, from), join(this.folder, to)]);
  }

  /** Calls etcd's gateway for JSON: "kv/compaction". */
  async ask(method: string, request: object): Promise<unknown> {
    const response = await fetch(`${this.url}/v3/${method}`, { method: "POST", body: JSON.stringify(request) });
    const answer = await response.json();
    if (!response.ok) throw new Error(`etcd refuses ${method}: ${JSON.stringify(answer)}`);
    return answer;
  }
}

type Direction = "requests" | "answers";

interface Connection {
  readonly client: Socket;
  readonly upstream: Socket;
  /** The direction that is being held back. */
  holding: Direction | null;
}

/** Forwards TCP connections to a server, and can hold back their data. */
export class Relay {
  /** Whether new connections are refused. */
  isShut = false;
  readonly #server: Server;
  readonly #connections = new Set<Connection>();
  readonly #listeners = new Set<(direction: Direction, bytes: Buffer) => void>();
  #held: (() => void)[] = [];

  static async to(url: string): Promise<Relay> {
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    return new Relay(server, url);
  }

  private constructor(server: Server, url: string) {
    const { hostname, port } = new URL(url);
    this.#server = server;
    server.on("connection", (client) => {
      if (this.isShut) return void client.destroy();
      const upstream = connect(Number(port), hostname);
      const connection: Connection = { client, upstream, holding: null };
      this.#connections.add(connection);
      for (const [from, to, direction] of [[client, upstream, "requests"] as const, [upstream, client, "answers"] as const]) {
        from.on("error", () => {});
        from.on("data", (bytes: Buffer) => {
          if (connection.holding === direction) this.#held.push(() => to.write(bytes));
          else to.write(bytes);
          for (const listener of [...this.#listeners]) listener(direction, bytes);
        });
        from.on("close", () => {
          // Data that is held back counts as in transit.
          if (from === client && connection.holding === "requests") return;
          this.#connections.delete(connection);
          to.destroy();
        });
      }
    });
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Resolves when this text has passed, or was held back. */
  seen(direction: Direction, text: string): Promise<void> {
    return new Promise((resolve) => {
      let sofar = "";
      const listener = (from: Direction, bytes: Buffer): void => {
        if (from !== direction) return;
        sofar += bytes.toString("latin1");
        if (!sofar.includes(text)) return;
        this.#listeners.delete(listener);
        resolve();
      };
      this.#listeners.add(listener);
    });
  }

  /** Holds back the data of current connections, but not of later ones. */
  hold(direction: Direction): void {
    for (const connection of this.#connections) connection.holding = direction;
  }

  release(): void {
    for (const connection of this.#connections) connection.holding = null;
    for (const write of this.#held) write();
    this.#held = [];
  }

  /** Ends all client connections. Data held back on its way to the server can still be released. */
  cut(): void {
    for (const { client } of this.#connections) client.destroy();
  }

  async close(): Promise<void> {
    for (const { client, upstream } of this.#connections) {
      client.destroy();
      upstream.destroy();
    }
    await once(this.#server.close(), "close");
  }
}
