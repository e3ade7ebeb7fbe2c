// Routers that drop large packets and send no ICMP error: the hosts measure the path, and large transfers work in both directions.
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { diagnosticsOf } from "../support/encryption/fallback-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { inhabit, init, join, typeOn, whole } from "../support/topologies/cloud-steps.ts";
import { Clouds, type Machine } from "../support/topologies/clouds.ts";

vi.setConfig({ testTimeout: 300_000 });

const MANAGER = "203.0.113.71";
const SINK = `import socket
server = socket.create_server(("", 9000))
print("listening", flush=True)
while True:
    client = server.accept()[0]
    client.sendall(str(len(client.makefile("rb").read())).encode())
    client.close()`;
const SOURCE = `import socket, sys
client = socket.create_connection((sys.argv[1], 9000), 25)
client.sendall(bytes(200000))
client.shutdown(socket.SHUT_WR)
print(client.recv(9).decode())`;

let lab: Lab;
let clouds: Clouds;
beforeEach(async () => {
  lab = new Lab();
  clouds = await Clouds.create(lab);
});
afterEach(() => lab.dispose());

async function findings(machine: Machine): Promise<{ Finding: string; Remedy: string }[]> {
  const rows: { Check: string; Level: string; Finding: string; Remedy: string }[] = JSON.parse(
    (await typeOn(machine, "weft doctor --format json")).stdout,
  );
  return rows.filter(({ Check, Level }) => Check === "paths to peers" && Level !== "ok");
}

async function transfers(from: Machine, to: Machine): Promise<boolean> {
  const sink = lab.background(await to.daemon.enter(`shop-${to.name}`), ["python3", "-c", SINK]);
  await sink.until(/listening/);
  const [{ NetworkSettings }] = await to.daemon.json("sandbox", "inspect", `shop-${to.name}`);
  const sandbox = await from.daemon.enter(`shop-${from.name}`);
  const { stdout } = await sandbox.execute(["python3", "-c", SOURCE, NetworkSettings.Networks.shop.IPAddress]);
  await sink.end();
  return stdout.trim() === "200000";
}

async function createNetwork(machines: readonly Machine[], flags: readonly string[]): Promise<void> {
  await machines[0]!.daemon.must("network", "create", "-d", "overlay", ...flags, "shop");
  await inhabit("shop", ...machines);
  await whole("shop", machines);
}

async function narrow(machines: readonly Machine[], rule: string): Promise<void> {
  // A veth passes on batches of datagrams whole, and a wire doesn't.
  for (const { host } of machines) await host.ip("link set eth0 gso_max_segs 1");
  await clouds.internet.must(["nft", `table inet large { chain forward { type filter hook forward priority 0; ${rule}; }; }`]);
}

const server = (): Promise<Machine> => clouds.server("worker", "203.0.113.72");
const ENCRYPTED = ["--opt", "encrypted"];

it("copes with a router that starts to drop large packets of VXLAN", async () => {
  const machines = await Promise.all([clouds.server("manager", MANAGER), server()]);
  const [manager, worker] = machines;
  await join(worker, await init(manager), MANAGER);
  await createNetwork(machines, ["--opt", "encrypted=false"]);
  expect(await findings(worker)).toEqual([]);

  await narrow(machines, "udp length > 1400 drop");
  const found = await findings(worker);
  expect(found).toMatchObject([{ Level: "note", Finding: expect.stringMatching(/^UDP packets of \d+ bytes reach peer 203.0.113.71/) }]);
  expect(await transfers(worker, manager)).toBe(true);
  expect(await transfers(manager, worker)).toBe(true);
});

it.each([
  ["ESP alone, and pings too", server, ENCRYPTED, "udp dport 4500 udp length > 1300 drop; ip protocol icmp drop"],
  ["ESP from another cloud", () => clouds.machine("gcp", "worker", 5, { public: "198.51.100.137" }), ENCRYPTED, "udp length > 1300 drop"],
  ["ESP from behind a NAT", () => clouds.machine("home", "worker", 10), ENCRYPTED, "udp length > 1300 drop"],
])("copes with a router that starts to drop large packets of %s", async (_, create, flags, rule) => {
  const machines = await Promise.all([clouds.server("manager", MANAGER), create()]);
  const [manager, worker] = machines;
  await join(worker, await init(manager), MANAGER);
  await createNetwork(machines, flags);
  expect(await findings(worker)).toEqual([]);

  await narrow(machines, rule);
  expect(await transfers(worker, manager)).toBe(true);
  expect(await transfers(manager, worker)).toBe(true);
  expect((await diagnosticsOf(worker.daemon)).map(({ code }) => code)).toContain("path-narrow");
  expect(await findings(worker)).toEqual([]);
});

it.each([
  ["a server", server],
  ["a host behind NAT", () => clouds.machine("home", "worker", 10)],
])("lets %s join over a path that drops all large packets, without any step of the user", async (_, create) => {
  const machines = await Promise.all([clouds.server("manager", MANAGER), create()]);
  const [manager, worker] = machines;
  await narrow(machines, "meta length > 1340 drop");
  await join(worker, await init(manager), MANAGER);
  await createNetwork(machines, ENCRYPTED);
  expect(await transfers(manager, worker)).toBe(true);
  expect(await transfers(worker, manager)).toBe(true);
});
