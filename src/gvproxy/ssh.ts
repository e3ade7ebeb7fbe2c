// Forwards connections to a Unix socket in the machine, using the system's ssh:
//
//   connection ─ inner socket ─ ssh -L ══ sshd in the machine ─ its socket
//
// A machine needs a while to start, and may restart. So ssh is started again until it connects, and whenever it ends.
import { type ChildProcess, spawn } from "node:child_process";
import { connect, type Socket } from "node:net";
import type { Logger } from "../base/log.ts";
import { failed } from "./host.ts";

const PAUSE_MS = 300;
const CONNECT_S = 5;
/** ssh prints this when it has connected and is listening. */
const READY = "ready";

export interface SshTarget {
  readonly address: string;
  readonly port: number;
  readonly user: string;
  readonly identity: string;
  /** The path of the machine's socket. */
  readonly destination: string;
}

export class SshTunnel {
  readonly #place: SshTarget;
  readonly #inner: string;
  readonly #log: Logger;
  #ssh: ChildProcess | null = null;
  #closed = false;
  #isReady = false;
  readonly #waiting = new Set<{ resolve(): void; reject(error: Error): void }>();
  #said = "";

  /** `inner`: the path of a socket that only ssh uses. */
  constructor(place: SshTarget, inner: string, log: Logger) {
    this.#place = place;
    this.#inner = inner;
    this.#log = log;
    this.#start();
  }

  /** Resolves when the machine can be reached. */
  async dial(): Promise<Socket> {
    if (this.#closed) throw failed("the forward is closed");
    if (!this.#isReady) await new Promise<void>((resolve, reject) => this.#waiting.add({ resolve, reject }));
    return connect({ path: this.#inner, allowHalfOpen: true });
  }

  close(): void {
    this.#closed = true;
    this.#ssh?.kill();
    for (const { reject } of this.#waiting) reject(failed("the forward is closed"));
  }

  #start(): void {
    if (this.#closed) return;
    const ssh = spawn("ssh", this.#words(), { stdio: ["ignore", "pipe", "pipe"] });
    this.#ssh = ssh;
    let error = "";
    ssh.stdout.on("data", (text: Buffer) => {
      if (text.includes(READY)) this.#ready();
    });
    ssh.stderr.on("data", (text: Buffer) => {
      error = text.toString().trim();
    });
    ssh.on("error", ({ message }) => {
      error = message;
    });
    ssh.on("close", () => {
      this.#isReady = false;
      // A starting machine refuses connections for a while.
      if (error !== this.#said) this.#log.debug({ socket: this.#place.destination, error }, "ssh ended: starting it again");
      this.#said = error;
      setTimeout(() => this.#start(), PAUSE_MS).unref();
    });
  }

  #ready(): void {
    this.#isReady = true;
    for (const { resolve } of this.#waiting) resolve();
    this.#waiting.clear();
  }

  /** Without the user's files: the machine gets a new key each time it is created, and no other host can have its address. */
  #words(): string[] {
    const { address, port, user, identity, destination } = this.#place;
    const options = {
      ...{ BatchMode: "yes", IdentitiesOnly: "yes", StrictHostKeyChecking: "no", UserKnownHostsFile: "/dev/null", LogLevel: "ERROR" },
      ...{ ConnectTimeout: CONNECT_S, ServerAliveInterval: CONNECT_S, ExitOnForwardFailure: "yes", StreamLocalBindUnlink: "yes" },
      ...{ PermitLocalCommand: "yes", LocalCommand: `echo ${READY}` },
    };
    return [
      ...["-N", "-F", "none", "-i", identity, "-p", String(port), "-l", user],
      ...Object.entries(options).flatMap(([name, value]) => ["-o", `${name}=${value}`]),
      ...["-L", `${this.#inner}:${destination}`, "--", address],
    ];
  }
}
