// BGP speakers of others in test hosts: bird, FRR and GoBGP. Each sees its own programs and libraries, and has its files in a separate
// folder.
// @needs partner:routers partner:routers:debian12
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { eventually } from "../daemon.ts";
import type { Background, Host, Lab } from "../hosts.ts";
import { EDITION, unpackPartner } from "../packages/partners.ts";

const PROGRAMS = await unpackPartner("routers", EDITION ?? "debian12");
/** FRR requires its user to have its own group. */
const GROUPS = "root:x:0:\nfrrvty:x:4711:root\n";
const ENTER = 'mount -t overlay -o "lowerdir=$0:/usr" overlay /usr; mount --bind "$1/group" /etc/group; shift; exec "$@"';

export type Family = "ipv4" | "ipv6";

export abstract class Speaker {
  readonly folder: string;
  readonly #lab: Lab;
  readonly #host: Host;
  readonly #programs: Background[] = [];

  constructor(lab: Lab, host: Host) {
    this.#lab = lab;
    this.#host = host;
    const folder = mkdtempSync(join(tmpdir(), `${lab.prefix}-`));
    this.folder = folder;
    lab.defer(() => rmSync(folder, { recursive: true }));
    this.write("group", GROUPS);
  }

  /** Starts with a configuration in the program's own syntax. */
  abstract start(configuration: string): Promise<void>;
  /** The subnets that the speaker has received or announces, sorted. */
  abstract subnets(family: Family): Promise<string[]>;

  write(name: string, text: string): string {
    const path = join(this.folder, name);
    writeFileSync(path, text);
    return path;
  }

  protected run(...argv: string[]): Background {
    const around = ["unshare", "--mount", "--propagation", "slave", "sh", "-ec", ENTER, PROGRAMS, this.folder];
    const program = this.#lab.background(this.#host, [...around, ...argv]);
    this.#programs.push(program);
    return program;
  }

  /** Runs one of the speaker's clients next to it. */
  protected ask(...argv: string[]): Promise<string> {
    return this.#host.must(["nsenter", "--target", String(this.#programs[0]!.pid), "--mount", ...argv]);
  }

  async end(): Promise<void> {
    for (const program of this.#programs.splice(0)) await program.end();
  }
}

export class Bird extends Speaker {
  async start(configuration: string): Promise<void> {
    const socket = join(this.folder, "socket");
    this.run("bird", "-f", "-c", this.write("bird.conf", configuration), "-s", socket);
    await eventually("bird answers", () => existsSync(socket));
  }

  reload(): Promise<string> {
    return this.#client("configure");
  }

  async subnets(family: Family): Promise<string[]> {
    const text = await this.#client("show", "route", "table", family === "ipv4" ? "master4" : "master6");
    return [...text.matchAll(/^([0-9a-f.:]+\/\d+) .*\[uplink/gm)].map(([, subnet]) => subnet!).sort();
  }

  #client(...words: string[]): Promise<string> {
    return this.ask("birdc", "-s", join(this.folder, "socket"), ...words);
  }
}

export class Frr extends Speaker {
  async start(configuration: string): Promise<void> {
    for (const name of ["zebra", "bgpd"]) {
      const files = ["-i", join(this.folder, `${name}.pid`), "-z", join(this.folder, "zserv"), "--vty_socket", this.folder];
      this.run(`/usr/lib/frr/${name}`, ...files, "-u", "root", "-g", "root", "-P", "0", "--log", "stdout");
      await eventually(`${name} answers`, () => existsSync(join(this.folder, `${name}.vty`)));
    }
    this.write("vtysh.conf", "username root nopassword\n");
    await this.load(this.write("frr.conf", configuration));
  }

  load(path: string): Promise<string> {
    return this.#client("-f", path);
  }

  async subnets(family: Family): Promise<string[]> {
    const { routes } = JSON.parse(await this.#client("-c", `show bgp ${family} unicast json`)) as { routes?: object };
    return Object.keys(routes ?? {}).sort();
  }

  #client(...words: string[]): Promise<string> {
    return this.ask("vtysh", "--config_dir", this.folder, "--vty_socket", this.folder, ...words);
  }
}

export class GoBgp extends Speaker {
  async start(configuration: string): Promise<void> {
    const program = this.run("gobgpd", "-f", this.write("gobgpd.toml", configuration));
    await program.until(/finished reading the config file/i);
  }

  async subnets(family: Family): Promise<string[]> {
    return Object.keys(JSON.parse(await this.ask("gobgp", "global", "rib", "-a", family, "-j")) as object).sort();
  }
}
