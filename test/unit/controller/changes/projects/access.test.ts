// A site stays closed unless it is protected as its labels say. test/nightly/docker-domains-access.test.ts has a real Docker and door.
import { beforeEach, describe, expect, it } from "vitest";
import { Certificates } from "../../../../../src/doors/certificates/rows.ts";
import { HostRows } from "../../../../../src/doors/host-rows.ts";
import { admitsFewer } from "../../../../../src/doors/routes/reloads.ts";
import { domainWarnings, viewDomains } from "../../../../../src/doors/status/states.ts";
import { domainSpec, parseDomains, restrictedBy } from "../../../../../src/net/domain.ts";
import { restrictedPlaces, whyKeptOut } from "../../../../../src/projects/access.ts";
import type { ServiceRecord } from "../../../../../src/records/records.ts";
import { expectRemedy, sentences } from "../../../../support/diagnostics.ts";
import { projectNetwork, startContainer } from "../../../../support/fakes/compose-containers.ts";
import { type Bench, startController } from "../../../../support/fakes/controller.ts";
import { MemoryNat } from "../../../../support/fakes/memory-nat.ts";
import { MemoryStore } from "../../../../support/fakes/memory-store.ts";
import { SimCompose } from "../../../../support/sim/sim-compose.ts";

const SHOP = "shop.example.com";
const [ANN, BOB] = ["ann", "bob"].map((user) => `password=${user}:$2b$04$${"a".repeat(53)}`);

let bench: Bench;
let compose: SimCompose;
let nowMs: number;

beforeEach(async () => {
  nowMs = 0;
  bench = await startController({ options: { nat: new MemoryNat(), clock: { nowIso: () => new Date(++nowMs).toISOString() } } });
  await bench.controller.restore();
  compose = new SimCompose(bench);
});

const up = (domain: string, more: Record<string, string> = {}): Promise<void> =>
  compose.up("shop", { web: { "weft.domain": domain, ...more } });
const record = async (name = "shop-web"): Promise<ServiceRecord> => (await bench.controller.services.inspect(name)).service;
const update = (domains: string, name = "shop-web") => bench.controller.services.update(name, { domainAdd: parseDomains(domains) });

async function site(name = "shop-web"): Promise<{ domains: string; members: number; closed: string | null }> {
  const { service, members } = await bench.controller.services.inspect(name);
  const closed = bench.controller.doors.whyClosed(service, service.domains![0]!);
  return {
    domains: service
      .domains!.map(domainSpec)
      .sort((a, b) => a.split(",")[0]!.length - b.split(",")[0]!.length)
      .join(" "),
    members: members.length,
    closed,
  };
}

it("follows the restrictions of a label, also after `down`", async () => {
  for (const domain of [SHOP, `${SHOP},${ANN}`, `${SHOP},${BOB}`, `${SHOP} ${SHOP}/admin,from=lan`, SHOP]) {
    await up(domain);
    expect(await site()).toEqual({ domains: domain, members: 1, closed: null });
  }
  await compose.down("shop");
  await up(`${SHOP},from=lan`);
  expect(await site()).toEqual({ domains: `${SHOP},from=lan`, members: 1, closed: null });
  expect(bench.controller.projects.list()).toMatchObject([{ passwords: 0 }]);
});

describe.each([
  [`${SHOP},form=lan`, {}, "write from=CLIENTS"],
  [SHOP, { "weft.password": "x" }, "unknown label weft.password"],
  [SHOP, { "weft.domain.from": "lan" }, "unknown label weft.domain.from"],
  [SHOP, { "weft.ingress": "10.0.0.0/8" }, "unknown label weft.ingress"],
  [SHOP, { "from=lan": "" }, "YAML splits"],
  [`${SHOP},auth=login`, {}, "there is no service login"],
])("the label %s with %j", (domain, more, reason) => {
  it("closes an open site until it is corrected", async () => {
    await up(SHOP);
    await up(domain, more);
    expect(await site()).toEqual({ domains: SHOP, members: 0, closed: expect.stringContaining(reason) });
    await up(`${SHOP},from=lan`);
    expect(await site()).toEqual({ domains: `${SHOP},from=lan`, members: 1, closed: null });
    expect(sentences(bench.controller.warnings())).toEqual([]);
  });

  it("opens no new site, but is listed", async () => {
    await up(domain, more);
    expect(await bench.controller.services.list()).toEqual([]);
    expect(bench.controller.projects.refusedDomains()).toMatchObject([{ domain: { name: SHOP }, reason: expect.stringContaining(reason) }]);
  });
});

it.each([{ "weft.slep": "10m" }, { "weft.role": "" }, { "port=81": "" }])("stays open with %j", async (more) => {
  await up(SHOP, more);
  expect(await site()).toMatchObject({ members: 1, closed: null });
});

describe("replicas", () => {
  async function start(...domains: readonly string[]): Promise<string[]> {
    const network = await projectNetwork(bench, "shop");
    const ids: string[] = [];
    for (const [at, domain] of domains.entries()) {
      ids.push((await startContainer(bench, "shop/web", network.id, { number: at + 1, labels: { "weft.domain": domain } })).id);
      await bench.controller.containers.followDomainLabels();
    }
    return ids;
  }

  it.each([
    [SHOP, `${SHOP},${ANN}`],
    [`${SHOP},${ANN}`, SHOP],
    [`${SHOP} ${SHOP}/admin,from=lan`, SHOP],
    [`${SHOP},from=lan`, `${SHOP},from=lan ${SHOP}/a,public`],
  ])("close the site with %s and %s, until the older one has gone", async (older, newer) => {
    const [first] = await start(older, newer);
    expect(await site()).toMatchObject({ domains: older, closed: expect.stringContaining("give both the same label") });
    await bench.controller.containers.end(first!);
    await bench.controller.containers.followDomainLabels();
    expect(await site()).toEqual({ domains: newer, members: 1, closed: null });
  });

  it("keep the site closed from the start of the next daemon", async () => {
    await start(SHOP, `${SHOP},${ANN}`);
    bench = await startController({ store: bench.store, namespaces: bench.namespaces, options: { nat: new MemoryNat() } });
    await bench.controller.restore();
    const service = await record();
    const following = bench.controller.projects.follow();
    const closed = bench.controller.doors.whyClosed(service, service.domains![0]!);
    await following.end();
    expect(closed).toContain("give both the same label");
  });

  it("use the newest password", async () => {
    await start(`${SHOP},${ANN}`, `${SHOP},${BOB}`);
    expect(await site()).toEqual({ domains: `${SHOP},${BOB}`, members: 2, closed: null });
  });
});

it("keeps a container out of a user's service until that has its restriction", async () => {
  await bench.controller.networks.create({ name: "own" });
  await bench.controller.services.create({ name: "web", networks: [{ network: "own" }], domains: parseDomains(SHOP) });
  await compose.up(
    "shop",
    { web: { "weft.domain": `${SHOP},from=lan`, "weft.service": "web" }, b: { "weft.service": "web", "weft.auth": "x" } },
    { external: "own" },
  );
  expect(await site("web")).toMatchObject({
    members: 0,
    closed: expect.stringContaining("add it with `weft service update --domain-add`"),
  });
  await update(`${SHOP},from=lan`, "web");
  await bench.controller.containers.followDomainLabels();
  expect(await site("web")).toMatchObject({ members: 1, closed: null });
  expect(sentences(bench.controller.warnings()).join()).toContain("shop-b-1 can't join service web: the unknown label weft.auth");
});

it.each([{ "weft.domain": `${SHOP},from=lan` }, { "weft.password": "x" }])("lets an image's %j restrict", (labels) => {
  const sandbox = { labels: { "weft.service": "web" }, doubtful: { labels, names: [] } };
  expect(whyKeptOut(sandbox, parseDomains(SHOP), [])).not.toBeNull();
  expect(whyKeptOut({ labels: sandbox.labels }, parseDomains(SHOP), [])).toBeNull();
});

it("lets no command drop a restriction by accident, nor change a label's", async () => {
  await up(`${SHOP},from=lan`);
  await update(`${SHOP},port=81 ${SHOP}/admin,${ANN}`);
  await update(`${SHOP}/admin,port=82`);
  expect((await site()).domains).toBe(`${SHOP},port=81,from=lan ${SHOP}/admin,port=82,${ANN}`);
  await expect(update(`${SHOP},public`)).rejects.toThrow("comes from the label weft.domain");
  await compose.down("shop");
  await up(`${SHOP},from=lan`);
  expect((await site()).domains).toBe(`${SHOP},from=lan ${SHOP}/admin,port=82,${ANN}`);
});

it("leaves a path what it has inherited when the domain above it goes", async () => {
  await up(`${SHOP},from=lan`);
  await update(`${SHOP}/api`);
  await up("new.example.com");
  expect((await site()).domains).toBe(`new.example.com ${SHOP}/api,from=lan`);
});

it("keeps a path restricted after its container has gone, while others serve the domain above it", async () => {
  await bench.controller.networks.create({ name: "own" });
  await compose.up("a", { web: { "weft.domain": `${SHOP}/admin,from=lan`, "weft.service": "web" } }, { external: "own" });
  await compose.up("b", { web: { "weft.service": "web" } }, { external: "own" });
  await update(SHOP, "web");
  await compose.down("a");
  nowMs += 3_600_000;
  await bench.controller.containers.followDomainLabels();
  expect((await site("web")).domains).toBe(`${SHOP} ${SHOP}/admin,from=lan`);
});

describe("auth=", () => {
  const LOGIN = { "weft.health": "tcp:4180" };
  const login = async (): Promise<string | undefined> => (await record()).domains![0]!.login?.service;

  it("waits for the project's own service, although another project has one of that name", async () => {
    await compose.up("other", { login: LOGIN });
    await compose.up("shop", { web: { "weft.domain": `${SHOP},auth=http://login:4180/` }, login: LOGIN });
    expect([await login(), await site()]).toMatchObject(["shop-login", { members: 1, closed: null }]);
  });

  it("reports its sites as closed while it is stopped", async () => {
    await compose.up("other", { login: { "weft.domain": "auth.example.com,port=4180" } });
    await up(`${SHOP},auth=http://login.other:4180/`);
    const { doors } = bench.controller;
    const certificates = new Certificates(await HostRows.open(new MemoryStore()));
    const well = { whyUnanswered: () => null, whyUnchecked: () => null, whyNoDoor: null, whyNoIssuer: null };
    const { whyClosed, whyNoLogin } = doors;
    const warnings = () =>
      domainWarnings(viewDomains({ services: doors.servicesWithDomains(), certificates, nowMs, whyClosed, whyNoLogin, ...well }));
    await compose.stop("other");
    expect(sentences(warnings())).toEqual([expect.stringContaining("its login service other-login doesn't answer on port 4180")]);
    await expectRemedy("domain-login-down", warnings, () => compose.start("other"));
  });

  it.each(["login.other", "other-login"])("only takes another project's as %s", async (name) => {
    await compose.up("other", { login: LOGIN });
    await up(`${SHOP},auth=login`);
    expect(sentences(bench.controller.warnings()).join()).toContain("for another project's, write http://login.other/");
    await up(`${SHOP},auth=${name}`);
    expect(await login()).toBe("other-login");
    await compose.down("other");
    expect((await site()).closed).toContain("other-login doesn't exist");
  });
});

it("gives a pod no port of the host", async () => {
  await up(`${SHOP},to=host:22`, { "io.kubernetes.pod.namespace": "default" });
  expect([await bench.controller.services.list(), sentences(bench.controller.warnings())]).toEqual([
    [],
    [expect.stringContaining("a pod's domain can't have to=")],
  ]);
});

it("follows the label weft.affinity, and doesn't keep it after `down`", async () => {
  await up(SHOP, { "weft.affinity": "client" });
  expect((await record()).affinity).toBe(true);
  await compose.down("shop");
  await up(SHOP);
  expect((await record()).affinity).toBe(false);
});

it.each(["from=lan", "public"])("warns that an allowlist's subnet doesn't limit visitors, until the domain has %s", async (option) => {
  await bench.controller.networks.create({ name: "home", options: { "weft.ingress": "192.168.1.0/24,door" } });
  const start = (domain: string): Promise<void> => compose.up("shop", { web: { "weft.domain": domain } }, { external: "home" });
  await start(SHOP);
  const warnings = async () => (await bench.controller.services.inspect("shop-web")).warnings;
  await expectRemedy("domain-past-allowlist", warnings, ({ remedy }) => {
    expect(remedy).toContain(option);
    return start(`${SHOP},${option}`);
  });
});

describe("a name that a wildcard covers", () => {
  it.each([
    [`*.example.com,from=lan ${SHOP}/api,port=80`, "/api", ["lan"]],
    [`*.example.com/admin,from=lan ${SHOP}`, "/admin/a", ["lan"]],
    [`*.example.com/admin,from=lan ${SHOP}`, "", undefined],
    [`*.example.com/admin,from=lan ${SHOP},public`, "/admin", undefined],
    [`*.example.com/a,public ${SHOP},from=lan`, "/a", ["lan"]],
    [`*.example.com,from=10.0.0.0/8 ${SHOP},from=lan`, "", ["lan"]],
  ])("with %s admits to %j: %j", (label, path, from) => {
    expect(restrictedBy(parseDomains(label), { name: SHOP, path }, "from")?.from).toEqual(from);
  });
});

describe("a restricted path of another service", () => {
  const [web, admin] = [{ "weft.domain": SHOP }, { "weft.domain": `${SHOP}/admin,from=lan` }];
  const closed = (): string[] => bench.controller.doors.closedPlaces().map(({ domain }) => domain.name + domain.path);
  const later = async (): Promise<void> => {
    nowMs += 3_600_000;
    await bench.controller.containers.followDomainLabels();
  };
  async function withoutAdmin(labels: Record<string, string> = admin): Promise<void> {
    await compose.up("shop", { web, admin: labels });
    expect(closed()).toEqual([]);
    await compose.down("shop");
    await later();
    await compose.up("shop", { web });
    await later();
  }

  it("stays closed without its service, until the user frees it", async () => {
    await withoutAdmin();
    expect(closed()).toEqual([`${SHOP}/admin`]);
    expect(bench.controller.projects.refusedDomains()).toMatchObject([{ reason: expect.stringContaining("`weft project rm shop/admin`") }]);
    await bench.controller.projects.remove("shop/admin", false);
    expect(closed()).toEqual([]);
  });

  it.each([{ web, admin }, { web, staff: admin }, { web: { "weft.domain": `${SHOP} ${SHOP}/admin,public` } }])(
    "opens with %j",
    async (file) => {
      await withoutAdmin();
      await compose.up("shop", file);
      expect([closed(), bench.controller.projects.refusedDomains()]).toEqual([[], []]);
    },
  );

  /** Docker lists a container that hasn't started. `isGiven`: its label isn't from its image. */
  function create(project: string, option: string, isGiven: boolean): void {
    const places = restrictedPlaces(`${SHOP}/admin,${option}`).map((domain) => ({
      composeName: "admin",
      domain,
      ...(isGiven && { isGiven }),
    }));
    bench.controller.projects.noteAwaited(new Map([[project, places]]));
  }

  it.each([
    ["shop", "from=lan", false, [`${SHOP}/admin`]],
    ["shop", "form=lan", false, [`${SHOP}/admin`]],
    ["shop", "port=81", true, []],
    ["other", "from=lan", false, []],
    ["other", "from=lan", true, [`${SHOP}/admin`]],
    ["other", ANN!, true, [`${SHOP}/admin`]],
    ["other", "port=81", true, []],
  ])(
    "is closed or not before its container starts, in project %s with %s (the user's label: %s)",
    async (project, option, isGiven, expected) => {
      await compose.up("shop", { web });
      create(project, option, isGiven);
      bench.controller.projects.noteListed(null);
      expect(closed()).toEqual(expected);
      await compose.up(project, project === "shop" ? { web, admin } : { admin });
      expect(closed()).toEqual([]);
    },
  );

  it("stays closed for the next daemon, until Docker lists no such container", async () => {
    await compose.up("shop", { web });
    create("other", ANN!, true);
    await later();
    expect(JSON.stringify(await bench.store.list("claim/"))).not.toContain("ann");
    bench = await startController({ store: bench.store, options: { nat: new MemoryNat() } });
    await bench.controller.restore();
    await later();
    expect([closed(), bench.controller.projects.list().map(({ name }) => name)]).toEqual([[`${SHOP}/admin`], ["shop"]]);
    bench.controller.projects.noteAwaited(new Map());
    await later();
    expect([closed(), await bench.store.list("claim/other")]).toEqual([[], []]);
  });

  it("isn't held if it was open", async () => {
    await withoutAdmin({ "weft.domain": `${SHOP}/admin` });
    expect(closed()).toEqual([]);
  });

  it("is closed while its label can't be read", async () => {
    await compose.up("shop", { web, admin: { "weft.domain": `${SHOP}/admin,form=lan` } });
    expect(closed()).toEqual([`${SHOP}/admin`]);
  });
});

describe("a site with Traefik's labels", () => {
  const BASIC = { "traefik.http.middlewares.gate.basicauth.users": "ann:$apr1$secret" };

  it.each([
    BASIC,
    { "traefik.http.routers.web.middlewares": "gzip,authelia@docker" },
    { "traefik.http.routers.web.middlewares": "secured@file" },
    { "traefik.http.routers.web.rule": "Host(`a`) && ClientIP(`192.168.0.0/16`)" },
    { "traefik.http.routers.web.tls.options": "mtls@file" },
    { "traefik.frontend.auth.basic.users": "ann:secret" },
    { "caddy_1.0_basic_auth.ann": "secret" },
    { "caddy.forward_auth": "login:9091" },
    { "caddy.@denied.not": "remote_ip 192.168.0.5" },
    { "caddy.import": "secure" },
    { "com.github.nginx-proxy.nginx-proxy.ssl_verify_client": "on" },
  ])("isn't newly opened with %j", async (labels) => {
    await up(`${SHOP} ${SHOP}/hooks,public`, labels);
    expect(await bench.controller.services.list()).toEqual([]);
    const said = sentences(bench.controller.warnings()).join();
    expect(said).toMatch(/Weft doesn't apply its label \S+, so .* would be open to everyone: give the domain from=/);
    expect(said).not.toContain("secret");
    for (const option of ["from=lan", "public"]) {
      await up(`${SHOP},${option}`, labels);
      expect(await site()).toMatchObject({ members: 1, closed: null });
    }
  });

  it.each([
    { "traefik.http.routers.web.middlewares": "gzip,redirect-to-https,plan", "traefik.http.middlewares.plan.stripprefix.prefixes": "/a" },
    { caddy: "import.example.com", "caddy.reverse_proxy": "{{upstreams 80}}" },
  ])("opens with %j", async (labels) => {
    await up(SHOP, labels);
    expect(await site()).toMatchObject({ members: 1, closed: null });
  });

  it("isn't opened below another service's public domain", async () => {
    await up(SHOP);
    await compose.up("tools", { admin: { "weft.domain": `${SHOP}/admin`, ...BASIC } });
    expect(sentences(bench.controller.warnings()).join()).toContain(`so ${SHOP}/admin would be open to everyone`);
  });

  it("stays open if it was, with a warning", async () => {
    await up(SHOP);
    await up(SHOP, BASIC);
    expect(await site()).toMatchObject({ members: 1, closed: null });
    const warnings = async () => bench.controller.warnings();
    await expectRemedy("label-idle", warnings, () => up(`${SHOP},${ANN}`, BASIC));
  });

  describe.each([{ "org.opencontainers.image.title": "Traefik" }, { "traefik.http.routers.dashboard.service": "api@internal" }])(
    "that leads to Traefik itself, with %j,",
    (labels: Record<string, string | undefined>) => {
      const traefik = labels as Record<string, string>;

      it("stays closed until its domain says who may visit", async () => {
        await up(SHOP, traefik);
        expect(sentences(bench.controller.warnings()).join()).toContain(`private ranges admits, so ${SHOP} would be open to everyone`);
        await up(`${SHOP},public`, traefik);
        expect(await site()).toMatchObject({ members: 1, closed: null });
      });

      it("stays open if it was, with a warning", async () => {
        await up(SHOP);
        await up(SHOP, traefik);
        expect(await site()).toMatchObject({ members: 1, closed: null });
        const warnings = async () => bench.controller.warnings();
        await expectRemedy("domain-hides-visitors", warnings, () => up(`${SHOP},from=lan`, traefik));
      });
    },
  );
});

it.each([
  ["", ",from=lan", true],
  [",from=lan,from=192.0.2.1", ",from=lan", true],
  [`,${ANN},${BOB}`, `,${ANN}`, true],
  ["", ` ${SHOP}/admin,${ANN}`, true],
  [",from=lan", ",from=lan,from=192.0.2.1", false],
  [`,${ANN}`, `,${ANN},${BOB}`, false],
  [",from=lan", "", false],
  ["", " other.example.com,from=lan", false],
])("ends a site's open connections when %j becomes %j: %s", async (before, after, ends) => {
  await up(SHOP + before);
  const old = await record();
  await up(SHOP + after);
  expect(admitsFewer(old, await record())).toBe(ends);
});

it("refuses the domain that is one too many for the host", async () => {
  await up(SHOP);
  const names = (count: number): string => Array.from({ length: count }, (_, at) => `s${at}.example.com`).join();
  await expect(update(names(1000))).rejects.toThrow("that would make 1001 domains, but a host or cluster can have at most 1000");
  expect((await record()).domains).toHaveLength(1);
});

describe("the options token, preflight and plain", () => {
  it("follow the label", async () => {
    await compose.up("auth", { login: { "weft.health": "tcp:4180" } });
    for (const options of ["plain", "auth=login.auth,token,preflight", "auth=login.auth", "plain,auth=login.auth,preflight"]) {
      await up(`${SHOP},${options}`);
      expect(await site()).toMatchObject({ domains: `${SHOP},${options}`, closed: null });
    }
  });

  it("never cost a domain its restrictions when a command adds one", async () => {
    await up("other.example.com");
    await update(`${SHOP},${ANN}`);
    await update(`${SHOP},preflight`);
    await update(`${SHOP},plain`);
    expect((await record()).domains!.map(domainSpec)).toContain(`${SHOP},plain,${ANN},preflight`);
  });

  it("include no token without a login", async () => {
    await up(SHOP);
    await expect(update("a.example.com,token")).rejects.toThrow("a.example.com has no login: add auth=URL");
  });

  it("note http:// before the target of a redirect", async () => {
    await up(`${SHOP},redirect=http://printer.example.org/start`);
    const warnings = async () => bench.controller.warnings();
    await expectRemedy("domain-http-ignored", warnings, () => up(`${SHOP},redirect=printer.example.org/start`));
  });

  it.each([`http://${SHOP},plain`, SHOP])("end the note about http:// with %s", async (label) => {
    await up(`http://${SHOP}`);
    const warnings = async () => bench.controller.warnings();
    await expectRemedy("domain-http-ignored", warnings, () => up(label));
  });
});

it.each([
  [{ "weft.health": "tcp:4180" }, "that is a container, so name its service, as in http://login.auth:4180/check"],
  [{}, "so give it a label such as weft.health=tcp:4180, and name its service, as in http://login.auth:4180/check"],
])("names the service if auth= has the name of a container with the labels %j", async (labels, advice) => {
  await compose.up("auth", { login: labels });
  await up(`${SHOP},auth=http://auth-login-1:4180/check`);
  expect(sentences(bench.controller.warnings()).join()).toContain(advice);
  await compose.up("auth", { login: { "weft.health": "tcp:4180" } });
  await up(`${SHOP},auth=http://login.auth:4180/check`);
  expect(await site()).toMatchObject({ members: 1, closed: null });
});
