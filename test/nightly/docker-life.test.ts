// A real dockerd and a Weft that are killed at any moment, and hosts that boot. Containers keep their traffic or get it again, and nothing is left
// of those that have ended.
import { setTimeout as wait } from "node:timers/promises";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { eventually } from "../support/daemon.ts";
import { type DockerHost, type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";

// A host with two cores needs half a minute to start the containers again.
vi.setConfig({ testTimeout: 600_000 });

const CONTAINERS = Array.from({ length: 20 }, (_, at) => `c${at}`);
const JOIN = ["--ipam-driver", "weft", "--ipam-opt", "weft.network=shop", "-o", "weft.network=shop"];

let world: DockerHosts;
let host: DockerHost;
beforeAll(async () => {
  world = await dockerHosts(1);
  host = world.hosts[0]!;
  await host.startWeft();
  await host.weft("cluster", "init");
  // Few addresses are free, so those of containers that have ended are needed again.
  await host.weft("network", "create", "-d", "overlay", "--subnet", "10.81.0.0/27", "shop");
  await host.startDocker();
  await host.docker("network", "create", "-d", "weft", "--subnet", "10.81.0.0/27", ...JOIN, "shop");
  await host.docker("network", "create", "-d", "weft", "-o", "weft.driver=bridge", "--subnet", "10.82.0.0/24", "own");
  for (const name of CONTAINERS) {
    const own = name === "c0" ? ["--ip", "10.81.0.30"] : [];
    await host.docker("start", name, "--restart", "always", "--network", name === "c1" || name === "c2" ? "own" : "shop", ...own);
  }
}, 300_000);
afterAll(() => world?.end());

const pings = async (from: string, to: string): Promise<boolean> =>
  (await host.try("exec", from, "ping", "-c", "1", "-W", "2", to)).code === 0;

/** All containers run, reach each other, and Weft shows the same as Docker. */
async function inOrder(): Promise<void> {
  const names = [...CONTAINERS].sort();
  await eventually("Docker has all containers", async () => (await host.docker("ps", "-q")).split("\n").length === names.length, 120_000);
  await eventually(
    "Weft shows the same",
    async () => {
      const shown = (await host.weft("ps", "--format", "{{.Name}}")).split("\n").sort();
      return shown.join() === names.join();
    },
    90_000,
  );
  const listed = await host.docker("network", "inspect", "--format", "{{range .Containers}}{{.Name}} {{.IPv4Address}}\n{{end}}", "shop");
  const addresses = new Map(listed.split("\n").map((line) => line.trim().split(/[ /]/) as [string, string]));
  expect(addresses.size).toBe(18);
  expect(addresses.get("c0")).toBe("10.81.0.30");
  const seen = await host.weft("network", "inspect", "--format", "{{range .Containers}}{{.Name}} {{.IPv4Address}}\n{{end}}", "shop");
  expect(seen.split("\n").sort()).toEqual(listed.split("\n").sort());
  await Promise.all(
    Array.from(addresses, async ([name, address]) => expect(await pings(name === "c3" ? "c4" : "c3", address), `ping ${name}`).toBe(true)),
  );
  expect(await pings("c1", "c2")).toBe(true);
  // Interfaces that no container has got would be here.
  expect((await host.machine.do(["ip", "-br", "link"])).stdout).not.toMatch(/^wf(?!cable|trunk)/m);
}

it("starts all containers again after Docker was killed", async () => {
  await inOrder();
  host.killDocker();
  await host.startDocker();
  await inOrder();
});

it("keeps containers running while Docker is away, with live-restore", async () => {
  host.killDocker();
  await host.startDocker("--live-restore");
  await inOrder();
  const started = await host.docker("container-inspect", "--format", "{{.State.StartedAt}}", "c5");
  host.killDocker();
  await host.killWeft();
  await host.startWeft();
  const path = (await host.weft("inspect", "--format", "{{.NetworkSettings.SandboxKey}}", "c5")).trim();
  const ping = await host.machine.do(["nsenter", `--net=${path}`, "--", "ping", "-c", "1", "-W", "5", "10.81.0.30"]);
  expect(ping.code, ping.stdout).toBe(0);
  await host.startDocker("--live-restore");
  await inOrder();
  expect(await host.docker("container-inspect", "--format", "{{.State.StartedAt}}", "c5")).toBe(started);
});

it("starts all containers at a boot, whichever daemon comes first", async () => {
  await host.reboot();
  await host.startWeft();
  await host.startDocker();
  await inOrder();
  await host.reboot();
  host.awaitDocker();
  await host.startDocker();
  await inOrder();
});

it("starts containers while Weft is killed", async () => {
  for (let delayMs = 0; delayMs < 1000; delayMs += 100) {
    const starting = host.try("start", "late", "--network", "shop");
    await wait(delayMs);
    await host.killWeft();
    await host.startWeft();
    const { code, stderr } = await starting;
    // A request that Weft was answering can't be repeated.
    if (code !== 0) {
      expect(stderr, `killed after ${delayMs} ms`).toMatch(/retried the request without its body: try again/);
      await host.docker("restart", "late");
    }
    await eventually("it reaches others", () => pings("late", "10.81.0.30"));
    await eventually("it has its name", async () => (await host.weft("ps", "--format", "{{.Name}}")).split("\n").includes("late"));
    await host.docker("remove", "late");
  }
  await inOrder();
});

it("forgets a container whose Docker was killed before it had its interface", async () => {
  const before = host.log.length;
  const starting = host.try("start", "late", "--restart", "always", "--network", "own", "--ip", "10.82.0.77");
  await eventually("the interface is there", () => host.log.slice(before).includes("container attached"));
  host.killDocker();
  await starting;
  await host.startDocker();
  await host.try("remove", "late");
  await host.docker("start", "late", "--network", "own", "--ip", "10.82.0.77");
  expect(await pings("c1", "10.82.0.77")).toBe(true);
  await host.docker("remove", "late");
  await inOrder();
});
