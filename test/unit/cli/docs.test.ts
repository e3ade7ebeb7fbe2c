// The commands that docs/cli.md and `weft --help` list, compared with those that exist.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Command } from "commander";
import { beforeAll, describe, expect, it } from "vitest";
import { ROOT } from "../../../src/base/paths.ts";
import { type CliRun, programFor } from "../../../src/cli/index.ts";

const definitions = (line: readonly string[]): Promise<Command> => programFor(line, {} as CliRun);

/** As `weft --help` lists them: their names and summaries only. */
let listed: readonly Command[];
/** The same commands with their subcommands. */
let commands: readonly Command[];

beforeAll(async () => {
  listed = (await definitions([])).commands;
  // The module of a command may define others too.
  const complete = async (name: string) => (await definitions([name])).commands.find((one) => one.name() === name)!;
  commands = await Promise.all(listed.map((one) => complete(one.name())));
});

/** Returns the full names of the commands that do something, without the groups that they are in. */
const fullNames = (among: readonly Command[], group = "weft"): string[] =>
  among.flatMap((one) => {
    const name = `${group} ${one.name()}`;
    return one.commands.length === 0 ? [name] : fullNames(one.commands, name);
  });

/** Returns the full names that a text such as "weft cluster store move|backup FILE" stands for, arguments left out. */
function namesIn(text: string): string[] {
  const read = (words: readonly string[], among: readonly Command[], group: string): string[] => {
    const [word, ...rest] = words;
    if (among.length === 0 || word === undefined) return [group];
    return word.split("|").flatMap((name) => {
      const command = among.find((one) => one.name() === name);
      return command === undefined ? [`${group} ${name}`] : read(rest, command.commands, `${group} ${name}`);
    });
  };
  return read(text.split(" ").slice(1), commands, "weft");
}

describe("docs/cli.md", () => {
  it("has all commands, and no others", () => {
    const [, section = ""] = readFileSync(join(ROOT, "docs/cli.md"), "utf8").split("\n## Commands\n");
    const cells = [...section.split("\n## ")[0]!.matchAll(/^\| (`(?:\\\||[^|])+) \|/gm)].map(([, cell]) => cell!.replaceAll("\\|", "|"));
    const named = cells.flatMap((cell) => [...cell.matchAll(/`([^`]+)`/g)].flatMap(([, text]) => namesIn(text!)));
    expect([...new Set(named)].sort()).toEqual(fullNames(commands).sort());
  });
});

describe("weft --help", () => {
  it("names the subcommands of each group", () => {
    const said = listed.map((one) => [one.name(), one.description().split(": ")[1]?.split(", ").sort() ?? []]);
    const groups = commands.map((one) => [one.name(), one.commands.map((below) => below.name()).sort()]);
    expect(said).toEqual(groups);
  });
});
