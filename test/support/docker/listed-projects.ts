// A host with Docker and Compose, and servers outside that have names, for the tests of services' allowlists.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";
import { eventually } from "../daemon.ts";
import { OUTSIDE_ADDRESS, type Outcome } from "../oracle/machine.ts";
import { succeeded } from "../weft-host.ts";
import { serverImage } from "./compose-project.ts";
import type { DockerHost } from "./docker-hosts.ts";

/** Each has a web server on port 80. */
export const SERVERS = { "pay.test": "198.51.100.1", "mail.test": "198.51.100.2", "evil.test": "198.51.100.3" };

export class ListedProjects {
  readonly #host: DockerHost;

  constructor(host: DockerHost) {
    this.#host = host;
  }

  /** Starts both daemons, and makes the image `web`, which serves port 80. */
  async start(): Promise<void> {
    await this.#host.startWeft();
    await this.#host.startDocker();
    await serverImage(this.#host, "web", 80);
    await this.serveOutside();
  }

  /** Call this again after a reboot. */
  async serveOutside(): Promise<void> {
    const { machine } = this.#host;
    for (const address of Object.values(SERVERS)) await machine.outside(["ip", "address", "add", address, "dev", "lo"]);
    const names = Object.entries(SERVERS).map((pair) => pair.join("="));
    machine.serveOutside(["python3", join(ROOT, "test/support/dns/dns-double.py"), OUTSIDE_ADDRESS, ...names, "*=nxdomain"], "dns");
    machine.serveOutside(["python3", "-m", "http.server", "--directory", "/etc", "80"], "web");
    await eventually("the servers answer", async () => (await this.try("curl -sf --noproxy '*' pay.test/hosts")).code === 0, 60_000);
  }

  write(path: string, text: string): void {
    mkdirSync(join(this.#host.disk, path, ".."), { recursive: true });
    writeFileSync(join(this.#host.disk, path), text);
  }

  /** Runs a shell command in a project's folder, where `weft` is this build. */
  try(line: string, project = "."): Promise<Outcome> {
    const script = `PATH=${ROOT}/bin:$PATH; cd ${this.#host.disk}/${project} && ${line}`;
    return this.#host.machine.do(["sh", "-c", script], { timeoutMs: 180_000 });
  }

  async must(line: string, project = "."): Promise<string> {
    return succeeded("sh", [line], await this.try(line, project));
  }

  async containers(service: string): Promise<string[]> {
    const [project, name] = service.split("/");
    const filters = [`project=${project}`, `service=${name}`].flatMap((one) => ["--filter", `label=com.docker.compose.${one}`]);
    return (await this.#host.command("ps", "-a", "--format", "{{.Names}}", ...filters)).split("\n");
  }

  /** Returns those of the servers that a container of the service reaches. */
  async reached(service: string, servers: readonly string[], replica = 0): Promise<string[]> {
    const script = servers
      .map((to) => `(busybox timeout 30 busybox wget -qO /dev/null http://${to}/hosts 2>/dev/null; echo $? ${to}) &`)
      .join(" ");
    const lines = (await this.#host.command("exec", (await this.containers(service))[replica]!, "/bin/sh", "-c", `${script} wait`)).split(
      "\n",
    );
    return servers.filter((to) => lines.includes(`0 ${to}`));
  }
}
