// Hosts of the released versions don't snoop. Their members must get their groups from a host that does, on encrypted networks too.
// @needs release:9ff34374 release:3af883dc
import { afterEach, beforeEach, expect, it } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { addressOf, clusterHosts, hostOnLink, init } from "../support/topologies/cluster-hosts.ts";
import { Stations } from "../support/traffic/groups.ts";

const RELEASED = (["9ff34374", "3af883dc"] as const).map((commit) => [commit, earlierWeft(commit)] as const);
const SOON = { timeout: 20_000, interval: 200 };
const GROUPS = ["239.1.1.1", "ff15::101"];

let lab: Lab;
beforeEach(() => {
  lab = new Lab();
});
afterEach(() => lab.dispose());

it.each(RELEASED)("multicast reaches members on a host of %s, and from there", async (_commit, weft) => {
  const { link, daemons } = await clusterHosts(lab, 1);
  const fresh = daemons[0]!;
  const old = await Daemon.start(lab, await hostOnLink(lab, link, 1, "old"), { nodeName: "old", weft });
  await init(fresh);
  await old.must("cluster", "join", "--token", await fresh.must("cluster", "token", "worker", "-q"), addressOf(0));
  await fresh.must("network", "create", "-d", "overlay", "--opt", "encrypted", "--ipv6", "shop");
  await eventually("both have the network", async () => (await old.must("network", "ls")).includes("shop"));
  // That host would ignore the limit.
  expect((await fresh.cli(["service", "create", "--network", "shop", "--bandwidth", "5mbit", "web"])).stderr).toMatch(/\bold\b.*version/);
  const stations = new Stations();
  for (const [name, daemon] of Object.entries({ near: fresh, idle: fresh, far: old })) {
    await daemon.must("sandbox", "create", "--network", "shop", name);
    await stations.add(lab, name, await daemon.enter(name));
  }
  for (const name of ["near", "far"]) await stations.tell(name, "join", ...GROUPS);
  for (const [name, daemon] of Object.entries({ here: fresh, there: old })) {
    await daemon.must("sandbox", "create", "--network", "shop", name);
    for (const other of ["near", "far"])
      await eventually(other, async () => (await daemon.cli(["exec", name, "ping", "-c1", other])).code === 0);
    const sender = await daemon.enter(name);
    await expect.poll(() => stations.reached(sender, GROUPS), SOON).toEqual({ near: GROUPS, idle: [], far: GROUPS });
  }
});
