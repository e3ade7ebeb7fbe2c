// Domains in a cluster that also has hosts of the released versions, which know nothing of them.
// @needs release:9ff34374 release:3af883dc

import { afterEach, beforeEach, expect, it } from "vitest";
import { Daemon, eventually } from "../support/daemon.ts";
import { DoorHosts, startMember, visitorAddress } from "../support/domains/door-hosts.ts";
import { Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { warningsOn } from "../support/status.ts";
import { addressOf, hostOnLink } from "../support/topologies/cluster-hosts.ts";

const RELEASED = (["9ff34374", "3af883dc"] as const).map((commit) => [commit, earlierWeft(commit)] as const);
const SHOP = "https://shop.example.com";
const CREATE = ["service", "create", "--network", "shop", "--health", "http:5000/", "--domain", "shop.example.com", "web"];

let lab: Lab;
beforeEach(() => {
  lab = new Lab();
});
afterEach(() => lab.dispose());

async function beside(weft: string): Promise<{ doors: DoorHosts; a: Daemon; old: Daemon }> {
  const doors = await DoorHosts.start(lab, 1);
  const host = await hostOnLink(lab, doors.cluster.link, 1, "old");
  return { doors, a: doors.daemons[0]!, old: await Daemon.start(lab, host, { nodeName: "old", weft }) };
}

async function join(manager: Daemon, at: number, other: Daemon): Promise<void> {
  await manager.must("cluster", "init", "--advertise-address", addressOf(at));
  await other.must("cluster", "join", "--token", await manager.must("cluster", "token", "manager", "-q"), addressOf(at));
  await manager.must("network", "create", "-d", "overlay", "shop");
  await eventually("both have the network", async () => (await other.must("network", "ls")).includes("shop"));
}

it.each(RELEASED)("a host of %s passes visitors and challenges on, and has members", async (_, weft) => {
  const { doors, a, old } = await beside(weft);
  await join(a, 0, old);
  await doors.point("shop.example.com", addressOf(1));
  await a.must(...CREATE);
  await eventually("it has the service", async () => (await old.must("service", "ls")).includes("web"));
  await startMember(old, "web-1", "web");
  expect(await doors.opened(addressOf(1), SHOP)).toMatchObject({ member: "web-1", headers: { "x-forwarded-for": visitorAddress() } });
  expect(await a.must("domain", "ls")).toMatch(/unchecked, see below.*host old hasn't reported whether its members answer on port 5000/s);
  // It either keeps the domain, or is refused.
  await old.cli(["service", "update", "--alias-add", "store", "web"]);
  expect((await a.json("service", "inspect", "web"))[0].Domains).toHaveLength(1);
  expect((await a.cli(["node", "update", "--door", "on", "old"])).stderr).toContain(
    "host old can't run a front door with its version of Weft",
  );
  expect(await warningsOn(old)).toEqual([]);
});

it.each(RELEASED)("a leader of %s can't store domains, and users are told so", async (_, weft) => {
  const { a, old } = await beside(weft);
  await join(old, 1, a);
  expect((await a.cli(CREATE)).stderr).toContain("host old serves the cluster, and its version of Weft doesn't support domains");
  expect(await a.must("service", "ls", "-q")).toBe("");
});
