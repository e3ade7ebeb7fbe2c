// Cgroups with one controller each for programs of a test, with either version of cgroups.
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { eventually } from "../daemon.ts";
import type { Lab } from "../hosts.ts";

const ROOT = "/sys/fs/cgroup";
const IS_UNIFIED = existsSync(join(ROOT, "cgroup.controllers"));
/** Version 1 calls the default weight 1024. */
const [WEIGHT, WEIGHT_UNIT] = IS_UNIFIED ? ["cpu.weight", 1] : ["cpu.shares", 10.24];

let made = 0;

export class Cgroup {
  readonly #folder: string;

  /** Create it before its programs, so that the lab removes it after them. */
  constructor(lab: Lab, controller: "cpu" | "memory", name: string) {
    const own = new RegExp(`^\\d+:(?:\\w+,)*${controller}(?:,\\w+)*:(.*)$`, "m").exec(readFileSync("/proc/self/cgroup", "utf8"))?.[1] ?? "";
    const parent = join(IS_UNIFIED ? ROOT : join(ROOT, controller, own), `${lab.prefix}-${++made}`);
    this.#folder = join(parent, name);
    mkdirSync(this.#folder, { recursive: true });
    if (IS_UNIFIED) writeFileSync(join(parent, "cgroup.subtree_control"), `+${controller}`);
    lab.defer(async () => {
      await eventually("the cgroup is empty", () => readFileSync(join(this.#folder, "cgroup.procs"), "utf8") === "");
      for (const folder of [this.#folder, parent]) rmdirSync(folder);
    });
  }

  /** The words before a command that is to run in this cgroup. */
  get by(): string[] {
    return ["sh", "-ec", 'echo $$ >"$0"; exec "$@"', join(this.#folder, "cgroup.procs")];
  }

  /** Like `by`, for a new cgroup next to this one, with the default weight. */
  neighbour(lab: Lab): string[] {
    const folder = join(dirname(this.#folder), "neighbour");
    mkdirSync(folder);
    lab.defer(async () => {
      await eventually("the cgroup is empty", () => readFileSync(join(folder, "cgroup.procs"), "utf8") === "");
      rmdirSync(folder);
    });
    return [...this.by.slice(0, -1), join(folder, "cgroup.procs")];
  }

  /** As systemd's CPUWeight=. */
  get weight(): number {
    return Math.round(Number(readFileSync(join(this.#folder, WEIGHT), "utf8")) / WEIGHT_UNIT);
  }

  /** Also sets the parent's, so that the weight counts against all other programs of the machine. */
  set weight(weight: number) {
    for (const folder of [this.#folder, dirname(this.#folder)])
      writeFileSync(join(folder, WEIGHT), String(Math.round(weight * WEIGHT_UNIT)));
  }

  limitMemory(megabytes: number): void {
    writeFileSync(join(this.#folder, IS_UNIFIED ? "memory.max" : "memory.limit_in_bytes"), String(megabytes * 2 ** 20));
  }
}
