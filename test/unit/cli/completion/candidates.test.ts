// What `weft __complete` offers for a line. test/e2e/completion.test.ts has the shells.
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import type { Command } from "commander";
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import { NETWORK_OPTIONS, nameOf, VALUES } from "../../../../src/cli/completion/candidates.ts";
import { FILTERS } from "../../../../src/cli/completion/filters.ts";
import { type CliRun, programFor } from "../../../../src/cli/index.ts";
import { readBridgeOptions } from "../../../../src/drivers/bridge/options.ts";
import { readIpvlanOptions } from "../../../../src/drivers/ipvlan/options.ts";
import { readMacvlanOptions } from "../../../../src/drivers/macvlan/options.ts";
import { readOverlayOptions } from "../../../../src/drivers/overlay/options.ts";
import { readRoutedOptions } from "../../../../src/drivers/routed/options.ts";
import { cli } from "../../../support/cli.ts";
import { type ServedApi, serveApi } from "../../../support/fakes/api.ts";

let api: ServedApi;
beforeAll(async () => {
  // Completion ends its process if the daemon is slow, and here that is the test's.
  vi.spyOn(process, "exit").mockImplementation(() => undefined as never);
  api = await serveApi();
  for (const line of [
    "network create lab",
    "network create -d overlay prod",
    "sandbox create web",
    "service create --network lab shop",
    "policy allow -y --network lab --from app=a --to shop:80 --name visits",
    "peer add 192.0.2.7",
    "cluster init",
  ]) {
    expect(await cli(line.split(" "), { socketPath: api.socketPath })).toMatchObject({ code: 0 });
  }
  // Completion has a time limit, which a pause of this process mustn't use up.
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"], shouldClearNativeTimers: true });
});
afterAll(() => {
  vi.useRealTimers();
  return api.close();
});

const complete = (line: string, socketPath = api.socketPath) => cli(["__complete", "--", ...line.split(" ")], { socketPath });

/** Returns the candidates without their descriptions. */
async function candidates(line: string): Promise<string[]> {
  const { code, stdout, stderr } = await complete(line);
  expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
  return stdout.split("\n").flatMap((one) => (one === "" ? [] : [one.split("\t")[0]!]));
}

describe("completion", () => {
  it.each([
    ["ne", ["network", "neigh"]],
    ["p", ["policy", "project", "peer", "port", "ps"]],
    ["help ne", ["network", "neigh"]],
    ["network r", ["rm"]],
    ["network rm ", ["lab", "prod"]],
    ["network rm lab p", ["prod"]],
    ["network rm -- p", ["prod"]],
    ["network connect lab ", ["web"]],
    ["network connect lab web ", []],
    ["-q --format json rm w", ["web"]],
    ["inspect ", ["web", "lab", "prod", "shop"]],
    ["connections -f web ", ["web", "lab", "prod", "shop"]],
    ["capture ", ["underlay", "web", "lab", "prod"]],
    ["peer rm ", ["192.0.2.7"]],
    ["service ps ", ["shop"]],
    ["create --network ", ["lab", "prod"]],
    ["create --network=l", ["--network=lab"]],
    ["run -d --service ", ["shop"]],
    ["run -dp 80 --network p", ["prod"]],
    ["run -p80 --n", ["--name", "--network", "--network-alias", "--netns"]],
    ["network create -d ", ["bridge", "overlay", "routed", "macvlan", "ipvlan"]],
    ["network create --driver=o", ["--driver=overlay"]],
    ["network create ", []],
    ["events --filter ", ["type=", "event=", "container=", "network=", "service=", "member=", "peer=", "node=", "policy=", "label="]],
    ["events --filter type=", ["type=container", "type=network", "type=service", "type=member", "type=peer", "type=node", "type=policy"]],
    ["events -f type=network --filter network=p", ["network=prod"]],
    ["events --filter=peer=", ["--filter=peer=192.0.2.7"]],
    ["ps -f st", ["status="]],
    ["network ls --filter nosuch=", []],
    ["rename web ", []],
    ["policy explain ", ["web", "shop"]],
    ["policy allow --from ", ["web", "shop"]],
    ["policy rm ", ["visits"]],
    ["fault partition web s", ["shop"]],
    ["fault add --to w", ["web"]],
    ["node update --door ", ["on", "off"]],
    ["network create -o weft.dh", ["weft.dhcp="]],
    ["daemon --set faults.a", ["faults.allowed="]],
    ["completion ", ["bash", "zsh", "fish"]],
    ["nosuch ", []],
    ["cluster token ", ["worker", "manager", "ls", "rm", "help"]],
    ["node inspect ", ["node-a"]],
    ["node update --availability ", ["active", "pause", "drain"]],
    ["update --availability ", ["active", "drain"]],
    ["cluster keys ", ["new", "rotate", "ls", "help"]],
  ])("of %j offers %j", async (line, expected) => {
    expect(await candidates(line)).toEqual(expected);
  });

  it.each([
    ["the name of a file", 1, ["daemon --config ", "create --netns=/", "run ls ", "run ls -", "run -- ls --rm", "exec web ls --"]],
    ["the name of a program", 2, ["run ", "run --rm -- ", "exec web ", "exec web -- l"]],
  ])("leaves %s to the shell", async (_, code, lines) => {
    for (const line of lines) expect({ line, ...(await complete(line)) }).toMatchObject({ line, code, stdout: "", stderr: "" });
  });

  it("describes what it offers", async () => {
    expect((await complete("network rm p")).stdout).toBe("prod\toverlay network\n");
    expect((await complete("network rm --fo")).stdout).toContain("--force\tignore networks that don't exist\n");
  });

  it("offers the ids of tokens", async () => {
    expect(await candidates("cluster token rm ")).toEqual([...api.cluster.tokenRows.keys()]);
    expect(await candidates("cluster join --token ")).toEqual([]);
  });

  it("offers domains", async () => {
    const domains = [{ name: "shop.internal", path: "/api", port: 80, protocol: "http", redirect: null }] as const;
    const [shop] = api.controller.services.summarize();
    vi.spyOn(api.controller.services, "summarize").mockReturnValue([{ ...shop!, service: { ...shop!.service, domains } }]);
    expect([await candidates("domain renew "), await candidates("service update --domain-rm ")]).toEqual([
      ["shop.internal"],
      ["shop.internal/api"],
    ]);
  });

  it("offers only options of networks that a driver has", () => {
    const readers = [readBridgeOptions, readIpvlanOptions, readMacvlanOptions, readOverlayOptions, readRoutedOptions];
    const knows = (read: (typeof readers)[number], key: string): boolean => {
      try {
        return Boolean(read({ [key]: "" }));
      } catch (error) {
        return !(error as Error).message.startsWith("unknown option");
      }
    };
    expect([...NETWORK_OPTIONS, "nosuch"].filter((key) => !readers.some((read) => knows(read, key)))).toEqual(["nosuch"]);
  });

  it("asks the daemon of the line", async () => {
    expect((await complete(`--socket ${api.socketPath} rm `, "/nowhere")).stdout).toContain("web");
    expect((await complete(`rm --socket=${api.socketPath} `, "/nowhere")).stdout).toContain("web");
  });

  it("offers no names if the daemon is gone", async () => {
    expect(await complete("network rm ", "/nowhere")).toMatchObject({ code: 0, stdout: "", stderr: "" });
  });

  it("waits two seconds for a busy daemon, and then gives up", async () => {
    const path = join(api.folder, "busy.sock");
    const busy = createServer().listen(path);
    onTestFinished(() => void busy.close());
    const answeredAfter = async (ms: number): Promise<object> => {
      const outcome = complete("rm ", path);
      const [caller] = await once(busy, "connection");
      await vi.advanceTimersByTimeAsync(ms);
      pipeline(caller, connect(api.socketPath), caller, () => {});
      return await outcome;
    };
    expect(await answeredAfter(1900)).toMatchObject({ code: 0, stdout: "web\tsandbox\n", stderr: "" });
    expect(await answeredAfter(2000)).toMatchObject({ code: 0, stdout: "", stderr: "" });
  });

  it("knows only values that the help names", async () => {
    const all = async (command: Command): Promise<Command[]> => [command, ...(await Promise.all(command.commands.map(all))).flat()];
    const program = await programFor([], {} as CliRun);
    const commands = await Promise.all(program.commands.map(async (one) => all(await programFor([one.name()], {} as CliRun))));
    const options = commands.flat().flatMap((command) => command.options);
    for (const [name, values] of Object.entries(VALUES).filter(([name]) => name.startsWith("--"))) {
      const help = options.filter(({ long }) => long === name).map(({ description }) => description);
      expect({ name, unnamed: values.filter((value) => !help.some((text) => text.includes(value))) }).toEqual({ name, unnamed: [] });
    }
    const filtering = commands.flat().filter(({ options }) => options.some(({ long }) => long === "--filter"));
    expect(filtering.map(nameOf).sort()).toEqual(Object.keys(FILTERS).sort());
    for (const command of filtering) {
      const help = command.options.find(({ long }) => long === "--filter")!.description;
      expect({ help, unnamed: Object.keys(FILTERS[nameOf(command)]!).filter((key) => !help.includes(key)) }).toEqual({ help, unnamed: [] });
    }
  });
});

describe("weft completion", () => {
  it.each(["bash", "zsh", "fish"])("prints a script for %s", async (shell) => {
    expect(await cli(["completion", shell])).toMatchObject({ code: 0, stderr: "", stdout: expect.stringContaining(" __complete -- ") });
  });

  it("refuses other shells", async () => {
    expect(await cli(["completion", "csh"])).toMatchObject({
      code: 2,
      stderr: 'weft: unknown shell "csh": use bash, zsh or fish\n',
    });
  });
});
