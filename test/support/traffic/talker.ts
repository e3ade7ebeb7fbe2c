// The test's side of talker.py. Each call resolves to null if it worked, or else to the reason.
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import type { Background, Host, Lab } from "../hosts.ts";

const PROGRAM = fileURLToPath(new URL("talker.py", import.meta.url));
/** Where its servers listen, on TCP and UDP. */
export const TALKER_PORT = 5432;

/** Long enough for a busy machine. */
const PATIENT_S = 10;
/** For an attempt that should fail, or that is repeated until a path has recovered. */
export const BRIEF_S = 1;

export type Failure = string | null;

export class Talker {
  readonly #program: Background;
  readonly #waiting: ((failure: Failure) => void)[] = [];

  constructor(lab: Lab, host: Host) {
    this.#program = lab.background(host, ["python3", PROGRAM]);
    createInterface(this.#program.child.stdout!).on("line", (line) => {
      const { number, error } = JSON.parse(line) as { number: number; error: Failure };
      this.#waiting[number]!(error);
    });
  }

  #ask(...request: readonly (string | number)[]): Promise<Failure> {
    return new Promise((resolve) => {
      this.#program.child.stdin!.write(`${JSON.stringify([this.#waiting.push(resolve) - 1, ...request])}\n`);
    });
  }

  serve = (host: Host): Promise<Failure> => this.#ask("serve", host.path);
  /** Opens a connection, exchanges a message, and closes it. */
  call = (from: Host, address: string, port: number, waitS = PATIENT_S): Promise<Failure> =>
    this.#ask("call", from.path, address, port, waitS);
  /** Opens a connection that stays busy. */
  talk = (name: string, from: Host, address: string, port: number, waitS = PATIENT_S): Promise<Failure> =>
    this.#ask("talk", name, from.path, address, port, waitS);
  goesOn = (name: string, waitS = PATIENT_S): Promise<Failure> => this.#ask("goes_on", name, waitS);
  /** Starts to send datagrams. */
  pester = (name: string, from: Host, address: string): Promise<Failure> => this.#ask("pester", name, from.path, address);
  /** Fails if a server has received one of these datagrams since the last call. */
  isUnheard = (name: string): Promise<Failure> => this.#ask("is_unheard", name);

  /** Its sockets keep their namespaces alive. */
  async end(): Promise<void> {
    await this.#program.end();
  }
}
