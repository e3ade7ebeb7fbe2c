// Projects that share a network of a simulated cluster: their names in DNS, faults and warnings.
import { beforeEach, expect, it } from "vitest";
import { ownNamesFrame } from "../../../src/dns/helper/snapshot.ts";
import { parseQuery, type Query } from "../../../src/dns/message.ts";
import { Resolvers, type ResolversOptions } from "../../../src/dns/resolvers.ts";
import { findHosts } from "../../../src/dns/zone.ts";
import { ANY_PORTS, type FaultRequest } from "../../../src/faults/request.ts";
import { withComposeLabels } from "../../../src/records/compose-references.ts";
import type { EngineView } from "../../../src/records/engine-names.ts";
import { sentences } from "../../support/diagnostics.ts";
import { type Container, projectNetwork, startContainer } from "../../support/fakes/compose-containers.ts";
import { dataOf, decode, encodeQuery, rcode } from "../../support/fakes/dns-world.ts";
import { ControlledCluster, type ControlledHost } from "../../support/sim/cluster-controllers.ts";

let cluster: ControlledCluster;
let a: ControlledHost;
let b: ControlledHost;
let resolvers: Resolvers;
let web: Container;

async function start(...request: Parameters<typeof startContainer>): Promise<Container> {
  const container = await cluster.finish(startContainer(...request));
  await cluster.settle();
  return container;
}

beforeEach(async () => {
  cluster = await ControlledCluster.of(2);
  [a, b] = cluster.hosts as [ControlledHost, ControlledHost];
  // A stalled disk would outlast `settle`.
  for (const { host } of [a, b]) host.store.stalls = 0;
  for (const name of ["shared", "back"]) await cluster.finish(a.controller.networks.create({ name, driver: "overlay" }));
  for (const { controller } of [a, b])
    for (const project of ["shop", "blog"]) await cluster.finish(controller.projects.choose(project, "shared"));
  await cluster.settle();
  const records = a.controller.nameRecords;
  const hostConf = { current: { servers: [], search: [], options: [] }, serversFor: () => ({ addresses: [] }) };
  const options = { records: () => records, limits: () => null, engineView: () => undefined, hostAddresses: () => [], hostConf };
  resolvers = new Resolvers(options as unknown as ResolversOptions);
  web = await start(a, "shop/web", "shared");
});

/** The addresses, the error, or "outside" if other servers would be asked. */
function ask(client: Pick<Container, "id">, name: string, engine?: EngineView): string {
  const answer = resolvers.local(client.id, () => engine).answerLocally(parseQuery(encodeQuery(name)) as Query, false);
  return answer === null ? "outside" : dataOf(decode(answer)).sort().join() || rcode(decode(answer));
}

it("answers with the project's container on another host, although another project's is nearer", async () => {
  const other = await start(a, "blog/db", "shared");
  expect(ask(web, "db")).toBe(other.address);
  const own = await start(b, "shop/db", "shared");
  expect([ask(web, "db"), ask(web, "DB.shared"), ask(web, "blog-db-1")]).toEqual([own.address, own.address, other.address]);
  expect(ask(other, "db")).toBe(other.address);
  const neighbours = [{ ...other, hostname: "h", aliases: ["db"], ipv4: `${other.address}/24`, ipv6: null, project: "blog" }];
  const dns = { servers: [], search: [], options: [] };
  const engine = { networks: [{ name: "shared", neighbours, links: [], stopped: ["db"] }], dns, hasOtherEgress: false };
  expect([ask(web, "db", engine), ask(web, "db.shared", engine)]).toEqual([own.address, own.address]);
  // Docker's resolver must not be asked, and the helper needs the answer for a daemon that is down.
  expect(resolvers.view(web.id).project!.isContested("db")).toBe(true);
  const frame = ownNamesFrame(1, resolvers.outlook(web.id, { engine: undefined }));
  expect([own, other].map(({ address }) => frame.includes(Buffer.from(address.split(".").map(Number))))).toEqual([true, false]);
  // A link says what it means.
  const linked = { ...engine, networks: [{ ...engine.networks[0]!, links: [{ target: "blog-db-1", alias: "db" }] }] };
  expect(ask(web, "db", linked)).toBe(other.address);
});

it("answers with this host's replicas while one runs, and with all hosts' for tasks.SERVICE", async () => {
  const [near, far] = [await start(a, "shop/api", "shared"), await start(b, "shop/api", "shared")];
  const neighbours = [{ ...near, hostname: "h", aliases: ["api"], ipv4: `${near.address}/24`, ipv6: null, project: "shop" }];
  const dns = { servers: [], search: [], options: [] };
  const engine = { networks: [{ name: "shared", neighbours, links: [] }], dns, hasOtherEgress: false };
  await cluster.finish(a.controller.services.create({ name: "shop-api", networks: [{ network: "shared" }] }));
  await cluster.settle();
  await cluster.finish(a.controller.containers.enlist(near.id, "shop-api"));
  await cluster.finish(b.controller.containers.enlist(far.id, "shop-api"));
  await cluster.settle();
  expect([ask(web, "api", engine), ask(web, "api.shared", engine)]).toEqual([near.address, near.address]);
  expect(ask(web, "tasks.shop-api", engine)).toBe([near.address, far.address].sort().join());
  await cluster.finish(a.controller.containers.end(near.id));
  const stopped = { ...engine, networks: [{ name: "shared", neighbours: [], links: [], stopped: ["api"] }] };
  expect(ask(web, "api", stopped)).toBe(far.address);
});

it("answers tasks.NAME with the project's own replicas on all hosts, also without a service", async () => {
  const near = await start(a, "shop/exporter", "shared");
  const far = await start(b, "shop/exporter", "shared");
  await start(b, "blog/exporter", "shared");
  const neighbours = [{ ...near, hostname: "h", aliases: ["exporter"], ipv4: `${near.address}/24`, ipv6: null, project: "shop" }];
  const dns = { servers: [], search: [], options: [] };
  const engine = { networks: [{ name: "shared", neighbours, links: [] }], dns, hasOtherEgress: false };
  expect(ask(web, "exporter", engine)).toBe(near.address);
  expect(ask(web, "tasks.exporter", engine)).toBe([near.address, far.address].sort().join());
});

it("denies a name of the project that the client can't reach, also with the network's name", async () => {
  const other = await start(a, "blog/db", "shared");
  const own = await start(b, "shop/db", "back");
  expect([ask(web, "db"), ask(web, "db.shared"), ask(web, "mail")]).toEqual(["NXDOMAIN", "NXDOMAIN", "outside"]);
  await cluster.finish(b.controller.containers.end(own.id));
  b.controller.projects.noteListed([]);
  await cluster.settle();
  expect([ask(web, "db"), ask(web, "db.shared"), ask(web, "blog-db-1.shared")]).toEqual(["NXDOMAIN", "NXDOMAIN", other.address]);
  // After `down` and `up`, the file may no longer have that service.
  await cluster.finish(a.controller.containers.end(web.id));
  a.controller.projects.noteListed([]);
  await cluster.settle();
  expect(ask(await start(a, "shop/web", "shared"), "db")).toBe(other.address);
});

it("resolves db.NETWORK as db, by Docker's name of the network too, and tells the helper", async () => {
  const { id } = await cluster.finish(projectNetwork(a, "edge"));
  const [client, own, other] = [await start(a, "wiki/web", id), await start(a, "wiki/db", id), await start(a, "blog/db", id)];
  const frame = (): Buffer => ownNamesFrame(1, resolvers.outlook(client.id, { engine: undefined }));
  expect([ask(client, "db"), ask(client, "db.edge_default")]).toEqual([own.address, own.address]);
  await cluster.finish(a.controller.containers.end(own.id));
  await start(a, "wiki/job", id, { labels: { "com.docker.compose.depends_on": "db:service_started:false" } });
  expect([ask(client, "db"), ask(client, "db.edge_default")]).toEqual(["NXDOMAIN", "NXDOMAIN"]);
  expect([frame().includes("db.edge_default"), frame().includes(Buffer.from(other.address.split(".").map(Number)))]).toEqual([true, false]);
});

it("knows a service of the project from its files", async () => {
  await start(a, "blog/db", "shared");
  await start(a, "shop/api", "shared", { composeOutline: { neighbours: ["db"], aliases: [] } });
  expect([ask(web, "db"), ask(web, "db.shared")]).toEqual(["NXDOMAIN", "NXDOMAIN"]);
});

it("knows a service of the project from `depends_on`", async () => {
  await start(a, "blog/db", "shared");
  await start(a, "shop/api", "shared", {
    labels: { "com.docker.compose.depends_on": "cache:service_healthy:true,db:service_started:false" },
  });
  expect(ask(web, "db")).toBe("NXDOMAIN");
});

it("warns of a policy for a service that the running project lacks, but not of one on another host", async () => {
  const apply = async (name: string): Promise<readonly string[]> =>
    (
      await cluster.finish(
        a.controller.policies.apply("shared", [{ name, subject: withComposeLabels({ name: `shop/${name}` }), ingress: [] }], false),
      )
    ).warnings;
  await start(b, "shop/db", "shared");
  const warnings = (): string[] => sentences(a.controller.networks.inspect("shared").warnings).filter((text) => text.includes("policy"));
  expect([await apply("db"), warnings()]).toEqual([[], []]);
  await apply("pg");
  expect(warnings()).toEqual([expect.stringContaining("policy pg is for shop/pg")]);
});

it("keeps the VIP of a service of the project's containers, but not that of another's", async () => {
  const own = await start(b, "shop/db", "shared");
  const other = await start(a, "blog/db", "shared");
  const { networks } = await cluster.finish(a.controller.services.create({ name: "db", networks: [{ network: "shared" }] }));
  await cluster.finish(a.controller.containers.enlist(other.id, "db"));
  expect([ask(web, "db"), `${ask(other, "db")}/24`]).toEqual([own.address, networks[0]!.endpoint.ipv4]);
});

it("gives a container its service's name when Compose has lost the alias, without asking Docker for it", async () => {
  const { id } = await cluster.finish(projectNetwork(a, "wiki"));
  const db = await start(a, "wiki/db", id, { aliases: [] });
  await start(a, "wiki/db", id, { number: 2, aliases: [], labels: { "com.docker.compose.oneoff": "True" } });
  const { sandbox } = await cluster.finish(a.controller.sandboxes.create({ name: "box", networks: [{ network: id }] }));
  expect(ask(sandbox, "db")).toBe(db.address);
  expect(findHosts(resolvers.view(sandbox.id).networks, "db")![0]![0]!.dockerNames).toEqual(["wiki-db-1"]);
  // On a network that isn't the project's, only the project gets that name.
  const cache = await start(a, "shop/cache", "shared", { aliases: [] });
  expect([ask(web, "cache"), ask(await start(a, "blog/web", "shared"), "cache")]).toEqual([cache.address, "outside"]);
});

it("warns of a shared name only if the other sandbox isn't a replica", async () => {
  const warnings = (): string => sentences(a.controller.sandboxes.warnings(a.controller.sandboxes.inspect(web.id).sandbox)).join();
  const replica = await start(b, "shop/web", "shared");
  const shared = "also has a sandbox";
  expect(warnings()).not.toContain(shared);
  await cluster.finish(b.controller.containers.end(replica.id));
  await cluster.finish(b.controller.sandboxes.create({ name: "shop-web-1", networks: [{ network: "shared" }] }));
  // A simulated disk may stall for longer than `settle` waits.
  await cluster.compare();
  expect(warnings()).toContain(`${shared} shop-web-1`);
});

const cut = (from: string, to: string): FaultRequest => ({
  ...{ from: [{ name: from }], to: [{ name: to }], both: true, cut: true, reject: false },
  ...{ loss: 0, delayMs: 0, seed: 1, ports: ANY_PORTS, durationMs: 60_000, by: "test" },
});

it("keeps a fault to one project, on all hosts, also if another starts later", async () => {
  await start(b, "shop/db", "shared");
  const hits = async ({ faulty }: ControlledHost): Promise<string[]> =>
    (await faulty.faults.list()).map(({ hits: { from, to } }) => `${from} ${to}`);
  try {
    await a.faulty.faults.add(cut("web", "db"));
    for (const service of ["blog/web", "blog/db"]) await start(b, service, "shared");
    await expect(a.faulty.faults.add(cut("web", "db"))).rejects.toThrow("web is ambiguous: use blog/web or shop/web");
    await a.faulty.faults.add(cut("shop/web", "blog/db"));
    await start(b, "blog/db", "shared", { number: 2 });
    for (const host of [a, b]) expect(await hits(host)).toEqual(["shop-web-1 shop-db-1", "shop-web-1 blog-db-1,blog-db-2"]);
    await cluster.finish(a.controller.sandboxes.create({ name: "db", networks: [{ network: "shared" }] }));
    expect((await a.faulty.faults.try(cut("shop/web", "db"))).hits.to).toEqual(["db"]);
  } finally {
    await a.faulty.end();
  }
});
