// The owner's laptop: a portable daemon outside the server, in its cluster.
import { join } from "node:path";
import { expect } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import type { DockerHost } from "../docker/docker-hosts.ts";
import { HOST_ADDRESS } from "../oracle/machine.ts";
import { succeeded } from "../weft-host.ts";
import { SOON } from "./server.ts";

const NAME = "laptop";

export class Laptop {
  readonly #server: DockerHost;
  readonly #pid: number;

  /** Founds the cluster on the server, and joins it with --roaming. */
  static async join(server: DockerHost): Promise<Laptop> {
    const folder = join(server.disk, NAME);
    const weft = [join(ROOT, "bin/weft"), "--socket", join(folder, "weft.sock")];
    const pid = server.machine.serveOutside([...weft, "daemon", "--portable", "--state-dir", folder, "--node-name", NAME], NAME);
    const run = async (...words: string[]): Promise<string> => succeeded("weft", words, await server.machine.outside([...weft, ...words]));
    const founded = await server.weft("cluster", "init", "--advertise-address", HOST_ADDRESS);
    await run("status", "--wait", "60s");
    await run("cluster", "join", "--roaming", "--token", /--token (\S+)/.exec(founded)![1]!, HOST_ADDRESS);
    const laptop = new Laptop(server, pid);
    await laptop.#expectState(/^ready$/);
    return laptop;
  }

  private constructor(server: DockerHost, pid: number) {
    this.#server = server;
    this.#pid = pid;
  }

  async sleep(): Promise<void> {
    process.kill(this.#pid, "SIGSTOP");
    // "unknown": it fell asleep before its first probe.
    await this.#expectState(/^(down|unknown)$/);
  }

  async wake(): Promise<void> {
    process.kill(this.#pid, "SIGCONT");
    await this.#expectState(/^ready$/);
  }

  async #expectState(state: RegExp): Promise<void> {
    await expect.poll(async () => (await this.#server.json("node", "inspect", NAME))[0].Status.State, SOON).toMatch(state);
  }
}
