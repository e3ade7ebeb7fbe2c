// Services of a real Docker swarm on a network of Weft, with tasks on two nodes and sandboxes beside them.
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { eventually } from "../support/daemon.ts";
import { type DockerHost, type DockerHosts, dockerHosts, SWARM_PLUGIN } from "../support/docker/docker-hosts.ts";

vi.setConfig({ testTimeout: 300_000 });

const IMAGE = ["weft-oracle:busybox", "/bin/busybox", "sleep", "100000"];
const OPTIONS = ["--ipam-driver", SWARM_PLUGIN, "--ipam-opt", "weft.network=shop", "-o", "weft.network=shop"];

let world: DockerHosts;
let [a, b]: DockerHost[] = [];
beforeAll(async () => {
  // A swarm has Weft's usual ports.
  world = await dockerHosts(2, ["cluster.port=7956", "vxlanPort=4790"]);
  [a, b] = world.hosts;
  await Promise.all(world.hosts.map((host) => host.startWeft()));
  await a!.weft("cluster", "init", "--advertise-address", a!.address);
  await b!.weft("cluster", "join", "--token", await a!.weft("cluster", "token", "worker", "-q"), `${a!.address}:7956`);
  await a!.weft("network", "create", "-d", "overlay", "--opt", "encrypted", "--subnet", "10.81.0.0/24", "shop");
  await Promise.all(
    world.hosts.map(async (host) => {
      await host.startDocker();
      await host.addPlugin();
      await host.command("network", "create", "--config-only", ...OPTIONS, "shop-config");
    }),
  );
  await a!.command("swarm", "init", "--advertise-addr", a!.address);
  const token = await a!.command("swarm", "join-token", "-q", "worker");
  await b!.command("swarm", "join", "--advertise-addr", b!.address, "--token", token, `${a!.address}:2377`);
  await a!.command("network", "create", "-d", SWARM_PLUGIN, "--scope", "swarm", "--config-from", "shop-config", "shop");
}, 180_000);
afterAll(() => world?.end());

const create = (name: string, ...options: string[]): Promise<string> =>
  a!.command("service", "create", "--detach", "--no-resolve-image", "--name", name, "--network", "shop", ...options, ...IMAGE);
const tasks = (service: string): Promise<string> =>
  a!.command("service", "ps", "--no-trunc", "--format", "{{.Name}} {{.CurrentState}} {{.Error}}", service);

async function running(service: string, count: number): Promise<void> {
  await eventually(
    `${count} tasks of ${service} run`,
    async () => {
      const states = await a!.command("service", "ps", "--filter", "desired-state=running", "--format", "{{.CurrentState}}", service);
      return states.split("\n").filter((state) => state.startsWith("Running")).length === count;
    },
    60_000,
  ).catch(async (error: Error) => {
    throw new Error(`${error.message}\n${await tasks(service)}`);
  });
}

/** The containers of a service on this node, with their addresses on the network. */
async function containers(host: DockerHost, service: string): Promise<ReadonlyMap<string, string>> {
  const format = "{{range .Containers}}{{.Name}} {{.IPv4Address}}\n{{end}}";
  // A node has the network as long as it has tasks there.
  const { stdout } = await host.try("network", "inspect", "--format", format, "shop");
  const all = stdout.split("\n").flatMap((line) => (line.startsWith(`${service}.`) ? [line.split(/[ /]/) as [string, string]] : []));
  return new Map(all);
}

async function reaches(host: DockerHost, from: string, to: string): Promise<void> {
  const { code, stdout, stderr } = await host.try("exec", from, "ping", "-c", "1", "-W", "5", to);
  expect(code, `${from} pings ${to}: ${stdout}${stderr}`).toBe(0);
}

/** The final dot keeps busybox from asking for a longer name. */
async function addressesOf(host: DockerHost, from: string, name: string): Promise<string[]> {
  const { stdout } = await host.try("exec", from, "nslookup", "-type=a", `${name}.`);
  return Array.from(stdout.matchAll(/Address: *(10\.81\.0\.\d+)$/gm), ([, address]) => address!).sort();
}

it("runs tasks on both nodes, which reach each other, sandboxes, and both their names", async () => {
  await create("web", "--replicas", "2", "--dns", "127.0.0.12");
  await running("web", 2);
  const [[here, first]] = [...(await containers(a!, "web"))] as [[string, string]];
  const [[there, second]] = [...(await containers(b!, "web"))] as [[string, string]];
  expect(first).not.toBe(second);
  await a!.weft("sandbox", "create", "--network", "shop", "box");
  await eventually("Weft knows the tasks", async () => (await a!.weft("ps")).includes(here) && (await b!.weft("ps")).includes(there));
  for (const [host, from, other] of [
    [a!, here, there],
    [b!, there, here],
  ] as const) {
    await eventually("the swarm has told its nodes", async () => (await addressesOf(host, from, "web")).length === 2);
    for (const name of ["web", "tasks.web"]) expect(await addressesOf(host, from, name)).toEqual([first, second].sort());
    for (const name of [other, "web", "box"]) await reaches(host, from, name);
  }
  for (const name of ["web", "tasks.web", here, there, first, second])
    await a!.weft("exec", "box", "--", "ping", "-c", "1", "-w", "5", name);
});

// This must run before a node loses its last task. When a node deletes a network made with --config-from, Docker releases a
// reference to the IPAM plugin that it never took. After two such deletions, it no longer counts the plugin as in use.
it("can't be disabled without --force while a task uses it", async () => {
  expect((await containers(b!, "web")).size).toBe(1);
  await expect(b!.command("plugin", "disable", SWARM_PLUGIN)).rejects.toThrow(/in use/);
});

it("gives tasks addresses of their own when the service grows, and takes them back", async () => {
  await a!.command("service", "scale", "--detach", "web=8");
  await running("web", 8);
  const all = (await Promise.all(world.hosts.map((host) => containers(host, "web")))).flatMap((one) => [...one.values()]);
  expect(new Set(all).size).toBe(8);
  await a!.command("service", "scale", "--detach", "web=1");
  await eventually(
    "one is left",
    async () => {
      const shown = await Promise.all(world.hosts.map((host) => host.weft("ps", "--filter", "network=shop", "--format", "{{.Name}}")));
      return shown.join("\n").match(/^web\./gm)?.length === 1;
    },
    60_000,
  );
  await a!.command("service", "scale", "--detach", "web=2");
  await running("web", 2);
});

it("makes tasks members of a service of Weft, which has one address for all of them, and lets Docker publish their ports", async () => {
  await a!.weft("service", "create", "--network", "shop", "front");
  const publish = ["--publish", "mode=host,published=8080,target=80"];
  await create("shop", "--mode", "global", "--container-label", "weft.service=front", ...publish);
  await running("shop", 2);
  const [name] = [...(await containers(a!, "shop")).keys()];
  await a!.docker("exec", name!, "sh", "-c", "echo hello > /tmp/index.html");
  await a!.docker("serve", name!, "httpd", "-f", "-h", "/tmp");
  const get = ["curl", "-s", "-m", "5", "http://192.0.2.1:8080/index.html"];
  await eventually("the port answers", async () => (await a!.machine.outside(get)).stdout === "hello\n");
  await eventually("they are members", async () => (await a!.weft("service", "ps", "-q", "front")).split("\n").length === 2);
  await a!.weft("exec", "box", "--", "ping", "-c", "1", "-w", "5", "front");
  await a!.command("service", "rm", "shop");
  await eventually("they have left", async () => (await a!.weft("service", "ps", "-q", "front")) === "", 30_000);
  await a!.weft("service", "rm", "front");
});

it("loses no task when Weft is killed while they start", async () => {
  const before = world.hosts.map(({ log }) => log.length);
  await a!.command("service", "scale", "--detach", "web=8");
  await eventually(
    "both nodes start tasks",
    () => world.hosts.every(({ log }, at) => log.slice(before[at]).includes("container attached")),
    30_000,
  );
  for (const host of world.hosts) await host.killWeft();
  await Promise.all(world.hosts.map((host) => host.startWeft()));
  await running("web", 8);
  expect((await tasks("web")).split("\n").filter((task) => /Failed|Rejected/.test(task))).toEqual([]);
  const [name] = [...(await containers(a!, "web")).keys()];
  for (const address of (await containers(b!, "web")).values()) {
    await eventually(`it reaches ${address}`, async () => (await a!.try("exec", name!, "ping", "-c", "1", "-W", "1", address)).code === 0);
  }
  await a!.command("service", "scale", "--detach", "web=2");
});

it("goes on when the plugin is disabled, and starts tasks again when it is enabled", async () => {
  await running("web", 2);
  const startedMs = Date.now();
  await b!.command("plugin", "disable", "--force", SWARM_PLUGIN);
  // Docker kills a plugin that hasn't ended by itself within ten seconds.
  expect(Date.now() - startedMs).toBeLessThan(8000);
  const [[name]] = [...(await containers(b!, "web"))] as [[string, string]];
  await reaches(b!, name, "box");
  await b!.command("plugin", "enable", SWARM_PLUGIN);
  await a!.command("service", "update", "--detach", "--force", "web");
  await eventually(
    "the node has another task",
    async () => {
      const now = await containers(b!, "web");
      return now.size === 1 && !now.has(name);
    },
    60_000,
  );
  await running("web", 2);
});

it("starts tasks again on a node whose Docker was killed", async () => {
  await create("each", "--mode", "global");
  await running("each", 2);
  const [[former]] = [...(await containers(b!, "each"))] as [[string, string]];
  const [[other]] = [...(await containers(a!, "each"))] as [[string, string]];
  b!.killDocker();
  await b!.startDocker();
  await eventually(
    "the node has another task",
    async () => {
      const now = await containers(b!, "each");
      return now.size === 1 && !now.has(former);
    },
    90_000,
  );
  const [[name, address]] = [...(await containers(b!, "each"))] as [[string, string]];
  for (const [host, from, to] of [
    [b!, name, other],
    [a!, other, address],
  ] as const) {
    await eventually(`${from} reaches ${to}`, async () => (await host.try("exec", from, "ping", "-c", "1", "-W", "1", to)).code === 0);
  }
  await eventually("nothing is left of the former one", async () => !(await b!.weft("ps")).includes(former), 90_000);
  await a!.command("service", "rm", "each");
});

it("says why a task can't have a network that other nodes don't share", async () => {
  await a!.weft("network", "create", "--subnet", "10.83.0.0/24", "lone");
  const options = OPTIONS.map((one) => one.replace("shop", "lone"));
  // The host has a route to bridge networks.
  const { stderr } = await a!.try("network", "create", "-d", "weft", ...options, "lone");
  expect(stderr).toMatch(/add --subnet 10\.83\.0\.0\/24 to `docker network create`/);
  await a!.command("network", "create", "--config-only", "--subnet", "10.83.0.0/24", ...options, "lone-config");
  await a!.command("network", "create", "-d", SWARM_PLUGIN, "--scope", "swarm", "--config-from", "lone-config", "lone");
  const node = await a!.command("info", "--format", "{{.Swarm.NodeID}}");
  await create("lone", "--constraint", `node.id==${node}`, "--network", "lone");
  await eventually("the error is there", async () => /Weft network lone exists only on this host/.test(await tasks("lone")), 30_000);
  await a!.command("service", "rm", "lone");
  await a!.command("network", "rm", "lone");
});

it("leaves nothing of a service and of its network", async () => {
  await a!.command("service", "rm", "web");
  await eventually(
    "the tasks are gone",
    async () => {
      const shown = await Promise.all(world.hosts.map((host) => host.weft("ps", "--format", "{{.Name}}")));
      return shown.join("").trim() === "box";
    },
    60_000,
  );
  await a!.command("network", "rm", "shop");
  for (const host of world.hosts) {
    expect((await host.machine.do(["ip", "-br", "link"])).stdout).not.toMatch(/^wf(?!cable|trunk)/m);
    await eventually(
      "the plugin isn't used any longer",
      async () => (await host.command("plugin", "disable", SWARM_PLUGIN).catch(() => "")) !== "",
    );
    await host.command("plugin", "rm", SWARM_PLUGIN);
  }
  expect(await b!.weft("network", "ls", "--format", "{{.Name}}")).toContain("shop");
});
