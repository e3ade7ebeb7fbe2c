// Routed networks over many restarts, without a manager, and through the hosts' routers.
import { afterAll, expect, it } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { clusterHosts, join, joined } from "../support/topologies/cluster-hosts.ts";
import { RoutedBoxes, SUBNETS, watchRoutes } from "../support/topologies/routed-boxes.ts";

const RESTARTS = Number(process.env.WEFT_RESTARTS ?? 10);

const labs: Lab[] = [];
afterAll(() => Promise.all(labs.map((lab) => lab.dispose())));

const newLab = (): Lab => {
  const lab = new Lab();
  labs.push(lab);
  return lab;
};

it(`lose no route by ${RESTARTS} kills and as many replacements`, { timeout: 60_000 + RESTARTS * 15_000 }, async () => {
  const lab = newLab();
  const cluster = await clusterHosts(lab, 2);
  await join(cluster);
  const pods = await RoutedBoxes.create(cluster.daemons);
  const [a] = cluster.daemons;
  await eventually("the route is direct", async () => (await pods.routes(0, 1)) === "up0 up0");
  const changes = await watchRoutes(lab, a!.host);
  for (let n = 0; n < RESTARTS; n++) {
    await a!.killWeft();
    await a!.start();
    await a!.replace();
  }
  expect(await changes()).toEqual([]);
  await pods.reaches(0, 1);
});

it("start a hundred sandboxes while no manager answers", async () => {
  const lab = newLab();
  const cluster = await joined(lab, 2);
  const pods = await RoutedBoxes.create(cluster.daemons);
  const [manager, worker] = cluster.daemons;
  await manager!.killWeft();
  const names = Array.from({ length: 100 }, (_, n) => `alone${n}`);
  await Promise.all(names.map((name) => worker!.must("sandbox", "create", "--network", "pods", name)));
  const all: { NetworkSettings: { Networks: { pods: { IPAddress: string } } } }[] = await worker!.json("sandbox", "inspect", ...names);
  const addresses = new Set(all.map(({ NetworkSettings }) => NetworkSettings.Networks.pods.IPAddress));
  expect(addresses.size).toBe(100);
  for (const address of addresses) expect([address, await pods.boxes[1]!.reaches(address, [], 1)]).toEqual([address, true]);
  await manager!.start();
  const [last] = [...addresses].slice(-1);
  await eventually("the other host reaches them", () => pods.boxes[0]!.reaches(last!, [], 1));
});

it("go by the hosts' routers with --encapsulate never", async () => {
  const lab = newLab();
  const cluster = await clusterHosts(lab, 2);
  const [router, distant] = [await lab.host("router"), await lab.host("c")];
  await lab.wire([router, "near0", "10.79.0.254/24"], [cluster.link, "port9"], 1500);
  await cluster.link.ip("link set port9 master br0");
  await lab.wire([distant, "up0", "10.80.0.1/24"], [router, "far0", "10.80.0.254/24"], 1500);
  await router.must(["sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward"]);
  await distant.ip("route add default via 10.80.0.254");
  for (const near of cluster.hosts) await near.ip("route add default via 10.79.0.254");
  const daemons = [...cluster.daemons, await Daemon.start(lab, distant, { nodeName: "c" })];
  await join({ ...cluster, daemons });
  const pods = await RoutedBoxes.create(daemons, "--encapsulate", "never");
  await pods.reaches(0, 1);
  expect(await pods.routes(0, 1)).toBe("up0 up0");
  expect(await pods.boxes[0]!.reaches(pods.addresses[2]![0]!, ["-w", "2"], 1)).toBe(false);
  // As the routers learn it by BGP.
  const ranges = pods.addresses.map(([address]) => address!.replace(/\d+$/, "0/24"));
  for (const [n, gateway] of ["10.79.0.1", "10.79.0.2", "10.80.0.1"].entries()) await router.ip(`route add ${ranges[n]} via ${gateway}`);
  for (const daemon of daemons) await daemon.must("network", "expose", "--from", SUBNETS[0], "pods");
  for (const from of [0, 1]) {
    expect(await pods.boxes[from]!.reaches(pods.addresses[2]![0]!)).toBe(true);
    expect(await pods.boxes[2]!.reaches(pods.addresses[from]![0]!)).toBe(true);
  }
  const rows: Record<string, string>[] = await daemons[0]!.json("route", "ls");
  expect(
    rows
      .filter(({ Subnet }) => !Subnet!.includes(":"))
      .map(({ Way }) => Way)
      .sort(),
  ).toEqual(["direct", "exposed", "routers"]);
});
