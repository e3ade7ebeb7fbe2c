// Sandboxes and services that an egress list names are open without a lookup, and nothing else is.
import { expect, it } from "vitest";
import { bareAddress } from "../../../src/net/text.ts";
import { type Bench, startController } from "../../support/fakes/controller.ts";

async function world(options: Record<string, string> = {}): Promise<Bench> {
  const bench = await startController();
  const { controller } = bench;
  await controller.restore();
  await controller.networks.create({
    name: "lab",
    enableIpv6: true,
    ipam: [{ subnet: "10.1.0.0/24" }, { subnet: "fd00:1::/64" }],
    options,
  });
  await controller.networks.create({ name: "far", ipam: [{ subnet: "10.2.0.0/24" }] });
  return bench;
}

/** What the sandbox may connect to on the network: "ADDRESS FIRST-PORT". */
function openTo({ controller, datapath }: Bench, sandbox: string, network = "lab"): string[] {
  const { endpoint } = controller.sandboxes.inspect(sandbox).endpoints.find((one) => one.network.name === network)!;
  const rules = datapath.all("rules").filter(({ port }) => port === endpoint.id);
  return rules.map(({ prefix, first }) => `${bareAddress(prefix)} ${first}`).sort();
}

const at = (port: number, ...hosts: number[]): string[] => hosts.flatMap((n) => [`10.1.0.${n} ${port}`, `fd00:1::${n} ${port}`]).sort();
const onLab = (host: number, aliases: string[] = []) => [{ network: "lab", ipv4: `10.1.0.${host}`, ipv6: `fd00:1::${host}`, aliases }];

it.each(["db", "DB.lab", "database"])("opens a sandbox that is listed as %s, for as long as it exists", async (name) => {
  const bench = await world();
  const { sandboxes } = bench.controller;
  await sandboxes.create({ name: "api", networks: onLab(10), egress: [`${name}:5432`] });
  await sandboxes.create({ name: "other", networks: onLab(11) });
  expect(openTo(bench, "api")).toEqual([]);
  await sandboxes.create({ name: "db", networks: onLab(12, ["database"]) });
  expect(openTo(bench, "api")).toEqual(at(5432, 12));
  await sandboxes.remove("db", true);
  await sandboxes.create({ name: "heir", networks: onLab(12) });
  expect(openTo(bench, "api")).toEqual([]);
});

it("follows a new list", async () => {
  const bench = await world();
  const { sandboxes } = bench.controller;
  await sandboxes.create({ name: "db", networks: onLab(11) });
  await sandboxes.create({ name: "cache", networks: onLab(12) });
  await sandboxes.create({ name: "api", networks: onLab(10), egress: ["db:5432"] });
  await sandboxes.update("api", { egress: ["cache:6379", "db.far"] });
  expect(openTo(bench, "api")).toEqual(at(6379, 12));
});

it("opens all that share a name in a network's list, but only on that network", async () => {
  const bench = await world({ "weft.egress": "db:5432" });
  const { sandboxes } = bench.controller;
  await sandboxes.create({ name: "db-1", networks: [...onLab(11, ["db"]), { network: "far" }] });
  await sandboxes.create({ name: "db-2", networks: onLab(12, ["db"]) });
  await sandboxes.create({ name: "db", networks: [{ network: "far" }] });
  await sandboxes.create({ name: "api", networks: [...onLab(10), { network: "far" }] });
  expect(openTo(bench, "api")).toEqual(at(5432, 11, 12));
});

it("opens the target of a link, and not the sandbox that its alias hides", async () => {
  const bench = await world();
  const { sandboxes } = bench.controller;
  await sandboxes.create({ name: "db", networks: onLab(11) });
  await sandboxes.create({ name: "store", networks: onLab(12) });
  const networks = [{ network: "lab", links: [{ sandbox: "db", alias: "store" }] }];
  await sandboxes.create({ name: "api", networks, egress: ["store:5432"] });
  expect(openTo(bench, "api")).toEqual(at(5432, 11));
});

it.each(["vip", "dnsrr"] as const)("opens a service in mode %s, and no sandbox that only has its name", async (mode) => {
  const bench = await world();
  const { sandboxes, services } = bench.controller;
  const { id } = (await services.create({ name: "web", mode, networks: [{ network: "lab" }] })).service;
  await sandboxes.create({ name: "api", networks: onLab(10), egress: ["web:80"] });
  await sandboxes.create({ name: "member", networks: onLab(11), service: id });
  await sandboxes.create({ name: "other", networks: onLab(12, ["web"]) });
  // The VIP is the first address after the gateway's.
  expect(openTo(bench, "api")).toEqual(at(80, mode === "vip" ? 2 : 11));
});
