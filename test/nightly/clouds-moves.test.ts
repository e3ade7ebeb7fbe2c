// Public addresses that change: VMs that are stopped and started, and a router at home with dynamic DNS. Nobody types anything, and `whole`
// waits for the minute that docs/nat.md promises.
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { Lab } from "../support/hosts.ts";
import { init, join, shop, shown, shows, whole } from "../support/topologies/cloud-steps.ts";
import { CLUSTER_PORTS, Clouds, type Machine, type SITES } from "../support/topologies/clouds.ts";

vi.setConfig({ testTimeout: 300_000 });

const [AWS, GCP, HOME] = ["198.51.100.7", "198.51.100.137", "203.0.113.20"];

let lab: Lab;
let clouds: Clouds;
beforeEach(async () => {
  lab = new Lab();
  clouds = await Clouds.create(lab);
});
afterEach(() => lab.dispose());

async function stopAndStart(site: keyof typeof SITES, machine: Machine, address: string): Promise<void> {
  await machine.daemon.sigterm();
  await (await clouds.site(site)).renumber(machine, address);
  await machine.daemon.start();
}

async function wholeWith(machines: readonly Machine[], moved: Machine, address: string): Promise<void> {
  await Promise.all([whole("shop", machines), ...machines.map((one) => shows(one, moved, "PublicAddress", address))]);
}

it("follows a worker, a router at home and the manager, without any DNS name", async () => {
  const machines = await Promise.all([
    clouds.machine("aws", "aws", 5, { public: AWS }),
    clouds.machine("gcp", "gcp", 5, { public: GCP }),
    clouds.machine("home", "home", 10, { open: CLUSTER_PORTS }),
    clouds.machine("cafe", "laptop", 10),
  ]);
  const [aws, gcp, home] = machines;
  const token = await init(aws, "--advertise-address", AWS);
  for (const one of machines.slice(1)) await join(one, token, AWS);
  await shop(...machines);

  await stopAndStart("gcp", gcp, "198.51.100.140");
  await wholeWith(machines, gcp, "198.51.100.140");
  await (await clouds.site("home")).renumber(home, "203.0.113.21");
  await wholeWith(machines, home, "203.0.113.21");
  // The laptop can't be called, so it hears of this from the others.
  await stopAndStart("aws", aws, "198.51.100.10");
  await wholeWith(machines, aws, "198.51.100.10");
  expect(await aws.daemon.must("cluster", "token", "worker")).toContain("198.51.100.10:7946");
});

it.each([
  ["advertises", ["--advertise-address", "home.example"], HOME],
  ["was joined by", [], "home.example"],
])("finds a manager at home again by the name that it %s", async (_, flags, joinedBy) => {
  const machines = await Promise.all([clouds.machine("home", "home", 10, { open: CLUSTER_PORTS }), clouds.machine("cafe", "laptop", 10)]);
  const [home, laptop] = machines;
  clouds.name("home.example", HOME);
  await join(laptop, await init(home, ...flags), joinedBy);
  await shop(...machines);
  const move = async (address: string): Promise<void> => {
    await (await clouds.site("home")).renumber(home, address);
    clouds.name("home.example", address);
  };

  await move("203.0.113.21");
  await wholeWith(machines, home, "203.0.113.21");
  await laptop.daemon.sigterm();
  await move("203.0.113.22");
  await laptop.daemon.start();
  await wholeWith(machines, home, "203.0.113.22");
});

it("is whole again after all VMs were stopped, and have swapped their addresses", async () => {
  const machines = await Promise.all([clouds.machine("aws", "aws", 5, { public: AWS }), clouds.machine("gcp", "gcp", 5, { public: GCP })]);
  const [aws, gcp] = machines;
  clouds.name("aws.example", AWS);
  await join(gcp, await init(aws), "aws.example");
  await shop(...machines);
  await Promise.all(machines.map(({ daemon }) => daemon.sigterm()));
  await (await clouds.site("gcp")).renumber(gcp, "198.51.100.140");
  await (await clouds.site("aws")).renumber(aws, GCP);
  await (await clouds.site("gcp")).renumber(gcp, AWS);
  clouds.name("aws.example", GCP);
  await Promise.all(machines.map(({ daemon }) => daemon.start()));
  await Promise.all([wholeWith(machines, aws, GCP), shows(aws, gcp, "PublicAddress", AWS)]);
});

it("finds a manager with the address on its interface by the name that a laptop joined by", async () => {
  const machines = await Promise.all([clouds.server("hetzner", "203.0.113.9"), clouds.machine("cafe", "laptop", 10)]);
  const [hetzner, laptop] = machines;
  clouds.name("hetzner.example", hetzner.address);
  await join(laptop, await init(hetzner), "hetzner.example");
  await shop(...machines);
  const [{ dev }] = JSON.parse(await clouds.internet.must(["ip", "-json", "route", "get", hetzner.address]));
  await hetzner.host.ip(`address add 203.0.113.10/32 dev eth0\naddress del ${hetzner.address}/32 dev eth0`);
  await clouds.internet.ip(`route del ${hetzner.address}\nroute add 203.0.113.10 dev ${dev}`);
  clouds.name("hetzner.example", "203.0.113.10");
  await whole("shop", machines);
  expect(await shown(laptop, hetzner, "Addresses")).toBe("203.0.113.10");
});
