// Looks for a unit, cron job or script that starts a project with -f, and so would ignore an override. Finding none proves nothing: a
// deploy may come from another machine.
import { readdirSync, statSync } from "node:fs";
import { basename, dirname, isAbsolute, join } from "node:path";
import { orNull } from "../../base/errors.ts";
import { callersPath } from "../callers-files.ts";
import { type Environment, runProgram } from "../docker-programs.ts";
import { absolutePath, isSamePath, readBytes } from "./files.ts";
import type { Invocation } from "./invocation.ts";

export interface Script {
  /** Its path, or another name for messages. */
  readonly where: string;
  readonly text: string;
  /** It is in the project's folder, so its relative paths probably start there. */
  readonly isInFolder: boolean;
}

const SYSTEM_FOLDERS = [
  "/etc/systemd/system",
  "/etc/systemd/user",
  "/usr/lib/systemd/system",
  "/etc/cron.d",
  "/etc/cron.hourly",
  "/etc/cron.daily",
  "/etc/cron.weekly",
  "/etc/cron.monthly",
  "/var/spool/cron",
  "/var/spool/cron/crontabs",
];
const SYSTEM_FILES = ["/etc/crontab", "/etc/rc.local"];
const SCRIPT_NAME = /^(GNUmakefile|[Mm]akefile|[Jj]ustfile|Taskfile\.ya?ml|.*\.(sh|bash|service))$/;
const SCRIPT_BYTES_MAX = 256 * 1024;

/** Compose's commands that create networks. */
const DEPLOYING = ["up", "create", "run", "watch"];
const WITH_VALUE = ["-f", "--file", "-p", "--project-name", "--project-directory", "--env-file", "--profile", "--ansi", "--progress"];
/** The shell's and make's variables, systemd's specifiers, and the home folder. */
const PLACEHOLDER = /\$\{[^}]*\}|\$\([^)]*\)|\$\w+|%[a-zA-Z]|^~/;

const pathsIn = (folder: string): string[] => (orNull(() => readdirSync(callersPath(folder))) ?? []).map((name) => join(folder, name));

function scriptAt(path: string, folder: string): Script[] {
  const stat = orNull(() => statSync(callersPath(path)));
  const bytes = stat?.isFile() && stat.size <= SCRIPT_BYTES_MAX ? orNull(() => readBytes(path)) : null;
  if (bytes === null || bytes.includes(0)) return [];
  return [{ where: path, text: bytes.toString(), isInFolder: path.startsWith(`${folder}/`) }];
}

/** A template such as compose@.service only counts for its instances. `units`: the names of those that are enabled or active. */
export function instancesOf(script: Script, units: readonly string[]): Script[] {
  const stem = /^(.*@)\.service$/.exec(basename(script.where))?.[1];
  if (stem === undefined) return [script];
  const instances = units.flatMap((unit) => (unit.startsWith(stem) ? unit.slice(stem.length, unit.lastIndexOf(".")) : []));
  return [...new Set(instances)].map((one) => ({ ...script, where: `${stem}${one}.service`, text: script.text.replaceAll(/%[iI]/g, one) }));
}

/** The units and cron jobs that this user can read, the scripts that they call, and those of the project. */
async function scriptsFor(folder: string, env: Environment): Promise<Script[]> {
  const userUnits = ["/root", ...pathsIn("/home")].map((home) => join(home, ".config/systemd/user"));
  const listed = [...SYSTEM_FOLDERS, ...userUnits].flatMap(pathsIn);
  const dropIns = listed.filter((path) => path.endsWith(".service.d")).flatMap(pathsIn);
  const enabled = listed.filter((path) => path.endsWith(".wants")).flatMap(pathsIn);
  const units = [...enabled, ...pathsIn("/run/systemd/units")].map((path) => basename(path).replace(/^invocation:/, ""));
  const crontab = await runProgram(["crontab", "-l"], { env });
  const jobs = [
    ...[...SYSTEM_FILES, ...listed, ...dropIns].flatMap((path) => scriptAt(path, folder)).flatMap((one) => instancesOf(one, units)),
    { where: "your crontab", text: crontab.stdout, isInFolder: false },
  ];
  const called = jobs.flatMap(({ text }) => text.match(/(?<=[\s=])\/(home|root|opt|srv|mnt|usr\/local)\/[\w./-]+/g) ?? []);
  const own = ["", "scripts", "bin"].flatMap((name) => pathsIn(join(folder, name))).filter((path) => SCRIPT_NAME.test(basename(path)));
  return [...jobs, ...[...new Set([...called, ...own])].flatMap((path) => scriptAt(path, folder))];
}

const wordsOf = (text: string): string[] => (text.match(/(?:"[^"]*"|'[^']*'|\S)+/g) ?? []).map((word) => word.replaceAll(/["']/g, ""));

/** Returns the files that a command names, if it may deploy this project. A command without a verb is a variable's value, and may too. */
function filesOfCommand(line: string, project: string): string[] {
  const rest = /\b(?:docker[ -]compose|[A-Z_]*COMPOSE[)}]?)["']?\s+(-.*)/.exec(line)?.[1] ?? "";
  const words = wordsOf(rest).flatMap((word) => (word.startsWith("--") ? word.split(/=(.*)/s, 2) : word));
  const given = (...flags: string[]): string[] => words.slice(0, end).filter((_, at) => flags.includes(words[at - 1] ?? ""));
  const verbAt = words.findIndex((word, at) => !word.startsWith("-") && !WITH_VALUE.includes(words[at - 1] ?? ""));
  const end = verbAt === -1 ? words.length : verbAt;
  const mayDeploy = verbAt === -1 || DEPLOYING.includes(words[verbAt]!) || words[verbAt]!.startsWith("$");
  const isOtherProject = given("-p", "--project-name").some((name) => name !== project && !PLACEHOLDER.test(name));
  return mayDeploy && !isOtherProject ? given("-f", "--file") : [];
}

/** Reports whether a path in a script may be this one. A placeholder can stand for any folder. */
function matches(written: string, path: string): boolean {
  if (!PLACEHOLDER.test(written)) return isAbsolute(written) && isSamePath(written, path);
  const pattern = written.split(PLACEHOLDER).map(RegExp.escape);
  return new RegExp(`^${pattern.join(".*")}$`).test(path);
}

function names(script: Script, written: string, path: string, folder: string): boolean {
  if (basename(written) !== basename(path)) return false;
  const entered = Array.from(script.text.matchAll(/(?:\bcd\s+|WorkingDirectory=-?)["']?([^\s"';&]+)/g), ([, one]) => one!);
  const isRelative = !/^[/~$%]/.test(written);
  if (isRelative && script.isInFolder && isSamePath(join(folder, written), path)) return true;
  return (isRelative ? entered.map((one) => join(one, written)) : [written]).some((one) => {
    // A path such as /opt/$APP/compose.yaml fits many projects.
    const isVague = PLACEHOLDER.test(basename(dirname(one)));
    return matches(one, path) && (!isVague || script.isInFolder || script.text.split(/[^\w.-]/).includes(basename(folder)));
  });
}

/** Replaces the variables to which a script gives one plain value, as in `DC="docker compose"`. */
function withPlainVariables(text: string): string {
  const assigned = Map.groupBy(text.matchAll(/^[ \t]*(?:export |Environment=)?(\w+)=["']?([^"'$`;\n]*)["']?$/gm), ([, name]) => name!);
  return text.replaceAll(/\$\{(\w+)\}|\$(\w+)/g, (whole, braced?: string, bare?: string) => {
    const [only, ...others] = assigned.get(braced ?? bare!) ?? [];
    return only === undefined || others.length > 0 ? whole : only[2]!;
  });
}

/** Reports whether a script has a command that deploys the project with exactly these files. */
export function startsWithFiles(given: Script, { name, folder, files }: Pick<Invocation, "name" | "folder" | "files">): boolean {
  const script = { ...given, text: withPlainVariables(given.text) };
  const commands = script.text
    .replaceAll("\\\n", " ")
    .replaceAll(/^\s*#.*/gm, "")
    .split(/\n|;|&&|\|/);
  return commands.some((command) => {
    const listed = /\bCOMPOSE_FILE=["']?([^\s"']+)/.exec(command)?.[1]?.split(":");
    const written = listed ?? filesOfCommand(command, name);
    return written.length === files.length && written.every((one, at) => names(script, one, files[at]!, folder));
  });
}

/** Returns where such a command is. Null: Weft has found none. */
export async function findStartCommand({ name, folder }: Invocation, files: readonly string[], env: Environment): Promise<string | null> {
  const wanted = { name, folder: absolutePath(folder), files: files.map(absolutePath) };
  const scripts = await scriptsFor(wanted.folder, env);
  return scripts.find((script) => /compose/i.test(script.text) && startsWithFiles(script, wanted))?.where ?? null;
}
