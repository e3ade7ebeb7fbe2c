// Runs Compose for one project, with the folder, files and variables that it was started with.
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { forbidden, unavailable } from "../../base/errors.ts";
import { yamlValue } from "../../base/yaml.ts";
import { composeOptions } from "../allowlists/started.ts";
import { type Environment, runProgram } from "../docker-programs.ts";
import { type Config, unescaped } from "./config.ts";

/** Compose's options that choose a project. All paths are absolute. */
export interface Invocation {
  readonly name: string;
  readonly folder: string;
  /** The last one is the one to amend, and needn't exist. */
  readonly files: readonly string[];
  readonly envFiles: readonly string[];
}

/** Returns the options that choose a project and its files from the current folder. */
export function optionsFor({ name, folder, files, envFiles }: Invocation): string[] {
  const options = composeOptions({ folder, files: [...files], envFiles: [...envFiles] });
  return name === basename(folder) ? options : [`-p ${name}`, ...options];
}

/** A file, or the text that stands in for one. */
export type Source = string | { readonly text: string };

const PROGRAMS = [["docker", "compose"], ["docker-compose"]] as const;
/** What Compose prints besides its errors. */
const NO_ERROR = /level=warning|^WARN|^\s*(Container|Network|Volume|Image) \S+\s+\w+\s*$|^\S+ \S+\s+\.\.\. (done)?\s*$|^\s*$/;

export class Compose {
  readonly invocation: Invocation;
  /** As users type it. */
  readonly program: string;
  readonly version: string;
  readonly #env: Environment;

  private constructor(invocation: Invocation, program: string, version: string, env: Environment) {
    this.invocation = invocation;
    this.program = program;
    this.version = version;
    // The user's settings mustn't let `up` remove containers.
    this.#env = { ...env, COMPOSE_REMOVE_ORPHANS: "false", COMPOSE_PROGRESS: "plain" };
  }

  /** `createdWith`: the Compose version of the containers. Compose 1 names them differently, so it comes first then. */
  static async find(invocation: Invocation, createdWith: string, env: Environment): Promise<Compose> {
    for (const program of createdWith.startsWith("1.") ? PROGRAMS.toReversed() : PROGRAMS) {
      const { code, stdout } = await runProgram([...program, "version", "--short"], { env });
      if (code === 0) return new Compose(invocation, program.join(" "), stdout.trim(), env);
    }
    throw unavailable("this host has neither `docker compose` nor `docker-compose`: install Compose");
  }

  get isFirst(): boolean {
    return this.version.startsWith("1.");
  }

  /** The start of a command for users, with the options that choose this project from the current folder. */
  get commandLine(): string {
    return [this.program, ...optionsFor({ ...this.invocation, files: this.invocation.files.filter(existsSync) })].join(" ");
  }

  /** The project's files, if the last one has this text. Null: it doesn't exist. */
  sourcesWith(text: string | null): Source[] {
    const others = this.invocation.files.slice(0, -1);
    return text === null ? others : [...others, { text }];
  }

  /** Returns its output. Throws with Compose's own error. */
  async run(sources: readonly Source[], argv: readonly string[], signal?: AbortSignal): Promise<string> {
    const { name, folder, envFiles } = this.invocation;
    const input = sources.find((one) => typeof one !== "string")?.text;
    // Compose 1 only reads standard input if there is no other file.
    const scratch = this.isFirst && input !== undefined ? mkdtempSync(join(tmpdir(), "weft-convert-")) : null;
    try {
      const paths = sources.map((one, at) => {
        if (typeof one === "string") return one;
        if (scratch === null) return "-";
        writeFileSync(join(scratch, `${at}.yaml`), one.text);
        return join(scratch, `${at}.yaml`);
      });
      const options = [
        ...["--ansi", "never", "--project-name", name, "--project-directory", folder],
        ...paths.flatMap((one) => ["--file", one]),
        ...envFiles.flatMap((one) => ["--env-file", one]),
      ];
      const line = [...this.program.split(" "), ...options, ...argv];
      const { code, stdout, stderr } = await runProgram(line, { env: this.#env, cwd: folder, input, signal });
      if (code === 0) return stdout;
      const said = stderr.split(/[\r\n]/).filter((one) => !NO_ERROR.test(one));
      if (signal?.aborted) throw forbidden("Compose was still waiting for a dependency");
      throw forbidden(`Compose failed: ${[...new Set(said.slice(-3))].join("; ").trim() || "it printed no error"}`);
    } finally {
      if (scratch !== null) rmSync(scratch, { recursive: true });
    }
  }

  /**
   * Runs a command for services of any profile. Naming a service only activates its own profiles, but not those of its dependencies. All
   * profiles together fail if an unused one lacks its env_file.
   */
  async #inProfiles(sources: readonly Source[], argv: readonly string[], services: readonly string[]): Promise<[string, string[]]> {
    // Compose 1 spells some values differently once it has merged files, so it always gets one more.
    if (this.isFirst) return [await this.run([...sources, { text: 'version: "3.9"' }], argv), []];
    const all = ["--profile", "*"];
    try {
      return [await this.run(sources, [...all, ...argv]), all];
    } catch (error) {
      return [await this.run(sources, [...argv, ...services]).catch(() => Promise.reject(error)), []];
    }
  }

  /** Returns the files as Compose resolves them, and the options with which other commands see the same services. */
  async config(sources: readonly Source[], services: readonly string[]): Promise<{ config: Config; profiles: string[] }> {
    const [text, profiles] = await this.#inProfiles(sources, this.isFirst ? ["config"] : ["config", "--format", "json"], services);
    return { config: (this.isFirst ? yamlValue(text) : JSON.parse(text)) as Config, profiles };
  }

  /** Returns Compose's values of these variables, from the shell and the project's .env. It leaves out those that aren't set. */
  async variables(names: readonly string[]): Promise<Map<string, string>> {
    if (names.length === 0) return new Map();
    const text = JSON.stringify({ services: { asking: { image: "none", environment: [...new Set(names)] } } });
    const { services } = JSON.parse(await this.run([{ text }], ["config", "--format", "json"])) as Config;
    const values = Object.entries(services.asking?.environment ?? {});
    return new Map(values.flatMap(([name, value]) => (value === null ? [] : [[name, unescaped(value)]])));
  }

  /** Returns the variables that a part of the project's files uses, and that aren't set. `partOf` gets the files with their variables. */
  async unsetVariables(partOf: (unresolved: Config) => unknown): Promise<string[]> {
    const text = await this.run(this.invocation.files.filter(existsSync), ["--profile", "*", "config", "--no-interpolate"]);
    const part = JSON.stringify(partOf(yamlValue(text) as Config) ?? null).replaceAll("$$", "");
    const used = [...new Set(Array.from(part.matchAll(/\$\{?([A-Za-z_]\w*)/g), ([, name]) => name!))];
    const values = await this.variables(used);
    return used.filter((name) => !values.has(name));
  }

  /** Returns the hash by which Compose recognises an unchanged container, for each service. */
  async hashes(sources: readonly Source[], argv: readonly string[]): Promise<Map<string, string>> {
    const text = await this.run(sources, [...argv, "--hash", "*"]);
    return new Map(text.split("\n").map((line) => line.split(" ") as [string, string]));
  }
}
