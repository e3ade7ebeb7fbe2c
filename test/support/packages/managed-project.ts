// An empty project of a developer who has Node, git and the current package managers, but no compiler. Weft gets there by the commands of
// docs/install.md.
// @needs git
// @reads docs/install.md
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { programOnPath } from "../../../scripts/on-path.mjs";
import { VERSION } from "../../../src/config/defaults.ts";
import { temporaryFolder } from "../folders.ts";
import { codeOf } from "../manual/pages.ts";
import { type Manager, packageManagers } from "./package-managers.ts";

/** What git's own scripts, pnpm's shims and bin/weft run. */
const TOOLS = ["sh", "git", "basename", "dirname", "id", "readlink", "sed", "uname"];

/** How each manager runs a package's command. */
export const WEFT_OF: Readonly<Record<Manager, readonly string[]>> = {
  npm: ["npx", "--no", "--", "weft"],
  pnpm: ["pnpm", "exec", "weft"],
  yarn: ["yarn", "weft"],
};

/** Creates a network with `import`, and prints the networks that a second host finds in the same folder with `require`. */
export const LIBRARY_PROGRAM = `
  import { createRequire } from "node:module";
  import { startHost } from "weft";
  const first = await startHost({ stateDir: "library-state" });
  await first.network.create({ name: "kept", internal: true });
  await first.close();
  const second = await createRequire(import.meta.url)("weft").startHost({ stateDir: "library-state" });
  console.log((await second.network.list()).networks.map(({ name }) => name).join(" "));
  await second.close();`;

/** Returns the words of a manager's commands in a section of the page. `url` takes the place of the repository's. */
export function printedCommands(section: string, manager: Manager, url = ""): string[][] {
  const steps = codeOf("docs/install.md").flatMap((block) => (block.section === section ? block.steps : []));
  const commands = steps.map(({ command }) => command.replaceAll("VERSION", VERSION).replaceAll("URL", url).split(" "));
  const own = commands.filter(([program]) => program === manager);
  expect(own, `the commands for ${manager} in "${section}"`).not.toEqual([]);
  return own;
}

export class ManagedProject {
  readonly path: string;
  readonly #manager: Manager;
  readonly #env: NodeJS.ProcessEnv;

  private constructor(manager: Manager, path: string, env: NodeJS.ProcessEnv) {
    this.#manager = manager;
    this.path = path;
    this.#env = env;
  }

  static async create(manager: Manager): Promise<ManagedProject> {
    const folder = temporaryFolder();
    const programs = join(folder, "programs");
    const path = join(folder, "my project");
    for (const made of [programs, path]) mkdirSync(made);
    for (const [name, program] of Object.entries(await packageManagers())) symlinkSync(program, join(programs, name));
    for (const name of TOOLS) symlinkSync(programOnPath(name)!, join(programs, name));
    writeFileSync(join(path, "package.json"), '{ "name": "app", "private": true }\n');
    // The npm that runs the tests passes on its settings, and its own path.
    const inherited = Object.entries(process.env).filter(([name]) => !/^(npm_|WEFT_|NODE_OPTIONS$)/.test(name));
    return new ManagedProject(manager, path, {
      ...Object.fromEntries(inherited),
      PATH: programs,
      // Otherwise, commands would prefer a daemon that the machine has.
      WEFT_SOCKET: join(folder, "weft.sock"),
      XDG_CACHE_HOME: join(folder, "cache"),
      XDG_DATA_HOME: join(folder, "data"),
      XDG_STATE_HOME: join(folder, "state"),
      YARN_ENABLE_TELEMETRY: "0",
    });
  }

  /** The program and its children are killed at the end of the test. */
  #start([program, ...words]: readonly string[]) {
    const child = spawn(program!, words, { cwd: this.path, env: this.#env, stdio: ["ignore", "pipe", "pipe"], detached: true });
    const started = { child, stdout: "", stderr: "", closed: once(child, "close") };
    child.stdout.on("data", (data) => (started.stdout += data));
    child.stderr.on("data", (data) => (started.stderr += data));
    onTestFinished(async () => {
      if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, "SIGKILL");
      await started.closed;
    });
    return started;
  }

  /** Runs a program that must succeed, and returns its standard output. */
  async must(argv: readonly string[]): Promise<string> {
    const started = this.#start(argv);
    const [code] = await started.closed;
    expect(code, `${argv.join(" ")}: ${started.stdout}${started.stderr}`).toBe(0);
    return started.stdout;
  }

  weft(...words: readonly string[]): Promise<string> {
    return this.must([...WEFT_OF[this.#manager], ...words]);
  }

  /** Starts a portable daemon, and waits until it answers. Returns the process that was started. */
  async startDaemon(command = WEFT_OF[this.#manager]): Promise<ChildProcess> {
    const daemon = this.#start([...command, "daemon", "--portable"]);
    await this.weft("status", "--wait", "60s").catch((error) => {
      throw new Error(`the daemon doesn't answer: ${daemon.stderr}`, { cause: error });
    });
    return daemon.child;
  }

  async expectDaemonToWork(): Promise<void> {
    await this.startDaemon();
    await this.weft("network", "create", "--internal", "lab");
    expect(await this.weft("network", "ls")).toContain("lab");
  }

  async expectLibraryToWork(): Promise<void> {
    writeFileSync(join(this.path, "program.mjs"), LIBRARY_PROGRAM);
    // With Plug'n'Play, only a Node that Yarn starts finds packages.
    const node = this.#manager === "yarn" ? ["yarn", "node"] : ["node"];
    expect(await this.must([...node, "program.mjs"])).toContain("kept");
  }
}
