// A host that has overlays and sandboxes founds a cluster: both become the cluster's, before anybody can join.
import { afterEach, beforeEach, expect, it } from "vitest";
import { type Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { addressOf, clusterHosts } from "../support/topologies/cluster-hosts.ts";
import { ask, echo } from "../support/topologies/routed-host.ts";

/** The first host has overlays before it has a cluster, as with static peers. */
const withUnderlay = (index: number): string[] => (index === 0 ? ["--underlay-address", addressOf(0)] : []);

let lab: Lab;
beforeEach(() => {
  lab = new Lab();
});
afterEach(() => lab.dispose());

it("gives the addresses of sandboxes that are there to no other host, and answers their names", async () => {
  const [a, b] = (await clusterHosts(lab, 2, withUnderlay)).daemons as [Daemon, Daemon];
  await a.must("network", "create", "-d", "overlay", "--ipv6", "shop");
  await a.must("sandbox", "create", "--network", "shop", "old");
  const token = await a.must("cluster", "init", "-q");
  await b.must("cluster", "join", "--token", token, addressOf(0));
  await b.must("sandbox", "create", "--network", "shop", "new");
  const addressesOn = async (daemon: Daemon, name: string) => {
    const { IPAddress, GlobalIPv6Address } = (await daemon.json("sandbox", "inspect", name))[0].NetworkSettings.Networks.shop;
    return [IPAddress, GlobalIPv6Address];
  };
  const all = [...(await addressesOn(a, "old")), ...(await addressesOn(b, "new"))];
  expect(new Set(all).size, all.join(" ")).toBe(4);
  const { code, stdout } = await b.cli(["sandbox", "exec", "new", "--", "ping", "-n", "-c", "1", "-w", "5", "old"]);
  expect(code, stdout).toBe(0);
});

it("shares a service that is there, with its published ports", async () => {
  const { daemons, hosts } = await clusterHosts(lab, 2, withUnderlay);
  const [a, b] = daemons as [Daemon, Daemon];
  await a.must("network", "create", "-d", "overlay", "shop");
  await a.must("service", "create", "--network", "shop", "-p", "8000:5000", "web");
  await a.must("sandbox", "create", "--service", "web", "web-1");
  await echo(lab, await a.enter("web-1"), 5000, "tcp", "web-1");
  const token = await a.must("cluster", "init", "-q");
  await b.must("cluster", "join", "--token", token, addressOf(0));
  await eventually("host b has the service", async () => (await b.cli(["service", "inspect", "web"])).code === 0);
  await b.must("sandbox", "create", "--network", "shop", "caller");
  const [vip] = (await a.json("service", "inspect", "web"))[0].Endpoint.VirtualIPs;
  expect(await ask(await b.enter("caller"), vip.Addr, 5000)).toBe("web-1");
  expect(await ask(hosts[1]!, addressOf(1), 8000)).toBe("web-1");
});
