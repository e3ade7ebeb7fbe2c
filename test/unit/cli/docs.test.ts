// The commands that docs/cli.md and `weft --help` list, compared with those that exist.
import type { Command } from "commander";
import { beforeAll, describe, expect, it } from "vitest";
import { type CliRun, programFor } from "../../../src/cli/index.ts";
import { code, expectSections, table } from "../../support/manual/made-sections.ts";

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

/** The commands that each page of docs/ explains. */
const PAGES: Readonly<Record<string, readonly string[]>> = {
  "troubleshooting.md": ["status", "doctor"],
  "map.md": ["observe", "map", "connections"],
  "policies.md": ["policy"],
  "engine.md": ["drops", "stats", "trace", "capture", "fdb", "neigh", "vtep", "audit"],
  "domains.md": ["domain"],
  "services.md": ["service"],
  "projects.md": ["project"],
  "clusters.md": ["cluster", "node"],
  "kubernetes.md": ["kubernetes"],
  "peers.md": ["peer"],
  "encryption.md": ["sa"],
  "desktops.md": ["forward", "grant"],
  "api.md#other-clients": ["tunnel"],
  "sandboxes.md": ["run", "exec", "ps", "stop", "rm", "sandbox", "logs", "port"],
  "virtual-machines.md": ["vm"],
  "gvproxy.md": ["gvproxy"],
  "networks.md": ["network"],
  "routes.md": ["route"],
  "dns.md": ["dns"],
  "cli.md#events": ["events"],
  "faults.md": ["fault"],
  "configuration.md": ["daemon"],
};

function linked(name: string): string {
  const page = Object.keys(PAGES).find((one) => PAGES[one]!.includes(name));
  return page === undefined ? code(`weft ${name}`) : `[${code(`weft ${name}`)}](${page})`;
}

it("docs/cli.md has all commands; -u writes the table", () => {
  const rows = listed.map((one) => [linked(one.name()), one.description()]);
  return expectSections("docs/cli.md", "src/cli/index.ts", "test/unit/cli/docs.test.ts", { commands: table(["command", "purpose"], rows) });
});

describe("weft --help", () => {
  it("names the subcommands of each group", () => {
    const said = listed.map((one) => [one.name(), one.description().split(": ")[1]?.split(", ").sort() ?? []]);
    const groups = commands.map((one) => [one.name(), one.commands.map((below) => below.name()).sort()]);
    expect(said).toEqual(groups);
  });
});
