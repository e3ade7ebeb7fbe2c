// A worker reboots while no manager answers, so a third host only knows the addresses that its containers had before.
import { afterAll, beforeAll, expect, it } from "vitest";
import { run } from "../../scripts/steps.mjs";
import { peerAddress } from "../support/containers/engine-hosts.ts";
import { eventually } from "../support/daemon.ts";
import { fromStatus, type Shown } from "../support/diagnostics.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { running, SOON } from "../support/docker/docker-outage.ts";

const NAMES = ["db", "web"];
let world: DockerHosts;
let manager: DockerHost;
let worker: DockerHost;
let other: DockerHost;

const ipIn = ({ machine }: DockerHost, ...argv: string[]): Promise<unknown> =>
  run(["ip", "-n", `${machine.lab.name}-${machine.short}`, ...argv]);

/** Connects the host to the bridge on the manager's machine. */
async function plugIn(host: DockerHost, port: string): Promise<void> {
  await ipIn(
    host,
    "link",
    "add",
    "peer",
    "type",
    "veth",
    "peer",
    "name",
    port,
    "netns",
    `${host.machine.lab.name}-${manager.machine.short}`,
  );
  await ipIn(manager, "link", "set", port, "master", "peer", "up");
  await assignAddress(host);
}

async function assignAddress(host: DockerHost): Promise<void> {
  await ipIn(host, "address", "add", `${peerAddress(world.hosts.indexOf(host))}/24`, "dev", "peer");
  await ipIn(host, "link", "set", "peer", "up");
}

const addressOf = (name: string): Promise<string> =>
  worker.command("inspect", "--format", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", name);

const changes = async (): Promise<Shown[]> =>
  fromStatus(await worker.weft("status", "--format", "json")).filter(({ code }) => code === "container-address-changed");

async function expectReachable(): Promise<void> {
  for (const name of NAMES)
    await expect.poll(async () => (await other.try("exec", "client", "ping", "-c", "1", "-w", "2", name)).code, SOON).toBe(0);
}

beforeAll(async () => {
  world = await dockerHosts(3);
  [manager, worker, other] = world.hosts as [DockerHost, DockerHost, DockerHost];
  await ipIn(manager, "link", "add", "peer", "address", "02:00:00:00:00:01", "type", "bridge");
  await assignAddress(manager);
  await plugIn(worker, "to-worker");
  await plugIn(other, "to-other");
  await Promise.all([...world.hosts.map((host) => host.startWeft()), worker.startDocker(), other.startDocker()]);
  await manager.weft("cluster", "init", "--advertise-address", peerAddress(0));
  const token = await manager.weft("cluster", "token", "worker", "-q");
  await Promise.all([worker, other].map((host) => host.weft("cluster", "join", "--token", token, peerAddress(0))));
  await manager.weft("network", "create", "-d", "overlay", "--docker", "shop");
  for (const host of [worker, other])
    await eventually("Docker has the network", async () => (await host.command("network", "ls")).includes("shop"));
}, 300_000);
afterAll(() => world?.end());

it("names the containers that other hosts can't reach, and a restart makes them reachable", { timeout: 300_000 }, async () => {
  for (const name of NAMES) await worker.docker("start", name, "--network", "shop", "--restart", "unless-stopped");
  await other.docker("start", "client", "--network", "shop");
  await expectReachable();
  const before = await Promise.all(NAMES.map(addressOf));

  await manager.killWeft();
  await expect.poll(() => worker.weft("status"), SOON).toContain("reached a manager");
  await worker.reboot();
  await plugIn(worker, "to-rebooted");
  await worker.startWeft();
  await worker.startDocker();
  await expect.poll(() => running(worker), SOON).toEqual(NAMES);

  // With Docker 29, none has moved.
  const after = await Promise.all(NAMES.map(addressOf));
  const moved = NAMES.filter((_, at) => after[at] !== before[at]);
  const steps = (await changes()).flatMap((one) => one.steps.map(({ text }) => text));
  expect(steps).toEqual(moved.map((name) => `docker restart ${name}`));
  for (const name of moved) await worker.command("restart", "-t", "0", name);
  expect(await Promise.all(NAMES.map(addressOf))).toEqual(before);
  expect(await changes()).toEqual([]);
  await expectReachable();
});
