// Which files a project runs with, and which of them gets Weft's lines.
// @needs git
import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { describe, expect, it } from "vitest";
import { optionsFor } from "../../../../src/cli/compose/commands.ts";
import { withEntry, withoutEntry } from "../../../../src/cli/compose/file-list.ts";
import { type Invocation, invocationOf } from "../../../../src/cli/compose/invocation.ts";
import { PLACEHOLDER, type TargetFacts, targetsOf } from "../../../../src/cli/compose/targets.ts";
import type { Environment } from "../../../../src/cli/docker-programs.ts";
import { startOf } from "../../../../src/records/compose-start.ts";
import { temporaryFolder } from "../../../support/folders.ts";

const MAIN = { "compose.yaml": "" };
const ENV = { PATH: process.env.PATH };

function started(files: string, present: Record<string, string>, env: Environment = {}): Invocation {
  const folder = temporaryFolder();
  for (const [name, text] of Object.entries(present)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  const labels = { "com.docker.compose.project.working_dir": folder, "com.docker.compose.project.config_files": files };
  return invocationOf("shop", startOf(labels), env);
}

/** "compose.yaml?" needs the user's consent, and "+x" is added to COMPOSE_FILE. */
async function choices(invocation: Invocation, facts: Partial<TargetFacts> = {}, env: Environment = ENV): Promise<string> {
  const targets = await targetsOf(invocation, { env, needsOverride: false, isMainShared: false, startedBy: null, ...facts });
  return targets.choices
    .map(({ path, list, needsConsent }) => `${list ? "+" : ""}${relative(invocation.folder, path)}${needsConsent ? "?" : ""}`)
    .join(" ");
}

function track(invocation: Invocation, ...names: string[]): Invocation {
  execFileSync("git", ["init", "-q"], { cwd: invocation.folder, env: ENV });
  execFileSync("git", ["add", ...names], { cwd: invocation.folder, env: ENV });
  return invocation;
}

it.each<[string, Record<string, string>, string, string]>([
  ["compose.yaml", MAIN, "compose.yaml", "compose.yaml compose.override.yaml"],
  [
    "docker-compose.yml,docker-compose.override.yml",
    { "docker-compose.yml": "" },
    "docker-compose.yml",
    "docker-compose.yml docker-compose.override.yml",
  ],
  ["compose.yaml", { ...MAIN, "compose.override.yml": "" }, "compose.yaml compose.override.yml", "compose.yaml compose.override.yml"],
  ["compose.yaml,prod.yml", { ...MAIN, "prod.yml": "" }, "compose.yaml prod.yml", "prod.yml"],
  ["compose.yaml,docker-compose.override.yml", MAIN, "compose.yaml", "compose.yaml compose.override.yaml"],
  ["compose.yaml,-", MAIN, "compose.yaml", "compose.yaml compose.override.yaml"],
  ["compose.yaml", { ...MAIN, ".env": "COMPOSE_FILE=compose.yaml" }, "compose.yaml", "+compose.override.yaml"],
  ["compose.yaml", { ...MAIN, ".env": "A=1\n  \nCOMPOSE_FILE=compose.yaml" }, "compose.yaml", "+compose.override.yaml"],
  ["a.yml", { "a.yml": "", ".env": "COMPOSE_FILE=a.yml", "compose.override.yaml": PLACEHOLDER }, "a.yml", "+compose.override.yaml"],
  ["compose.yaml", { ...MAIN, ".env": "COMPOSE_FILE=compose.yaml", "compose.override.yaml": "a: b" }, "compose.yaml", "+compose.weft.yaml"],
  [
    "a.yml",
    { "a.yml": "", "compose.weft.yaml": "", ".env": "COMPOSE_FILE=a.yml:compose.weft.yaml" },
    "a.yml compose.weft.yaml",
    "compose.weft.yaml",
  ],
  ["compose.yaml", { ...MAIN, "dev.yml": "", ".env": "COMPOSE_FILE=compose.yaml:dev.yml" }, "compose.yaml", "compose.yaml"],
])("a project that was started with %s, beside %j, has the files %s", async (labelled, present, files, expected) => {
  const invocation = started(labelled, present);
  expect(invocation.files.map((path) => relative(invocation.folder, path)).join(" ")).toBe(files);
  expect(await choices(invocation)).toBe(expected);
});

it("edits the last file if the shell sets COMPOSE_FILE, which Weft can't change", async () => {
  expect(await choices(started("a.yml,b.yml", { "a.yml": "", "b.yml": "" }, { COMPOSE_FILE: "a.yml:b.yml" }))).toBe("b.yml");
});

it("prefers the override if the project needs it, or if the main file is shared or read-only", async () => {
  const invocation = started("compose.yaml", MAIN);
  expect(await choices(invocation, { needsOverride: true })).toBe("compose.override.yaml compose.yaml");
  expect(await choices(invocation, { isMainShared: true })).toBe("compose.override.yaml");
  chmodSync(invocation.files[0]!, 0o444);
  expect(await choices(invocation)).toBe("compose.override.yaml");
});

describe("in a git checkout", () => {
  const SCRIPT = { ...MAIN, "deploy.sh": "git pull\ndocker compose -f compose.yaml up -d\n" };

  it("needs consent for a tracked main file, also if git can't tell", async () => {
    expect(await choices(track(started("compose.yaml", MAIN), "compose.yaml"))).toBe("compose.yaml? compose.override.yaml");
    const untracked = track(started("compose.yaml", { ...MAIN, README: "" }), "README");
    expect(await choices(untracked)).toBe("compose.yaml compose.override.yaml");
    expect(await choices(untracked, {}, { PATH: "/nowhere" })).toBe("compose.yaml? compose.override.yaml");
  });

  it("offers no override that a script would ignore", async () => {
    expect(await choices(track(started("compose.yaml", SCRIPT), "compose.yaml"))).toBe("compose.yaml?");
    expect(await choices(started("compose.yaml", { ...SCRIPT, ".env": "COMPOSE_FILE=compose.yaml" }))).toBe("compose.yaml");
  });
});

it("adds no file to a project with a scheduled job", async () => {
  const facts = { scheduledJob: "backup" };
  expect(await choices(track(started("compose.yaml", MAIN), "compose.yaml"), facts)).toBe("compose.yaml?");
  expect(await choices(started("compose.yaml", { ...MAIN, ".env": "COMPOSE_FILE=compose.yaml" }), facts)).toBe("compose.yaml");
  const both = started("compose.yaml,compose.override.yml", { ...MAIN, "compose.override.yml": "" });
  expect(await choices(both, facts)).toBe("compose.yaml compose.override.yml");
});

it.each([
  ["COMPOSE_FILE=a.yml@", ":"],
  ['\ufeffexport COMPOSE_FILE = "a.yml:my b.yml@" # both\r\nX=1', ":"],
  ["# COMPOSE_FILE=old\nCOMPOSE_FILE=first\nCOMPOSE_FILE='a.yml;b.yml@'\n", ";"],
  ["COMPOSE_FILE=a.yml:$MORE@  # more\r\nMY_COMPOSE_FILE=x\r\n", ":"],
])("adds a file to %j, and removes it again", (marked, separator) => {
  const list = { files: [], envFile: "/p/.env", separator };
  const text = withEntry(marked.replace("@", ""), list, "/p", "/p/new.yml");
  expect(text).toBe(marked.replace("@", `${separator}new.yml`));
  expect(withoutEntry(text, list, "/p", "/p/new.yml")).toBe(marked.replace("@", ""));
});

it("prints -p unless Compose would choose that name, and quotes all values", () => {
  const options = (present: Record<string, string>): string => {
    const invocation = started("my file.yml", present);
    const envFiles = [join(invocation.folder, "$a.env")];
    return optionsFor({ ...invocation, envFiles }, {})
      .join(" ")
      .replaceAll(invocation.folder, "");
  };
  expect(options({ "my file.yml": "name: shop" })).toBe("-f '/my file.yml' --env-file '/$a.env'");
  expect(options({ "my file.yml": "name: shop", "$a.env": "COMPOSE_PROJECT_NAME=wiki" })).toMatch(/^-p shop -f/);
  expect(options({ "my file.yml": "" })).toMatch(/^-p shop -f/);
});

it("reads the labels of a folder with a comma in its name", () => {
  const labels = { "com.docker.compose.project.working_dir": "/a,b", "com.docker.compose.project.config_files": "/a,b/c.yml,/d.yml,e.yml" };
  expect(startOf(labels).files).toEqual(["/a,b/c.yml", "/d.yml", "/a,b/e.yml"]);
});
