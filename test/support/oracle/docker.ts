// Docker's side: a dockerd in its machine, Docker's command line, and an image that contains only busybox. The image is imported, because
// there is no registry to pull it from.
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { run, StepError } from "../../../scripts/steps.mjs";
import type { Engine } from "./engines.ts";
import type { Machine, Outcome } from "./machine.ts";
import { programPath } from "./packages.ts";

const IMAGE = "weft-oracle:busybox";
/** It first restarts its containers, which takes a busy machine over a minute for twenty. */
const READY_MS = 150_000;
/** Longer than any comparison. */
const SLEEP = ["/bin/busybox", "sleep", "100000"];

export class DockerSide {
  readonly name = "docker";
  readonly machine: Machine;
  engine: Engine;
  dataRoot = "/run/docker-data";
  /** The process that waits for dockerd. */
  daemon = 0;

  constructor(machine: Machine, engine: Engine) {
    this.machine = machine;
    this.engine = engine;
    machine.environment = { ...engine.environment, DOCKER_HOST: "unix:///run/docker.sock", DOCKER_CONFIG: "/run/docker-config" };
  }

  /** @param options more options for dockerd */
  async start(options: string[] = [], readyMs: number = READY_MS): Promise<string> {
    const { machine } = this;
    await machine.do(["sh", "-c", "echo '{}' > /run/daemon.json"]);
    this.daemon = machine.serve(
      [
        this.engine.dockerd,
        ...this.engine.arguments,
        ...["--config-file", "/run/daemon.json", "--data-root", this.dataRoot, "--exec-root", "/run/docker-exec"],
        ...["--host", "unix:///run/docker.sock", "--pidfile", "/run/docker.pid", "--cgroup-parent", `/${machine.lab.name}`],
        ...options,
      ],
      `dockerd-${machine.short}`,
    );
    for (const deadline = Date.now() + readyMs; (await this.cli(["version"])).code !== 0; await wait(100)) {
      if (Date.now() > deadline) {
        throw new StepError("dockerd did not start", readFileSync(join(machine.lab.folder, `dockerd-${machine.short}.log`), "utf8"));
      }
    }
    await this.image();
    const { stdout } = await this.cli([
      "version",
      "--format",
      "{{.Server.Version}} (API {{.Server.APIVersion}}), client {{.Client.Version}}",
    ]);
    return stdout.trim();
  }

  async image(): Promise<void> {
    const folder = join(this.machine.lab.folder, `image-${this.machine.short}`);
    mkdirSync(join(folder, "bin"), { recursive: true });
    mkdirSync(join(folder, "tmp"));
    cpSync(programPath("busybox"), join(folder, "bin/busybox"), { dereference: true });
    symlinkSync("busybox", join(folder, "bin/sh"));
    const archive = join(this.machine.lab.folder, `image-${this.machine.short}.tar`);
    await run(["tar", "-C", folder, "-cf", archive, "."]);
    const { code, stderr } = await this.cli(["import", "-", IMAGE], readFileSync(archive));
    rmSync(folder, { recursive: true });
    if (code !== 0) throw new StepError("the image could not be imported", stderr);
  }

  cli(argv: string[], input?: string | Buffer): Promise<Outcome> {
    return this.machine.do([this.engine.docker, ...argv], input === undefined ? {} : { input });
  }

  /** Translates an action of a case into this side's commands. */
  act(action: string[], input?: string): Promise<Outcome> {
    const [verb, ...rest] = action;
    if (verb === "start") return this.cli(["run", "-d", "--name", rest[0] ?? "", ...rest.slice(1), IMAGE, ...SLEEP]);
    if (verb === "exec") return this.cli(["exec", rest[0] ?? "", "/bin/busybox", ...rest.slice(1)]);
    if (verb === "serve") return this.cli(["exec", "-d", rest[0] ?? "", "/bin/busybox", ...rest.slice(1)]);
    if (verb === "remove") return this.cli(["rm", "-f", ...rest]);
    if (verb === "container-inspect") return this.cli(["container", "inspect", ...rest]);
    // Docker starts replicas, and its command line would wait for them.
    if (verb === "service" && rest[0] === "create") {
      const [name = "", ...flags] = [rest.at(-1), ...rest.slice(1, -1)];
      const options = ["--detach", "--no-resolve-image", "--replicas", "0", "--name", name];
      return this.cli(["service", "create", ...options, ...flags, IMAGE]);
    }
    if (verb === "service" && rest[0] === "update") return this.cli(["service", "update", "--detach", ...rest.slice(1)]);
    return this.cli(action, input);
  }

  /** Runs a program of this machine in a container's network. */
  async within(container: string, argv: string[]): Promise<Outcome> {
    const { stdout } = await this.cli(["inspect", "--format", "{{.NetworkSettings.SandboxKey}}", container]);
    return this.machine.do(["nsenter", `--net=${stdout.trim()}`, "--", ...argv]);
  }
}
