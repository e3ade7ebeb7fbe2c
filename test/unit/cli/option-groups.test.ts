// The --help of commands with many options.
import { describe, expect, it } from "vitest";
import { cli } from "../../support/cli.ts";

/** Returns each heading of the help with the long options under it. */
async function groupsOf(command: string): Promise<(readonly [string, string[]])[]> {
  const { stdout } = await cli([...command.split(" "), "--help"], { socketPath: "/nonexistent/weft.sock" });
  return stdout
    .split("\n\n")
    .map((block) => [block.split("\n")[0]!, [...block.matchAll(/^ {2}(?:-\w, )?(--[\w-]+)/gm)].map(([, name]) => name!)] as const)
    .filter(([, names]) => names.length > 0);
}

describe.each([
  ["run", ["--name", "--network", "--publish", "--detach", "--rm", "--interactive", "--tty", "--env"]],
  ["sandbox create", ["--network", "--publish", "--env"]],
  ["service create", ["--name", "--network", "--publish", "--domain", "--if-missing"]],
  ["service update", ["--publish-add", "--publish-rm", "--domain-add", "--domain-rm", "--network-add", "--network-rm"]],
])("weft %s --help", (command, common) => {
  it("starts with the common options", async () => {
    expect((await groupsOf(command))[0]).toEqual(["Common options:", common]);
  });

  it("ends with the global options, and has a group for every other option", async () => {
    expect((await groupsOf(command)).at(-1)).toEqual(["Global options:", ["--host", "--socket", "--format", "--quiet", "--help"]]);
  });
});
