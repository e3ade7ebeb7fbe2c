// The host's routes to containers on overlays, among a thousand routes of other programs. `ip monitor` tells what the daemon changes.
import { afterAll, expect, test } from "vitest";
import { CniRuntime } from "../support/containers/cni.ts";
import { Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";

const lab = new Lab();
afterAll(() => lab.dispose());

test("no route of others changes while containers come and go and the daemon is killed", async () => {
  const [host, outside, ...containers] = await Promise.all(["weft", "out", "c1", "c2"].map((name) => lab.host(name)));
  await lab.wire([host!, "eth0", "192.0.2.1/24", "2001:db8::1/64"], [outside!, "eth0", "192.0.2.2/24"]);
  // On a cluster's overlay with IPv6, the host would have an address instead of these routes.
  const daemon = await Daemon.start(lab, host!, { underlayAddress: "192.0.2.1" });
  await daemon.must("peer", "add", "192.0.2.2");
  const runtime = new CniRuntime(daemon.socket);
  const [one, two] = containers.map((container, at) => ({
    ...{ id: `c${at}`, container: container! },
    config: { name: "wide", driver: "overlay", subnets: ["10.33.0.0/24", "fd33::/64"] },
  }));
  const shown = (destination: string): Promise<string> => host!.must(["ip", "route", "show", destination]);
  await runtime.add(one!);
  const [, gateway] = /via (\S+) .*proto 87/.exec(await shown("10.33.0.2"))!;

  const protocols = ["boot", "static", "bird"];
  const foreign = Array.from({ length: 996 }, (_, at) => `10.${100 + (at >> 8)}.${at & 255}.0/24 via 192.0.2.2 proto ${protocols[at % 3]}`);
  // By a container, and to containers: one that is there, and one that comes.
  foreign.push(`203.0.113.9 via ${gateway}`, "10.33.0.2 via 192.0.2.2 metric 5", "10.33.0.3 via 192.0.2.2", "fd33::3 via 2001:db8::2");
  await host!.ip(foreign.map((route) => `route add ${route}`).join("\n"));
  const monitor = lab.background(host!, ["stdbuf", "-oL", "ip", "monitor", "route"]);
  // The kernel tells nobody of a route that replaces an equal one, so each attempt is a new route.
  await eventually("the monitor listens", async () => {
    await host!.ip("route add 198.51.100.1 via 192.0.2.2\nroute del 198.51.100.1");
    return monitor.stdout.includes("198.51.100.1");
  });

  await runtime.add(two!);
  await eventually("the second container has a route too", async () => (await shown("10.33.0.3")).includes("proto 87"));
  await daemon.killWeft();
  await host!.must(["ip", "route", "del", "10.33.0.2", "proto", "87"]);
  await daemon.start();
  await eventually("the first one's is back", async () => (await shown("10.33.0.2")).includes("proto 87"));
  for (const call of [one!, two!]) await runtime.silent("DEL", call);
  for (const address of ["10.33.0.2", "10.33.0.3"])
    expect(await shown(address)).toMatch(/^10\.33\.0\.\d via 192\.0\.2\.2 dev eth0 (metric 5 )?\n$/);

  await host!.ip("route add 198.51.100.2 via 192.0.2.2");
  await monitor.until(/198\.51\.100\.2/);
  const changed = monitor.stdout.split("\n").filter((line) => line !== "" && !/proto (87|kernel)|198\.51\.100\./.test(line));
  expect(changed).toEqual([]);
});
