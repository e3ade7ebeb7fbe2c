// Weft's side: a daemon in its machine, and bin/weft. Sandboxes take the part of containers. Their programs are those of the host, so
// busybox is the same file on both sides.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT, StepError } from "../../../scripts/steps.mjs";
import type { Machine, Outcome } from "./machine.ts";
import { programPath } from "./packages.ts";

const SOCKET = "/run/weft/weft.sock";

export class WeftSide {
  readonly name = "weft";
  readonly machine: Machine;
  readonly busybox = programPath("busybox");

  constructor(machine: Machine) {
    this.machine = machine;
    machine.environment = { ...machine.environment, WEFT_SOCKET: SOCKET };
  }

  async start(): Promise<string> {
    const { machine } = this;
    machine.serve([join(ROOT, "bin/weft"), "daemon", "--socket", SOCKET, "--state-dir", "/run/weft-state", "--log-format", "text"], "weft");
    const { code } = await this.cli(["status", "--wait", "20s"]);
    if (code !== 0) throw new StepError("the weft daemon did not start", readFileSync(join(machine.lab.folder, "weft.log"), "utf8"));
    return (await this.cli(["version", "--format", "{{.Daemon.Version}}"])).stdout.trim();
  }

  cli(argv: string[], input?: string): Promise<Outcome> {
    return this.machine.do([join(ROOT, "bin/weft"), ...argv], input === undefined ? {} : { input });
  }

  /** Translates an action of a case into this side's commands. */
  act(action: string[], input?: string): Promise<Outcome> {
    const [verb, ...rest] = action;
    if (verb === "start") return this.cli(["sandbox", "create", ...rest.slice(1), rest[0] ?? ""]);
    if (verb === "exec") return this.cli(["sandbox", "exec", rest[0] ?? "", "--", this.busybox, ...rest.slice(1)]);
    if (verb === "serve") {
      this.machine.serve([join(ROOT, "bin/weft"), "sandbox", "exec", rest[0] ?? "", "--", this.busybox, ...rest.slice(1)], "weft-programs");
      return Promise.resolve({ code: 0, stdout: "", stderr: "" });
    }
    if (verb === "remove") return this.cli(["sandbox", "rm", "-f", ...rest]);
    if (verb === "container-inspect") return this.cli(["sandbox", "inspect", ...rest]);
    return this.cli(action, input);
  }

  /** Runs a program of this machine in a sandbox's network. */
  async within(sandbox: string, argv: string[]): Promise<Outcome> {
    const { stdout } = await this.cli(["sandbox", "inspect", "--format", "{{.NetworkSettings.SandboxKey}}", sandbox]);
    return this.machine.do(["nsenter", `--net=${stdout.trim()}`, "--", ...argv]);
  }
}
