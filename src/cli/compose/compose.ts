// Runs Compose for one project, with the folder, files and variables that it was started with.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { forbidden, orNull, unavailable, WeftError } from "../../base/errors.ts";
import { yamlValue } from "../../base/yaml.ts";
import { DRAFT_FOLDER } from "../../records/compose-start.ts";
import { type Environment, runProgram } from "../docker-programs.ts";
import { optionsFor } from "./commands.ts";
import { type Config, networkKeysOf, unescaped } from "./config.ts";
import { bytesFor, exists, isSamePath } from "./files.ts";
import type { Invocation } from "./invocation.ts";
import { shellPrefix, variablesNamedIn } from "./shell-variables.ts";
import { documentsOf, filesIn, lastValue, variableFiles } from "./without-compose.ts";

/** A project's files as Compose resolves them. */
export interface Resolved {
  readonly compose: Compose;
  readonly config: Config;
  /** Compose's options with which `config` sees the same services. They are only for reading: see profiles.ts. */
  readonly profiles: readonly string[];
  /** Those that have containers. */
  readonly services: readonly string[];
}

/** A file, or the text that stands in for one. */
export type Source = string | { readonly text: string };

const MADE_UP = "weft-asking";
const PROGRAMS = [["docker", "compose"], ["docker-compose"]] as const;
/** What Compose prints besides its errors. */
const NO_ERROR = /level=warning|^WARN|^\s*(Container|Network|Volume|Image) \S+\s+\w+\s*$|^\S+ \S+\s+\.\.\. (done)?\s*$|^\s*$/;

export class ComposeError extends WeftError {}

/** An override that has Weft's settings for a service breaks the project once an update removes or renames that service. */
function leftoverAdvice(error: string, files: readonly string[]): string {
  const [, service] = /service "?([\w.-]+)"? has neither an image nor a build/i.exec(error) ?? [];
  const has = (path: string): boolean =>
    orNull(() => lastValue(documentsOf(filesIn([path])), ["services", service!]) !== undefined) === true;
  const having = service === undefined ? [] : files.filter(has);
  return having.length === 0 ? "" : `. If the project no longer has that service, remove its lines from ${having.join(" and ")}`;
}

/** A private folder for texts that Compose can only read from files. */
class DraftFolder {
  #path: string | null = null;
  #count = 0;

  /** Returns the new file's path. */
  add(content: string | Buffer): string {
    this.#path ??= mkdtempSync(join(tmpdir(), DRAFT_FOLDER));
    const path = join(this.#path, `${this.#count++}.yaml`);
    writeFileSync(path, content);
    return path;
  }

  remove(): void {
    if (this.#path !== null) rmSync(this.#path, { recursive: true });
  }
}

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

  /**
   * `createdWith`: the Compose version of the containers. Compose 1 names them differently, so it comes first then. Compose keeps the
   * shell's PWD, so that becomes the project's folder, as for a command that is typed there.
   */
  static async find(invocation: Invocation, createdWith: string, env: Environment): Promise<Compose> {
    for (const program of createdWith.startsWith("1.") ? PROGRAMS.toReversed() : PROGRAMS) {
      const { code, stdout } = await runProgram([...program, "version", "--short"], { env });
      if (code === 0) return new Compose(invocation, program.join(" "), stdout.trim(), { ...env, PWD: resolve(invocation.folder) });
    }
    throw unavailable("this host has neither `docker compose` nor `docker-compose`: install Compose");
  }

  get isFirst(): boolean {
    return this.version.startsWith("1.");
  }

  /** Returns the start of a command for users, with the variables and options that choose this project from the current folder. */
  async commandLine(): Promise<string> {
    const { hasOldNames, ...invocation } = this.invocation;
    const prefix = shellPrefix(invocation, this.#env, await this.#unresolved().catch(() => null));
    return [...prefix, this.program, ...optionsFor(this.isFirst ? invocation : this.invocation, this.#env)].join(" ");
  }

  /** Returns the same Compose with other options or variables. */
  with(options: Partial<Invocation>, variables: Environment = {}): Compose {
    return new Compose({ ...this.invocation, ...options }, this.program, this.version, { ...this.#env, ...variables });
  }

  /** Returns its output. Throws with Compose's own error. */
  async run(sources: readonly Source[], argv: readonly string[], signal?: AbortSignal): Promise<string> {
    const { name, folder, envFiles, hasOldNames } = this.invocation;
    // Compose 1 only reads standard input if there is no other file.
    const piped = this.isFirst ? undefined : sources.find((one) => typeof one !== "string");
    const drafts = new DraftFolder();
    try {
      const paths = sources.map((one) => (typeof one === "string" ? resolve(one) : one === piped ? "-" : drafts.add(one.text)));
      const line = [...this.program.split(" "), "--ansi", "never", "--project-name", name, "--project-directory", resolve(folder)];
      line.push(...paths.flatMap((one) => ["--file", one]));
      line.push(...envFiles.flatMap((one) => ["--env-file", resolve(one)]));
      // With the option --compatibility, `config` would also leave out the defaults.
      const env = hasOldNames ? { ...this.#env, COMPOSE_COMPATIBILITY: "true" } : this.#env;
      const { code, stdout, stderr } = await runProgram([...line, ...argv], { env, cwd: folder, input: piped?.text, signal });
      if (code === 0) return stdout;
      const said = stderr.split(/[\r\n]/).filter((one) => !NO_ERROR.test(one));
      if (signal?.aborted) throw forbidden("Compose was still waiting for a dependency");
      const error = [...new Set(said.slice(-3))].join("; ").trim() || "it printed no error";
      throw new ComposeError("FORBIDDEN", `Compose failed: ${error}${leftoverAdvice(error, this.invocation.files)}`);
    } finally {
      drafts.remove();
    }
  }

  /**
   * Reads the services of all profiles. Naming a service only activates its own profiles, but not those of its dependencies. All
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

  /** Returns the files as Compose resolves them, and the options with which it has read them. */
  async config(sources: readonly Source[], services: readonly string[]): Promise<{ config: Config; profiles: string[] }> {
    const [text, profiles] = await this.#inProfiles(sources, this.isFirst ? ["config"] : ["config", "--format", "json"], services);
    const config = (this.isFirst ? yamlValue(text) : JSON.parse(text)) as Config;
    if (this.isFirst || profiles.length > 0) return { config, profiles };
    // If even that fails, the networks of other profiles stay as they are.
    const others = await this.#allNetworks(sources).catch(() => ({}));
    return { config: { ...config, networks: { ...others, ...config.networks } }, profiles };
  }

  /** Returns the networks of all profiles without activating any. A made-up service uses them, or else Compose would leave them out. */
  async #allNetworks(sources: readonly Source[]): Promise<Config["networks"]> {
    const networks = [...new Set(Object.values((await this.#unresolved(sources)).services).flatMap(networkKeysOf))];
    const text = JSON.stringify({ services: { [MADE_UP]: { image: "none", networks } } });
    const config: Config = JSON.parse(await this.run([...sources, { text }], ["config", "--format", "json", MADE_UP]));
    return config.networks;
  }

  /** Reads the project's files as they are now. */
  async resolve(services: readonly string[]): Promise<Resolved> {
    return { compose: this, services, ...(await this.config(this.invocation.files, services)) };
  }

  /** Has Compose resolve the `environment` of a made-up service, and returns the variables that get a value. */
  async #environment(environment: readonly string[] | Readonly<Record<string, string>>): Promise<Map<string, string>> {
    const text = JSON.stringify({ services: { [MADE_UP]: { image: "none", environment } } });
    const { config } = await this.config([{ text }], []);
    const values = Object.entries(config.services[MADE_UP]?.environment ?? {});
    return new Map(values.flatMap(([name, value]) => (value === null ? [] : [[name, unescaped(String(value))]])));
  }

  /** Returns Compose's values of these variables, from the shell and the project's .env. It leaves out those that aren't set. */
  async variables(names: readonly string[]): Promise<Map<string, string>> {
    return names.length === 0 ? new Map() : await this.#environment([...new Set(names)]);
  }

  /** Like `variables`, if this file of variables had another text. */
  async variablesWith(envFile: string, text: string, names: readonly string[]): Promise<Map<string, string>> {
    const drafts = new DraftFolder();
    try {
      const present = variableFiles(this.invocation.folder, this.invocation.envFiles).filter(exists);
      const envFiles = present.map((path) => (isSamePath(path, envFile) ? drafts.add(bytesFor(path, text)) : path));
      return await this.with({ envFiles }).variables(names);
    } finally {
      drafts.remove();
    }
  }

  /** Returns each text with Compose's values in place of its variables. */
  async interpolated(texts: readonly string[]): Promise<Map<string, string>> {
    const values = await this.#environment(Object.fromEntries(texts.map((text, at) => [`TEXT_${at}`, text])));
    return new Map(texts.map((text, at) => [text, values.get(`TEXT_${at}`) ?? ""]));
  }

  /** Returns the merged files with their variables. */
  async #unresolved(sources: readonly Source[] = this.invocation.files): Promise<Config> {
    return yamlValue(await this.run(sources, ["--profile", "*", "config", "--no-interpolate"])) as Config;
  }

  /** Returns the variables that a part of the project's files uses, and that aren't set. */
  async unsetVariables(partOf: (unresolved: Config) => unknown): Promise<string[]> {
    const used = variablesNamedIn(partOf(await this.#unresolved()));
    const values = await this.variables(used);
    return used.filter((name) => !values.has(name));
  }

  /** Returns the hash by which Compose recognises an unchanged container, for each service. */
  async hashes(sources: readonly Source[], argv: readonly string[]): Promise<Map<string, string>> {
    const text = await this.run(sources, [...argv, "--hash", "*"]);
    return new Map(text.split("\n").map((line) => line.split(" ") as [string, string]));
  }
}
