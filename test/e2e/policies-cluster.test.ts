// `--egress` and `--ingress` between sandboxes of two hosts, on an encrypted overlay: names lead to addresses that other hosts' sandboxes have.
import { beforeEach, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { clusterForFile } from "../support/topologies/cluster-hosts.ts";
import { CLIENT, SERVER } from "../support/traffic/echo-programs.ts";
import { connect, isReset, serve as serveTalks } from "../support/traffic/talks.ts";

let [a, b]: Daemon[] = [];
const cluster = clusterForFile(2, async ({ daemons }) => {
  [a, b] = daemons;
  await a!.must("network", "create", "-d", "overlay", "--opt", "encrypted", "--subnet", "10.84.0.0/24", "shop");
});
beforeEach(() => Promise.all(cluster.daemons.map((daemon) => daemon.law())));

const ask = async (daemon: Daemon, sandbox: string, ...places: string[]): Promise<string[]> =>
  (await daemon.must("exec", sandbox, "--", "python3", "-c", CLIENT, ...places)).split("\n");
const serve = async (daemon: Daemon, name: string, ...options: string[]): Promise<void> => {
  await daemon.must("run", "-d", "--name", name, "--network", "shop", ...options, "--", "python3", "-c", SERVER, "5432");
  await eventually(`${name} serves`, async () => (await daemon.must("logs", name)).includes("serving"));
};
const REFUSED = "[Errno 113] No route to host";

it("lets callers of other hosts in by their names", async () => {
  await serve(a!, "db", "--ingress", "web:5432");
  for (const [daemon, name] of [
    [b!, "web"],
    [b!, "other"],
    [a!, "near"],
  ] as const)
    await daemon.must("sandbox", "create", "--network", "shop", name);
  expect(await ask(b!, "web", "db:5432")).toEqual(["yes"]);
  expect(await ask(b!, "other", "db:5432")).toEqual([REFUSED]);
  expect(await ask(a!, "near", "db:5432")).toEqual([REFUSED]);
  const callers = await eventually("both are listed", async () => {
    const { Wanted, Callers } = await a!.json("drops", "db");
    expect(Wanted).toEqual([]);
    return Callers.length === 2 && (Callers as { Holder: string; Port: string }[]).map(({ Holder, Port }) => `${Holder} ${Port}`);
  });
  expect(callers).toEqual(["sandbox near 5432", "other on host b 5432"]);
  expect(await a!.must("drops", "db")).toMatch(/^CALLER +ADDRESS +PORT +COUNT +LAST +REFUSED BY\nsandbox near +10\.84\.0\.\d+ +5432 /);
});

it("ends connections between hosts for both sides when a list forbids them", async () => {
  await serveTalks(a!, "store", "--network", "shop", "--ingress", "web,other");
  const address = (await a!.json("inspect", "store"))[0].NetworkSettings.Networks.shop.IPAddress;
  const [web, other] = [await connect(await b!.enter("web"), address), await connect(await b!.enter("other"), address)];
  await a!.must("sandbox", "update", "--ingress", "web", "store");
  await isReset(a!, "store", other);
  await web.says("still here");
  for (const daemon of [a!, b!]) {
    await daemon.killWeft();
    await daemon.start();
    await web.says("after a crash");
  }
  await b!.must("sandbox", "update", "--egress", "none", "web");
  await isReset(a!, "store", web);
  await b!.must("sandbox", "update", "--no-egress", "web");
  await a!.must("rm", "-f", "store");
});

it("lets sandboxes reach those of other hosts by their names", async () => {
  await serve(b!, "cache");
  await a!.must("sandbox", "create", "--network", "shop", "--egress", "cache:5432", "box");
  expect(await ask(a!, "box", "cache:5432", "cache:22", "web:5432")).toEqual(["yes", REFUSED, REFUSED]);
});

it("closes an address that another sandbox gets", async () => {
  const address = (await b!.json("inspect", "web"))[0].NetworkSettings.Networks.shop.IPAddress;
  await b!.must("rm", "web");
  await b!.must("sandbox", "create", "--network", `shop,ip=${address}`, "heir");
  await eventually("the other host knows the heir", async () => (await a!.must("exec", "near", "--", "getent", "hosts", "heir")) !== "");
  expect(await ask(b!, "heir", "db:5432")).toEqual([REFUSED]);
});

it("shares the options of a network", async () => {
  await a!.must("network", "create", "-d", "overlay", "-o", "weft.egress=none", "-o", "weft.ingress=none", "cell");
  for (const [daemon, name] of [
    [a!, "c1"],
    [b!, "c2"],
  ] as const)
    await daemon.must("sandbox", "create", "--network", "cell", name);
  expect(await ask(b!, "c2", "c1:5432")).toEqual([REFUSED]);
});
