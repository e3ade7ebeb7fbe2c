// Hosts of the released versions can't hold packets for a sleeping service, so they would refuse its clients.
// @needs release:9ff34374 release:3af883dc
import { afterEach, beforeEach, expect, it } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { addressOf, clusterHosts, hostOnLink } from "../support/topologies/cluster-hosts.ts";

const RELEASED = (["9ff34374", "3af883dc"] as const).map((commit) => [commit, earlierWeft(commit)] as const);

let lab: Lab;
beforeEach(() => {
  lab = new Lab();
});
afterEach(() => lab.dispose());

it.each(RELEASED.flatMap(([commit, weft]) => (["leads", "follows"] as const).map((role) => [commit, role, weft] as const)))(
  "refuses --sleep while a host of %s %s, and names it",
  async (_commit, role, weft) => {
    const { link, daemons } = await clusterHosts(lab, 1);
    const fresh = daemons[0]!;
    const old = await Daemon.start(lab, await hostOnLink(lab, link, 1, "old"), { nodeName: "old", weft });
    const [first, second] = role === "leads" ? [old, fresh] : [fresh, old];
    const address = addressOf(role === "leads" ? 1 : 0);
    await first.must("cluster", "init", "--advertise-address", address);
    const token = await first.must("cluster", "token", "manager", "-q");
    await second.must("cluster", "join", "--token", token, address);
    await first.must("network", "create", "-d", "overlay", "shop");
    await eventually("both have the network", async () => (await second.must("network", "ls")).includes("shop"));
    expect((await fresh.cli(["service", "create", "--network", "shop", "--sleep", "10m", "wiki"])).stderr).toMatch(/\bold\b.*version/);
    await fresh.must("service", "create", "--network", "shop", "wiki");
    expect((await fresh.cli(["service", "update", "--sleep", "10m", "wiki"])).stderr).toMatch(/\bold\b.*version/);
    expect((await fresh.json("service", "inspect", "wiki"))[0].Sleep ?? null).toBeNull();
  },
);
