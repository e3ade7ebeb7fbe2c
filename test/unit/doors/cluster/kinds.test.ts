// Domains of the cluster beside those of a host's own networks: the two doors, their ports, and what each knows.
import { describe, expect, it } from "vitest";
import { putZone, zonesIn } from "../../../../src/doors/certificates/dns-zones.ts";
import { Certificates, type Held } from "../../../../src/doors/certificates/rows.ts";
import { DomainKinds } from "../../../../src/doors/cluster/kinds.ts";
import { shareCertificates } from "../../../../src/doors/cluster/sharing.ts";
import { HostRows } from "../../../../src/doors/host-rows.ts";
import { sitesOf } from "../../../../src/doors/routes/sites.ts";
import { parseDomains } from "../../../../src/net/domain.ts";
import { MemoryStore } from "../../../support/fakes/memory-store.ts";
import { ControlledCluster, type ControlledHost } from "../../../support/sim/cluster-controllers.ts";

/** The worker has the site wiki on a bridge, and the cluster has shop. */
async function twoSites(shop = "shop.example.com", subnet = "10.71.0.0/24"): Promise<[ControlledCluster, ControlledHost, ControlledHost]> {
  const cluster = await ControlledCluster.of(1);
  const [manager, worker] = [cluster.hosts[0]!, await cluster.joinWorker()];
  for (const [{ controller }, name, domains, network] of [
    [worker, "wiki", "wiki.example.com,wiki.example.com/old", { driver: "bridge", ipam: [{ subnet: "10.70.0.0/24" }] }],
    [manager, "shop", shop, { driver: "overlay", ipam: [{ subnet }], labels: { "com.docker.network.id": "1" } }],
  ] as const) {
    await cluster.finish(controller.networks.create({ name, ...network, ipam: [...network.ipam] }));
    await cluster.finish(controller.services.create({ name, networks: [{ network: name }], domains: parseDomains(domains) }));
  }
  await cluster.settle();
  return [cluster, manager, worker];
}

const served = (kinds: DomainKinds, isShared: boolean): string[] =>
  sitesOf(kinds.servedBy(isShared), new Set(), []).sites.map(
    ({ name, path, service, dial }) => `${name}${path} ${dial ? service : "closed"}`,
  );

describe("a host with both kinds of domain", () => {
  it("tells the cluster's door nothing of its own", async () => {
    const [, , { controller }] = await twoSites();
    const kinds = new DomainKinds(controller.doors, true);
    expect(served(kinds, true)).toEqual(["shop.example.com shop"]);
    expect(served(kinds, false)).toEqual(["wiki.example.com wiki", "wiki.example.com/old wiki", "shop.example.com shop"]);
    expect([...kinds.certified(true), "|", ...kinds.certified(false)]).toEqual(["shop.example.com", "|", "wiki.example.com"]);
  });

  it("lets the cluster win a conflict", async () => {
    const [, , { controller }] = await twoSites("wiki.example.com");
    const kinds = new DomainKinds(controller.doors, true);
    expect([served(kinds, false), kinds.certified(false).size]).toEqual([["wiki.example.com/old wiki", "wiki.example.com shop"], 0]);
  });

  it("sends no visitor of the cluster's site to its own network with that subnet", async () => {
    const [, , { controller }] = await twoSites(undefined, "10.70.0.0/24");
    const kinds = new DomainKinds(controller.doors, true);
    expect([served(kinds, true), served(kinds, false).at(-1)]).toEqual([["shop.example.com shop"], "shop.example.com closed"]);
  });

  it.each(["own", "cluster's"])("has both doors on the same ports, if its %s came first", async (first) => {
    const [cluster, manager, worker] = await twoSites();
    const steps = [() => worker.controller.doors.openService(false), () => manager.controller.doors.openService(true)];
    for (const step of first === "own" ? steps : steps.toReversed()) {
      await cluster.finish(step());
      await cluster.compare();
    }
    const { doors } = worker.controller;
    expect([true, false].flatMap((isShared) => [doors.service(isShared)?.name, doors.network(isShared)?.name])).toEqual([
      ...["door", "doors", "host-door", "host-doors"],
    ]);
    expect([doors.service(false)!.ports, worker.controller.warnings()]).toEqual([doors.service(true)!.ports, []]);
  });
});

describe("a manager's certificates", () => {
  const held = (id: string): Held => ({
    ...{ id, source: "https://acme.test/dir", names: [id], issuer: "test", serial: "01" },
    ...{ notBefore: "2030-01-01T00:00:00.000Z", notAfter: "2030-04-01T00:00:00.000Z", storedAt: "2030-01-01T00:00:00.000Z" },
  });

  it.each([0, 1])("end up with their domains, from side %i", async (from) => {
    const [, , { controller }] = await twoSites();
    const rows = [await HostRows.open(new MemoryStore()), await HostRows.open(new MemoryStore())] as const;
    const source = new Certificates(rows[from]!);
    const names = ["shop.example.com", "wiki.example.com", "down.example.com"];
    await source.commit([
      ...names.flatMap((id) => source.put(held(id), { certificate: id, key: id })),
      ...source.putSingle("authority", "root", "key"),
    ]);
    await shareCertificates(...rows, new DomainKinds(controller.doors, true));
    const [own, shared] = rows.map((one) => new Certificates(one).held.map(({ id }) => id));
    expect({ own, shared }).toEqual(from === 0 ? { own: names.slice(1), shared: [names[0]] } : { own: [names[1]], shared: names });
    expect(rows.map((one) => new Certificates(one).keyOf("authority"))).toEqual(["key", "key"]);
  });

  it("stay on the host while a key or credentials can't be read", async () => {
    const [, , { controller }] = await twoSites();
    const rows = [await HostRows.open(new MemoryStore()), await HostRows.open(new MemoryStore())] as const;
    const [own, shared] = rows;
    const put = (to: HostRows) => new Certificates(to).put(held("shop.example.com"), { certificate: "chain", key: "key" });
    const zone = putZone(own, "example.com", { zone: "example.com", provider: "cloudflare", hook: "", waitMs: 1, variables: {} });
    const isPublic = ({ key }: { readonly key: string }): boolean => !key.startsWith("secret/");
    await own.change([...put(own), ...zone.filter(isPublic)]);
    await shared.change(put(shared).filter(isPublic));
    await shareCertificates(...rows, new DomainKinds(controller.doors, true));
    expect([new Certificates(own).pairOf(held("shop.example.com"))?.key, zonesIn(own).length]).toEqual(["key", 1]);
  });
});
