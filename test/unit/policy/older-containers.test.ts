// Containers from before version 0.8.0 keep its rules for names, with a warning. Recreating them as the warning says keeps their traffic.
import { beforeEach, expect, it } from "vitest";
import { parseQuery, type Query } from "../../../src/dns/message.ts";
import { Resolvers, type ResolversOptions } from "../../../src/dns/resolvers.ts";
import { expectRemedy, sentences } from "../../support/diagnostics.ts";
import { lookUp, NOWHERE } from "../../support/dns/bench-resolver.ts";
import { connects } from "../../support/engine/engine-verdict.ts";
import { type Container, startContainer } from "../../support/fakes/compose-containers.ts";
import { type Bench, startController, UPGRADED } from "../../support/fakes/controller.ts";
import { dataOf, decode, encodeQuery } from "../../support/fakes/dns-world.ts";

const [BEFORE, AFTER] = ["2026-01-01T00:00:00Z", "2026-01-20T00:00:00Z"];

let bench: Bench;
let web: Container;

async function startWeb(containerCreatedAt: string, egress?: string[]): Promise<void> {
  web = await startContainer(bench, "shop/web", "lab", { containerCreatedAt });
  if (egress !== undefined) await bench.controller.containers.changeLists(web.id, () => ({ egress }));
}

async function recreateWeb(egress?: string[]): Promise<void> {
  await bench.controller.containers.end(web.id);
  await startWeb(AFTER, egress);
}

const warnings = () =>
  bench.controller.sandboxes.warnings(bench.controller.sandboxes.inspect(web.id).sandbox).filter(({ code }) => code === "rules-outdated");

beforeEach(async () => {
  bench = await startController({ options: { grandfathering: UPGRADED } });
  await bench.controller.restore();
  await bench.controller.networks.create({ name: "lab", ipam: [{ subnet: "10.1.0.0/24" }] });
});

it("keeps a wildcard that leads into a VPC", async () => {
  const reaches = async (): Promise<boolean> => {
    await bench.controller.allowlists.lookup(web.id)!.open("db.rds.example.com", ["172.31.0.7"], false);
    return connects(bench, "172.31.0.7", 5432);
  };
  await startWeb(BEFORE, ["*.rds.example.com:5432"]);
  const start = "container shop-web-1 was created before the upgrade, so *.rds.example.com:5432 still opens private addresses";
  expect(sentences(warnings())).toEqual([`${start}: recreate it`]);
  expect([await reaches(), bench.controller.allowlists.nameWarnings(web.id)]).toEqual([true, []]);
  expect(sentences(warnings())).toEqual([
    expect.stringContaining(`${start}, as for db.rds.example.com: allow db.rds.example.com:5432, or`),
  ]);
  await expectRemedy("rules-outdated", warnings, () => recreateWeb(["*.rds.example.com:5432+private"]));
  expect(await reaches()).toBe(true);
  await recreateWeb(["*.rds.example.com:5432"]);
  expect([await reaches(), warnings()]).toEqual([false, []]);
});

it("keeps the lookups of a VPN client", async () => {
  await startWeb(BEFORE, ["internet:51820/udp"]);
  expect((await lookUp(bench, web.name, "vpn.example.com")).asked).toEqual(["vpn.example.com"]);
  await expectRemedy("rules-outdated", warnings, () => recreateWeb(["internet:51820/udp", "vpn.example.com:51820/udp"]));
  expect((await lookUp(bench, web.name, "vpn.example.com")).asked).toEqual(["vpn.example.com"]);
  expect(await lookUp(bench, web.name, "secret.example.com")).toEqual(NOWHERE);
});

it("keeps a server outside whose name a stopped container has", async () => {
  bench.names.engineNames = () => ["api.example.com"];
  await startWeb(BEFORE, ["api.example.com"]);
  expect(warnings()).toEqual([]);
  expect((await lookUp(bench, web.name, "api.example.com")).asked).toEqual(["api.example.com"]);
  await expectRemedy("rules-outdated", warnings, () => recreateWeb(["api.example.com."]));
  expect((await lookUp(bench, web.name, "api.example.com")).asked).toEqual(["api.example.com"]);
});

it("keeps another project's db at db.NETWORK, unless its own is there", async () => {
  const hostConf = { current: { servers: [], search: [], options: [] } };
  const options = { records: () => bench.controller.nameRecords, limits: () => null, engineView: () => undefined, hostConf };
  const resolvers = new Resolvers(options as unknown as ResolversOptions);
  bench.names.foreignNames = (id) => resolvers.foreignNames(id);
  const ask = (name: string): unknown[] =>
    dataOf(decode(resolvers.local(web.id).answerLocally(parseQuery(encodeQuery(name)) as Query, false)!));
  await bench.controller.networks.create({ name: "back" });
  await startWeb(BEFORE);
  const [own, other] = [await startContainer(bench, "shop/db", "lab"), await startContainer(bench, "blog/db", "lab")];
  expect([ask("db.lab"), warnings()]).toEqual([[own.address], []]);
  await bench.controller.containers.end(own.id);
  await startContainer(bench, "shop/db", "back");
  expect([ask("db"), warnings(), ask("db.lab")]).toEqual([[], [], [other.address]]);
  await expectRemedy("rules-outdated", warnings, () => recreateWeb());
  expect([ask("db.lab"), ask("blog-db-1")]).toEqual([[], [other.address]]);
});

it.each(["github.com, internet:443", "*.lan", "*.example.com+private", "internet:51820/udp, internet:53"])(
  "doesn't warn of the list %s",
  async (list) => {
    await startWeb(BEFORE, [list]);
    expect(warnings()).toEqual([]);
  },
);
