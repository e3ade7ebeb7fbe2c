// Finds a `docker compose up` that runs in the foreground, usually in a systemd unit. It ends when the containers stop, and its unit may
// then run `down` or another `up` in the middle of a conversion.
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { basename, resolve } from "node:path";
import { orNull } from "../../base/errors.ts";
import type { Invocation } from "../compose/invocation.ts";
import { type Environment, runProgram } from "../docker-programs.ts";

export interface Attached {
  readonly pid: number;
  /** Null: it doesn't belong to a service of the system. */
  readonly unit: string | null;
  /** False: it is another user's, whose folder can't be read. */
  readonly isCertain: boolean;
}

/** Compose's options before `up`. Null: it is another program, or one that ends by itself. */
function optionsOf(argv: readonly string[]): string[] | null {
  const program = argv.slice(0, 2).findIndex((word) => basename(word) === "docker-compose");
  const up = argv.indexOf("up");
  if (program === -1 || up === -1 || argv.slice(up).some((word) => /^(-[a-zA-Z]*d[a-zA-Z]*|--detach|--wait|--no-start)$/.test(word)))
    return null;
  return argv.slice(program + 1, up).flatMap((word) => (word.startsWith("--") ? word.split(/=(.*)/s, 2) : word));
}

/** Reports whether this command line runs the project in the foreground. Null: only its folder would tell, which is unknown. */
export function runsProject(
  argv: readonly string[],
  cwd: string | null,
  { name, folder, files }: Pick<Invocation, "name" | "folder" | "files">,
): boolean | null {
  const options = optionsOf(argv);
  if (options === null) return false;
  const given = (...flags: string[]): string | undefined => options.find((_, at) => flags.includes(options[at - 1] ?? ""));
  const named = given("-p", "--project-name");
  if (named !== undefined) return named === name;
  const path = given("--project-directory") ?? given("-f", "--file") ?? ".";
  if (cwd === null && !path.startsWith("/")) return null;
  return [folder, files[0]].includes(resolve(cwd ?? "/", path));
}

async function folderOfUnit(unit: string, env: Environment): Promise<string | null> {
  const { stdout } = await runProgram(["systemctl", "show", "--value", "--property=WorkingDirectory", unit], { env });
  return /\/.*/.exec(stdout)?.[0] ?? null;
}

export async function attachedCompose(invocation: Invocation, env: Environment): Promise<Attached | null> {
  for (const pid of readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
    const read = (file: string): string => orNull(() => readFileSync(`/proc/${pid}/${file}`, "utf8")) ?? "";
    const argv = read("cmdline").split("\0");
    if (optionsOf(argv) === null) continue;
    const unit = /\/system\.slice\/(?:.*\/)?([^/\n]+\.service)$/m.exec(read("cgroup"))?.[1] ?? null;
    const cwd = orNull(() => readlinkSync(`/proc/${pid}/cwd`)) ?? (unit === null ? null : await folderOfUnit(unit, env));
    const verdict = runsProject(argv, cwd, invocation);
    if (verdict !== false) return { pid: Number(pid), unit, isCertain: verdict === true };
  }
  return null;
}
