// Network namespaces for tests that need real interfaces, but no daemon and no world.
import { execFile, spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { processLab } from "../lab/process-lab.ts";

const execute = promisify(execFile);
const PING = fileURLToPath(new URL("../traffic/ping.py", import.meta.url));

/** Runs a program such as `ip`, and rejects with its stderr if it fails. */
async function run(program: string, ...args: string[]): Promise<string> {
  const { stdout } = await execute(program, args, { encoding: "utf8" });
  return stdout;
}

export class Namespaces {
  readonly #tag: string;
  readonly #names = new Set<string>();

  /** `tag`: at most 3 characters, different for each test file. */
  constructor(tag: string) {
    this.#tag = tag;
  }

  #fullName(name: string): string {
    return processLab().namespaceName(this.#tag + name);
  }

  path(name: string): string {
    return processLab().namespacePath(this.#tag + name);
  }

  create(name: string): Promise<string> {
    this.#names.add(name);
    return processLab().addNamespace(this.#tag + name);
  }

  ip(name: string, ...args: string[]): Promise<string> {
    return run("ip", "-n", this.#fullName(name), ...args);
  }

  exec(name: string, ...argv: string[]): Promise<string> {
    return run("ip", "netns", "exec", this.#fullName(name), ...argv);
  }

  /** Creates a veth pair between two namespaces, with both ends up. Both ends are called `name`. */
  async join(one: string, other: string, name: string, addresses: readonly [readonly string[], readonly string[]]): Promise<void> {
    await this.ip(one, "link", "add", name, "type", "veth", "peer", "name", name, "netns", this.#fullName(other));
    for (const [namespace, list] of [
      [one, addresses[0]],
      [other, addresses[1]],
    ] as const) {
      await this.ip(namespace, "link", "set", name, "up");
      for (const address of list)
        await this.ip(namespace, "address", "add", address, "dev", name, ...(address.includes(":") ? ["nodad"] : []));
    }
  }

  /** Sends exactly this many echo requests, and returns how many were answered. Waits two seconds for the last answer. */
  async ping(name: string, destination: string, count: number, intervalS: number): Promise<{ sent: number; received: number }> {
    const program = ["/usr/bin/python3", PING, destination, String(count), String(intervalS)];
    const child = spawn("ip", ["netns", "exec", this.#fullName(name), ...program], { stdio: ["ignore", "pipe", "inherit"] });
    let output = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      output += text;
    });
    await new Promise((resolve) => child.on("close", resolve));
    const [, sent, received] = /^(\d+) (\d+)$/m.exec(output) ?? [];
    if (sent === undefined) throw new Error(`ping said: ${output}`);
    return { sent: Number(sent), received: Number(received) };
  }

  async remove(name: string): Promise<void> {
    await processLab().removeNamespaces([this.#tag + name]);
    this.#names.delete(name);
  }

  /** Removes the path of the namespace. Then runs a command in the namespace, which ends with the command. */
  async removeThen(name: string, ...argv: string[]): Promise<void> {
    const child = spawn("nsenter", [`--net=${this.path(name)}`, "sh", "-c", 'echo in; read line; exec "$@"', "sh", ...argv], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    const ended = new Promise<number | null>((resolve) => child.on("close", resolve));
    await new Promise((resolve) => child.stdout.once("data", resolve));
    await this.remove(name);
    child.stdin.end("go\n");
    const code = await ended;
    if (code !== 0) throw new Error(`${argv.join(" ")} ended with ${code}`);
  }

  async removeAll(): Promise<void> {
    for (const name of [...this.#names]) await this.remove(name);
  }
}
