// Weft 0.3.0 has front doors, but ignores who may visit a domain. It must never get to serve a restricted one.
// @needs release:16d71a77
import { afterEach, beforeEach, expect, it } from "vitest";
import { Daemon } from "../support/daemon.ts";
import { DoorHosts, startMember, visitorAddress } from "../support/domains/door-hosts.ts";
import { execute, Lab } from "../support/hosts.ts";
import { earlierWeft } from "../support/packages/earlier.ts";
import { addressOf, hostOnLink } from "../support/topologies/cluster-hosts.ts";

const RELEASED = earlierWeft("16d71a77");
const RESTRICTED = "shop.example.com,port=5000,from=203.0.113.0/24";
const CREATE = ["service", "create", "--network", "shop", "--domain", RESTRICTED, "web"];
const SOON = { timeout: 40_000, interval: 300 };

let lab: Lab;
let doors: DoorHosts;
let [a, old] = [] as unknown as [Daemon, Daemon];
/** Of the host `old`. Without `weft`, it runs today's version at its next start. */
let options: { nodeName: string; weft?: string; env: Record<string, string> };

beforeEach(async () => {
  lab = new Lab();
  doors = await DoorHosts.start(lab, 1);
  a = doors.daemons[0]!;
  options = { nodeName: "old", weft: RELEASED, env: { PATH: `${doors.pathOf(0)}:${process.env.PATH}` } };
  old = await Daemon.start(lab, await hostOnLink(lab, doors.cluster.link, 1, "old"), options);
});
afterEach(() => lab.dispose());

const tokenOf = (manager: Daemon): Promise<string> => manager.must("cluster", "token", "manager", "-q");

it.each(["leads", "follows"])("refuses a restriction in a cluster in which 0.3.0 %s", async (role) => {
  const [leader, other, at] = role === "leads" ? [old, a, 1] : [a, old, 0];
  await leader.must("cluster", "init", "--advertise-address", addressOf(at));
  await other.must("cluster", "join", "--token", await tokenOf(leader), addressOf(at));
  await leader.must("network", "create", "-d", "overlay", "shop");
  await expect.poll(() => other.must("network", "ls"), SOON).toContain("shop");
  expect((await a.cli(CREATE)).stderr).toContain("the version of Weft on old would ignore the options of shop.example.com");
  expect((await old.cli(CREATE)).stderr).toContain("the daemon's version of Weft would ignore the options");
  expect(await a.must("service", "ls", "-q")).toBe("");
});

it("gets a real certificate for a restricted name, and then lets no host of 0.3.0 join", async () => {
  await a.must("cluster", "init", "--advertise-address", addressOf(0));
  await a.must("network", "create", "-d", "overlay", "shop");
  await doors.point("shop.example.com", addressOf(0));
  await a.must(...CREATE);
  await expect
    .poll(() => doors.status(addressOf(0), "https://shop.example.com/"), SOON)
    .toBe(`403 Your address ${visitorAddress()} isn't allowed to access this site.`);
  const join = ["cluster", "join", "--token", await tokenOf(a), addressOf(0)];
  expect((await old.cli(join)).stderr).toContain("domain-options");
  await a.must("service", "update", "--domain-add", "shop.example.com,port=5000,public", "web");
  expect((await a.json("service", "inspect", "web"))[0].Domains).toMatchObject([{ From: [] }]);
  await old.must(...join);
});

it("keeps a restricted site closed after a downgrade, also when the old command changes it", async () => {
  const restart = async (weft?: string): Promise<void> => {
    await old.sigterm();
    delete options.weft;
    Object.assign(options, weft && { weft });
    await old.start();
  };
  const status = async (path: string): Promise<string> =>
    (await doors.status(addressOf(1), `https://shop.internal${path}`, "-k")).slice(0, 3);
  await restart();
  await old.must("network", "create", "shop");
  await old.must(
    "service",
    "create",
    "--network",
    "shop",
    "--domain",
    "shop.internal,port=5000 shop.internal/admin,from=203.0.113.7",
    "web",
  );
  await startMember(old, "web-1", "web");
  await expect.poll(async () => [await status("/"), await status("/admin")], SOON).toEqual(["200", "403"]);
  await restart(RELEASED);
  await expect.poll(async () => [await status("/"), await status("/admin")], SOON).toEqual(["401", "401"]);
  expect(
    (await execute([RELEASED, "--socket", old.socket, "service", "update", "--domain-add", "shop.internal,port=5000", "web"])).stderr,
  ).not.toContain("rror");
  expect(await status("/admin")).toBe("401");
  await restart();
  await expect.poll(async () => [await status("/"), await status("/admin")], SOON).toEqual(["200", "403"]);
});
