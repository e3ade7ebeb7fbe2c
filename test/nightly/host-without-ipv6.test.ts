// A host whose administrator has disabled IPv6 by sysctl, in a cluster with one that has it.

import { afterEach, beforeEach, expect, it } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { warningsOn } from "../support/status.ts";
import { addressOf, clusterHosts, hostOnLink } from "../support/topologies/cluster-hosts.ts";

const SETTINGS = ["all", "default", "lo"].map((name) => `net.ipv6.conf.${name}.disable_ipv6`);

let lab: Lab;
beforeEach(() => {
  lab = new Lab();
});
afterEach(() => lab.dispose());

it.each(["manager", "worker"])("opens the ports of services as a %s, has networks with IPv6, and keeps its settings", async (role) => {
  const { link, daemons } = await clusterHosts(lab, 1);
  const host = await hostOnLink(lab, link, 1, "four");
  await host.must(["sysctl", ...SETTINGS.map((name) => `${name}=1`)]);
  const [other, four] = [daemons[0]!, await Daemon.start(lab, host, { nodeName: "four" })];
  const [manager, worker] = role === "manager" ? [four, other] : [other, four];
  await manager.must("cluster", "init", "--advertise-address", addressOf(role === "manager" ? 1 : 0));
  await worker.must(
    "cluster",
    "join",
    "--token",
    await manager.must("cluster", "token", "worker", "-q"),
    addressOf(manager === four ? 1 : 0),
  );
  await manager.must("network", "create", "-d", "overlay", "shop");
  await manager.must("service", "create", "--network", "shop", "-p", "8000:5000", "web");
  await manager.must("run", "-d", "--service", "web", "--", "python3", "-m", "http.server", "5000");
  for (const [at, client] of [four, other].entries()) {
    const curl = ["curl", "--head", "--max-time", "2", "--noproxy", "*", `http://${addressOf(at)}:8000/`];
    await eventually(`host ${at} answers`, async () => (await client.host.execute(curl)).stdout.includes("200 OK"));
  }
  await four.must("network", "create", "--ipv6", "--subnet", "fd90::/64", "--gateway", "fd90::1", "six");
  await four.must("run", "--rm", "--network", "six", "--", "ping", "-c", "1", "fd90::1");
  expect(await warningsOn(four)).toEqual([]);
  expect(await host.must(["sysctl", "-n", ...SETTINGS])).toBe("1\n1\n1\n");
});
