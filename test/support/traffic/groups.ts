// Members of multicast groups, and who gets a datagram. The programs are in groups.py.
import { fileURLToPath } from "node:url";
import type { Background, Host, Lab } from "../hosts.ts";

const PROGRAM = ["/usr/bin/python3", fileURLToPath(new URL("groups.py", import.meta.url))];
/** Every station gets this one. */
const ALL_STATIONS = "224.0.0.1";

export class Stations {
  readonly #programs = new Map<string, Background>();
  #sent = 0;

  async add(lab: Lab, name: string, host: Host, device = "eth0"): Promise<void> {
    const program = lab.background(host, [...PROGRAM, "member", device]);
    this.#programs.set(name, program);
    await program.until(/ready/);
  }

  async tell(name: string, verb: "join" | "leave", ...groups: readonly string[]): Promise<void> {
    const program = this.#programs.get(name)!;
    const done = program.stdout.split("done").length;
    program.child.stdin!.write(`${verb} ${groups.join(" ")}\n`);
    await program.until(new RegExp(`(done[^]*?){${done}}`));
  }

  /** Sends a datagram to each group, and returns the groups that have reached each station. The sender must not be one. */
  async reached(from: Host, groups: readonly string[], device = "eth0"): Promise<Record<string, string[]>> {
    const text = `n${++this.#sent}`;
    await from.must([...PROGRAM, "send", device, text, ...groups, ALL_STATIONS]);
    const reached: Record<string, string[]> = {};
    for (const [name, program] of this.#programs) {
      await program.until(new RegExp(`got ${text} ${ALL_STATIONS}\n`));
      const got = Array.from(program.stdout.matchAll(new RegExp(`got ${text} (\\S+)`, "g")), ([, group]) => group!);
      reached[name] = got.filter((group) => group !== ALL_STATIONS);
    }
    return reached;
  }
}
