// A user without root on a host of a lab, and Weft as that user has it.
// @needs partner:pasta
import { chmodSync, chownSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../../src/base/paths.ts";
import { eventually } from "./daemon.ts";
import type { Background, Host, Lab, Outcome } from "./hosts.ts";
import { withPartner } from "./packages/partners.ts";
import { WeftHost } from "./weft-host.ts";

const UID = 1000;

/** Unpacked here, because a test's setup has a time limit. */
const WITH_PASTA = await withPartner("pasta");

/** Runs a command as the user, in a mount namespace. */
const AS_USER = join(ROOT, "bench/as-user.sh");

export class User extends WeftHost {
  readonly host: Host;
  readonly home: string;
  readonly #lab: Lab;
  #daemon: Background | null = null;

  private constructor(lab: Lab, host: Host) {
    super();
    this.#lab = lab;
    this.host = host;
    this.home = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-user-`));
  }

  static async on(lab: Lab, host: Host): Promise<User> {
    const user = new User(lab, host);
    const { home } = user;
    lab.defer(() => rmSync(home, { recursive: true, force: true }));
    lab.defer(() => user.#endHelpers());
    chmodSync(home, 0o755);
    for (const folder of ["run", "bin", "weft"]) mkdirSync(join(home, folder));
    await host.must([
      "sh",
      "-c",
      `mknod -m 666 ${home}/tun c 10 200; touch ${home}/bin/node; echo 0 2147483647 > /proc/sys/net/ipv4/ping_group_range`,
    ]);
    for (const path of [home, join(home, "run")]) chownSync(path, UID, UID);
    return user;
  }

  #argv(argv: readonly string[]): string[] {
    const asUser = [AS_USER, String(UID), this.home, ROOT, process.execPath];
    return [...WITH_PASTA, "unshare", "--mount", "--propagation", "slave", ...asUser, ...argv];
  }

  try(...argv: readonly string[]): Promise<Outcome> {
    return this.host.execute(this.#argv(argv), { timeoutMs: 60_000 });
  }

  must(...argv: readonly string[]): Promise<string> {
    return this.host.must(this.#argv(argv), { timeoutMs: 60_000 });
  }

  execute(argv: readonly string[]): Promise<Outcome> {
    return this.try(...argv);
  }

  cli(args: readonly string[]): Promise<Outcome> {
    return this.try("weft/bin/weft", ...args);
  }

  background(...argv: readonly string[]): Background {
    return this.#lab.background(this.host, this.#argv(argv));
  }

  async startWeft(...args: readonly string[]): Promise<void> {
    this.#daemon = this.background("weft/bin/weft", "daemon", "--rootless", ...args);
    await this.#daemon.until(/"msg":"ready"/);
  }

  async stop(): Promise<void> {
    await this.#daemon?.end();
  }

  async killWeft(): Promise<void> {
    await this.#daemon?.end("SIGKILL");
  }

  /** Processes that outlive the daemon: the holder of the namespaces, and pasta. */
  helpers(): number[] {
    return ["holder", "pasta"].flatMap((name) => {
      try {
        const pid = Number(readFileSync(join(this.home, "run/weft", `${name}.pid`), "utf8"));
        process.kill(pid, 0);
        return [pid];
      } catch {
        return []; // it doesn't exist
      }
    });
  }

  async #endHelpers(): Promise<void> {
    const pids = this.helpers();
    for (const pid of pids) process.kill(pid, "SIGKILL");
    await eventually("they have ended", () => this.helpers().length === 0);
  }
}
