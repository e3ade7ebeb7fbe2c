// Another service's path below a protected site is never open, whatever state the site is in. test/support/domains/door-access.ts has a
// real Caddy, and test/nightly/docker-domains-access.test.ts a real Docker.
import { beforeEach, describe, expect, it } from "vitest";
import { DomainKinds } from "../../../../../src/doors/cluster/kinds.ts";
import { admitsFewer } from "../../../../../src/doors/routes/reloads.ts";
import { sitesOf } from "../../../../../src/doors/routes/sites.ts";
import type { Restriction } from "../../../../../src/net/access.ts";
import { domainText, parseDomains, placesIn } from "../../../../../src/net/domain.ts";
import type { ServiceRecord } from "../../../../../src/records/records.ts";
import { expectRemedy, sentences } from "../../../../support/diagnostics.ts";
import { type Bench, startController } from "../../../../support/fakes/controller.ts";
import { MemoryNat } from "../../../../support/fakes/memory-nat.ts";
import { ControlledCluster } from "../../../../support/sim/cluster-controllers.ts";
import { SimCompose, SPANNING } from "../../../../support/sim/sim-compose.ts";

const SHOP = "shop.example.com";
const API = `${SHOP}/api`;
const PASSWORD = { ann: `$2b$04$${"a".repeat(53)}` };
const ANN = `password=ann:${PASSWORD.ann}`;
const at = (domain: string): Record<string, string> => ({ "weft.domain": domain });
const [web, api] = [at(`${SHOP},${ANN}`), at(API)];

let bench: Bench;
let compose: SimCompose;
let nowMs: number;
/** What is created before this time is from before the upgrade. */
let upgradeMs: number;

async function start(store?: Bench["store"]): Promise<void> {
  const clock = { nowIso: () => new Date(++nowMs).toISOString() };
  const grandfathering = { predates: (_: string, createdAt = "") => Date.parse(createdAt) < upgradeMs };
  bench = await startController({
    ...(store && { store, namespaces: bench.namespaces }),
    options: { nat: new MemoryNat(), clock, grandfathering },
  });
  await bench.controller.restore();
}

beforeEach(async () => {
  [nowMs, upgradeMs] = [0, 0];
  await start();
  compose = new SimCompose(bench);
});

const servedAt = ({ controller }: Pick<Bench, "controller">, isShared = false) =>
  new DomainKinds(controller.doors, true).servedBy(isShared);

/** What the door does with the place: "closed", "open", or the realms and addresses that it checks. */
function door(place = API, host: Pick<Bench, "controller"> = bench, isShared = false): string {
  const { sites, guards } = sitesOf(servedAt(host, isShared), new Set(), []);
  const site = sites.find((one) => domainText(one) === place)!;
  if (site.isClosed) return "closed";
  const rules = guards.flatMap((guard) => (guard.service === site.service ? guard.rules : []));
  const own = rules.filter(
    ({ match: [first] }) => !first!.path_regexp && [place, site.service].some((one) => JSON.stringify(first).includes(`"${one}"`)),
  );
  return own.map(({ from, passwords }) => from?.join() ?? passwords?.realm ?? "login").join(" ") || "open";
}

const warnings = async (name: string) => (await bench.controller.services.inspect(name)).warnings;

async function later(): Promise<void> {
  for (const waitMs of [0, 3_600_000]) {
    nowMs += waitMs;
    await bench.controller.containers.followDomainLabels();
  }
}

/** Docker lists the site's container, which hasn't started. */
function create({ controller }: Pick<Bench, "controller">, kinds?: Restriction[], facts: { isGiven?: true; isShared?: true } = {}): void {
  controller.projects.noteAwaited(
    new Map([["shop", [{ composeName: "web", domain: placesIn(SHOP)[0]!, ...(kinds && { kinds }), ...facts }]]]),
  );
}

describe("within a project, a path", () => {
  it("inherits along a chain of services, with the site's realm and without a warning", async () => {
    await compose.up("shop", { admin: at(`${API}/admin`), api: at(`${API},from=lan`), web });
    expect([door(SHOP), door(), door(`${API}/admin`)]).toEqual(["restricted", "lan restricted", "lan restricted"]);
    expect([await warnings("shop-api"), await warnings("shop-web")]).toEqual([[], []]);
  });

  it("follows a password that a command adds, which ends its open connections", async () => {
    const record = (): ServiceRecord => servedAt(bench).servicesWithDomains()[0]!;
    await compose.up("shop", { api, web: at(SHOP) });
    const before = record();
    expect(door()).toBe("open");
    await bench.controller.services.update("shop-web", { passwordAdd: PASSWORD });
    expect([door(), record().name, admitsFewer(before, record())]).toEqual(["restricted", "shop-api", true]);
  });

  it("keeps the password while the site is stopped, removed or down, until the user frees it", async () => {
    await compose.up("shop", { api, web });
    const steps = [() => compose.stop("shop", "web"), later, () => compose.remove("shop", "web"), later];
    for (const step of [...steps, () => compose.down("shop").then(() => compose.up("shop", { api }))]) {
      await step();
      expect(door()).toBe("restricted");
    }
    await bench.controller.projects.remove("shop/web", false);
    expect(door()).toBe("open");
  });

  it.each([[["passwords"]], [undefined]] as [Restriction[] | undefined][])(
    "is closed until the site with %j has started",
    async (kinds) => {
      create(bench, kinds);
      await compose.up("shop", { api: at(`${API},from=lan ${SHOP}/hooks,public`) });
      expect([door(), door(`${SHOP}/hooks`), await warnings("shop-api")]).toEqual(["closed", "open", []]);
      await start(bench.store);
      expect(door()).toBe("closed");
      compose.attach(bench);
      await compose.up("shop", { api, web });
      expect(door()).toBe("restricted");
    },
  );

  it("is closed while the site's next container adds a restriction", async () => {
    await compose.up("shop", { api, web: at(`${SHOP},from=lan`) });
    create(bench, ["from"]);
    expect(door()).toBe("lan");
    create(bench, ["from", "passwords"]);
    expect(door()).toBe("closed");
  });

  it.each([true, false])("is closed while the site's label can't be read (it has run before: %s)", async (hasRun) => {
    if (hasRun) await compose.up("shop", { api, web: at(SHOP) });
    await compose.up("shop", { api, web: at(`${SHOP},pasword=x`) });
    expect(door()).toBe("closed");
    await compose.up("shop", { api, web });
    expect(door()).toBe("restricted");
  });

  it("stays open if a copy of the project asks for the site with a password in vain", async () => {
    await compose.up("shop", { api, web: at(SHOP) });
    await compose.up("copy", { web });
    expect(door()).toBe("open");
  });

  it("of the login service is open", async () => {
    await compose.up("shop", { api, login: at(`${SHOP}/oauth2,port=4180`), web: at(`${SHOP},auth=http://login:4180/`) });
    expect([door(), door(`${SHOP}/oauth2`)]).toEqual(["login", "open"]);
  });
});

describe("from another project, a path", () => {
  it("is closed until it has the label that the warning names, but its service's other domains aren't", async () => {
    await compose.up("shop", { web });
    await compose.up("other", { api: at(`other.example.com ${API},strip`) });
    expect([door(), door("other.example.com"), door(SHOP)]).toEqual(["closed", "open", "restricted"]);
    const [service] = servedAt(bench).servicesWithDomains();
    expect(bench.controller.doors.whyClosed(service!, service!.domains![1]!)).toContain(
      `use \`labels: { weft.domain: "other.example.com ${API},strip,public" }\``,
    );
    const follow = ({ remedy }: { remedy: string }) =>
      compose.up("other", { api: at(/(?:weft.domain[:=]|--domain) ?"?([^"]+public)/.exec(remedy)![1]!) });
    await expectRemedy("domain-path-closed", () => warnings("other-api"), follow);
    expect(door()).toBe("open");
  });

  it("is closed if a command has added it, until it has a password", async () => {
    const { networks, services } = bench.controller;
    await compose.up("shop", { web });
    await networks.create({ name: "own" });
    await services.create({ name: "api", networks: [{ network: "own" }], domains: parseDomains(API) });
    expect(door()).toBe("closed");
    await services.update("api", { passwordAdd: PASSWORD });
    expect([door(), await warnings("api")]).toEqual(["restricted", []]);
  });

  it.each([
    [{ isGiven: true } as const, "closed"],
    [{}, "open"],
  ])("below a site that hasn't started, whose label has %j, is %s", async (facts, verdict) => {
    await compose.up("other", { api });
    create(bench, ["from"], facts);
    expect(door()).toBe(verdict);
  });
});

describe("a path from before the upgrade", () => {
  beforeEach(() => {
    upgradeMs = 1_000_000;
  });

  it("stays open, also after a restart, until its container is created again", async () => {
    await compose.up("shop", { api, web });
    await start(bench.store);
    compose.attach(bench);
    await later();
    expect(door()).toBe("open");
    await expectRemedy(
      "domain-path-unprotected",
      () => warnings("shop-api"),
      async ({ remedy }) => {
        expect(remedy).toContain("`docker compose up -d --force-recreate --no-deps api`");
        await compose.remove("shop", "api");
        await compose.upOnly("shop", { api }, "bridge");
      },
    );
    expect(door()).toBe("restricted");
  });

  it("stays open in a user's service, until it has the option that the warning names", async () => {
    const { networks, services } = bench.controller;
    await compose.up("shop", { web });
    await networks.create({ name: "own" });
    // As an earlier version has stored it.
    await services.create({ name: "api", networks: [{ network: "own" }], domains: parseDomains(API), fields: {} });
    expect(door()).toBe("open");
    await expectRemedy(
      "domain-path-unprotected",
      () => warnings("api"),
      ({ remedy }) => services.update("api", { domainAdd: parseDomains(/--domain-add (\S+) api/.exec(remedy)![1]!) }),
    );
  });
});

it("has the same verdicts on all hosts of a cluster", async () => {
  const cluster = await ControlledCluster.of(1);
  const [, b, c] = [cluster.hosts[0]!, await cluster.joinWorker(), await cluster.joinWorker()];
  const done = <T>(work: Promise<T>): Promise<T> => cluster.finish(work).finally(() => cluster.settle());
  const verdicts = async (place = API): Promise<string[]> => {
    for (const { controller } of [...cluster.hosts, ...cluster.hosts]) await done(controller.containers.followDomainLabels());
    return [...new Set(cluster.hosts.map((host) => door(place, host, true)))];
  };
  for (const { host } of [b, c]) await done(cluster.hosts[0]!.host.cluster!.updateNode(host.nodeId, { deploy: true }));
  const [onB, onC] = [new SimCompose(b), new SimCompose(c)];
  create(b, ["passwords"], { isShared: true });
  await done(onB.up("shop", { api }, SPANNING));
  expect(await verdicts()).toEqual(["closed"]);
  await done(onB.upOnly("shop", { api, web }));
  expect(await verdicts()).toEqual(["restricted"]);
  await done(onC.up("other", { docs: at(`${SHOP}/docs`) }, SPANNING));
  expect(await verdicts(`${SHOP}/docs`)).toEqual(["closed"]);
});

describe("`weft service rm`", () => {
  const remove = (): Promise<unknown> => bench.controller.services.remove("shop/web");

  it.each([
    [{ passwordAdd: PASSWORD }, "--password-rm ann", { passwordRemove: ["ann"] }],
    [{ domainAdd: parseDomains(`${SHOP}/a,${ANN}`) }, `--domain-rm ${SHOP}/a`, { domainRemove: parseDomains(`${SHOP}/a`) }],
  ])("refuses a service that its labels would create again without %j", async (change, flag, undo) => {
    await compose.up("shop", { web: at(SHOP) });
    await bench.controller.services.update("shop-web", change);
    await expect(remove()).rejects.toThrow(`\`weft service update ${flag} shop-web\``);
    await compose.stop("shop");
    await expect(remove()).rejects.toThrow("remove the containers first");
    await bench.controller.services.update("shop-web", undo);
    await remove();
  });

  it("removes it once its containers are gone", async () => {
    await compose.up("shop", { web: at(SHOP), db: {} });
    await bench.controller.services.update("shop-web", { passwordAdd: PASSWORD });
    await compose.remove("shop", "web");
    await bench.controller.containers.followDomainLabels();
    await remove();
    expect([await bench.controller.services.list(), sentences(bench.controller.warnings())]).toEqual([[], []]);
  });
});
