// Follows the remedy of each warning about domains, with the real controller. No door runs, because the hosts have no Caddy.
// @needs linux

import { createSocket } from "node:dgram";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { inspectAll } from "../../../src/api/warnings.ts";
import { createLogger } from "../../../src/base/log.ts";
import { PROTOCOL_WORDS } from "../../../src/cluster/protocol-number.ts";
import { type Config, loadConfig } from "../../../src/config/load.ts";
import { type Code, type Diagnostic, diagnostic, isUrgent } from "../../../src/diagnostics/diagnostic.ts";
import { storeOwn } from "../../../src/doors/certificates/requests.ts";
import { Certificates } from "../../../src/doors/certificates/rows.ts";
import { Doors } from "../../../src/doors/doors.ts";
import { HostRows } from "../../../src/doors/host-rows.ts";
import { domainWarnings, viewDomains } from "../../../src/doors/status/states.ts";
import { parseDomains, parseStoredDomains } from "../../../src/net/domain.ts";
import { FEATURES_OF_PREVIOUS_RELEASE } from "../../../src/previous-release/hosts.ts";
import { DOOR, DOOR_LABELS, DOOR_NETWORK } from "../../../src/records/doors.ts";
import { TestAuthority } from "../../support/certificates.ts";
import { expectRemedy, pasted, type Shown, sentences } from "../../support/diagnostics.ts";
import { startController } from "../../support/fakes/controller.ts";
import { MemoryNat } from "../../support/fakes/memory-nat.ts";
import { MemoryStore } from "../../support/fakes/memory-store.ts";
import { ControlledCluster, type ControlledHost } from "../../support/sim/cluster-controllers.ts";

const PASSWORD = { ann: `$2b$04$${"a".repeat(53)}` };

let folder: string;
let cluster: ControlledCluster;
let manager: ControlledHost;
let worker: ControlledHost;
let opened: Doors[];
let nameServers: string[];

const done = <T>(work: Promise<T>): Promise<T> => cluster.finish(work).finally(() => cluster.settle());
const ofService = (name: string) => async () => (await manager.controller.services.inspect(name)).warnings;
const site = ({ controller }: ControlledHost, name: string, network: string, domain: string, more: object = {}): Promise<unknown> =>
  done(controller.services.create({ name, networks: [{ network }], domains: parseDomains(domain), ...more }));

async function doorsOf({ controller, host }: ControlledHost, door: Partial<Config["door"]> = {}, own?: HostRows): Promise<Doors> {
  const config = loadConfig(undefined, { stateDir: folder });
  const doors = new Doors({
    ...{ controller, cluster: host.cluster!, config: { ...config, door: { ...config.door, ...door } }, programs: { async kill() {} } },
    ...{ own: own ?? (await HostRows.open(new MemoryStore())), nameServers: () => nameServers, whyUnavailable: null },
    native: {
      connectTcp: () => Promise.reject(new Error("no namespaces")),
      preferNewerListener: async () => {},
    },
    log: createLogger({ level: "silent", format: "json", to: { write() {} } }),
    packageService: join(folder, "caddy.service"),
    packagedCaddy: join(folder, "weft-caddy"),
  });
  opened.push(doors);
  return doors;
}

beforeEach(async () => {
  [folder, opened, nameServers] = [mkdtempSync(join(tmpdir(), "weft-t")), [], []];
  vi.stubEnv("PATH", folder);
  cluster = await ControlledCluster.of(1);
  [manager, worker] = [cluster.hosts[0]!, await cluster.joinWorker()];
  await done(manager.controller.networks.create({ name: "apps", driver: "overlay", options: { encrypted: "false" } }));
  await done(manager.controller.networks.create({ name: "own" }));
});
afterEach(async () => {
  for (const { reconciler } of opened) await reconciler.end();
  vi.unstubAllEnvs();
  rmSync(folder, { recursive: true });
});

describe("a service with domains", () => {
  /** The driver options that a user of this syntax ends up with. */
  const optionsOf = ({ steps }: Shown, syntax: string): Record<string, string> => {
    const { text } = steps[0]!;
    if (syntax === "compose" || syntax === "cni") return Object.values(pasted(text))[0] as Record<string, string>;
    const [key = "", value = ""] = text.split(" ")[1]!.split("=");
    return { [key]: value };
  };
  const moveTo = async (request: { readonly driver?: string; readonly options: Record<string, string> }, from: string): Promise<void> => {
    await done(manager.controller.networks.create({ name: "next", ...request }));
    await done(manager.controller.services.update("web", { networkAdd: [{ network: "next" }], networkRemove: [from] }));
  };
  const SYNTAXES = ["weft", "docker", "compose", "cni"] as const;

  it.each(SYNTAXES)("is encrypted between hosts with the option in the syntax of %s", async (syntax) => {
    await site(manager, "web", "apps", "shop.example.com");
    const apply = (shown: Shown) => moveTo({ driver: "overlay", options: optionsOf(shown, syntax) }, "apps");
    await expectRemedy("domain-unencrypted", ofService("web"), apply, { syntax });
  });

  it.each(SYNTAXES.flatMap((syntax) => [[syntax, "none", "door:80"] as const, [syntax, "db,api:81", "db,api:81,door:80"] as const]))(
    "is open to the door with the option in the syntax of %s, in place of %s",
    async (syntax, before, after) => {
      await done(manager.controller.networks.create({ name: "closed", options: { "weft.ingress": before } }));
      await site(manager, "web", "closed", "shop.example.com");
      const apply = (shown: Shown) => moveTo({ options: optionsOf(shown, syntax) }, "closed");
      const shown = await expectRemedy("door-blocked-by-network", ofService("web"), apply, { syntax });
      expect(optionsOf(shown, syntax)).toEqual({ "weft.ingress": after });
    },
  );

  it("is open to the door if its member allows that", async () => {
    const { doors, sandboxes } = manager.controller;
    await site(manager, "web", "own", "shop.example.com");
    await done(doors.openService(false));
    const networks = [{ network: "doors" }, { network: "own" }];
    await done(sandboxes.create({ name: "door-1", labels: DOOR_LABELS, service: DOOR, networks }));
    await done(sandboxes.create({ name: "web-1", service: "web", ingress: ["db"] }));
    await expectRemedy("door-blocked-by-member", ofService("web"), () => done(sandboxes.update("web-1", { ingress: ["db", "door:80"] })));
  });

  it("admits visitors when its login service is back", async () => {
    const { services } = manager.controller;
    const create = () => done(services.create({ name: "login", networks: [{ network: "own" }] }));
    await create();
    await site(manager, "web", "own", "shop.example.com", { auth: "http://login" });
    await done(services.remove("login"));
    await expectRemedy("domain-auth-missing", ofService("web"), create);
  });

  it("protects its path with a password of its own", async () => {
    await site(manager, "web", "own", "shop.example.com", { passwords: PASSWORD });
    await site(manager, "api", "own", "shop.example.com/api");
    const protect = () => done(manager.controller.services.update("api", { passwordAdd: PASSWORD }));
    await expectRemedy("domain-path-closed", ofService("api"), protect);
  });

  it("has a restriction in its path, as an earlier version has stored it", async () => {
    const domains = parseStoredDomains("shop.example.com/admin;from=lan");
    await site(manager, "web", "own", "shop.example.com", { domains });
    const replace = ({ remedy }: Shown) =>
      done(manager.controller.services.update("web", { domainRemove: domains, domainAdd: parseDomains(remedy.split(" ").at(-1)!) }));
    await expectRemedy("domain-path-unprotected", ofService("web"), replace);
    expect((await manager.controller.services.inspect("web")).service.domains).toMatchObject([{ path: "/admin", from: ["lan"] }]);
  });
});

describe("the front door", () => {
  it.each(["from=lan", "public"])("notes an open name beside a restricted one, until it has %s", async (option) => {
    await site(manager, "web", "own", "a.example.com b.example.com,from=lan c.example.com,port=81 d.internal");
    const change = () => done(manager.controller.services.update("web", { domainAdd: parseDomains(`a.example.com,${option}`) }));
    const { text } = await expectRemedy("domain-beside-restricted", ofService("web"), change);
    expect(text).toContain("everyone can visit a.example.com, which leads to the same port of service web as the restricted b.example.com");
  });

  it("of version 0.7.0 is reported while the cluster has a restricted domain", async () => {
    await site(manager, "web", "apps", "shop.example.com");
    const doors = await doorsOf(worker);
    const nodes = worker.host.cluster!.nodes();
    const spy = vi.spyOn(worker.host.cluster!, "nodes");
    const withManager = ([...features]: readonly string[]): unknown =>
      spy.mockReturnValue(nodes.map((one) => (one.isSelf ? one : { ...one, node: { ...one.node, features, caddy: "2.11.4" } })));
    const read = () => doors.warnings().filter(({ code }) => code === "door-outdated");
    withManager(FEATURES_OF_PREVIOUS_RELEASE);
    expect(read()).toEqual([]);
    await site(manager, "admin", "apps", "admin.example.com,from=lan");
    await expectRemedy("door-outdated", read, () => withManager(PROTOCOL_WORDS));
  });

  it("finds a Caddy that is installed later", async () => {
    await site(manager, "web", "own", "shop.example.com");
    const doors = await doorsOf(manager, { caddy: join(folder, "caddy") });
    await doors.reconciler.lookForCaddy();
    expect(doors.warnings()).toHaveLength(1);
    await expectRemedy(
      "caddy-missing",
      () => doors.warnings(),
      async () => {
        writeFileSync(join(folder, "caddy"), "#!/bin/sh\necho v2.11.4\n", { mode: 0o755 });
        await doors.reconciler.lookForCaddy();
      },
    );
  });

  it.each([
    ["switch", "weft-caddy"],
    ["keep it", "caddy"],
  ])("keeps the Caddy in PATH until the user sets door.caddy to %s", async (aim, program) => {
    await site(manager, "web", "own", "shop.example.com");
    for (const name of ["caddy", "weft-caddy"]) writeFileSync(join(folder, name), "#!/bin/sh\necho v2.11.9\n", { mode: 0o755 });
    const own = await HostRows.open(new MemoryStore());
    await own.change([{ key: "caddy-from-path", before: null, after: true }]);
    let doors = await doorsOf(manager, {}, own);
    await doors.reconciler.lookForCaddy();
    const restart = async ({ remedy }: Shown): Promise<void> => {
      doors = await doorsOf(manager, { caddy: new RegExp(`(\\S+) to ${aim}`).exec(remedy)![1]! }, own);
      await doors.reconciler.lookForCaddy();
    };
    await expectRemedy("caddy-from-path", () => doors.warnings(), restart);
    expect(doors.reconciler.caddy?.path).toBe(join(folder, program));
  });

  it("is set up when its name is free", async () => {
    // Its rounds run in real time, unlike the stores of the simulated hosts.
    const { controller } = await startController({ options: { nat: new MemoryNat() } });
    const { networks, services, doors: own } = controller;
    for (const name of ["doors", "own"]) await networks.create({ name });
    await services.create({ name: "web", networks: [{ network: "own" }], domains: parseDomains("shop.example.com") });
    const doors = await doorsOf({ ...worker, controller }, { caddy: join(folder, "none") });
    await doors.reconciler.follow();
    const free = async (): Promise<void> => {
      await networks.remove("doors");
      await doors.reconciler.follow();
    };
    const { text } = await expectRemedy("door-failed", () => doors.warnings(), free);
    expect([text, own.service(false)?.name]).toEqual([expect.stringContaining("domains need a network named doors"), DOOR]);
  });

  it("blames Caddy's package only while it runs and the door lacks a port", async () => {
    await site(manager, "web", "apps", "shop.example.com");
    const doors = await doorsOf(worker);
    mkdirSync(join(folder, "caddy.service"));
    expect(doors.warnings().map(({ code }) => code)).not.toContain("caddy-package-running" satisfies Code);
    worker.nat.programs.add("tcp 80");
    await done(manager.controller.doors.openService(true));
    const stop = (): void => rmSync(join(folder, "caddy.service"), { recursive: true });
    const { steps } = await expectRemedy("caddy-package-running", () => doors.warnings(), stop);
    expect(steps[0]!.text).toBe("systemctl disable --now caddy");
  });

  /** The host has IPv6 and the door's network doesn't, so visitors by IPv6 are relayed. */
  async function relayVisitors(): Promise<void> {
    manager.namespaces.addLink(null, "eth1");
    await manager.namespaces.configure(null, { name: "eth1", addresses: ["2001:db8::1/64"] });
    await done(manager.controller.networks.create({ name: DOOR_NETWORK, labels: DOOR_LABELS }));
    await done(manager.controller.auditHost());
    await done(manager.controller.doors.openService(false));
  }

  it("closes private names and from= while it relays visitors, until it only has IPv4", async () => {
    await site(manager, "web", "own", "shop.example.com shop.internal shop.localhost lan.example.com,from=lan");
    await relayVisitors();
    const { doors: own } = manager.controller;
    const reasons = () => own.servicesWithDomains().flatMap((one) => one.domains!.flatMap((domain) => own.whyClosed(one, domain) ?? []));
    expect(reasons()).toEqual(Array(3).fill(expect.stringContaining("set door.addresses to 0.0.0.0")));
    await done(own.openService(false, { addresses: ["0.0.0.0"], httpPort: 80, httpsPort: 443 }));
    expect(reasons()).toEqual([]);
  });

  it("trusts a proxy on the host once it only listens on loopback", async () => {
    await site(manager, "web", "own", "shop.example.com");
    const { doors: own } = manager.controller;
    await relayVisitors();
    const doors = await doorsOf(manager, { trust: ["127.0.0.1"] });
    const move = () => done(own.openService(false, { addresses: ["127.0.0.1"], httpPort: 80, httpsPort: 443 }));
    await expectRemedy("door-trust-ignored", () => doors.warnings(), move);
  });

  it("names the private sites whose CA a worker's own door changes, until it has the keys", async () => {
    await done(worker.controller.networks.create({ name: "home", ipam: [{ subnet: "10.70.0.0/24" }] }));
    await site(worker, "wiki", "home", "wiki.example.com");
    await site(manager, "web", "apps", "shop.internal");
    await done(worker.controller.sandboxes.create({ name: "web-1", service: "web" }));
    await done(worker.controller.doors.openService(false));
    const doors = await doorsOf(worker);
    const allow = () => done(manager.host.cluster!.updateNode(worker.host.nodeId, { labelsAdd: { "weft.door": "on" } }));
    const { steps } = await expectRemedy("door-lacks-keys", () => doors.warnings(), allow);
    expect(steps[0]!.text).toBe(`weft node update --door on ${worker.host.name}`);
  });

  it("serves a host's own service under another domain than the cluster's", async () => {
    await done(worker.controller.networks.create({ name: "home", ipam: [{ subnet: "10.70.0.0/24" }] }));
    await site(worker, "wiki", "home", "shop.example.com");
    await site(manager, "web", "apps", "shop.example.com");
    const doors = await doorsOf(worker);
    const renamed = { domainRemove: parseDomains("shop.example.com"), domainAdd: parseDomains("wiki.example.com") };
    await expectRemedy(
      "domain-conflict",
      () => doors.warnings(),
      () => done(worker.controller.services.update("wiki", renamed)),
    );
  });
});

describe("a wildcard", () => {
  const warningsOf = (certificates: Certificates, nowMs: number) => {
    const services = manager.controller.doors.servicesWithDomains();
    const well = {
      whyClosed: () => null,
      whyUnanswered: () => null,
      whyNoLogin: () => null,
      whyUnchecked: () => null,
      whyNoDoor: null,
      whyNoIssuer: null,
    };
    return domainWarnings(viewDomains({ services, certificates, nowMs, ...well }));
  };

  it("opens with the user's certificate", async () => {
    vi.unstubAllEnvs();
    await site(manager, "web", "own", "*.example.com");
    const rows = await HostRows.open(new MemoryStore());
    const { cert, key } = new TestAuthority(folder, "ca").sign("wild", "DNS:*.example.com");
    const pair = { certificate: readFileSync(cert, "utf8"), key: readFileSync(key, "utf8") };
    const store = () => new Certificates(rows).commit(storeOwn(new Certificates(rows), pair, new Date().toISOString()).changes);
    // The certificate only lasts for days, and Weft warns two weeks before its end.
    await expectRemedy("domain-certificate", () => warningsOf(new Certificates(rows), Date.now() - 30 * 86_400_000), store);
  });

  it("says that nothing answers where it leads, until something does", async () => {
    await site(manager, "web", "own", "nas.example.com,to=host:8001");
    let why: string | null = "nothing listens at port 8001";
    const certificates = new Certificates(await HostRows.open(new MemoryStore()));
    const services = manager.controller.doors.servicesWithDomains();
    const well = { whyUnanswered: () => null, whyNoLogin: () => null, whyUnchecked: () => null, whyNoDoor: null, whyNoIssuer: null };
    const read = () => domainWarnings(viewDomains({ services, certificates, nowMs: 0, ...well, whyClosed: () => why }));
    await expectRemedy("domain-target-down", read, () => {
      why = null;
    });
  });

  it("shares one warning with many others", async () => {
    await site(manager, "web", "own", [..."abcdef"].map((letter) => `*.${letter}.example.com`).join(","));
    const warnings = warningsOf(new Certificates(await HostRows.open(new MemoryStore())), 0);
    expect(sentences(warnings)).toEqual([
      expect.stringMatching(/^domains \*\.a\.example\.com, .* need attention: `weft domain ls` says why$/),
    ]);
  });
});

describe("a firewall that closes the front door's ports on the worker", () => {
  const error = diagnostic("firewall-blocks-port")`ufw blocks port 443`;

  /** Returns a function that reads the worker's diagnostics, while every name has this address. */
  async function withRecord(address: string, door: Partial<Config["door"]> = {}): Promise<() => Promise<readonly Diagnostic[]>> {
    const server = createSocket("udp4").bind(0, "127.0.0.1");
    onTestFinished(() => void server.close());
    server.on("message", (query, { port }) => {
      const question = query.subarray(12, query.indexOf(0, 12) + 5);
      const records = question.at(-3) === 1 ? [[0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4, ...address.split(".").map(Number)]] : [];
      const header = [query[0]!, query[1]!, 0x81, 0x80, 0, 1, 0, records.length, 0, 0, 0, 0];
      server.send(Buffer.from([...header, ...question, ...records.flat()]), port, "127.0.0.1");
    });
    await once(server, "listening");
    nameServers = [`127.0.0.1:${server.address().port}`];
    await site(manager, "web", "apps", "shop.example.com");
    await done(manager.controller.doors.openService(true));
    const interfaceNames = worker.nat.plan.networks.map(({ interfaceName }) => interfaceName);
    worker.nat.blocked = [{ interfaceNames, port: { protocol: "tcp", hostPort: 443 }, warning: error }];
    const doors = await doorsOf(worker, door);
    worker.controller.doors.attach(doors);
    return () => doors.withoutFalseAlarms(worker.nat.blocked.map(({ warning }) => warning));
  }

  it("is only a note if the domains lead to the manager", async () => {
    const read = await withRecord(manager.host.address);
    expect(await read()).not.toContain(error);
    await expectRemedy("door-ports-unused", read, () => (worker.nat.blocked = []));
  });

  it("closes no site and stops no certificate behind a proxy on that host", async () => {
    const read = await withRecord("192.0.2.2", { httpPort: 8081, httpsPort: 8443, trust: ["127.0.0.1/32"] });
    expect(await read()).toEqual([]);
    expect(worker.controller.doors.firewall()).toBeNull();
  });

  it("is only a note for HTTP/3, which says that sites work, unless the TCP port is closed too", async () => {
    await withRecord("192.0.2.2");
    const { controller, nat } = worker;
    const [tcp] = nat.blocked;
    const warning = diagnostic("firewall-blocks-port")`ufw blocks 443/udp`;
    const udp = { ...tcp!, port: { protocol: "udp", hostPort: 443 }, warning } as const;
    const block = (...blocked: typeof nat.blocked): void => {
      nat.blocked = blocked;
      nat.warnings = blocked.map((one) => one.warning);
    };
    const read = (): Diagnostic[] => {
      const all = new Set([...controller.warnings(), ...inspectAll(controller, null), ...controller.notes()]);
      return [...all].filter(({ code }) => code === "firewall-blocks-port" || code === "door-http3-closed");
    };
    block(tcp!, udp);
    expect(read()).toEqual([error]);
    // Another network's sandbox has that port.
    block({ ...udp, interfaceNames: ["br-vpn"] });
    expect(read()).toEqual([warning]);
    block(udp);
    expect(sentences(read())).toEqual(["sites work, but without HTTP/3, because ufw blocks 443/udp"]);
    expect(read().map((one) => [one.severity, isUrgent(one)])).toEqual([["note", false]]);
    await expectRemedy("door-http3-closed", read, () => block());
  });

  it("is no error behind a proxy in a container of that host, but behind one elsewhere", async () => {
    await done(worker.controller.networks.create({ name: "front", ipam: [{ subnet: "172.30.0.0/24" }] }));
    const moved = { httpPort: 8880, httpsPort: 8843 };
    expect(await (await withRecord("192.0.2.2", { ...moved, trust: ["172.30.0.2/32"] }))()).toEqual([]);
    const doors = await doorsOf(worker, { ...moved, trust: ["172.31.0.2/32"] });
    expect(await doors.withoutFalseAlarms([error])).toEqual([error]);
  });

  it.each([
    ["the worker", "192.0.2.2"],
    ["a proxy", "203.0.113.9"],
  ])("is an error if they lead to %s", async (_, address) => {
    expect(await (await withRecord(address))()).toEqual([error]);
    expect(worker.controller.doors.firewall()).toContain("ufw blocks port 443");
  });
});
