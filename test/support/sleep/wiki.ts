// The service `wiki` on a routed host, with one member that can sleep. Each test creates it anew.
import { readFileSync } from "node:fs";
import type { Host } from "../hosts.ts";
import { dual, type useRoutedHost } from "../topologies/routed-host.ts";
import { fallenAsleep, membersOf, PORT, startMember } from "./sleepers.ts";

export const VIP4 = "10.80.1.100";
export const VIP6 = "fd00:80:1::100";

type World = ReturnType<typeof useRoutedHost>;

export class Wiki {
  readonly #world: World;
  #members = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** Each test's member has its own name, by which its lines in the log are found. */
  get member(): string {
    return `wiki-${this.#members}`;
  }

  /** Creates the service with a member that takes 0.3 s to start, and returns a client. */
  async create(...flags: string[]): Promise<Host> {
    const { daemon } = this.#world;
    await daemon.must("network", "create", ...dual(1), "shop");
    await daemon.must("service", "create", "--network", `shop,ip=${VIP4},ip6=${VIP6}`, "-p", `8080:${PORT}`, "wiki");
    await daemon.must("sandbox", "create", "--network", "shop", "reader");
    await this.addMember(0.3, ...flags);
    return await daemon.enter("reader");
  }

  async addMember(startS: number, ...flags: string[]): Promise<void> {
    this.#members += 1;
    await startMember(this.#world.daemon, "wiki", this.member, startS, ...flags);
  }

  /** Lets the member fall asleep once. Otherwise it might do so again between two clients on a busy machine. */
  async asleep(mode = "stop"): Promise<void> {
    const { daemon } = this.#world;
    await daemon.must("service", "update", "--sleep", `1s,${mode}`, "wiki");
    await fallenAsleep(daemon, this.member);
    await daemon.must("service", "update", "--sleep", `1h,${mode}`, "wiki");
  }

  async pid(): Promise<number> {
    return (await this.#world.daemon.sandbox(this.member)).program!.pid;
  }

  /** Returns the pid of the member's shim. */
  async shim(): Promise<string> {
    return /^PPid:\s*(\d+)/m.exec(readFileSync(`/proc/${await this.pid()}/status`, "utf8"))![1]!;
  }

  events(): Promise<string> {
    return this.#world.daemon.must("events", "--since", "10m", "--until", "0s", "--filter", "service=wiki");
  }

  async states(): Promise<string[]> {
    return (await membersOf(this.#world.daemon, "wiki")).map(({ State }) => State);
  }
}
