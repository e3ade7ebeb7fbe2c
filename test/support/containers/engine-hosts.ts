// What hosts with a container engine and a Weft have in common, whichever engine it is. Each is a machine of the oracle
// (test/support/oracle/machine.ts). The first is called a and has the addresses 10.80.0.1 and fd80::1 for the second one, b.
import { readFileSync } from "node:fs";
import { run } from "../../../scripts/steps.mjs";
import { WEFT } from "../daemon.ts";
import { Machine, type Outcome } from "../oracle/machine.ts";
import type { OracleLab } from "../oracle/world.ts";
import { succeeded, WeftHost } from "../weft-host.ts";

/** Adds machines to the lab. They are initially off. */
export function addMachines(lab: OracleLab, count: number): readonly Machine[] {
  lab.machines = Array.from({ length: count }, (_, at) => new Machine(lab, String.fromCharCode("a".charCodeAt(0) + at)));
  return lab.machines;
}

/** The address at which the other machine reaches this one. */
export const peerAddress = (at: number): string => `10.80.0.${at + 1}`;

/** Connects the lab's two machines. Needed again after a machine was off. */
export async function connectMachines(lab: OracleLab): Promise<void> {
  const [first, second] = lab.machines.map(({ short }) => `${lab.name}-${short}`) as [string, string];
  await run(["ip", "-n", first, "link", "add", "peer", "type", "veth", "peer", "name", "peer", "netns", second]);
  for (const [at, name] of [first, second].entries()) {
    await run(["ip", "-n", name, "address", "add", `${peerAddress(at)}/24`, "dev", "peer"]);
    await run(["ip", "-n", name, "address", "add", `fd80::${at + 1}/64`, "dev", "peer", "nodad"]);
    await run(["ip", "-n", name, "link", "set", "peer", "up"]);
  }
}

/**
 * Kills a daemon started by `Machine.serve`, and returns its pid. The given process has entered the machine, and waits for the daemon, its
 * child.
 */
export function killServed(parent: number, signal: NodeJS.Signals | 0 = "SIGKILL"): number {
  const daemon = Number(readFileSync(`/proc/${parent}/task/${parent}/children`, "utf8").split(" ")[0]);
  process.kill(daemon, signal);
  return daemon;
}

export abstract class EngineHost extends WeftHost {
  readonly machine: Machine;
  readonly address: string;
  /** For the command line, and for the next daemon. A test can set that of another version. */
  program = WEFT;
  /** The process that has entered the machine, and waits for the daemon. */
  #parent = 0;

  constructor(machine: Machine, address: string) {
    super();
    this.machine = machine;
    this.address = address;
  }

  execute(argv: readonly string[]): Promise<Outcome> {
    return this.machine.do([...argv]);
  }

  cli(args: readonly string[]): Promise<Outcome> {
    return this.execute([this.program, ...args]);
  }

  /** `options`: of `weft daemon`. `by`: a program that starts the daemon. */
  protected spawnWeft(options: readonly string[], by: readonly string[] = []): void {
    this.#parent = this.machine.serve([...by, this.program, "daemon", ...options, "--log-format", "text"], `weft-${this.machine.short}`);
  }

  /** Starts the daemon with these options, and waits until it is serving. */
  protected async serveWeft(options: readonly string[]): Promise<void> {
    this.spawnWeft(options);
    await this.weft("status", "--wait", "50s");
  }

  async killWeft(signal: NodeJS.Signals = "SIGKILL"): Promise<void> {
    // nsenter can't collect the daemon while it is stopped itself.
    this.signalWeft(signal);
    process.kill(this.#parent, "SIGCONT");
    await this.machine.lab.ended(this.#parent);
  }

  /** Returns the daemon's pid outside the machine. */
  signalWeft(signal: NodeJS.Signals | 0): number {
    const pid = killServed(this.#parent, signal);
    // nsenter stops when its child does, and wouldn't collect it later.
    if (signal === "SIGCONT") process.kill(this.#parent, signal);
    return pid;
  }
}

/** Returns the names of the machine's interfaces, one in each line. */
export async function interfacesOf(machine: Machine): Promise<string> {
  const argv = ["ip", "-json", "link"];
  const links = JSON.parse(succeeded("ip", argv.slice(1), await machine.do(argv))) as readonly { ifname: string }[];
  return links.map(({ ifname }) => ifname).join("\n");
}
