// What every test host with a Weft daemon can do. A scenario that uses only this runs on all of them, so choose the cheapest host that has
// what the scenario is about. test/nightly/host-kinds.test.ts runs one scenario on each.
//
//   Daemon            a network namespace                      daemon.ts
//   User              the same for a user without root         rootless.ts
//   DockerHost        namespaces with a container engine       docker/, and containers/ for PodmanHost and ContainerdHost
//   StockMachine      stock Debian 13 with the packages        stock/, where SystemdHost boots any system
//   GuestHost         another kernel, under QEMU               machines/, where SystemGuest boots a whole system
import type { Outcome } from "./hosts.ts";

/** Returns the command's output. Throws if it failed. */
export function succeeded(program: string, argv: readonly string[], { code, stdout, stderr }: Outcome): string {
  if (code !== 0) throw new Error(`\`${[program, ...argv].join(" ")}\` ended with ${code}: ${stderr}${stdout}`);
  return stdout.trim();
}

export abstract class WeftHost {
  /** Runs a program on the host, as the daemon's user. */
  abstract execute(argv: readonly string[]): Promise<Outcome>;

  /** Runs a `weft` command that may fail. */
  abstract cli(args: readonly string[]): Promise<Outcome>;

  /** Starts the daemon, and waits until it is serving. */
  abstract startWeft(): Promise<void>;

  /** Kills the daemon as a crash would, and waits until it has ended. */
  abstract killWeft(): Promise<void>;

  /** Runs a `weft` command that must succeed, and returns its output. */
  async weft(...args: readonly string[]): Promise<string> {
    return succeeded("weft", args, await this.cli(args));
  }

  /** Returns the JSON that a `weft` command prints. */
  // biome-ignore lint/suspicious/noExplicitAny: tests look at documents as scripts do, without types
  async json(...args: readonly string[]): Promise<any> {
    const at = args.includes("--") ? args.indexOf("--") : args.length;
    return JSON.parse(await this.weft(...args.slice(0, at), "--format", "json", ...args.slice(at)));
  }

  /** Runs a script with `sh -e`, and returns its output. `args` become $1, $2 and so on. */
  async shell(script: string, ...args: readonly string[]): Promise<string> {
    return succeeded(script, args, await this.execute(["sh", "-ec", script, "sh", ...args]));
  }

  /** Writes a file, and creates its folder. */
  async write(path: string, text: string): Promise<void> {
    await this.shell('mkdir -p "$(dirname "$1")"; printf %s "$2" > "$1"', path, text);
  }
}

/** A host on which Weft's package has installed the command and the service. */
export abstract class ServiceHost extends WeftHost {
  cli(args: readonly string[]): Promise<Outcome> {
    return this.execute(["weft", ...args]);
  }

  async startWeft(): Promise<void> {
    await this.shell("systemctl start weft.service; weft status --wait 5m");
  }

  /** systemd then starts the next daemon by itself. */
  async killWeft(): Promise<void> {
    await this.shell(`pid=$(systemctl show --property=MainPID --value weft.service)
      [ "$pid" != 0 ]
      kill -9 "$pid"
      while [ -e "/proc/$pid" ]; do sleep 0.05; done`);
  }
}

/** Makes the first host a manager at this address, and joins the others as workers. */
export async function formCluster(address: string, manager: WeftHost, ...workers: readonly WeftHost[]): Promise<void> {
  const token = await manager.weft("cluster", "init", "-q", "--advertise-address", address);
  await Promise.all(workers.map((worker) => worker.weft("cluster", "join", "--token", token, address)));
}
