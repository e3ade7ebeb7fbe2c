// Which manager serves, on hosts with virtual time and stores in memory: one is lost, another takes over, and all agree in the end.
import { beforeEach, describe, expect, it } from "vitest";
import { generationOf, isNewerStore, nextStoreId, restoredStoreId, stampOf } from "../../../src/cluster/store-id.ts";
import { sentences } from "../../support/diagnostics.ts";
import { overlayRecord } from "../../support/fakes/cluster.ts";
import { random } from "../../support/random.ts";
import { SimHost, World } from "../../support/sim/cluster-world.ts";

describe("ids of stores", () => {
  const bytes = (count: number) => new Uint8Array(count).fill(7);

  it("grow with each generation, and are ordered within one", () => {
    const founded = "00ff";
    const second = nextStoreId([founded], bytes);
    expect([generationOf(founded), generationOf(second), generationOf(nextStoreId([second, founded], bytes))]).toEqual([0, 1, 2]);
    expect(isNewerStore(second, founded)).toBe(true);
    expect(isNewerStore(founded, second)).toBe(false);
    expect([isNewerStore("1-b", "1-a"), isNewerStore("1-a", "1-b"), isNewerStore("1-a", "1-a")]).toEqual([true, false, false]);
    expect(isNewerStore("10-a", "9-b")).toBe(true);
    // A manager that starts again has the same store.
    expect([isNewerStore("1-a/9", "1-a/3"), isNewerStore("1-a/3", "1-a/9"), isNewerStore("1-b/3", "1-a/9")]).toEqual([false, false, true]);
    // Two clusters that were founded have nothing to do with each other.
    expect([isNewerStore("00ff", "00aa"), isNewerStore("00aa", "00ff")]).toEqual([false, false]);
  });

  it("let a restored backup replace the stores that have followed its own", () => {
    const moved = nextStoreId([nextStoreId(["00ff"], bytes)], bytes);
    const restored = restoredStoreId("00ff", (count) => new Uint8Array(count));
    expect([isNewerStore(restored, moved), isNewerStore(moved, restored)]).toEqual([true, false]);
  });

  it("make later stores newer than any revision of earlier ones", () => {
    expect(stampOf("1-a", 1)).toBeGreaterThan(stampOf("00ff", 2 ** 39));
    expect(stampOf("00ff", 8)).toBeGreaterThan(stampOf("00ff", 7));
    expect(Number.isSafeInteger(stampOf("99999-a", 2 ** 50))).toBe(true);
  });
});

/** The copies have everything after this time. What is younger is lost with the manager, as `recover` warns. */
const COPIED_MS = 100;

/** What the host shows of the other hosts' endpoints. A worker without sandboxes has to ask its manager. */
const endpointsAt = ({ cluster, world }: SimHost, id: string) =>
  world.finish(
    "endpoints",
    cluster!.withEndpointsOf([id], () => cluster!.endpointsOf(id)),
  );

describe("managers", () => {
  let world: World;
  let [a, b, c, d]: SimHost[] = [];

  /** Hosts a, b and c are managers, and d is a worker. */
  beforeEach(async () => {
    world = new World(random(1));
    [a, b, c, d] = [1, 2, 3, 4].map((number) => new SimHost(world, number));
    for (const host of [a!, b!, c!, d!]) await world.finish("start", host.start());
    const worker = await world.finish("init", a!.cluster!.init({ advertiseAddress: "" }));
    const { token } = await world.finish("token", a!.cluster!.createToken({ role: "manager", ttlS: null, uses: null }));
    for (const [host, secret] of [
      [b!, token],
      [c!, token],
      [d!, worker],
    ] as const) {
      await world.finish("join", host.cluster!.join({ token: secret, managers: [a!.address], advertiseAddress: "" }));
    }
    await world.time.pass(COPIED_MS);
  });

  const leaderOf = (host: SimHost): string | undefined => host.cluster!.nodes().find(({ serves }) => serves)?.node.name;
  const leaders = (): (string | undefined)[] => [a!, b!, c!, d!].filter(({ isRunning }) => isRunning).map(leaderOf);
  const names = (host: SimHost): string[] => host.cluster!.networks()!.map(({ name }) => name);
  const recover = (host: SimHost, force = false) => world.finish("recover", host.cluster!.recover(force));

  it("create and remove what belongs to the cluster wherever they stand by, and workers don't", async () => {
    const web = overlayRecord("web");
    await world.finish("create", b!.controller!.createNetwork(web));
    expect([names(a!), names(b!)]).toEqual([["web"], ["web"]]);
    await world.time.pass(COPIED_MS); // only host b has waited for its copy
    const { row } = await world.finish("token", b!.cluster!.createToken({ role: "worker", ttlS: 60, uses: 1 }));
    expect(await a!.cluster!.tokens()).toContainEqual(row);
    await world.finish("token rm", c!.cluster!.removeToken(row.id));
    expect(await a!.cluster!.tokens()).not.toContainEqual(row);
    // Some commits of a simulated disk take seconds.
    while (!c!.controller!.state.networks.has(web.id)) await world.time.pass(COPIED_MS);
    await world.finish("remove", c!.controller!.removeNetwork(web.id));
    expect([names(a!), names(c!)]).toEqual([[], []]);
    await expect(d!.cluster!.tokens()).rejects.toMatchObject({
      code: "FORBIDDEN",
      message: expect.stringMatching(/on a manager: host1 or host2/),
    });
  });

  it("take over only if the one that serves doesn't answer, or by force", async () => {
    await expect(recover(d!)).rejects.toMatchObject({ code: "FORBIDDEN", message: expect.stringMatching(/worker/) });
    await expect(recover(a!)).rejects.toMatchObject({ message: expect.stringMatching(/already serves the cluster/) });
    await expect(recover(b!)).rejects.toMatchObject({ message: expect.stringMatching(/host1 serves the cluster and answers/) });
    expect(leaders()).toEqual(["host1", "host1", "host1", "host1"]);
    await recover(b!, true);
    await world.time.pass(20_000);
    expect(leaders()).toEqual(["host2", "host2", "host2", "host2"]);
  });

  it("agree on one after two took over at the same time, and the first one follows it when it is back", async () => {
    const web = overlayRecord("web");
    await world.finish("create", a!.controller!.createNetwork(web));
    const { ipv4 } = await world.finish("connect", a!.controller!.connect(web.id, null));
    await world.time.pass(COPIED_MS);
    a!.crash();
    await world.time.pass(1000);
    const warnings = await Promise.all([recover(b!), recover(c!)]);
    expect(warnings[0]![0]).toMatch(/changes to the cluster after .* may be missing: networks, tokens, and hosts/);
    await world.time.pass(20_000);
    const [leader] = new Set(leaders());
    expect(leaders()).toEqual([leader, leader, leader]);
    await world.finish("start", a!.start());
    await world.time.pass(20_000);
    expect(leaders()).toEqual([leader, leader, leader, leader]);
    expect(names(a!)).toEqual(["web"]);
    const rows = await endpointsAt(d!, web.id);
    expect(rows.map((row) => row.ipv4)).toEqual([ipv4]);
    // The numbers of hosts that may have joined since the copy was current aren't given again.
    const { token } = await world.finish("token", a!.cluster!.createToken({ role: "worker", ttlS: null, uses: null }));
    const late = new SimHost(world, 5);
    await world.finish("start", late.start());
    const managers = [a!, b!, c!].map(({ address }) => address);
    await world.finish("join", late.cluster!.join({ token, managers, advertiseAddress: "" }));
    expect(late.cluster!.node(late.nodeId)!.number).toBeGreaterThan(1000);
  });

  it("don't take the networks from hosts that joined after a cut-off manager was replaced", async () => {
    const others = [b!, c!, d!];
    const cut = (ms: number): void => {
      for (const { address } of others) {
        world.network.cut(a!.address, address, ms);
        world.network.cut(address, a!.address, ms);
      }
    };
    cut(60_000);
    await world.time.pass(30_000);
    await recover(b!);
    const late = new SimHost(world, 5);
    await world.finish("start", late.start());
    const { token } = await world.finish("token", b!.cluster!.createToken({ role: "worker", ttlS: null, uses: null }));
    await world.finish("join", late.cluster!.join({ token, managers: [b!.address], advertiseAddress: "" }));
    // The new host reaches the old manager, which doesn't know it, and no other.
    b!.crash();
    await world.time.pass(20_000);
    expect(late.cluster!.status().state).toBe("cut-off");
    await world.finish("start", b!.start());
    await world.time.pass(60_000);
    expect([...leaders(), leaderOf(late)]).toEqual(Array(5).fill("host2"));
  });

  it("hand over when they leave or are demoted, and the last one stays", async () => {
    await world.finish("leave", a!.cluster!.leave(false));
    await world.time.pass(10_000);
    expect(a!.cluster!.status().state).toBe("alone");
    const serving = [b!, c!].find(({ name }) => name === leaderOf(d!))!;
    const other = [b!, c!].find((host) => host !== serving)!;
    const { warnings } = await world.finish("demote", serving.cluster!.updateNode(serving.nodeId, { role: "worker" }));
    expect(warnings[0]).toMatch(/had the cluster's CA key/);
    await world.time.pass(10_000);
    expect(leaderOf(d!)).toBe(other.name);
    expect(serving.cluster!.self?.isManager).toBe(false);
    expect(d!.cluster!.status().managerAddresses).toEqual([expect.stringContaining(other.address)]);
    const demoted = other.cluster!.updateNode(other.nodeId, { role: "worker" });
    await expect(world.finish("demote", demoted)).rejects.toMatchObject({ message: expect.stringMatching(/last manager/) });
  });

  it("say after the loss of an etcd that one of them has the list, and how all serve again", async () => {
    const files = { authorityFile: "", certificateFile: "", keyFile: "" };
    await world.finish("move", a!.cluster!.moveStore({ endpoints: ["https://192.0.2.99:2379"], ...files }));
    await world.time.pass(20_000);
    world.etcd.stop(3_600_000);
    await world.time.pass(30_000);
    await expect(recover(b!)).rejects.toMatchObject({ message: expect.stringMatching(/--force continues with this host's copy/) });
    expect((await recover(b!, true)).join()).toMatch(/in a file on this host.*`weft cluster store move https:/);
    await world.time.pass(30_000);
    expect(leaders()).toEqual(["host2", "host2", "host2", "host2"]);
  });

  it.each([1, 2, 3, 4, 5, 6, 7, 8])("agree in the end, whoever takes over, dies or is cut off (seed %i)", async (seed) => {
    const dice = random(seed);
    const web = overlayRecord("web");
    await world.finish("create", a!.controller!.createNetwork(web));
    await world.time.pass(COPIED_MS);
    const all = [a!, b!, c!, d!];
    const attempts: Promise<unknown>[] = [];
    for (let step = 0; step < 40; step++) {
      const host = dice.pick(all);
      const what = dice.below(10);
      if (!host.isRunning) attempts.push(host.start().catch(() => {}));
      else if (what < 2) host.crash();
      else if (what < 5) attempts.push(host.cluster!.recover(dice.chance(0.5)).catch(() => {}));
      else if (what < 7) world.network.cut(host.address, dice.pick(all).address, dice.pick([500, 5000, 30_000]));
      else if (what < 8) attempts.push(host.controller!.connect(web.id, null).catch(() => {}));
      await world.time.pass(dice.pick([0, 1, 30, 300, 3000, 20_000]));
    }
    world.network.mend();
    for (const host of all) if (!host.isRunning) await world.finish("start", host.start());
    await world.time.pass(150_000);
    const [leader] = leaders();
    expect(leader).toBeDefined();
    expect(leaders()).toEqual([leader, leader, leader, leader]);
    expect(all.map(names)).toEqual([["web"], ["web"], ["web"], ["web"]]);
    // Each host's sandboxes are published. Two managers that served at the same time may have given an address twice, which the hosts
    // report.
    const endpoints = all.flatMap((host) => {
      const warnings = sentences(host.cluster!.status().warnings).join();
      return host.controller!.endpointsOn(web.id).filter(({ name }) => !warnings.includes(`endpoint ${name} has`));
    });
    for (const host of all) {
      const known = new Set((await endpointsAt(host, web.id)).map(({ id }) => id));
      const own = new Set(host.controller!.endpointsOn(web.id).map(({ id }) => id));
      expect(endpoints.filter(({ id }) => !known.has(id) && !own.has(id))).toEqual([]);
    }
  });
});
