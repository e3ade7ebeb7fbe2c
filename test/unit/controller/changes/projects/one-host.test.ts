// What a Compose project keeps on a single host. test/nightly/projects-journey.test.ts has a real Docker and a real door.

import { beforeEach, describe, expect, it } from "vitest";
import { domainSpec, parseDomains } from "../../../../../src/net/domain.ts";
import { parsePortSpec } from "../../../../../src/net/port-spec.ts";
import type { ServiceRecord } from "../../../../../src/records/records.ts";
import { expectRemedy, sentences } from "../../../../support/diagnostics.ts";
import { type Bench, startController } from "../../../../support/fakes/controller.ts";
import { MemoryNat } from "../../../../support/fakes/memory-nat.ts";
import { SimCompose } from "../../../../support/sim/sim-compose.ts";

const SHOP = "shop.example.com";
const SITE = { web: { "weft.domain": SHOP }, db: {} };
const PASSWORD = { ann: `$2b$04$${"a".repeat(53)}` };
const POLICY = { name: "db", subject: { name: "db" }, ingress: [] };

let bench: Bench;
let compose: SimCompose;
let nowMs: number;

async function startDaemon(earlier: Partial<Pick<Bench, "store" | "namespaces">> = {}): Promise<Bench> {
  bench = await startController({
    ...earlier,
    options: { nat: new MemoryNat(), clock: { nowIso: () => new Date(++nowMs).toISOString() } },
  });
  await bench.controller.restore();
  return bench;
}
const restart = async (): Promise<void> => compose.attach(await startDaemon({ store: bench.store, namespaces: bench.namespaces }));

async function pass(minutes: number): Promise<void> {
  await bench.controller.containers.followDomainLabels();
  nowMs += minutes * 60_000;
  await bench.controller.containers.followDomainLabels();
}

const service = async (name: string): Promise<ServiceRecord> => (await bench.controller.services.inspect(name)).service;
const network = (project: string) => bench.controller.networks.list().find((one) => one.project === project)!;
const warnings = (): string => sentences(bench.controller.warnings()).join("\n");
/** "NAME: DOMAINS > MEMBERS" */
const services = async (): Promise<string[]> =>
  (await bench.controller.services.list()).map(
    ({ service: { name, domains = [] }, members }) =>
      `${name}: ${domains.map(domainSpec).join(" ")} > ${members.map(({ sandbox }) => sandbox.name)}`,
  );

beforeEach(async () => {
  nowMs = 0;
  compose = new SimCompose(await startDaemon());
});

it("lists a shared network as running while another project's container uses it", async () => {
  const { networks, projects } = bench.controller;
  const { id } = await networks.create({ name: "docker-000000000001", names: { project: "proxy", composeName: "proxy" } });
  const state = (): string | undefined => projects.list().find(({ name }) => name === "proxy")?.state;
  await compose.up("shop", { web: {} }, { external: id });
  expect(state()).toBe("running");
  await compose.down("shop");
  expect(state()).toBe("dormant");
});

describe("a project with a password and a policy", () => {
  beforeEach(async () => {
    await compose.up("shop", SITE);
    await bench.controller.services.update("shop-web", { passwordAdd: PASSWORD });
    await bench.controller.policies.apply(network("shop").id, [POLICY], false);
  });

  it("gives a network that returns from Docker's backup the policies that its successor had", async () => {
    const { networks, policies, projects } = bench.controller;
    const names = { project: "blog", composeName: "blog_default" };
    const old = await networks.create({ name: "docker-000000000001", names });
    const next = await networks.create({ name: "docker-000000000002", names });
    await policies.apply(next.id, [POLICY], false);
    await projects.retireNetwork(next.id);
    await projects.reviveNetwork(old.id);
    expect(network("blog")).toMatchObject({ id: old.id, policies: [{ name: POLICY.name }] });
  });

  it("has no network or service while it is down, and gets both back with them, also from another daemon", async () => {
    await compose.down("shop");
    await restart();
    await pass(600);
    expect([await services(), bench.controller.networks.list()]).toEqual([[], []]);
    expect(bench.controller.projects.list()).toMatchObject([
      { name: "shop", state: "dormant", services: ["web"], passwords: 1, policies: 1 },
    ]);
    const written: ServiceRecord[] = [];
    bench.store.watch("service/", (changes) => written.push(...changes.map(({ value }) => value as unknown as ServiceRecord)));
    await compose.up("shop", SITE);
    expect(written.map(({ passwords }) => passwords)).toEqual(written.map(() => PASSWORD));
    expect([await services(), network("shop").policies]).toMatchObject([[`shop-web: ${SHOP} > shop-web-1`], [POLICY]]);
    expect(bench.controller.projects.list()).toMatchObject([{ state: "running", services: ["db", "web"], passwords: 1, policies: 1 }]);
  });

  it("doesn't get back what a user has removed since", async () => {
    for (const _ of [1, 2]) {
      await compose.down("shop");
      await compose.up("shop", SITE);
    }
    await bench.controller.services.update("shop-web", { passwordRemove: ["ann"] });
    await bench.controller.policies.remove(network("shop").id, ["db"]);
    await compose.down("shop");
    await pass(5);
    expect([bench.controller.projects.list(), (await bench.store.survey("project/")).entries]).toEqual([[], []]);
    await compose.up("shop", SITE);
    expect([(await service("shop-web")).passwords, network("shop").policies]).toEqual([undefined, undefined]);
  });

  it("keeps its domain from labels and commands, until it is removed", async () => {
    await expect(bench.controller.projects.remove("shop", false)).rejects.toThrow("has containers on this host");
    await compose.down("shop");
    await compose.up("copy", SITE);
    await pass(600);
    expect([await services(), warnings()]).toEqual([
      [],
      expect.stringContaining("with its password: start that service again (`name: shop`"),
    ]);
    expect(bench.controller.projects.refusedDomains()).toMatchObject([{ domain: { name: SHOP }, service: "copy/web" }]);
    const request = { name: "mine", networks: [{ network: network("copy").id }], domains: parseDomains(SHOP) };
    await expect(bench.controller.services.create(request)).rejects.toThrow("`weft project rm shop/web`");
    await bench.controller.projects.remove("shop/web", false);
    await pass(0);
    expect([await services(), warnings()]).toEqual([[`copy-web: ${SHOP} > copy-web-1`], ""]);
    expect(bench.controller.projects.list()).toMatchObject([{ name: "copy" }, { name: "shop", passwords: 0, policies: 1 }]);
    await bench.controller.projects.remove("shop", false);
    await expect(bench.controller.projects.remove("shop", false)).rejects.toThrow("project shop not found");
  });

  it.each([
    ["is renamed", { app: SITE.web }],
    ["gives its domain to another", { web: { "weft.domain": "other.example.com" }, app: SITE.web }],
  ])("stays closed if the service %s", async (_, changed) => {
    await compose.up("shop", changed);
    await pass(0);
    expect(await services()).not.toContain(`shop-app: ${SHOP} > shop-app-1`);
    expect(warnings()).toContain("shop/web");
    await compose.down("shop");
    await compose.up("shop", changed);
    await pass(600);
    expect(await services()).not.toContain(`shop-app: ${SHOP} > shop-app-1`);
  });

  it("stays closed if its record is damaged", async () => {
    await compose.down("shop");
    await bench.store.commit({ puts: [{ key: "project/shop", value: { services: 7 } }] });
    await restart();
    await expect(compose.up("shop", SITE)).rejects.toThrow("`weft project rm --force shop`");
    await bench.controller.projects.remove("shop", true);
    await compose.down("shop");
    await compose.up("shop", SITE);
    expect(await services()).toEqual([`shop-web: ${SHOP} > shop-web-1`]);
  });
});

it("keeps other settings, but takes the ports and domains of labels from the new file", async () => {
  await compose.up("shop", { web: { "weft.domain": SHOP, "weft.publish": "8080:80", "weft.sleep": "10m" } });
  const mine = {
    affinity: "client",
    aliasAdd: ["store"],
    publishAdd: [parsePortSpec("9090:90")],
    domainAdd: parseDomains("mine.example.com"),
  };
  await bench.controller.services.update("shop-web", mine);
  await compose.down("shop");
  await compose.up("shop", { web: { "weft.domain": "new.example.com", "weft.publish": "8081:80" } });
  const { affinity, aliases, ports, sleep } = await service("shop-web");
  expect([affinity, aliases, ports.map(({ hostPort }) => hostPort), sleep]).toEqual([true, ["store"], [9090, 8081], undefined]);
  expect(await services()).toEqual(["shop-web: mine.example.com new.example.com > shop-web-1"]);
});

it("takes a user's service off the network at `down`, and brings it back with its members", async () => {
  const file = { app: { "weft.service": "site" } };
  await compose.up("shop", file);
  const networks = [{ network: network("shop").id }];
  await bench.controller.networks.create({ name: "back" });
  await bench.controller.services.create({ name: "site", networks, domains: parseDomains(SHOP), passwords: PASSWORD });
  await bench.controller.services.create({ name: "both", networks: [...networks, { network: "back" }] });
  await bench.controller.sandboxes.create({ name: "box", networks });
  await compose.down("shop");
  expect([await services(), network("shop"), bench.controller.sandboxes.inspect("box").endpoints]).toEqual([["both:  > "], undefined, []]);
  await compose.up("shop", file);
  expect([await services(), (await service("site")).passwords]).toEqual([["both:  > ", `site: ${SHOP} > shop-app-1`], PASSWORD]);
  expect((await bench.controller.services.inspect("both")).networks).toHaveLength(2);
  await bench.controller.services.remove("site");
  await compose.down("shop");
  await compose.up("shop", file);
  expect(await services()).toEqual(["both:  > "]);
});

it("says why a user's service can't return, until that is solved", async () => {
  const { services: all, sandboxes, networks } = bench.controller;
  const publish = [parsePortSpec("8080:80")];
  await compose.up("shop", { app: {} });
  await all.create({ name: "site", networks: [{ network: network("shop").id }], publish });
  await compose.down("shop");
  await networks.create({ name: "back" });
  await sandboxes.create({ name: "other", networks: [{ network: "back" }], publish });
  await compose.up("shop", { app: {} });
  const freePort = (): Promise<void> => sandboxes.remove("other", true).then(() => pass(0));
  const { text } = await expectRemedy("service-not-restored", () => bench.controller.warnings(), freePort);
  expect([text, await services()]).toEqual([expect.stringMatching(/^service site can't return .*8080/), ["site:  > "]]);
});

describe("a domain without a password", () => {
  beforeEach(() => compose.up("shop", SITE));

  const ORIGINAL = [`shop-web: ${SHOP} > shop-web-1`];
  const COPY = [`copy-web: ${SHOP} > copy-web-1`];
  const HAND_OVER = "`weft project rm shop/web`";

  it("isn't taken by a forgotten copy, whatever restarts, until the printed command hands it over", async () => {
    await compose.up("copy", SITE);
    await pass(1);
    expect(warnings()).toContain(HAND_OVER);
    await compose.down("shop");
    await pass(600);
    await restart();
    await compose.stop("copy");
    await pass(600);
    await compose.up("copy", { ...SITE, web: { "weft.domain": `${SHOP},typo` } });
    await pass(600);
    await compose.up("copy", SITE);
    await pass(600);
    expect(await services()).toEqual([]);
    await compose.up("shop", SITE);
    expect(await services()).toEqual(ORIGINAL);
    await compose.down("shop");
    await pass(6);
    expect(warnings()).toContain(`hand the domain over with ${HAND_OVER}`);
    await bench.controller.projects.remove("shop/web", false);
    await pass(0);
    expect(await services()).toEqual(COPY);
  });

  it("goes to a renamed project that starts after `down`, and not back to the old one that is started by mistake", async () => {
    await pass(1);
    await compose.down("shop");
    await compose.up("copy", SITE);
    await pass(5);
    expect(await services()).toEqual(COPY);
    await compose.up("shop", SITE);
    await pass(1);
    await compose.down("copy");
    await pass(600);
    expect(await services()).toEqual([]);
  });

  it("goes to a project that has run with another domain until `down`", async () => {
    await compose.up("copy", { web: { "weft.domain": "staging.example.com" } });
    await pass(60);
    await compose.down("shop");
    await compose.up("copy", SITE);
    await pass(5);
    expect(await services()).toEqual(COPY);
  });

  it("isn't taken by a copy that is updated with `down` and `up` in the meantime", async () => {
    await compose.up("copy", SITE);
    await pass(1);
    await compose.down("shop");
    await pass(6);
    await compose.down("copy");
    await pass(6);
    await compose.up("copy", SITE);
    await pass(6);
    expect(await services()).toEqual([]);
  });

  it("isn't taken by a copy that goes down before the original, and comes up first", async () => {
    await compose.up("copy", SITE);
    await pass(1);
    await compose.down("copy");
    await compose.down("shop");
    await compose.up("shop", SITE);
    await restart();
    await compose.down("shop");
    await compose.up("copy", SITE);
    await pass(600);
    expect(await services()).toEqual([]);
    expect(warnings()).toContain(HAND_OVER);
  });

  it("goes at once to another service of the project", async () => {
    await compose.up("shop", { app: SITE.web });
    expect(await services()).toEqual([`shop-app: ${SHOP} > shop-app-1`]);
  });

  it("stays with stopped containers, also while Docker doesn't answer, but not with removed ones", async () => {
    await compose.stop("shop");
    await compose.up("copy", SITE);
    await pass(600);
    await restart();
    await pass(600);
    expect([await services(), bench.controller.projects.list()]).toMatchObject([[`shop-web: ${SHOP} > `], [{}, { state: "stopped" }]]);
    bench.controller.projects.noteListed([]);
    await pass(5);
    expect(await services()).toEqual([]);
    await bench.controller.projects.remove("shop/web", false);
    await pass(0);
    expect(await services()).toEqual(COPY);
  });
});

it("keeps the domain of a service with the label weft.service from a copy with the same labels", async () => {
  const file = { web: { ...SITE.web, "weft.service": "site" } };
  await compose.up("shop", file);
  await compose.up("copy", file);
  await pass(1);
  await compose.down("shop");
  await pass(600);
  expect(await services()).toEqual([]);
  await compose.up("shop", file);
  await pass(1);
  expect(await services()).toEqual([`site: ${SHOP} > shop-web-1`]);
  await compose.down("shop");
  await pass(1);
  await bench.controller.projects.remove(/`weft project rm (\S+)`/.exec(warnings())![1]!, false);
  await pass(0);
  expect(await services()).toEqual([`site: ${SHOP} > copy-web-1`]);
});

it("keeps two services apart whose names would be equal, in whichever order they return", async () => {
  const files = { "a-b": { c: { "weft.domain": "one.example.com" } }, a: { "b-c": { "weft.domain": "two.example.com" } } };
  await compose.up("a-b", files["a-b"]);
  await bench.controller.services.update("a-b-c", { passwordAdd: PASSWORD });
  await compose.down("a-b");
  await compose.up("a", files.a);
  await compose.up("a-b", files["a-b"]);
  expect((await services()).map((line) => line.split(" >")[0])).toEqual(["a-b-c: one.example.com", "a-b-c-2: two.example.com"]);
  expect([(await service("a-b-c")).passwords, (await service("a-b-c-2")).passwords]).toEqual([PASSWORD, undefined]);
});

it("adopts a service that an earlier version made from labels, with its password", async () => {
  await compose.up("shop", { db: {} });
  const request = { name: "shop-web", networks: [{ network: network("shop").id }], domains: parseDomains(SHOP), passwords: PASSWORD };
  await bench.controller.services.create({ ...request, labels: { "weft.from-labels": SHOP } });
  await compose.down("shop");
  await compose.up("shop", SITE);
  expect(await service("shop-web")).toMatchObject({ project: "shop", composeName: "web", passwords: PASSWORD });
});

it("restricts `docker compose run` by the policies for its service's name", async () => {
  const { policies } = bench.controller;
  const oneOff = { "com.docker.compose.service": "web", "com.docker.compose.oneoff": "True" };
  await compose.up("shop", { web: {}, db: {}, cache: {}, run: oneOff });
  const { id } = network("shop");
  await policies.apply(id, [{ name: "web", subject: { name: "web" }, egress: [] }], false);
  const isAllowed = (from: string): boolean => policies.explain({ from, to: "shop-db-1", port: null, network: id }).isAllowed;
  expect(["shop-web-1", "shop-run-1", "shop-cache-1"].map(isAllowed)).toEqual([false, false, true]);
});

it("names a sandbox that `down` has disconnected, once the project is up again", async () => {
  const { controller } = bench;
  await compose.up("shop", { db: {} });
  await controller.sandboxes.create({ name: "tool", networks: [{ network: "shop_default" }] });
  await compose.down("shop");
  expect(controller.notes()).toEqual([]);
  await compose.up("shop", { db: {} });
  const { remedy } = await expectRemedy(
    "sandbox-left-out",
    () => controller.notes(),
    () => controller.sandboxes.connect("tool", { network: "shop_default" }),
  );
  expect(remedy).toBe("run `weft network connect shop_default tool`");
});
