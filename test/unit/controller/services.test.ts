// Services in the controller: what is refused and why, and which members serve.

import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import type { BackendEntry } from "../../../src/datapath/datapath-api.ts";
import { parsePortSpec } from "../../../src/net/port-spec.ts";
import type { HealthProbe } from "../../../src/netns/health-probe.ts";
import { sentences } from "../../support/diagnostics.ts";
import { type Bench, startController } from "../../support/fakes/controller.ts";
import { MemoryNat } from "../../support/fakes/memory-nat.ts";
import { FIRST_PID, MemoryPrograms } from "../../support/fakes/memory-programs.ts";

let bench: Bench;
/** Whether health checks fail. */
let isDown = false;
let checks = 0;

const healthProbe: HealthProbe = async () => {
  checks++;
  if (isDown) throw new Error("connect ECONNREFUSED");
};

beforeEach(async () => {
  vi.useFakeTimers();
  isDown = false;
  checks = 0;
  bench = await startController({ options: { nat: new MemoryNat(), healthProbe } });
  const { controller } = bench;
  await controller.ensurePredefined();
  await controller.networks.create({ name: "shop", ipam: [{ subnet: "10.1.0.0/24" }] });
  await controller.networks.create({ name: "back", ipam: [{ subnet: "10.2.0.0/24" }] });
});

afterEach(() => {
  bench.controller.endChecks();
  vi.useRealTimers();
});

const shop = { networks: [{ network: "shop" }] };

/** The weight of each member in the engine, by address. */
function weights(): Record<string, number> {
  return Object.fromEntries(bench.datapath.all("backends").map(({ address, weight }) => [address, weight]));
}

describe("a request", () => {
  const publish = [parsePortSpec("8000:80")];
  it.each([
    ["a name with a dot", { name: "a.b" }, /invalid service name "a.b": name must be valid as a DNS name component/],
    ["a name that is too long", { name: "a".repeat(64) }, /name must be 63 characters or fewer/],
    ["a taken name", { name: "there" }, /name conflicts with an existing object: service there already exists/],
    ["an unknown network", { networks: [{ network: "shp" }] }, /network shp not found; did you mean shop\?/],
    ["the host's network", { networks: [{ network: "host" }] }, /network host can't have a service/],
    ["a network twice", { networks: [...shop.networks, ...shop.networks] }, /network "shop" is specified multiple times/],
    ["a VIP that is in use", { networks: [{ network: "shop", ipv4: "10.1.0.2" }] }, /10\.1\.0\.2 on network shop is taken by sandbox box/],
    ["an unknown mode", { mode: "ipvs" }, /invalid endpoint mode "ipvs": use vip or dnsrr/],
    ["ports without a VIP", { mode: "dnsrr", publish }, /port published with ingress mode can't be used with dnsrr mode/],
    ["a port of a sandbox", { publish }, /Bind for 0\.0\.0\.0:8000 failed: port is already allocated by sandbox box/],
    ["a port of a service", { publish: [parsePortSpec("9000:80")] }, /port is already allocated by service there/],
    ["a health check without port", { health: { protocol: "tcp", port: 0 } as const }, /invalid port 0 of the health check/],
    ["an interval of zero", { health: { protocol: "tcp", port: 80, intervalMs: 1 } as const }, /invalid interval of health checks: 1 ms/],
  ])("with %s is refused and changes nothing", async (_what, wish, message) => {
    const { controller, datapath } = bench;
    await controller.sandboxes.create({ name: "box", ...shop, publish });
    await controller.services.create({ name: "there", ...shop, publish: [parsePortSpec("9000:80")] });
    const before = JSON.stringify([await controller.services.list(), controller.networks.inspect("shop").subnets, [...datapath.declared]]);
    await expect(controller.services.create({ name: "web", ...shop, ...wish })).rejects.toThrow(message);
    expect(JSON.stringify([await controller.services.list(), controller.networks.inspect("shop").subnets, [...datapath.declared]])).toBe(
      before,
    );
  });

  it("for a name that another service has on a network is refused, whatever its case", async () => {
    const { controller } = bench;
    await controller.services.create({ name: "web", ...shop, aliases: ["store"] });
    await controller.services.create({ name: "far", networks: [{ network: "back" }], aliases: ["Store", "free"] });
    const before = JSON.stringify(await controller.services.list());
    const isWeb =
      /name Web is taken on network shop: service web has the name web, and DNS .*: choose another name, or remove that service/;
    await expect(controller.services.create({ name: "Web", ...shop })).rejects.toThrow(isWeb);
    await expect(controller.services.create({ name: "x11", ...shop, aliases: ["Web"] })).rejects.toThrow(isWeb);
    await expect(controller.services.create({ name: "store", ...shop })).rejects.toThrow(
      "name store is taken on network shop: service web has the alias store: choose another name, or run `weft service update --alias-rm store web`",
    );
    await expect(controller.services.update("far", { networkAdd: [{ network: "shop" }] })).rejects.toThrow(
      /name Store is taken on network shop/,
    );
    await expect(controller.services.update("web", { networkAdd: [{ network: "back" }] })).rejects.toThrow(
      /service far has the alias Store/,
    );
    expect(JSON.stringify(await controller.services.list())).toBe(before);

    await controller.services.update("far", { networkAdd: [{ network: "shop" }], aliasRemove: ["Store"] });
    await expect(controller.services.update("far", { aliasAdd: ["WEB"] })).rejects.toThrow(/name WEB is taken on network shop/);
    const both = await Promise.allSettled(["Cart", "cart"].map((name) => controller.services.create({ name, ...shop })));
    expect(both.map(({ status }) => status).sort()).toEqual(["fulfilled", "rejected"]);
  });

  it("to remove a network with a service names the service", async () => {
    const { controller } = bench;
    await controller.services.create({ name: "web", ...shop });
    await expect(controller.networks.remove("shop")).rejects.toThrow(
      /service web is on it: remove that service, or take it off the network with/,
    );
    expect((await controller.networks.prune(() => true)).map(({ name }) => name)).toEqual(["back"]);
  });

  it("for a sandbox that names a service says which commands are meant", async () => {
    const { controller } = bench;
    await controller.services.create({ name: "web", ...shop });
    await controller.sandboxes.create({ name: "web1", service: "web" });
    const message =
      /sandbox web not found: web is a service: `weft service ps web` lists its sandboxes, .* `weft service rm web` removes it/;
    await expect(controller.sandboxes.remove("web", false)).rejects.toThrow(message);
    await expect(controller.sandboxes.stop("web", {})).rejects.toThrow(message);
    expect(() => controller.sandboxes.inspect("web")).toThrow(message);
  });

  it("to remove an alias that the service doesn't have names those that it has", async () => {
    const { controller } = bench;
    await controller.services.create({ name: "web", ...shop, aliases: ["store"] });
    await expect(controller.services.update("web", { aliasRemove: ["shop"] })).rejects.toThrow(
      "service web has no alias shop: it has store",
    );
    await controller.services.update("web", { aliasRemove: ["store"] });
    await expect(controller.services.update("web", { aliasRemove: ["store"] })).rejects.toThrow(
      "service web has no alias store: it has none",
    );
  });

  it("for a member needs a network of the service", async () => {
    const { controller } = bench;
    await controller.services.create({ name: "web", ...shop });
    const wrong = controller.sandboxes.create({ name: "a", service: "web", networks: [{ network: "back" }] });
    await expect(wrong).rejects.toThrow("sandbox a can't serve in service web: it isn't on a network of the service; connect it to shop");
    await expect(controller.sandboxes.create({ name: "a", service: "wep" })).rejects.toThrow("service wep not found; did you mean web?");
    await expect(controller.sandboxes.create({ name: "a", serviceWeight: 3 })).rejects.toThrow("specify the service");
    await controller.sandboxes.create({ name: "a", service: "web" });
    expect(controller.sandboxes.inspect("a").endpoints.map(({ network }) => network.name)).toEqual(["shop"]);
    await expect(controller.sandboxes.update("a", { availability: "off" })).rejects.toThrow(
      'invalid availability "off": use active or drain',
    );
    await expect(controller.sandboxes.update("a", { serviceWeight: 70_000 })).rejects.toThrow("invalid weight 70000");
  });
});

describe("members", () => {
  it("are balanced by weight, and get nothing while they drain or after they have left", async () => {
    const { controller } = bench;
    await controller.services.create({ name: "web", ...shop });
    for (const name of ["a", "b"]) await controller.sandboxes.create({ name, service: "web", serviceWeight: name === "a" ? 3 : 1 });
    const [a, b] = ["a", "b"].map((name) => controller.sandboxes.inspect(name).endpoints[0]!.endpoint.ipv4!.split("/")[0]!);
    expect(weights()).toEqual({ [a!]: 3, [b!]: 1 });
    await controller.sandboxes.update("a", { availability: "drain" });
    expect(weights()).toEqual({ [a!]: 0, [b!]: 1 });
    await controller.sandboxes.update("a", { availability: "active", serviceWeight: 2 });
    expect(weights()).toEqual({ [a!]: 2, [b!]: 1 });
    await controller.sandboxes.update("b", { service: "" });
    expect(weights()).toEqual({ [a!]: 2 });
    await controller.sandboxes.disconnect("a", "shop", false);
    expect(weights()).toEqual({});
    const [member] = (await controller.services.inspect("web")).members;
    expect(member).toMatchObject({ state: "unhealthy", failure: "it isn't on any network of the service", addresses: [] });
  });

  it("are shown with the engine's figures, which are read once for all of them", async () => {
    const { controller, datapath } = bench;
    await controller.services.create({ name: "web", ...shop });
    for (let number = 1; number <= 10; number++) await controller.sandboxes.create({ name: `s${number}`, service: "web", ...shop });
    let reads = 0;
    datapath.backends = datapath.all("backends").map(({ domain, address }, open) => ({
      ...({
        domain,
        open,
        takesNew: true,
        flows: 1n,
        toPackets: 0n,
        toBytes: 0n,
        fromPackets: 0n,
        fromBytes: 0n,
      } as unknown as BackendEntry),
      get address() {
        reads++;
        return address;
      },
    }));
    const { members } = await controller.services.inspect("web");
    expect(members.map(({ traffic }) => traffic.open).sort()).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
    expect(reads).toBe(10);
  });

  it("are counted without their figures", async () => {
    const { controller, datapath } = bench;
    await controller.services.create({ name: "web", publish: [parsePortSpec("8000:80")], health: { protocol: "tcp", port: 80 }, ...shop });
    await controller.services.create({ name: "idle", ...shop });
    for (const name of ["a", "b"]) await controller.sandboxes.create({ name, service: "web", ...shop });
    await controller.sandboxes.update("b", { availability: "drain" });
    const views = await controller.services.list();
    datapath.dumpBackends = () => Promise.reject(new Error("the engine was asked"));
    const summaries = controller.services.summarize();
    expect(summaries).toEqual(
      views.map(({ service, networks, portPlaces, members }) => ({
        service,
        networks,
        portPlaces,
        states: members.map(({ state }) => state),
        asleepSince: members.map(({ asleepSince }) => asleepSince),
      })),
    );
    expect(summaries.map(({ states }) => states)).toEqual([[], ["serving", "draining"]]);
  });

  it("that can't answer clients of published ports are named", async () => {
    const { controller, datapath, namespaces } = bench;
    await controller.networks.create({ name: "closed", internal: true, ipam: [{ subnet: "10.3.0.0/24" }] });
    const publish = [parsePortSpec("8000:80")];
    await controller.services.create({ name: "web", networks: [{ network: "closed" }], publish });
    const warnings = async (): Promise<readonly string[]> => sentences((await controller.services.inspect("web")).warnings);
    expect(await warnings()).toEqual([expect.stringMatching(/published ports of service web are unreachable/)]);
    await controller.services.update("web", { networkAdd: [{ network: "shop" }], networkRemove: ["closed"] });
    expect(await warnings()).toEqual([]);
    // The default routes of these are by `back`, whose name sorts first. Weft only adds a return route in a namespace of its own.
    const member = { service: "web", networks: [{ network: "shop" }, { network: "back" }] };
    await namespaces.create("/run/netns/given");
    const { sandbox } = await controller.sandboxes.create({ ...member, name: "a", namespacePath: "/run/netns/given" });
    expect(sentences(controller.sandboxes.warnings(sandbox))).toEqual(expect.arrayContaining([...(await warnings())]));
    expect(await warnings()).toEqual([
      expect.stringMatching(/don't reach sandbox a, .* network shop: connect it there with the highest --gw-priority/),
    ]);
    expect(datapath.all("vips")).toHaveLength(2);
    expect(datapath.all("backends")).toHaveLength(1);
    const own = (await controller.sandboxes.create({ ...member, name: "b" })).sandbox;
    await controller.services.followReturnPaths();
    expect([...namespaces.returnRoutes]).toMatchObject([[own.namespacePath, [{ interfaceName: "eth0" }]]]);
    expect([datapath.all("backends").length, (await warnings()).length]).toEqual([3, 1]);
  });

  it("that can't answer clients of one family are named with it", async () => {
    const { controller, namespaces } = bench;
    await namespaces.create("/run/netns/given");
    await controller.networks.create({ name: "wide", enableIpv6: true, ipam: [{ subnet: "10.3.0.0/24" }, { subnet: "fd00:3::/64" }] });
    const networks = [{ network: "wide" }, { network: "back" }];
    const warnings = async (): Promise<readonly string[]> => sentences((await controller.services.inspect("web")).warnings);
    await controller.services.create({ name: "web", networks: [{ network: "wide" }], publish: [parsePortSpec("8000:80")] });
    const { sandbox } = await controller.sandboxes.create({ name: "a", service: "web", networks, namespacePath: "/run/netns/given" });
    const byIpv4 =
      /don't reach sandbox a over IPv4, because its IPv4 default route isn't through network wide: connect it there with the highest --gw-priority/;
    expect(await warnings()).toEqual([expect.stringMatching(byIpv4)]);
    expect(sentences(controller.sandboxes.warnings(sandbox))).toContainEqual(expect.stringMatching(byIpv4));

    // With both networks, the service's ports come in by the one of the default route.
    await controller.services.update("web", { networkAdd: [{ network: "back" }] });
    expect(await warnings()).toEqual([]);
    expect(sentences((await controller.services.update("web", { networkRemove: ["back"] })).warnings)).toEqual([
      expect.stringMatching(byIpv4),
    ]);
  });

  it("without a program that Weft knows of serve, with a warning if nothing checks them", async () => {
    const { controller, namespaces } = bench;
    await controller.services.create({ name: "web", ...shop });
    const { sandbox } = await controller.sandboxes.create({ name: "idle", service: "web" });
    expect(Object.values(weights())).toEqual([1]);
    expect(sentences(controller.sandboxes.warnings(sandbox))).toEqual([
      expect.stringMatching(/sends connections to sandbox idle .* --health tcp:PORT web/),
    ]);
    await namespaces.create("/run/netns/given");
    const given = await controller.sandboxes.create({ name: "given", service: "web", namespacePath: "/run/netns/given" });
    expect(sentences(controller.sandboxes.warnings(given.sandbox))).toEqual([]);
    await controller.services.update("web", { health: { protocol: "tcp", port: 80 } });
    expect(sentences(controller.sandboxes.warnings(sandbox))).toEqual([]);
  });

  it("serve when their first check succeeds, and not after three failures", async () => {
    const { controller } = bench;
    const health = { protocol: "tcp", port: 80, intervalMs: 1000 } as const;
    await controller.services.create({ name: "web", ...shop, health });
    isDown = true;
    await controller.sandboxes.create({ name: "a", service: "web" });
    const state = async (): Promise<string> => (await controller.services.inspect("web")).members[0]!.state;
    expect(await state()).toBe("starting");
    isDown = false;
    await vi.advanceTimersByTimeAsync(250);
    expect(await state()).toBe("serving");
    expect(Object.values(weights())).toEqual([1]);

    isDown = true;
    await vi.advanceTimersByTimeAsync(2000);
    expect(await state()).toBe("serving");
    await vi.advanceTimersByTimeAsync(1000);
    expect(await state()).toBe("unhealthy");
    expect((await controller.services.inspect("web")).members[0]!.failure).toBe("connect ECONNREFUSED");
    expect(Object.values(weights())).toEqual([0]);

    isDown = false;
    await vi.advanceTimersByTimeAsync(1000);
    expect(await state()).toBe("unhealthy");
    await vi.advanceTimersByTimeAsync(1000);
    expect(await state()).toBe("serving");

    await controller.sandboxes.remove("a", true);
    const before = checks;
    await vi.advanceTimersByTimeAsync(10_000);
    expect(checks).toBe(before);
  });

  it("go on being checked as before when something else of their service changes", async () => {
    const { controller } = bench;
    await controller.services.create({ name: "web", ...shop, health: { protocol: "tcp", port: 80, intervalMs: 1000 } });
    await controller.sandboxes.create({ name: "a", service: "web" });
    await vi.advanceTimersByTimeAsync(0);
    isDown = true;
    await vi.advanceTimersByTimeAsync(1000);
    const before = checks;
    await controller.services.update("web", { labelAdd: { team: "a" } });
    await vi.advanceTimersByTimeAsync(0);
    expect(checks).toBe(before);
    await vi.advanceTimersByTimeAsync(1000);
    expect(Object.values(weights())).toEqual([1]);
    await vi.advanceTimersByTimeAsync(1000);
    expect(Object.values(weights())).toEqual([0]);
  });

  it("keep the times and counts of their check that an update doesn't give", async () => {
    const { controller } = bench;
    const given = { intervalMs: 1000, timeoutMs: 200, failures: 5, successes: 4 };
    await controller.services.create({ name: "web", ...shop, health: { protocol: "http", port: 80, path: "/up", ...given } });
    const { service } = await controller.services.update("web", { health: { protocol: "http", port: 5000, failures: 6 } });
    expect(service.health).toEqual({ protocol: "http", port: 5000, path: "/", ...given, failures: 6 });
  });

  it.each([
    ["another", { protocol: "tcp", port: 80 } as const],
    ["its first", undefined],
  ])("that serve go on when their service gets %s check, until that has failed three times", async (_which, health) => {
    const { controller } = bench;
    await controller.services.create({ name: "web", ...shop, ...(health && { health }) });
    await controller.sandboxes.create({ name: "a", service: "web" });
    await vi.advanceTimersByTimeAsync(0);
    isDown = true;
    await controller.services.update("web", { health: { protocol: "tcp", port: 81, intervalMs: 1000 } });
    await vi.advanceTimersByTimeAsync(1000);
    expect(Object.values(weights())).toEqual([1]);
    await vi.advanceTimersByTimeAsync(1000);
    expect(Object.values(weights())).toEqual([0]);
  });

  it("have to pass the check of another service that they join", async () => {
    const { controller } = bench;
    await controller.services.create({ name: "web", ...shop });
    await controller.services.create({ name: "cart", ...shop, health: { protocol: "tcp", port: 80 } });
    await controller.sandboxes.create({ name: "a", service: "web" });
    isDown = true;
    await controller.sandboxes.update("a", { service: "cart" });
    expect((await controller.services.inspect("cart")).members[0]!.state).toBe("starting");
  });

  it.each([
    ["by its health check", { protocol: "tcp", port: 80 } as const],
    ["by its process", undefined],
  ])("whose program has ended come back with one of `sandbox exec`, judged %s", async (_how, health) => {
    const programs = new MemoryPrograms();
    const { store, namespaces } = bench;
    bench.controller.endChecks();
    bench = await startController({ store, namespaces, options: { nat: new MemoryNat(), healthProbe, programs } });
    const { controller } = bench;
    await controller.restore();
    const state = async (): Promise<string> => (await controller.services.inspect("web")).members[0]!.state;
    await controller.services.create({ name: "web", ...shop, ...(health && { health }) });
    const supervisor = FIRST_PID;
    const server = FIRST_PID + 1;
    const successor = FIRST_PID + 2;
    for (const pid of [supervisor, server, successor]) programs.living.add(pid);
    await controller.sandboxes.create({
      name: "a",
      service: "web",
      program: { argv: ["server"], supervisor: { pid: supervisor, start: 1 } },
    });
    expect(await state()).toBe("starting");
    await controller.sandboxes.programStarted("a", { process: { pid: server, start: 1 }, supervisor: { pid: supervisor, start: 1 } });
    await vi.advanceTimersByTimeAsync(0);
    expect(await state()).toBe("serving");
    for (const pid of [server, supervisor]) programs.end(pid);
    programs.exited = { code: 0, endedAt: "2026-01-31T12:00:00.000Z" };
    expect(await state()).toBe("ended");

    programs.executed.push({ pid: successor, start: 2 });
    isDown = true;
    await controller.sandboxes.update("a", { availability: "active" });
    if (health !== undefined) expect(await state()).toBe("starting");
    isDown = false;
    await vi.advanceTimersByTimeAsync(250);
    expect(await state()).toBe("serving");
    expect(Object.values(weights())).toEqual([1]);
    programs.end(successor);
    expect(await state()).toBe("ended");

    // Nothing that Weft knows of runs in it now, but a check can still succeed.
    await controller.sandboxes.update("a", { availability: "active" });
    await vi.advanceTimersByTimeAsync(0);
    expect(await state()).toBe(health === undefined ? "ended" : "serving");
  });

  it("that ran before the daemon's start serve until their first check fails", async () => {
    const { controller, store, namespaces } = bench;
    await controller.services.create({ name: "web", ...shop, health: { protocol: "tcp", port: 80 } });
    await controller.sandboxes.create({ name: "a", service: "web" });
    controller.endChecks();
    isDown = true;
    bench = await startController({ store, namespaces, options: { nat: new MemoryNat(), healthProbe } });
    await bench.controller.restore();
    await vi.advanceTimersByTimeAsync(0);
    expect(Object.values(weights())).toEqual([0]);
    isDown = false;
    await vi.advanceTimersByTimeAsync(10_000);
    expect(Object.values(weights())).toEqual([1]);
  });
});
