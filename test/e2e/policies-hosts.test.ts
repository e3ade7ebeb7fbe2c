// `weft policy` on an overlay of two hosts: both have the policies, and know each other's labels.
import { beforeEach, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { clusterForFile } from "../support/topologies/cluster-hosts.ts";
import { CLIENT, SERVER } from "../support/traffic/echo-programs.ts";

let [a, b]: Daemon[] = [];
const cluster = clusterForFile(2, async ({ daemons }) => {
  [a, b] = daemons;
  await a!.must("network", "create", "-d", "overlay", "--subnet", "10.87.0.0/24", "shop");
});
beforeEach(() => Promise.all(cluster.daemons.map((daemon) => daemon.law())));

const ask = async (daemon: Daemon, sandbox: string, ...places: string[]): Promise<string[]> =>
  (await daemon.must("exec", sandbox, "--", "python3", "-c", CLIENT, ...places)).split("\n");
const create = (daemon: Daemon, name: string, ...options: string[]): Promise<string> =>
  daemon.must("sandbox", "create", "--network", "shop", ...options, name);
const REFUSED = "[Errno 113] No route to host";

it("closes a sandbox on one host to those of the other, by names and labels", async () => {
  await a!.must("run", "-d", "--name", "db", "--network", "shop", "--", "python3", "-c", SERVER, "5432");
  await eventually("db serves", async () => (await a!.must("logs", "db")).includes("serving"));
  await create(b!, "web", "--label", "app=web");
  await create(b!, "other");
  expect(await ask(b!, "other", "db:5432")).toEqual(["yes"]);
  await a!.must("policy", "allow", "-y", "--network", "shop", "--from", "app=web", "--to", "db:5432");
  await eventually("host a knows web's label", async () => (await ask(b!, "web", "db:5432"))[0] === "yes");
  expect(await ask(b!, "other", "db:5432")).toEqual([REFUSED]);
  expect(await b!.must("policy", "ls", "-q")).toBe("app-web-to-db-5432");
  expect((await b!.cli(["policy", "explain", "other", "db:5432"])).stdout).toContain("db refuses other (policy app-web-to-db-5432)");
});

it("limits where a sandbox of the other host may send", async () => {
  await a!.must("policy", "allow", "-y", "--network", "shop", "--from", "other", "--to", "192.0.2.77:80");
  await eventually("host b has the policy", async () => (await b!.must("policy", "ls", "-q")).includes("other-to"));
  await eventually("other is closed", async () => (await ask(b!, "other", "web:1"))[0] === REFUSED);
  expect(await ask(b!, "web", "other:1")).toEqual(["[Errno 111] Connection refused"]);
});

it("says which allowlists only the other host knows, with a command that finds the refusal there", async () => {
  await create(a!, "vault", "--ingress", "web:6379");
  await create(a!, "guest", "--egress", "none");
  await create(b!, "plain");
  await eventually("host b knows guest", async () => (await b!.cli(["policy", "explain", "guest", "plain"])).code === 0);
  for (const [from, to, sandbox, direction] of [
    ["plain", "vault:6379/udp", "vault", "ingress"],
    ["guest", "plain", "guest", "egress"],
  ] as const) {
    expect((await b!.must("policy", "explain", from, to)).split("\n")).toEqual([
      "partly checked on network shop: policies and this host's allowlists don't refuse it",
      `  not checked: only host a knows whether ${sandbox} has an ${direction} allowlist`,
      `    run there, or with -H: weft policy explain ${from} ${to}`,
    ]);
    expect(JSON.parse(await b!.must("policy", "explain", "--format", "json", from, to))).toMatchObject({
      Allowed: true,
      Unchecked: [{ Sandbox: sandbox, Direction: direction, Host: "a" }],
    });
    expect(await a!.cli(["policy", "explain", from, to])).toMatchObject({ code: 1, stdout: expect.stringMatching(/^refused.*\n.*\n$/) });
  }
});

it.each(["drops vault", "trace vault plain", "capture vault", "exec vault -- true", "port vault"])(
  "names the host that has the sandbox in `weft %s`",
  async (line) => {
    expect((await b!.cli(line.split(" "))).stderr).toContain("it is on host a, so run the command there, or use -H");
  },
);

it("names the policies that another host changes among the events", async () => {
  const events = async (): Promise<string[]> => {
    const format = "{{.Action}} {{.Actor.Attributes.name}} {{.Actor.Attributes.network}}";
    const filters = ["--filter", "network=shop", "--filter", "type=policy"];
    return (await b!.must("events", "--since", "1h", "--until", "0s", ...filters, "--format", format)).split("\n");
  };
  const created = ["create app-web-to-db-5432 shop", "create other-to-192.0.2.77-80 shop"];
  expect(await events()).toEqual(created);
  await a!.must("policy", "allow", "-y", "--network", "shop", "--from", "web", "--to", "db:5433");
  // A host that hears of both changes at once has nothing to report.
  await eventually("host b has created it", async () => (await events()).length === 3);
  await a!.must("policy", "rm", "web-to-db-5433");
  await eventually("host b has removed it", async () => (await events()).length === 4);
  expect(await events()).toEqual([...created, "create web-to-db-5433 shop", "remove web-to-db-5433 shop"]);
});

it("opens again on all hosts when its policies are removed", async () => {
  await a!.must("policy", "rm", "app-web-to-db-5432", "other-to-192.0.2.77-80");
  await eventually("other reaches db again", async () => (await ask(b!, "other", "db:5432"))[0] === "yes");
});
