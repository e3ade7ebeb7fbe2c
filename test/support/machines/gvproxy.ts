// gvproxy and `weft gvproxy`, started by the same flags, asked by the same API, and with the same machine.
import { readFileSync } from "node:fs";
import { request } from "node:http";
import { join } from "node:path";
import { ROOT } from "../../../src/base/paths.ts";
import { eventually } from "../daemon.ts";
import type { Background } from "../hosts.ts";
import { GVPROXY } from "../programs/gvproxy.ts";
import type { User } from "../rootless.ts";

/** The MAC that podman machine and others use. */
const MAC = "5a:94:ef:e4:0c:ee";

/** The programs, relative to the user's home folder. */
const PROGRAMS = { weft: ["weft/bin/weft", "gvproxy"], gvproxy: [join("weft", GVPROXY.slice(ROOT.length + 1))] } as const;
export type Program = keyof typeof PROGRAMS;

export interface Answer {
  readonly status: number;
  readonly body: string;
}

export class Gvproxy {
  readonly program: Program;
  readonly process: Background;
  readonly #folder: string;

  private constructor(program: Program, process: Background, folder: string) {
    this.program = program;
    this.process = process;
    this.#folder = folder;
  }

  /** Its sockets are in the user's home folder. */
  static async start(user: User, program: Program, ...flags: readonly string[]): Promise<Gvproxy> {
    const at = (name: string): string => join(user.home, "run", `${program}-${name}`);
    const sockets = ["-listen", `unix://${at("api")}`, "-listen-qemu", `unix://${at("qemu")}`, "-pid-file", at("pid")];
    const started = new Gvproxy(program, user.background(...PROGRAMS[program], ...sockets, ...flags), join(user.home, "run"));
    await eventually(`${program} answers`, async () => {
      if (started.process.over) throw new Error(`${program} has ended: ${started.process.stderr}`);
      return await started.ask("/services/forwarder/all").catch(() => null);
    });
    return started;
  }

  path(name: "api" | "qemu" | "pid"): string {
    return join(this.#folder, `${this.program}-${name}`);
  }

  /** Sends a POST if there is a message. */
  ask(path: string, message?: object | string): Promise<Answer> {
    return new Promise((resolve, reject) => {
      const asked = request({ socketPath: this.path("api"), path, method: message === undefined ? "GET" : "POST" }, (response) => {
        let body = "";
        response.setEncoding("utf8").on("data", (text: string) => {
          body += text;
        });
        response.on("end", () => resolve({ status: response.statusCode!, body }));
      });
      asked.on("error", reject);
      asked.end(typeof message === "object" ? JSON.stringify(message) : message);
    });
  }

  /** Ends it as its users do, with the pid from the file. */
  async end(): Promise<void> {
    process.kill(Number(readFileSync(this.path("pid"), "utf8")), "SIGTERM");
    await this.process.ended;
  }

  /** QEMU's arguments for the NIC of a machine. */
  get nic(): string[] {
    const netdev = `stream,id=n,server=off,addr.type=unix,addr.path=${this.path("qemu")}`;
    return ["-netdev", netdev, "-device", `virtio-net-pci,netdev=n,mac=${MAC},romfile=`];
  }
}
