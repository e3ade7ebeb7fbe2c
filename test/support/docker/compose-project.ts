// Compose projects on the machines of docker-hosts.ts. There is no registry, so their images are made of busybox.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { succeeded } from "../weft-host.ts";
import { composeProgram } from "./compose.ts";
import type { DockerHost } from "./docker-hosts.ts";

export const BUSYBOX = "weft-oracle:busybox";
const PROGRAM = await composeProgram();

/** Makes an image that serves its /etc over HTTP at this port, and exposes it. `changes`: further lines of a Dockerfile. */
export async function serverImage(host: DockerHost, name: string, port: number, ...changes: string[]): Promise<void> {
  const command = JSON.stringify(["/bin/busybox", "httpd", "-f", "-p", String(port), "-h", "/etc"]);
  const lines = [`CMD ${command}`, `EXPOSE ${port}`, ...changes];
  // The first process of a container ignores SIGTERM unless it handles it.
  const base = await host.command("create", "--network", "none", "--stop-signal", "SIGKILL", BUSYBOX, "/bin/busybox");
  await host.command("commit", ...lines.flatMap((line) => ["-c", line]), base, name);
  await host.command("rm", base);
}

export class ComposeProject {
  readonly #host: DockerHost;
  readonly #path: string;

  constructor(host: DockerHost, name: string, text: string) {
    this.#host = host;
    mkdirSync(join(host.disk, name), { recursive: true });
    this.#path = join(host.disk, name, "docker-compose.yml");
    this.write(text);
  }

  /** For scripts on the host. */
  get command(): string {
    return `${PROGRAM} -f ${this.#path}`;
  }

  write(text: string): void {
    writeFileSync(this.#path, text);
  }

  run(...argv: string[]): Promise<string> {
    return this.runWithin(60_000, ...argv);
  }

  async runWithin(timeoutMs: number, ...argv: string[]): Promise<string> {
    return succeeded("docker-compose", argv, await this.#host.machine.do([PROGRAM, "-f", this.#path, ...argv], { timeoutMs }));
  }
}
