// What each command does with -H and WEFT_HOST.
import type { Command } from "commander";
import { describe, expect, it } from "vitest";
import { fullName, remoteUseOf } from "../../../src/cli/command.ts";
import { type CliRun, programFor } from "../../../src/cli/index.ts";
import { cli } from "../../support/cli.ts";

/**
 * The commands that only call the API, by their group. Before you add one, check that it reads no file of the daemon, and sends it no path,
 * user or process id of the computer that it runs on. Otherwise, set `remote` in its definition.
 */
const ONLY_API = {
  "": "audit capture connections drops events fdb info inspect map neigh port sa stats status trace version vtep",
  cluster: "ca init join leave recover status",
  "cluster keys": "ls new rotate",
  "cluster store": "backup move restore status",
  "cluster token": "ls manager rm worker",
  dns: "flush",
  observe: "off on",
  domain: "addresses ca cert ls renew",
  "domain dns": "ls rm set",
  fault: "add ls partition rm",
  network: "connect create disconnect expose hide inspect ls prune rm",
  node: "demote inspect ls promote rm update",
  peer: "add ls rm",
  policy: "allow apply check explain inspect ls rm suggest",
  project: "ls move share separate stop rm",
  route: "config ls rm",
  sandbox: "create inspect ls rename rm stop update",
  service: "create inspect ls ps rm update",
  warning: "accept ls restore",
};

const leaves = (command: Command): Command[] => (command.commands.length === 0 ? [command] : command.commands.flatMap(leaves));

it("each command either declares what it does with -H, or is known to only call the API", async () => {
  const definitions = async (line: readonly string[]): Promise<readonly Command[]> => (await programFor(line, {} as CliRun)).commands;
  const names = (await definitions([])).map((one) => one.name());
  const commands = await Promise.all(names.map(async (name) => (await definitions([name])).find((one) => one.name() === name)!));
  const undeclared = commands.flatMap(leaves).filter((one) => remoteUseOf(one) === undefined);
  const listed = Object.entries(ONLY_API).flatMap(([group, all]) => all.split(" ").map((name) => `${group} ${name}`.trim()));
  expect(undeclared.map(fullName).sort()).toEqual(listed.sort());
});

describe("a host", () => {
  it.each([
    [["-H", "-oProxyCommand=x", "ps"], {}, 'invalid --host "-oProxyCommand=x": a host can\'t start with "-"'],
    [["ps"], { WEFT_HOST: "-v" }, 'invalid WEFT_HOST "-v": a host can\'t start with "-"'],
    [["ps", "-H", ""], {}, 'invalid --host "": a host is a name or an address'],
    [["-H", "db-1", "daemon"], {}, "weft daemon only works on this computer: leave out -H, or log in to db-1 and run it there"],
    [["daemon", "--purge", "-y"], { WEFT_HOST: "db-1" }, "weft daemon only works on this computer: unset WEFT_HOST, or log in to db-1"],
    [["completion", "bash", "--host=db-1"], {}, "weft completion only works on this computer: leave out -H"],
  ])("is refused in %j with %j", async (argv, env, message) => {
    expect(await cli(argv, { env })).toMatchObject({
      code: 2,
      stdout: "",
      stderr: expect.stringContaining(`weft: ${message}`),
      daemon: undefined,
    });
  });

  it("in WEFT_HOST doesn't disturb commands that have nothing to do with it", async () => {
    expect(await cli(["completion", "bash"], { env: { WEFT_HOST: "db-1" } })).toMatchObject({ code: 0, stderr: "" });
  });

  it.each([[["ps"]], [["version"]], [["doctor"]], [["vm", "ls"]]])("needs ssh for %j", async (argv) => {
    const stderr = "weft: ssh isn't in PATH, and Weft needs it to reach other hosts: install OpenSSH's client\n";
    expect(await cli(argv, { env: { WEFT_HOST: "db-1", PATH: "." } })).toMatchObject({ code: 1, stdout: "", stderr });
  });
});
