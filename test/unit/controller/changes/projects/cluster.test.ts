// Projects on the cluster's networks: labels on workers, replicas, and copies that aren't replicas.

import { beforeEach, describe, expect, it } from "vitest";
import { domainSpec } from "../../../../../src/net/domain.ts";
import { restrictedPlaces } from "../../../../../src/projects/access.ts";
import { sentences } from "../../../../support/diagnostics.ts";
import { ControlledCluster, type ControlledHost } from "../../../../support/sim/cluster-controllers.ts";
import { type ComposeServices, SimCompose, SPANNING } from "../../../../support/sim/sim-compose.ts";

const SHOP = "shop.example.com";
const site = (domain: string): ComposeServices => ({ db: {}, web: { "weft.domain": domain } });
const PASSWORD = { ann: `$2b$04$${"a".repeat(53)}` };
const SHARED = { external: "apps" };

let cluster: ControlledCluster;
let [manager, b, c]: ControlledHost[] = [];
let composes: Map<ControlledHost, SimCompose>;

const done = async <T>(work: Promise<T>): Promise<T> => await cluster.finish(work).finally(() => cluster.settle());
const up = (
  host: ControlledHost | undefined,
  file: ComposeServices,
  on: string | typeof SHARED = SHARED,
  project = "shop",
): Promise<void> => done(composes.get(host!)!.up(project, file, on));
const down = (host: ControlledHost | undefined): Promise<void> => done(composes.get(host!)!.down("shop"));
const permit = (host: ControlledHost | undefined): Promise<unknown> =>
  done(manager!.host.cluster!.updateNode(host!.host.nodeId, { deploy: true }));
const warnings = (host: ControlledHost | undefined): string => sentences(host!.controller.warnings()).join("\n");

async function pass(minutes: number): Promise<void> {
  for (const wait of [0, minutes]) {
    await cluster.world.time.pass(wait * 60_000);
    for (const { controller, host } of cluster.hosts) if (host.process.isAlive) await done(controller.containers.followDomainLabels());
  }
}

/** "NAME: DOMAINS > NUMBER OF MEMBERS" */
const services = async (host = manager): Promise<string[]> =>
  (await done(host!.controller.services.list())).map(
    ({ service: { name, domains = [] }, members }) => `${name}: ${domains.map(domainSpec).join(" ")} > ${members.length}`,
  );

beforeEach(async () => {
  cluster = await ControlledCluster.of(1);
  [manager, b, c] = [cluster.hosts[0]!, await cluster.joinWorker(), await cluster.joinWorker()];
  composes = new Map(cluster.hosts.map((host) => [host, new SimCompose(host)]));
  await done(manager.controller.networks.create({ name: "apps", driver: "overlay" }));
  for (const { controller } of cluster.hosts) await done(controller.projects.choose("shop", "shared"));
});

describe("a worker without deploy", () => {
  it("gets no domain and no port, which both hosts say, until it may", async () => {
    await up(b, { web: { "weft.domain": SHOP, "weft.publish": "8080:80" } });
    const command = `\`weft node update --deploy on ${b!.host.name}\``;
    expect([await services(), warnings(b)]).toEqual([[], expect.stringContaining(command)]);
    expect(manager!.controller.projects.refusedDomains()).toMatchObject([{ host: b!.host.name, reason: expect.stringContaining(command) }]);
    await permit(b);
    expect([await services(), warnings(b)]).toEqual([[`shop-web: ${SHOP} > 1`], ""]);
    expect((await manager!.controller.services.inspect("shop-web")).service.ports).toMatchObject([{ hostPort: 8080 }]);
  });

  it("gets a plain service, but no say in it once a host with deploy has one of that name", async () => {
    await up(b, { web: { "weft.health": "tcp:81" } });
    const health = async () => (await done(manager!.controller.services.inspect("shop-web"))).service.health;
    expect(await health()).toMatchObject({ port: 81 });
    await up(manager, { web: { "weft.domain": SHOP, "weft.health": "tcp:80" } });
    await up(b, { web: { "weft.health": "tcp:82" } });
    expect(await health()).toMatchObject({ port: 80 });
  });
});

describe("a project on workers with deploy", () => {
  beforeEach(async () => {
    for (const host of [b, c]) await permit(host);
    await up(b, site(SHOP));
  });

  it("is closed on all hosts while one replica has a restriction that another lacks", async () => {
    const closed = (): (string | null)[] =>
      cluster.hosts.map(({ controller: { doors } }) =>
        doors.whyClosed(doors.servicesWithDomains()[0]!, doors.servicesWithDomains()[0]!.domains![0]!),
      );
    await up(c, site(`${SHOP},from=lan`));
    await pass(0);
    const reason = expect.stringContaining(
      `on host ${c!.host.name} has from= for ${SHOP}, but container shop-web-1 on host ${b!.host.name} doesn't`,
    );
    expect([await services(), closed()]).toEqual([[`shop-web: ${SHOP} > 1`], [reason, reason, reason]]);
    await up(b, site(`${SHOP},from=lan`));
    await pass(0);
    expect([await services(), closed()]).toEqual([[`shop-web: ${SHOP},from=lan > 2`], [null, null, null]]);
  });

  it("can't lead the cluster's front doors to their hosts", async () => {
    await up(b, site(`${SHOP},to=host:22`));
    await pass(0);
    expect([await services(), warnings(b)]).toEqual([[`shop-web: ${SHOP} > 1`], expect.stringContaining("only this host can serve it")]);
  });

  it("keeps its site while the host is off, and loses it with the host", async () => {
    b!.host.crash();
    await pass(6);
    expect((await services()).map((line) => line.split(" >")[0])).toEqual([`shop-web: ${SHOP}`]);
    expect(c!.controller.projects.list()).toMatchObject([{ name: "shop", hosts: [b!.host.name], services: ["db", "web"] }]);
    await done(manager!.host.cluster!.removeNode(b!.host.nodeId, true));
    await pass(6);
    expect([await services(), c!.controller.projects.list()]).toMatchObject([[], [{ state: "dormant", hosts: [], services: [] }]]);
  });

  it("returns on another host with its password, long after `down`", async () => {
    await done(manager!.controller.services.update("shop-web", { passwordAdd: PASSWORD }));
    await down(b);
    await pass(6);
    expect(await services()).toEqual([]);
    expect(await done(c!.controller.projects.remove("shop", false))).toEqual([expect.stringContaining("on a manager too")]);
    await expect(done(c!.controller.projects.remove("shop", false))).rejects.toThrow("can't be removed here");
    await done(c!.controller.projects.choose("shop", "shared"));
    await up(c, site(SHOP));
    expect([await services(), (await c!.controller.services.inspect("shop-web")).service.passwords]).toEqual([
      [`shop-web: ${SHOP} > 1`],
      PASSWORD,
    ]);
  });

  it("takes a replica, but gives no visitors to a copy with another domain", async () => {
    await up(c, site("staging.example.com"));
    expect([await services(), warnings(c)]).toEqual([[`shop-web: ${SHOP} > 1`], expect.stringContaining("`weft project separate shop`")]);
    await up(c, site(SHOP));
    expect([await services(), warnings(b), warnings(c)]).toEqual([[`shop-web: ${SHOP} > 2`], "", ""]);
  });

  it("changes its domain when the last replica has the new file", async () => {
    await up(c, site(SHOP));
    await down(b);
    await up(b, site("new.example.com"));
    expect([await services(), warnings(b)]).toEqual([[`shop-web: ${SHOP} > 1`], expect.stringContaining("so it gets no visitors")]);
    await up(c, site("new.example.com"));
    expect([await services(), warnings(b)]).toEqual([["shop-web: new.example.com > 2"], ""]);
  });

  it("tells the worker why the manager can't set up its service", async () => {
    await done(manager!.controller.services.create({ name: "other", networks: [{ network: "apps" }] }));
    await done(manager!.controller.services.update("other", { aliasAdd: ["blog-web"] }));
    await up(c, site("blog.example.com"), SHARED, "blog");
    expect(warnings(c)).toContain("service other");
    await done(manager!.controller.services.remove("other"));
    await pass(0);
    expect(warnings(c)).toBe("");
  });
});

it("keeps a password when the file moves a worker's project to the cluster, and back", async () => {
  await permit(b);
  await up(b, site(SHOP), "bridge");
  await done(b!.controller.services.update("shop-web", { passwordAdd: PASSWORD }));
  await down(b);
  await up(b, site(SHOP));
  const web = async () => (await done(b!.controller.services.list())).map(({ service }) => service);
  expect(await web()).toMatchObject([{ cluster: true, passwords: PASSWORD }]);
  await down(b);
  await pass(6);
  await up(b, site(SHOP), "bridge");
  expect(await web()).toMatchObject([{ cluster: false, passwords: PASSWORD }]);
});

it("lets a host's own project keep running when the cluster gets one of the same name", async () => {
  await up(b, site("home.example.com"), "bridge");
  await done(b!.controller.services.update("shop-web", { passwordAdd: PASSWORD }));
  await up(manager, site(SHOP));
  await pass(0);
  await cluster.compare();
  expect(await services(b)).toEqual([`shop-web: ${SHOP} > 1`, "shop-web-2: home.example.com > 1"]);
  expect([(await b!.controller.services.inspect("shop-web-2")).service.passwords, b!.controller.warnings()]).toEqual([PASSWORD, []]);
});

it.each([
  ["the cluster gets one too", () => manager!.controller.services.update("shop-web", { passwordAdd: PASSWORD })],
  ["its host deletes it", () => b!.controller.projects.remove("shop/web", true)],
])("keeps a site with a password out of the cluster's open one, until %s", async (_, remedy) => {
  await permit(b);
  await up(b, site(SHOP), "bridge");
  await done(b!.controller.services.update("shop-web", { passwordAdd: PASSWORD }));
  await down(b);
  await up(manager, site(SHOP));
  await up(b, site(SHOP));
  expect([await services(), warnings(b)]).toEqual([
    [`shop-web: ${SHOP} > 1`],
    expect.stringContaining("`weft project rm --force shop/web`"),
  ]);
  await done<unknown>(remedy());
  await pass(0);
  expect([await services(), warnings(b)]).toEqual([[`shop-web: ${SHOP} > 2`], ""]);
});

it("doesn't call a project running whose host is down", async () => {
  cluster = await ControlledCluster.of(1, false, true);
  [manager, b] = [cluster.hosts[0]!, await cluster.joinWorker()];
  await done(new SimCompose(b).up("shop", { db: {} }, SPANNING));
  expect(manager.controller.projects.list()).toMatchObject([{ state: "running", problem: null }]);
  b.host.crash();
  await cluster.compare();
  expect(manager.controller.projects.list()).toMatchObject([{ state: "unknown", problem: expect.stringContaining(b.host.name) }]);
});

it("closes a restricted path at the manager's door before its container starts on a worker", async () => {
  const closed = (): string[] => manager!.controller.doors.closedPlaces().map(({ domain }) => domainSpec(domain));
  const domainLabel = `${SHOP}/admin,password=ann:${PASSWORD.ann}`;
  await up(manager, site(SHOP));
  await up(b, { db: {} });
  b!.controller.projects.noteAwaited(
    new Map([["shop", restrictedPlaces(domainLabel).map((domain) => ({ composeName: "admin", domain }))]]),
  );
  await pass(0);
  expect(closed()).toEqual([]);
  await permit(b);
  expect(closed()).toEqual([`${SHOP}/admin`]);
  await up(b, { db: {}, admin: { "weft.domain": domainLabel } });
  expect(closed()).toEqual([]);
});

it.each([
  [{ isGiven: true, isShared: true } as const, [`${SHOP}/admin`]],
  [{ isShared: true } as const, []],
  [{ isGiven: true } as const, []],
])("closes the path of a project that has never started on a worker, or not, with %j", async (facts, expected) => {
  const closed = (): string[] => manager!.controller.doors.closedPlaces().map(({ domain }) => domainSpec(domain));
  await up(manager, site(SHOP));
  const places = restrictedPlaces(`${SHOP}/admin,from=lan`).map((domain) => ({ composeName: "admin", domain, ...facts }));
  b!.controller.projects.noteAwaited(new Map([["other", places]]));
  await pass(0);
  expect(closed()).toEqual([]);
  await permit(b);
  expect([closed(), manager!.controller.projects.list().map(({ name }) => name)]).toEqual([expected, ["shop"]]);
  b!.controller.projects.noteAwaited(new Map());
  await pass(0);
  expect(closed()).toEqual([]);
});
