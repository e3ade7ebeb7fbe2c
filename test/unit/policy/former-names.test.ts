// A name in an allowlist whose container is gone, on one host. test/sim/former-names.test.ts has clusters and earlier versions.
import { beforeEach, describe, expect, it } from "vitest";
import { FORMER_NAME_PREFIX, FORMER_NAMES_MAX, networkScope } from "../../../src/records/former-names.ts";
import { lookUp, NOWHERE } from "../../support/dns/bench-resolver.ts";
import { OUTSIDE } from "../../support/dns/outside-server.ts";
import { projectNetwork, startContainer } from "../../support/fakes/compose-containers.ts";
import { type Bench, startController } from "../../support/fakes/controller.ts";

let bench: Bench;

async function start(earlier?: Pick<Bench, "store">): Promise<void> {
  bench = await startController(earlier && { store: earlier.store });
  await bench.controller.restore();
}

beforeEach(async () => {
  await start();
  await bench.controller.networks.create({ name: "lab", enableIpv6: true });
});

const create = (name: string, more: { egress?: string[]; aliases?: string[]; network?: string } = {}) => {
  const { network = "lab", aliases = [], ...lists } = more;
  return bench.controller.sandboxes.create({ name, networks: [{ network, aliases }], ...lists });
};

async function comeAndGo(name: string, aliases: string[] = []): Promise<void> {
  await create(name, { aliases });
  await bench.controller.sandboxes.remove(name, false);
}

const outside = (name: string) => ({ addresses: [OUTSIDE.A, OUTSIDE.AAAA], asked: [name] });
const opensOutside = (): boolean => JSON.stringify([...bench.datapath.declared]).includes(OUTSIDE.A);
const storedKeys = async (): Promise<string[]> => (await bench.store.list(FORMER_NAME_PREFIX)).map(({ key }) => key);

describe("a listed name that the network has had", () => {
  it("resolves nowhere and opens nothing, also after a reboot and for a client that comes later", async () => {
    await comeAndGo("DB", ["postgres"]);
    await start(bench);
    await create("app", { egress: ["db:5432", "postgres", "nas", "internet"] });
    for (const name of ["db", "postgres", "db.lab", "db.lan", "db.lab.lan", "tasks.db", "_pg._tcp.db"])
      expect(await lookUp(bench, "app", name), name).toEqual(NOWHERE);
    expect(opensOutside()).toBe(false);
    for (const name of ["nas", "nas.lan", "db.example.org"]) expect(await lookUp(bench, "app", name)).toEqual(outside(name));
    expect(opensOutside()).toBe(true);
  });

  it("leads to the next container, and its whole name outside resolves meanwhile", async () => {
    await create("app", { egress: ["db", "*.lan"] });
    await comeAndGo("db");
    await create("db");
    expect(await lookUp(bench, "app", "db")).toMatchObject({ addresses: { length: 2 }, asked: [] });
    expect(await lookUp(bench, "app", "db.lan")).toEqual(outside("db.lan"));
  });

  it("may be a service's, a renamed sandbox's or a link's, and in a network's list", async () => {
    const { networks, services, sandboxes } = bench.controller;
    await networks.create({ name: "listed", options: { "weft.egress": "web,old,database" } });
    await services.create({ name: "web", networks: [{ network: "listed" }] });
    for (const name of ["old", "db"]) await create(name, { network: "listed" });
    await sandboxes.create({ name: "app", networks: [{ network: "listed", links: [{ sandbox: "db", alias: "database" }] }] });
    await services.remove("web");
    await sandboxes.rename("old", "new");
    await sandboxes.remove("db", false);
    for (const name of ["web", "old", "database"]) expect(await lookUp(bench, "app", name), name).toEqual(NOWHERE);
  });

  it("closes what it had opened outside before its first container", async () => {
    const { sandbox } = await create("app", { egress: ["db"] });
    await lookUp(bench, "app", "db");
    expect(opensOutside()).toBe(true);
    await comeAndGo("db");
    await bench.controller.allowlists.closeNames(() => []);
    await bench.controller.allowlists.lookup(sandbox.id)!.open("db", [OUTSIDE.A], false);
    expect(opensOutside()).toBe(false);
  });

  it("doesn't get an answer that was under way when its first container came", async () => {
    await create("app", { egress: ["db"] });
    let created: Promise<unknown> | undefined;
    const { addresses } = await lookUp(bench, "app", "db", () => (created ??= create("db")));
    expect(addresses).toBeNull();
    expect(opensOutside()).toBe(false);
  });

  it("is explained, and forgotten with its network", async () => {
    const { networks, sandboxes, allowlists } = bench.controller;
    await create("db");
    await create("app", { egress: ["db", "nas"] });
    expect(allowlists.nameWarnings("app")).toEqual([]);
    await sandboxes.remove("db", false);
    const warning = expect.stringMatching(/^egress "db" doesn't resolve: .* in network lab, .* list its full name or address$/);
    expect(allowlists.nameWarnings("app")).toEqual([warning]);
    expect((await create("late", { egress: ["db"] })).discarded).toContainEqual(warning);
    for (const name of ["app", "late"]) await sandboxes.remove(name, false);
    await networks.remove("lab");
    expect(await storedKeys()).toEqual([]);
  });
});

describe("a listed alias with dots", () => {
  it("resolves nowhere while its container is gone, also after a reboot, until the list has it with a dot at its end", async () => {
    await comeAndGo("db", ["DB.corp.example.com"]);
    await start(bench);
    await create("app", { egress: ["db.corp.example.com:5432", "internet"] });
    for (const name of ["db.corp.example.com", "db.corp.example.com.lan"]) expect(await lookUp(bench, "app", name), name).toEqual(NOWHERE);
    expect(opensOutside()).toBe(false);
    expect(bench.controller.allowlists.nameWarnings("app")).toEqual([expect.stringContaining('list "db.corp.example.com." with a dot')]);
    await create("advised", { egress: ["db.corp.example.com."] });
    expect(await lookUp(bench, "advised", "db.corp.example.com")).toEqual(outside("db.corp.example.com"));
    expect(bench.controller.allowlists.nameWarnings("advised")).toEqual([]);
  });

  it("leaves the other records of a public name outside while its container runs", async () => {
    await create("site", { aliases: ["example.com"] });
    const { sandbox } = await create("app", { egress: ["example.com"] });
    expect(await lookUp(bench, "app", "example.com")).toMatchObject({ addresses: { length: 2 }, asked: [] });
    await bench.controller.allowlists.lookup(sandbox.id)!.open("example.com", [], false, [{ name: "mx.example.net", ttlS: 60 }]);
    expect(await lookUp(bench, "app", "mx.example.net")).toEqual(outside("mx.example.net"));
    expect(opensOutside()).toBe(true);
  });
});

describe("a listed name before its first container", () => {
  const egress = ["db", "db.example.com", "nas"];

  it("resolves nowhere if the project's files have it", async () => {
    const web = await startContainer(bench, "shop/web", "lab", { composeOutline: { neighbours: ["db"], aliases: ["db.example.com"] } });
    await bench.controller.containers.changeLists(web.id, () => ({ egress }));
    for (const name of ["db", "db.lab", "db.lan", "db.example.com"]) expect(await lookUp(bench, web.name, name), name).toEqual(NOWHERE);
    expect(opensOutside()).toBe(false);
    expect(await lookUp(bench, web.name, "nas")).toEqual(outside("nas"));
  });

  it("resolves nowhere if Docker has created its container, and waits for Docker if it is short", async () => {
    await create("app", { egress });
    bench.names.engineNames = () => null;
    expect(await lookUp(bench, "app", "db")).toEqual({ addresses: null, asked: [] });
    bench.names.engineNames = () => ["DB", "db.example.com"];
    for (const name of ["db", "db.example.com"]) expect(await lookUp(bench, "app", name), name).toEqual(NOWHERE);
    expect(await lookUp(bench, "app", "nas")).toEqual(outside("nas"));
  });
});

it("knows a network by Docker's name too", async () => {
  const { id } = await projectNetwork(bench, "shop");
  await bench.controller.containers.end((await startContainer(bench, "shop/db", id)).id);
  await create("job", { egress: ["db.shop_default"], network: id });
  expect(await lookUp(bench, "job", "db.shop_default")).toEqual(NOWHERE);
});

it("leaves other names as they were: unlisted ones, those that end with a dot, listed whole names, and another network's", async () => {
  await bench.controller.networks.create({ name: "other" });
  await comeAndGo("db", ["api.example.com"]);
  await create("open", { egress: ["internet"] });
  await create("app", { egress: ["db", "db.lan", "api.example.com.:443"] });
  await create("far", { egress: ["db"], network: "other" });
  for (const client of ["open", "far"]) expect(await lookUp(bench, client, "db")).toEqual(outside("db"));
  for (const name of ["db.lan", "api.example.com"]) expect(await lookUp(bench, "app", name)).toEqual(outside(name));
});

it("keeps a project's names through `down`, until `weft project rm`", async () => {
  const { containers, projects } = bench.controller;
  const first = await projectNetwork(bench, "shop");
  for (const service of ["shop/db", "shop/cache"]) await containers.end((await startContainer(bench, service, first.id)).id);
  await projects.retireNetwork(first.id);
  await start(bench);
  const second = await projectNetwork(bench, "shop");
  await create("job", { egress: ["db", "cache"], network: second.id });
  const web = await startContainer(bench, "shop/web", "lab");
  await bench.controller.containers.changeLists(web.id, () => ({ egress: ["db"] }));
  for (const client of ["job", web.name]) expect(await lookUp(bench, client, "db")).toEqual(NOWHERE);
  expect(bench.controller.allowlists.nameWarnings("shop/web")).toEqual([expect.stringContaining("run `weft project rm shop`")]);

  await bench.controller.projects.remove("shop/db", false);
  expect(await lookUp(bench, "job", "db")).toEqual(outside("db"));
  expect(await lookUp(bench, "job", "cache")).toEqual(NOWHERE);
  await bench.controller.containers.end(web.id);
  await bench.controller.projects.remove("shop", true);
  expect(await lookUp(bench, "job", "cache")).toEqual(outside("cache"));
});

it("forgets the names that have been gone the longest, unless a list has them", async () => {
  const scope = networkScope(bench.controller.networks.inspect("lab").network.id);
  await create("app", { egress: ["db:5432"] });
  for (const name of ["db", "oldest", "returns"]) await comeAndGo(name);
  const others = Array.from({ length: FORMER_NAMES_MAX.perNetwork - 3 }, (_, at) => ({ key: `${scope}job-${at}`, value: {} }));
  await bench.store.commit({ puts: others });
  await comeAndGo("returns");
  await comeAndGo("newest", ["alias"]);
  const keys = await storedKeys();
  expect(keys).toHaveLength(FORMER_NAMES_MAX.perNetwork);
  expect(["db", "oldest", "returns", "newest"].filter((name) => keys.includes(scope + name))).toEqual(["db", "returns", "newest"]);
});
