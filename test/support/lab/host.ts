// A network namespace, and what tests do in it. It can also be a namespace that another program created, such as a sandbox.
import { fileURLToPath } from "node:url";
import { inNamespace } from "../../../scripts/lab/netns.ts";
import { Background } from "./background.ts";
import { type ExecuteOptions, execute, must, type Outcome, TIMEOUT_MS } from "./execute.ts";

/** With -W instead, ping would wait only two round trips for the last reply. */
const PATIENT = ["-w", "10"];
const PING = fileURLToPath(new URL("../traffic/ping.py", import.meta.url));

export interface LinkInfo {
  readonly ifindex: number;
  readonly ifname: string;
  readonly mtu: number;
  readonly address: string;
  readonly operstate: string;
  readonly flags: readonly string[];
}

export class Host {
  readonly path: string;
  /** A time namespace for its programs. */
  clock: string | undefined;

  constructor(path: string) {
    this.path = path;
  }

  argv(argv: readonly string[]): string[] {
    return inNamespace(this.path, this.timed(argv));
  }

  /** The command line of a program that should have the host's clock, wherever else it runs. */
  timed(argv: readonly string[]): readonly string[] {
    return this.clock === undefined ? argv : ["nsenter", `--time=${this.clock}`, ...argv];
  }

  execute(argv: readonly string[], options?: ExecuteOptions): Promise<Outcome> {
    return execute(this.argv(argv), options);
  }

  must(argv: readonly string[], options?: ExecuteOptions): Promise<string> {
    return must(this.argv(argv), options);
  }

  background(argv: readonly string[], env?: Readonly<Record<string, string>>): Background {
    return new Background(this.argv(argv), env);
  }

  /** Runs `ip` commands, one per line, in a single process. */
  ip(commands: string): Promise<string> {
    return this.must(["ip", "-batch", "-"], { input: commands });
  }

  async links(): Promise<LinkInfo[]> {
    return JSON.parse(await this.must(["ip", "-json", "link"])) as LinkInfo[];
  }

  async link(name: string): Promise<LinkInfo> {
    return (JSON.parse(await this.must(["ip", "-json", "link", "show", "dev", name])) as LinkInfo[])[0]!;
  }

  /** Sets the offloads of an interface: `{ tso: "off" }`. */
  ethtool(name: string, features: Readonly<Record<string, "on" | "off">>): Promise<string> {
    return this.must(["ethtool", "-K", name, ...Object.entries(features).flat()]);
  }

  /**
   * Sends exactly `count` echo requests, and returns how many were answered. For tests in which none may be lost. With `intervalS` 0, sends
   * each request after the previous reply, to test their order.
   */
  async pings(destination: string, count: number, intervalS: number): Promise<{ sent: number; received: number }> {
    const argv = ["python3", PING, destination, String(count), String(intervalS)];
    const timeoutMs = TIMEOUT_MS + count * intervalS * 1000;
    const [sent, received] = (await this.must(argv, { timeoutMs })).trim().split(" ").map(Number);
    return { sent: sent!, received: received! };
  }

  /**
   * Reports whether a path works: true if `count` echo requests are answered, false if none is. Sends one every 50 ms, and more than
   * `count` if some are lost or late, so it says nothing about loss: `pings` does.
   *
   * It waits long enough for a busy machine. Where no answer is expected, shorten that with ping's option `-w 1`.
   *
   * If only some are answered, the rest gets more time. If that doesn't help, the path neither works nor is closed, and this throws.
   * To wait for a path to close, pass a `count` of 1, which has no such case.
   */
  async reaches(destination: string, options: readonly string[] = [], count = 3): Promise<boolean> {
    const answeredWith = async (...more: readonly string[]): Promise<number> => {
      const argv = ["ping", "-n", "-i", "0.05", "-c", String(count), ...more, destination];
      const { stdout, stderr } = await this.execute(argv);
      const received = /(\d+) received/.exec(stdout)?.[1];
      // Without a route, ping ends at `connect`. Any other early end, such as for a misspelt address, says nothing about the path.
      if (received === undefined && !stderr.includes("connect: ")) throw new Error(`${argv.join(" ")} sent nothing: ${stderr.trim()}`);
      // With -w, ping sends until `count` are answered. Late replies can exceed that number.
      return Math.min(count, Number(received ?? 0));
    };
    const answered = await answeredWith(...PATIENT, ...options);
    if (answered === 0) {
      // The kernel resolves a silent neighbour for three seconds. Its final error would end the next ping, even if the path works by then.
      await this.execute(["ip", "neighbour", "flush", "to", destination, "nud", "incomplete"]);
      return false;
    }
    if (answered === count) return true;
    const again = await answeredWith(...options, ...PATIENT);
    if (again === count) return true;
    throw new Error(`${destination} is neither reached nor cut off: it answered ${answered} of ${count} echo requests, and then ${again}`);
  }
}
