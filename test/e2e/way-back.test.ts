// The way back of docs/upgrade.md, with the latest release: for a worker and for the manager, until both are upgraded.
import { afterAll, beforeAll, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { Lab, type Outcome } from "../support/hosts.ts";
import { type ReleasedPair, releasedPair } from "../support/topologies/released-pair.ts";
import { HeldConnections } from "../support/traffic/held-connections.ts";

const [MANAGER, WORKER] = [0, 1];
const lab = new Lab();
const held = new HeldConnections(lab);
let pair: ReleasedPair;
let daemons: readonly Daemon[];

const rollBack = (at: number): Promise<Outcome> =>
  daemons[at]!.cli(["daemon", "--rollback", "--yes", "--state-dir", daemons[at]!.stateDir]);
const networksOn = async (at: number): Promise<string[]> => (await daemons[at]!.must("network", "ls", "--format", "{{.Name}}")).split("\n");

/** A change on the manager reaches the worker. */
async function expectWorking(network: string): Promise<void> {
  await daemons[MANAGER]!.must("network", "create", "-d", "overlay", network);
  await eventually("the worker follows", async () => (await networksOn(WORKER)).includes(network));
  await held.expectAlive();
}

beforeAll(async () => {
  pair = await releasedPair(lab);
  daemons = pair.daemons;
  await daemons[MANAGER]!.must("network", "create", "-d", "overlay", "--opt", "encrypted", "shop");
  await eventually("the worker has the network", async () => (await networksOn(WORKER)).includes("shop"));
  for (const daemon of daemons) await daemon.must("sandbox", "create", "--network", "shop", `on-${daemons.indexOf(daemon)}`);
  const [client] = await Promise.all(daemons.map(async (daemon, at) => held.holder(await daemon.enter(`on-${at}`))));
  const [{ NetworkSettings }] = await daemons[WORKER]!.json("sandbox", "inspect", "on-1");
  held.hold(client!, "between-hosts", `tcp ${NetworkSettings.Networks.shop.IPAddress} 7`);
});
afterAll(() => lab.dispose());

it.each([
  ["worker", WORKER],
  ["manager", MANAGER],
])("the %s goes back, and keeps its open connection and the cluster's changes", async (role, at) => {
  const daemon = daemons[at]!;
  await held.expectAlive();
  await pair.upgrade(at);
  await daemon.must("network", "create", "later");
  await expectWorking(`during-${role}`);
  expect(await rollBack(at)).toMatchObject({ code: 1, stderr: expect.stringContaining("stop it first") });

  await daemon.sigterm();
  const { code, stdout } = await rollBack(at);
  expect([code, stdout.split("\n").filter((line) => line.startsWith("  "))]).toEqual([0, ["  network later is removed"]]);
  await pair.startRelease(at);
  await expectWorking(`after-${role}`);
  expect((await networksOn(at)).filter((name) => ["later", `during-${role}`].includes(name))).toEqual([`during-${role}`]);
});

it("no host goes back once both are upgraded", async () => {
  for (const at of [MANAGER, WORKER]) await pair.upgrade(at);
  await eventually("the upgrade is finished", () => daemons[MANAGER]!.log.includes("the cluster's upgrade is finished"));
  await expectWorking("after-both");
  for (const [at, daemon] of daemons.entries()) {
    await daemon.sigterm();
    expect(await rollBack(at)).toMatchObject({ code: 1, stderr: expect.stringContaining("all hosts of its cluster are upgraded") });
    await daemon.start();
  }
  await held.expectAlive();
});
