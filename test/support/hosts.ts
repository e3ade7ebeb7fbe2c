// Hosts for tests, made of network namespaces. A `Lab` creates them, connects them by veth pairs, runs programs in them, and undoes that in
// reverse order. If the test process ends early, the lab of scripts/lab that they belong to removes them (lab/process-lab.ts).
import type { Background } from "./lab/background.ts";
import { must } from "./lab/execute.ts";
import { Host } from "./lab/host.ts";
import { processLab } from "./lab/process-lab.ts";
import { world } from "./worlds/choice.ts";

export { atExit } from "../../scripts/lab/at-exit.ts";
export { namespaceMounts } from "../../scripts/lab/netns.ts";
export { Background } from "./lab/background.ts";
export { type ExecuteOptions, execute, must, type Outcome } from "./lab/execute.ts";
export { Host, type LinkInfo } from "./lab/host.ts";
export { removeRemains } from "./lab/process-lab.ts";

/** IPv6's duplicate address detection would take seconds. */
const WITHOUT_DAD = { "net/ipv6/conf/all/accept_dad": "0", "net/ipv6/conf/default/accept_dad": "0" };

/** The files of one process each load this module, and mustn't use the same names. */
const counted = globalThis as { weftLabs?: number };

export class Lab {
  readonly prefix: string;
  readonly #number: number;
  readonly #programs: Background[] = [];
  readonly #undo: (() => unknown)[] = [];
  #around: Lab | undefined;
  #wires = 0;

  constructor() {
    counted.weftLabs = (counted.weftLabs ?? 0) + 1;
    this.#number = counted.weftLabs;
    this.prefix = `weft-t${process.pid}-${this.#number}`;
  }

  /** A lab for the surroundings of this lab's hosts. It is removed after them. */
  get around(): Lab {
    if (this.#around === undefined) {
      const around = new Lab();
      this.#around = around;
      this.#undo.unshift(() => around.dispose());
    }
    return this.#around;
  }

  /** Registers `undo` to be called when the lab is removed, in reverse order. */
  defer(undo: () => unknown): void {
    this.#undo.push(undo);
  }

  /** Creates a host with its loopback up, and with the kernel's default settings instead of this machine's. */
  async host(name: string): Promise<Host> {
    const short = `${this.#number}-${name}`;
    const host = new Host(await processLab().addNamespace(short, WITHOUT_DAD));
    // The file is busy while another test has a copy of its mount. `removeRemains` then removes it, and the run checks for leftovers.
    this.defer(() => Promise.allSettled([processLab().removeNamespaces([short])]));
    return host;
  }

  #nextMtu(): number {
    const { mtusBytes = [1500] } = world();
    return mtusBytes[this.#wires++ % mtusBytes.length]!;
  }

  /** Connects two hosts with a veth pair: [host, interface, addresses with prefix length]. */
  async wire(a: readonly [Host, string, ...string[]], b: readonly [Host, string, ...string[]], mtuBytes = this.#nextMtu()): Promise<void> {
    const [hostA, nameA] = a;
    const [hostB, nameB] = b;
    await must([
      ...["ip", "link", "add", nameA, "mtu", String(mtuBytes), "netns", hostA.path],
      ...["type", "veth", "peer", "name", nameB, "mtu", String(mtuBytes), "netns", hostB.path],
    ]);
    for (const [host, name, ...addresses] of [a, b]) {
      await host.ip([...addresses.map((address) => `address add ${address} dev ${name} nodad`), `link set ${name} up`].join("\n"));
    }
  }

  /** Unmounts a namespace, as its owner might without telling the daemon. */
  umount(path: string): Promise<string> {
    return must(["umount", "-l", path]);
  }

  /** Starts a program in a host. It ends with the lab. */
  background(host: Host, argv: readonly string[], env?: Readonly<Record<string, string>>): Background {
    const background = host.background(argv, env);
    this.#programs.push(background);
    this.defer(() => background.end());
    return background;
  }

  /** Ends all programs started so far. */
  async endPrograms(): Promise<void> {
    await Promise.all(this.#programs.splice(0).map((program) => program.end("SIGKILL")));
  }

  /** Removes everything, even after a failure, and reports the first failure. */
  async dispose(): Promise<void> {
    const errors: unknown[] = [];
    for (const undo of this.#undo.splice(0).reverse()) {
      try {
        await undo();
      } catch (error) {
        errors.push(error);
      }
    }
    if (errors.length > 0) throw errors[0];
  }
}
