// A real sshd on a machine of docker-hosts.ts, and the client outside as a laptop that logs in to it as db-1.
// @needs sshd
import { appendFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { eventually, WEFT } from "../daemon.ts";
import { must } from "../hosts.ts";
import { HOST_ADDRESS, type Outcome } from "../oracle/machine.ts";
import { sshServer } from "../programs/ssh-server.ts";
import type { DockerHost } from "./docker-hosts.ts";

/** A program that runs on the laptop. */
export interface Running {
  /** All that it has printed. */
  output(): string;
  end(signal?: NodeJS.Signals): Promise<void>;
}

function isAlive(pid: number): boolean {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

export class DockerLaptop {
  readonly #host: DockerHost;
  readonly #home: string;
  #programs = 0;

  private constructor(host: DockerHost) {
    this.#host = host;
    this.#home = join(host.disk, "ssh");
  }

  /** The user anna may log in as root. */
  static async start(host: DockerHost): Promise<DockerLaptop> {
    const laptop = new DockerLaptop(host);
    const at = (name: string): string => join(laptop.#home, name);
    const usr = join(await sshServer(), "usr");
    mkdirSync(at("bin"), { recursive: true });
    symlinkSync(WEFT, at("bin/weft"));
    const options = "-o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=ERROR -o IdentitiesOnly=yes";
    const ssh = `#!/bin/sh\nexec /usr/bin/ssh -F none ${options} -o HostName=${HOST_ADDRESS} -l root -i ${at("$SUDO_USER")} "$@"\n`;
    writeFileSync(at("bin/ssh"), ssh, { mode: 0o755 });
    await laptop.newKey("host");
    laptop.authorize(readFileSync(await laptop.newKey("anna"), "utf8"));
    const settings = [`HostKey ${at("host")}`, `AuthorizedKeysFile ${at("keys")}`, "PidFile none", "UsePAM no", "StrictModes no"];
    writeFileSync(at("sshd_config"), [...settings, `SetEnv PATH=${laptop.#path}`, ""].join("\n"));
    const script = `mkdir -p /run/sshd
      printf 'root:x:0:0::${laptop.#home}:/bin/bash\\nsshd:x:61000:65534::/run/sshd:/bin/false\\n' >/etc/passwd
      echo 'root:*:20000::::::' >/etc/shadow
      LD_LIBRARY_PATH=$(echo ${usr}/lib/*-linux-gnu) exec ${usr}/sbin/sshd -D -e -f ${at("sshd_config")}`;
    host.machine.serve(["sh", "-ec", script], "sshd");
    await eventually("sshd listens", () => laptop.#log("sshd").includes("Server listening on 0.0.0.0"));
    return laptop;
  }

  get #path(): string {
    return `${join(this.#home, "bin")}:${dirname(process.execPath)}:/usr/sbin:/usr/bin:/sbin:/bin`;
  }

  #log(name: string): string {
    return readFileSync(join(this.#host.machine.lab.folder, `${name}.log`), "utf8");
  }

  /** Returns the path of the public key. */
  async newKey(user: string): Promise<string> {
    await must(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", join(this.#home, user)]);
    return join(this.#home, `${user}.pub`);
  }

  authorize(line: string): void {
    appendFileSync(join(this.#home, "keys"), `${line.trim()}\n`);
  }

  #forward(user: string, words: readonly string[]): string[] {
    return ["env", "-i", `PATH=${this.#path}`, `HOME=${this.#home}`, `SUDO_USER=${user}`, WEFT, "forward", "-H", "db-1", ...words];
  }

  run(argv: readonly string[]): Running {
    const name = `laptop-${++this.#programs}`;
    const pid = this.#host.machine.serveOutside([...argv], name);
    return {
      output: () => this.#log(name),
      async end(signal = "SIGTERM") {
        if (isAlive(pid)) process.kill(pid, signal);
        await eventually(`${argv.join(" ")} has ended`, () => !isAlive(pid));
      },
    };
  }

  /** Starts `weft forward`. */
  forward(user: string, ...words: readonly string[]): Running {
    return this.run(this.#forward(user, words));
  }

  /** Runs a `weft forward` that is expected to fail. */
  refused(user: string, ...words: readonly string[]): Promise<Outcome> {
    return this.#host.machine.outside(this.#forward(user, words));
  }
}
