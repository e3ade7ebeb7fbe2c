// A worker's containers on a cluster network start with addresses that it has kept: without a manager, and while it is drained. Docker tries
// only once, so Weft names those for which it had no address, and starts the ones that waited for a manager when it is back.
import { afterAll, beforeAll, expect, it } from "vitest";
import { connectMachines } from "../support/containers/engine-hosts.ts";
import { eventually } from "../support/daemon.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { crash, failedStarts, followAdvice, running, SOON } from "../support/docker/docker-outage.ts";
import type { OracleLab } from "../support/oracle/world.ts";
import { formCluster } from "../support/weft-host.ts";

const LONG = { timeout: 300_000 };
const SITES = ["one", "three", "two"];
let world: DockerHosts;
let manager: DockerHost;
let worker: DockerHost;
/** Whether Docker says for which container it requests an address. */
let isNaming: boolean;

const addressesOf = async (name: string): Promise<string[]> => {
  const format = "{{range .NetworkSettings.Networks}}{{.IPAddress}} {{.GlobalIPv6Address}}{{end}}";
  return (await worker.command("inspect", "--format", format, name)).trim().split(" ");
};
const fixedAddress = async (last: number): Promise<string> => (await addressesOf("one"))[0]!.replace(/\d+$/, `${last}`);
const allAddresses = (): Promise<string[][]> => Promise.all(SITES.map(addressesOf));

/** Each container has its own addresses, or some that no other has had. */
async function expectKept(before: readonly string[][]): Promise<void> {
  const after = await allAddresses();
  if (isNaming) expect(after).toEqual(before);
  for (const [at, own] of after.entries()) {
    expect(own).toEqual([expect.stringMatching(/^10\./), expect.stringMatching(/^fd/)]);
    for (const address of own) expect(before.filter((_, other) => other !== at).flat()).not.toContain(address);
  }
}

async function reboot(): Promise<void> {
  await worker.reboot();
  // The veth between the hosts goes with the worker's namespace, which the kernel may still be removing.
  await manager.machine.do(["ip", "link", "delete", "peer"]);
  await connectMachines(worker.machine.lab as OracleLab);
  await worker.startWeft();
  await worker.startDocker();
  await expect.poll(() => running(worker), SOON).toEqual(SITES);
}

/** Waits until the worker has claimed its spares. The subnet's two ends, its gateway and the worker itself count as in use. */
async function awaitSpares(): Promise<void> {
  const inUse = async (): Promise<number> =>
    Number(/"IPsInUse":\s*(\d+)/.exec(await manager.weft("network", "inspect", "--format", "json", "shop"))?.[1]);
  await expect.poll(inUse, SOON).toBeGreaterThanOrEqual(4 + SITES.length + (isNaming ? 4 : 8 + SITES.length));
}

beforeAll(async () => {
  world = await dockerHosts(2);
  [manager, worker] = world.hosts as [DockerHost, DockerHost];
  await Promise.all([manager.startWeft(), worker.startWeft(), worker.startDocker()]);
  await formCluster(manager.address, manager, worker);
  await manager.weft("network", "create", "-d", "overlay", "--docker", "--ipv6", "shop");
  await eventually("Docker has the network", async () => (await worker.command("network", "ls")).includes("shop"));
  // The newest Docker is built from its source, without a version number.
  isNaming = !(Number.parseInt(await worker.command("version", "--format", "{{.Server.Version}}"), 10) < 29);
}, 300_000);
afterAll(() => world?.end());

const setAvailability = (value: string): Promise<string> => manager.weft("node", "update", "--availability", value, worker.machine.short);

it("names the first container of a paused host, which is refused", LONG, async () => {
  await setAvailability("pause");
  expect((await worker.try("start", "one", "--network", "shop", "--restart", "unless-stopped")).code).not.toBe(0);
  await expect.poll(async () => (await failedStarts(worker)).one, SOON).toMatch(/accepts no new endpoints.*--availability active/);
  await setAvailability("active");
  await followAdvice(worker, "one");
  await expect.poll(() => failedStarts(worker), SOON).toEqual({});
});

it("gives a container its own addresses while others are stopped, also when it is recreated on a drained host", LONG, async () => {
  for (const name of ["two", "three"]) await worker.docker("start", name, "--network", "shop", "--restart", "unless-stopped");
  const before = await allAddresses();
  await setAvailability("drain");
  await worker.command("stop", "-t", "0", ...SITES);
  await worker.command("rm", "two");
  await worker.docker("start", "two", "--network", "shop", "--restart", "unless-stopped");
  for (const name of ["three", "one"]) await worker.command("start", name);
  expect(await allAddresses()).toEqual(before);
});

it("starts a drained host's containers after a reboot, none with the address of another", LONG, async () => {
  const before = await allAddresses();
  await awaitSpares();
  await reboot();
  await expectKept(before);
  await setAvailability("active");
  await expect.poll(() => worker.weft("status"), SOON).toContain("up to date");
  await manager.weft("run", "--rm", "--network", "shop", "--", "ping", "-c", "1", "-w", "20", (await addressesOf("two"))[0]!);
});

it("restarts containers without a manager: after a crash, together, and after a reboot", LONG, async () => {
  await awaitSpares();
  await manager.killWeft();
  let before = await allAddresses();
  const startedAt = (): Promise<string> => worker.command("inspect", "--format", "{{.State.Running}} {{.State.StartedAt}}", "one");
  const last = await startedAt();
  await crash(worker, "one");
  await expect.poll(async () => [last, ""].includes((await startedAt()).replace(/^false.*/s, "")), SOON).toBe(false);
  expect(await allAddresses()).toEqual(before);

  await Promise.all(SITES.map((name) => worker.command("restart", "-t", "0", name)));
  await expectKept(before);
  before = await allAddresses();
  // For the next test: Docker forgets at the reboot that a user has stopped it.
  await worker.docker("start", "late", "--network", "bridge", "--restart", "unless-stopped");
  await worker.command("stop", "-t", "0", "late");
  await worker.command("network", "connect", "--ip", await fixedAddress(201), "shop", "late");
  await reboot();
  await expectKept(before);
  await worker.docker("exec", "one", "ping", "-c", "1", "-w", "20", "two");
});

it("names the containers that wait for a manager, and starts those with a restart policy when it is back", LONG, async () => {
  // Only a manager can give out a fixed address that the host hasn't kept.
  await expect(worker.command("start", "late")).rejects.toThrow(/no manager/);
  expect((await worker.try("start", "fixed", "--network", "shop", "--ip", await fixedAddress(200))).code).not.toBe(0);
  const waiting = async (): Promise<string[]> =>
    Array.from((await worker.weft("status")).matchAll(/container (\S+) can't start until a manager/g), ([, name]) => name!).sort();
  await expect.poll(waiting, SOON).toEqual(["fixed", "late"]);

  await manager.startWeft();
  await expect.poll(() => running(worker), SOON).toEqual(["late", ...SITES]);
  await expect.poll(async () => Object.keys(await failedStarts(worker)), SOON).toEqual(["fixed"]);
  expect(await waiting()).toEqual([]);
  expect((await failedStarts(worker)).fixed).toContain("because no manager of the cluster answered");
  await followAdvice(worker, "fixed");
});

it("removes the network although the worker keeps addresses on it", LONG, async () => {
  await worker.command("stop", "-t", "0", "fixed", "late", ...SITES);
  await manager.weft("network", "rm", "shop");
  await expect.poll(() => worker.weft("network", "ls"), SOON).not.toContain("shop");
});
