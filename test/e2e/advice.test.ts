// Errors and warnings suggest commands. Here these are taken from what the program prints, and run as they stand there: whatever was refused
// works afterwards. test/unit/repository/advice.test.ts says which commands need such a test.
import { linkSync, rmSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { Daemon, WEFT } from "../support/daemon.ts";
import { type Host, Lab } from "../support/hosts.ts";

const lab = new Lab();
let host: Host;
let daemon: Daemon;
beforeAll(async () => {
  host = await lab.host("h");
  await lab.wire([host, "up0", "10.82.0.1/24"], [await lab.host("p"), "up0", "10.82.0.2/24"]);
  await host.ip("route add default via 10.82.0.2");
  daemon = await Daemon.start(lab, host, { nodeName: "a" });
});
afterAll(() => lab.dispose());

/** The commands of `weft` in a message, without "weft", and with what the user has to fill in. */
function advised(message: string, values: Readonly<Record<string, string>>): string[][] {
  const fill = (word: string): string => word.replace(/[A-Z]{2,}/g, (name) => values[name] ?? name);
  return [...message.matchAll(/`weft ([^`]+)`/g)].map(([, command = ""]) => command.split(" ").map(fill));
}

interface Case {
  readonly what: string;
  readonly before: readonly string[];
  readonly refused: string;
  readonly advised: string;
  readonly values?: Readonly<Record<string, string>>;
}

const CASES: readonly Case[] = [
  {
    what: "a network that a service is on",
    before: ["network create shop", "network create other", "service create --network shop --network other web"],
    refused: "network rm shop",
    advised: "service update --network-rm shop web",
  },
  {
    what: "the network of published ports of a cluster",
    before: ["cluster init", "network create -d overlay app", "service create --network app -p 8080:80 front"],
    refused: "network rm ingress",
    advised: "service update --publish-rm 80 front",
    values: { PORT: "80" },
  },
  {
    what: "a network with a route from outside",
    before: ["network create -d overlay open", "network expose open"],
    refused: "network rm open",
    advised: "network hide open",
  },
];

describe("what was refused works after the command that the error suggests", () => {
  it.each(CASES)("$what", async ({ before, refused, advised: expected, values = {} }) => {
    for (const line of before) await daemon.must(...line.split(" "));
    const { code, stderr } = await daemon.cli(refused.split(" "));
    expect(code, stderr).toBe(1);
    const [command] = advised(stderr, values);
    expect(command?.join(" "), stderr).toBe(expected);
    await daemon.must(...command!);
    await daemon.must(...refused.split(" "));
  });
});

it("lets Weft check a member without a program, as the warning suggests", async () => {
  await daemon.must("network", "create", "checked");
  await daemon.must("service", "create", "--network", "checked", "api");
  const { stderr } = await daemon.cli(["sandbox", "create", "--service", "api", "api-1"]);
  const [command] = advised(stderr, { PORT: "80" });
  expect(command, stderr).toEqual(["service", "update", "--health", "tcp:80", "api"]);
  await daemon.must(...command!);
  expect((await daemon.cli(["sandbox", "create", "--service", "api", "api-2"])).stderr).toBe("");
});

it("sends a client that has only the socket to the daemon's host, and leaves no sandbox behind", async () => {
  await daemon.must("run", "-d", "--name", "far", "--", "sleep", "600");
  const socket = `${daemon.stateDir}.sock`;
  linkSync(daemon.socket, socket);
  lab.defer(() => rmSync(socket));
  const hidden = 'mount -t tmpfs none "$0" && exec "$@"';
  for (const words of ["logs far", "exec far -- true", "run -d --name farther -- true"]) {
    const { stderr } = await host.execute([
      "unshare",
      "-m",
      "sh",
      "-c",
      hidden,
      daemon.stateDir,
      WEFT,
      "--socket",
      socket,
      ...words.split(" "),
    ]);
    expect(stderr).toContain("only works on the daemon's host");
  }
  expect(await daemon.must("ps")).not.toContain("farther");
  await daemon.must("rm", "-f", "far");
});

it("says what can be changed, where an update names nothing", async () => {
  await daemon.must("service", "create", "idle");
  const { stderr } = await daemon.cli(["service", "update", "idle"]);
  const [command] = advised(stderr, {});
  expect(command, stderr).toEqual(["service", "update", "--help"]);
  expect(await daemon.must(...command!)).toContain("--health");
});

it("lists hosts with the ids that an ambiguous name asks for", async () => {
  expect(await daemon.must("node", "ls", "--no-trunc")).toMatch(/^[0-9a-f]{32}/m);
});

it.each([
  ["ip -d link show type vxlan"],
  ["ss -lunp sport = :4789"],
  ["ss -lntup sport = :80"],
  ["sysctl net.ipv4.ip_unprivileged_port_start=80"],
])("`%s` is a command that hosts have", async (command) => {
  await host.must(command.split(" "));
});
