// A running cluster of the latest release upgrades host by host, in each order, and loses nothing. upgraded-shop.ts has the hosts and the
// project. Choose a run by its name: npm test -- test/nightly/rolling-upgrade.test.ts -t "c, a, b with etcd"
import { expect, it, onTestFailed, onTestFinished } from "vitest";
import { BUSYBOX } from "../support/docker/compose-project.ts";
import { MANAGERS, NAMES, type Name, UpgradedShop } from "../support/docker/upgraded-shop.ts";
import { Lab } from "../support/hosts.ts";
import { HeldConnections } from "../support/traffic/held-connections.ts";

const SOON = { timeout: 90_000, interval: 500 };
const ORDERS = ["a, b, c", "a, c, b", "b, a, c", "b, c, a", "c, a, b", "c, b, a"];
const STORES = { "a file": [], etcd: ["--store", "managed-etcd"] };
const RUNS = Object.entries(STORES).flatMap(([store, flags]) => ORDERS.map((order) => [order, store, flags] as const));

/** Opens a connection between each pair of hosts, on the project's encrypted network. */
async function holdConnections(lab: Lab, shop: UpgradedShop): Promise<HeldConnections> {
  const [network] = await shop.hosts.a.json("network", "inspect", "shop_default");
  expect(network.Options).toHaveProperty("encrypted");
  const held = new HeldConnections(lab);
  const guests = await Promise.all(NAMES.map((name) => shop.guestOn(name)));
  const holders = await Promise.all(guests.map(({ inside }) => held.holder(inside)));
  for (const [at, name] of NAMES.entries()) held.hold(holders[at]!, `from-${name}`, `tcp ${guests.at(at - 1)!.address} 7`);
  return held;
}

/** Waits until each writer has made two more rounds. Then no request may have failed, and the owner must have exactly the allowed rows. */
async function expectRows(shop: UpgradedShop): Promise<void> {
  const before = shop.written();
  const silent = (): string[] => [...shop.written()].flatMap(([name, lines]) => (lines.length < before.get(name)!.length + 2 ? name : []));
  await expect.poll(silent, SOON).toEqual([]);
  const acknowledged = [...shop.written().values()].flat();
  const stored = await shop.rowsOn("c");
  expect(stored.filter((row) => row.startsWith("forbidden"))).toEqual([]);
  expect(acknowledged.filter((row) => !stored.includes(row))).toEqual([]);
  expect([await shop.rowsOn("a"), await shop.rowsOn("b")]).toEqual([[], []]);
}

/** Each host starts a container that adds a row, and each manager gives the site a name that both doors then serve. */
async function expectChanges(shop: UpgradedShop, stage: string): Promise<void> {
  for (const name of NAMES) {
    const row = `new-${stage}-${name}`;
    const wget = ["/bin/busybox", "wget", "-qO-", `http://web/cgi-bin/add?${row}`];
    expect(await shop.hosts[name].command("run", "--rm", "--network", "shop_default", BUSYBOX, ...wget)).toBe(row);
  }
  for (const name of ["a", "b"] as const) {
    const domain = `${stage}-${name}.internal`;
    await shop.hosts[name].weft("service", "update", "--domain-add", domain, "shop/web");
    for (const door of Object.values(MANAGERS)) await expect.poll(() => shop.visit(door, domain, domain), SOON).toBe(true);
  }
}

it.each(RUNS)("upgrades %s with %s", { timeout: 900_000 }, async (order, _store, flags) => {
  const lab = new Lab();
  onTestFinished(() => lab.dispose());
  const shop = await UpgradedShop.start(lab, flags);
  // The logs end with the lab.
  let logs = "";
  onTestFailed(() => console.error(logs));
  lab.defer(() => {
    logs = NAMES.map((name) => `daemons of ${name}:\n${shop.hosts[name].log.split("\n").slice(-60).join("\n")}`).join("\n");
  });
  const held = await holdConnections(lab, shop);
  await held.expectAlive();
  await expectRows(shop);

  for (const name of order.split(", ") as Name[]) {
    await shop.upgrade(name);
    for (const host of Object.values(shop.hosts)) {
      await expect.poll(() => host.weft("node", "ls", "--format", "{{.Status}}"), SOON).toBe("Ready\nReady\nReady");
    }
    await expectChanges(shop, `after-${name}`);
    await held.expectAlive();
    await expectRows(shop);
  }
  for (const host of Object.values(shop.hosts)) {
    await expect.poll(() => host.weft("cluster", "keys", "ls", "--format", "{{.ForwardSecrecy}}"), SOON).toBe("true\ntrue");
    await expect.poll(() => host.weft("cluster", "keys", "ls", "--format", "{{.Handshake}}"), SOON).toBe("hybrid\nhybrid");
  }
});
