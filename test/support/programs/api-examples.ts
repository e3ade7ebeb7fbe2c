// Prepares the programs of examples/api with the commands at their top. That happens in copies under build/partners, beside a copy of
// proto/, so the checkout stays clean.
import { createHash } from "node:crypto";
import { cpSync, globSync, readFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { makeOnce } from "../../../scripts/make-once.mjs";
import { debianPackages } from "../../../scripts/setup.ts";
import { ROOT, run } from "../../../scripts/steps.mjs";

/** By the name of its folder, the file of each example that has the commands. */
const SOURCES = { node: "client.js", python: "client.py", go: "main.go", grpcurl: "client.sh" };

export type ApiExample = keyof typeof SOURCES;

export const API_EXAMPLES = Object.keys(SOURCES) as readonly ApiExample[];

/** Returns the indented lines of the comment at the top. The last one runs the example. */
function commandsOf(name: ApiExample): { preparation: string[]; start: string } {
  const [top = ""] = readFileSync(join(ROOT, "examples/api", name, SOURCES[name]), "utf8").split(" [SOCKET]");
  const commands = [...top.matchAll(/^(?:\/\/|#)?(?:\t| {3,})(.+)$/gm)].map(([, command = ""]) => command);
  return { preparation: commands.slice(0, -1), start: commands.at(-1) ?? "" };
}

/** Returns the paths below ROOT of the example's files and the proto files, without what a user has built there. */
const filesOf = (name: ApiExample): string[] => globSync([`examples/api/${name}/[a-z]*.*`, "proto/**/*.proto"], { cwd: ROOT }).sort();

async function prepare(name: ApiExample, root: string): Promise<void> {
  for (const file of filesOf(name)) cpSync(join(ROOT, file), join(root, file));
  const programs = join(root, "bin");
  const env = { GOBIN: programs, CGO_ENABLED: "0", PATH: [programs, process.env.PATH].join(delimiter) };
  for (const command of commandsOf(name).preparation) {
    const [, wanted] = /^apt-get install (\S+)$/.exec(command) ?? [];
    if (wanted === undefined) await run(["sh", "-ec", command], { cwd: join(root, "examples/api", name), env });
    else await debianPackages({ [wanted]: null });
  }
}

/** Prepares the example, unless that was done. Returns the command that runs it, to which the caller adds the socket. */
export async function apiExample(name: ApiExample): Promise<string[]> {
  const hash = createHash("sha256");
  for (const file of filesOf(name)) hash.update(readFileSync(join(ROOT, file)));
  const folder = join(ROOT, "build/partners", `example-${name}-${hash.digest("hex").slice(0, 16)}`);
  const root = await makeOnce(folder, (made) => prepare(name, made));
  const path = [join(root, "bin"), process.env.PATH].join(delimiter);
  return ["env", "-C", join(root, "examples/api", name), `PATH=${path}`, ...commandsOf(name).start.split(" ")];
}
