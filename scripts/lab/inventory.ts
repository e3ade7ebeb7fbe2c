// What a lab owns, in three files of its folder: the process that runs it, its namespaces, and its processes. A later run reads them if
// this one is killed. Only what is listed here is ever removed, because a name proves nothing: "weft-bench-dns-a" also begins with
// "weft-bench".
import { appendFileSync, existsSync, mkdirSync, readFileSync, readlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { StepError } from "../steps.mjs";
import { identify, isRunning, type ProcessId } from "./processes.ts";

/** Pids only have a meaning within this. */
const pidNamespace = (): string => readlinkSync("/proc/self/ns/pid");

function readProcess(line: string): ProcessId {
  const [pid, startTime = ""] = line.split(" ");
  return { pid: Number(pid), startTime };
}

export class Inventory {
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Creates the folder, with this process as its owner. */
  create(): void {
    if (existsSync(this.#folder))
      throw new StepError(`${this.#folder} already exists, and it is unknown what created it: remove it, if nothing needs it`);
    mkdirSync(this.#folder);
    this.#append("owner", `${process.pid} ${identify(process.pid)?.startTime} ${pidNamespace()}`);
  }

  /** Null: the folder doesn't exist, or isn't a lab's. */
  owner(): ProcessId | null {
    const [line = ""] = this.#lines("owner");
    return /^\d+ \d+/.test(line) ? readProcess(line) : null;
  }

  /** Reports whether the owner has certainly ended. One in another container that shares /run can't be seen from here. */
  isAbandoned(): boolean {
    const [line = ""] = this.#lines("owner");
    return line.endsWith(` ${pidNamespace()}`) && !isRunning(readProcess(line));
  }

  /** Returns the names of the namespaces. */
  namespaces(): string[] {
    return this.#lines("namespaces");
  }

  addNamespace(name: string): void {
    this.#append("namespaces", name);
  }

  forgetNamespace(name: string): void {
    const all = this.namespaces();
    const rest = all.filter((one) => one !== name).map((one) => `${one}\n`);
    if (rest.length < all.length) writeFileSync(join(this.#folder, "namespaces"), rest.join(""));
  }

  /** Returns the processes, including those that have ended. */
  processes(): ProcessId[] {
    return this.#lines("processes").map(readProcess);
  }

  addProcess({ pid, startTime }: ProcessId): void {
    this.#append("processes", `${pid} ${startTime}`);
  }

  #append(file: string, line: string): void {
    appendFileSync(join(this.#folder, file), `${line}\n`);
  }

  #lines(file: string): string[] {
    try {
      return readFileSync(join(this.#folder, file), "utf8").split("\n").slice(0, -1);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return [];
      throw error;
    }
  }
}
