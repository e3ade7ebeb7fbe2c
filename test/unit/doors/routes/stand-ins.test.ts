// A worker's containers with allowlists at the cluster's door: the addresses that they get, and what the manager's door learns of them.
// test/nightly/domains-joined.test.ts has the real Caddy.

import { beforeEach, expect, it } from "vitest";
import { HostReports, standInsOf } from "../../../../src/doors/cluster/host-reports.ts";
import { standInRanges } from "../../../../src/doors/routes/stand-ins.ts";
import { parseAddress } from "../../../../src/net/address.ts";
import { parseDomains } from "../../../../src/net/domain.ts";
import { containsAddress, parsePrefix } from "../../../../src/net/prefix.ts";
import { standInAddress } from "../../../../src/net/stand-ins.ts";
import { bareAddress } from "../../../../src/net/text.ts";
import { privateVisitors } from "../../../../src/records/private-visitors.ts";
import { ControlledCluster, type ControlledHost } from "../../../support/sim/cluster-controllers.ts";

let cluster: ControlledCluster;
let manager: ControlledHost;
let worker: ControlledHost;

const done = <T>(work: Promise<T>): Promise<T> => cluster.finish(work).finally(() => cluster.settle());
const isIn = (prefix: string, address: string): boolean => containsAddress(parsePrefix(prefix), parseAddress(address));

beforeEach(async () => {
  cluster = await ControlledCluster.of(1);
  manager = cluster.hosts[0]!;
  worker = await cluster.joinWorker();
  await done(manager.controller.networks.create({ name: "apps", driver: "overlay" }));
  await done(worker.controller.networks.create({ name: "jobs", ipam: [{ subnet: "10.70.0.0/24" }] }));
  await done(
    manager.controller.services.create({ name: "web", networks: [{ network: "apps" }], domains: parseDomains("shop.example.com") }),
  );
  await done(manager.controller.doors.openService(true));
});

const addPrivateNames = (): Promise<unknown> =>
  done(manager.controller.services.update("web", { domainAdd: parseDomains("one.internal two.internal") }));

/** Returns the sandbox's address. */
async function start(name: string, egress?: string[]): Promise<string> {
  const { endpoints } = await done(
    worker.controller.sandboxes.create({ name, networks: [{ network: "jobs" }], ...(egress && { egress }) }),
  );
  return bareAddress(endpoints[0]!.endpoint.ipv4!);
}

const standInOf = (address: string): string | undefined => worker.nat.plan.standIns?.find(({ from }) => from === address)?.as;

it("gives only sandboxes with a list a stand-in, as soon as the cluster has a private site", async () => {
  const limited = await start("limited", ["shop.example.com:443"]);
  const free = await start("free");
  expect(standInOf(limited)).toBeUndefined();
  await addPrivateNames();
  expect([standInOf(limited), standInOf(free)]).toEqual([expect.any(String), undefined]);
  // A door that doesn't know the stand-in takes it for a stranger.
  expect(privateVisitors(["local"], { attached: [], own: [] }).some((one) => isIn(one, standInOf(limited)!))).toBe(false);
  const ranges = standInRanges(manager.host.cluster!.nodes().map(({ node }) => node));
  expect(ranges.filter(({ range }) => isIn(range, standInOf(limited)!))).toMatchObject([{ client: worker.host.address }]);
});

it("keeps a public name open beside private sites", async () => {
  await addPrivateNames();
  expect(worker.controller.projects.sitePorts()).toContainEqual({ name: "shop.example.com", protocol: "tcp", first: 443, last: 443 });
});

it("tells the manager's door which names each stand-in may visit", async () => {
  await addPrivateNames();
  const addresses = [await start("one", ["one.internal:443"]), await start("both", ["*.internal"]), await start("none", ["example.org"])];
  const told = new HostReports(worker.controller.doors, worker.host.cluster!);
  told.read(worker.host.cluster!.nodes());
  told.followLists();
  const heard = new HostReports(manager.controller.doors, manager.host.cluster!);
  heard.read(manager.host.cluster!.nodes().map((one) => (one.isSelf ? one : { ...one, node: { ...one.node, doorReport: told.text } })));
  const names = addresses.map((one) => heard.standIns.find(({ address }) => address === standInOf(one))?.names);
  expect(names).toEqual([["one.internal"], ["one.internal", "two.internal"], undefined]);
});

it("opens only the common names if two lists get the same address", () => {
  const byAddress = new Map<string, string[]>();
  for (let number = 0; ; number++) {
    const list = ["both.internal", `n${number}.internal`];
    const address = standInAddress(1, list, 4);
    const other = byAddress.get(address);
    byAddress.set(address, list);
    if (other !== undefined)
      return expect(standInsOf([{ number: 1, lists: [other, list] }])[0]).toEqual({ address, names: ["both.internal"] });
  }
});

it("gives a host's programs a stand-in of their own", async () => {
  await addPrivateNames();
  const limited = await start("limited", ["example.org"]);
  const addresses = worker.nat.plan.programs!.map(({ as }) => as);
  const ranges = standInRanges(manager.host.cluster!.nodes().map(({ node }) => node));
  expect(addresses).toEqual(ranges.filter(({ client }) => client === worker.host.address).map(({ programs }) => programs));
  expect(addresses).not.toContain(standInOf(limited));
});
