// The authority of a cluster is replaced, on hosts with virtual time and real certificates: some are off, and managers die in
// between.
import { beforeEach, describe, expect, it } from "vitest";
import type { ClusterAuthority } from "../../../src/cluster/admin.ts";
import { expectRemedy, sentences } from "../../support/diagnostics.ts";
import { random } from "../../support/random.ts";
import { SimHost, World } from "../../support/sim/cluster-world.ts";

/** Hosts find the manager within this time, and copies are on their disks. */
const SETTLED_MS = 10_000;

describe("the cluster's authority", () => {
  let world: World;
  let [a, b, c]: SimHost[] = [];
  let former: string;

  /** Host a leads, host b stands by, and host c is a worker. */
  async function begin(): Promise<void> {
    world = new World(random(1));
    [a, b, c] = [1, 2, 3].map((number) => new SimHost(world, number));
    for (const host of [a!, b!, c!]) await world.finish("start", host.start());
    await world.finish("init", a!.cluster!.init({ advertiseAddress: "" }));
    await enter(b!, "manager");
    await enter(c!, "worker");
    await world.time.pass(SETTLED_MS);
    former = authority(a!).fingerprint;
  }
  beforeEach(begin);

  async function enter(host: SimHost, role: "manager" | "worker", by = a!): Promise<void> {
    const { token } = await world.finish("token", by.cluster!.createToken({ role, ttlS: null, uses: null }));
    await world.finish("join", host.cluster!.join({ token, managers: [by.address], advertiseAddress: "" }));
  }
  const authority = (host: SimHost): ClusterAuthority => host.cluster!.authority();
  const rotate = (host = a!): Promise<readonly string[]> => world.finish("rotate", host.cluster!.replaceAuthority());
  const states = (...hosts: SimHost[]): string[] => hosts.map((host) => host.cluster!.status().state);
  /** Begins a new process, which has nothing but its disk. */
  const restart = (host: SimHost): Promise<void> => world.finish("start", host.start());

  /** Nothing of the former authority is left, and nobody needs it. */
  async function expectReplaced(...hosts: SimHost[]): Promise<void> {
    for (const host of hosts) await restart(host);
    await world.time.pass(SETTLED_MS);
    const { fingerprint } = authority(hosts[0]!);
    expect(fingerprint).not.toBe(former);
    for (const host of hosts) expect(authority(host)).toMatchObject({ fingerprint, former: [], waiting: [] });
    expect(states(...hosts)).toEqual(hosts.map(() => "following"));
  }

  it("is replaced within a moment when all hosts are there, and they stay connected", async () => {
    const warnings = await rotate();
    expect(warnings[0]).toMatch(/all join tokens are now invalid/);
    expect(authority(a!)).toMatchObject({ former: [], waiting: [] });
    expect(a!.cluster!.status().warnings).toEqual([]);
    expect(states(a!, b!, c!)).toEqual(["following", "following", "following"]);
    await expectReplaced(a!, b!, c!);
    // And once more.
    former = authority(a!).fingerprint;
    await rotate();
    await expectReplaced(a!, b!, c!);
  });

  it("makes tokens void, and new ones let hosts in", async () => {
    const { token } = await world.finish("token", a!.cluster!.createToken({ role: "worker", ttlS: null, uses: null }));
    await rotate();
    expect(await a!.cluster!.tokens()).toEqual([]);
    const late = new SimHost(world, 4);
    await world.finish("start", late.start());
    await expect(world.finish("join", late.cluster!.join({ token, managers: [a!.address], advertiseAddress: "" }))).rejects.toThrow(
      "another cluster",
    );
    await enter(late, "worker");
    await expectReplaced(a!, b!, c!, late);
  });

  it("waits for a host that is off, and says so", async () => {
    c!.crash();
    await rotate();
    const waiting = [
      { node: { name: "host3" }, remedy: "start it, or if it is gone for good, remove it with `weft node rm --force host3`" },
    ];
    for (const host of [a!, b!]) expect(authority(host)).toMatchObject({ former: [former], waiting });
    expect(sentences(a!.cluster!.status().warnings)).toEqual([expect.stringContaining("is waiting for host3")]);
    await expect(rotate()).rejects.toMatchObject({ code: "FORBIDDEN", message: expect.stringContaining("is waiting for host3") });
    const etcd = { endpoints: ["https://192.0.2.99:2379"], authorityFile: "", certificateFile: "", keyFile: "" };
    await expect(world.finish("move", a!.cluster!.moveStore(etcd))).rejects.toThrow("is being replaced");
    // Another host may join meanwhile.
    const late = new SimHost(world, 4);
    await world.finish("start", late.start());
    await enter(late, "worker");
    expect(authority(a!)).toMatchObject({ former: [former], waiting });
    await expectReplaced(a!, b!, c!, late);
  });

  it("doesn't wait for a host that is removed, which isn't let in any longer", async () => {
    c!.crash();
    await rotate();
    await expectRemedy(
      "ca-rotation-waiting",
      () => a!.cluster!.status().warnings,
      () => world.finish("rm", a!.cluster!.removeNode(c!.nodeId, true)),
    );
    expect(authority(a!)).toMatchObject({ former: [], waiting: [] });
    await restart(c!);
    await world.time.pass(SETTLED_MS);
    expect(states(a!, b!, c!)).toEqual(["following", "following", "cut-off"]);
  });

  it("is in the hands of the manager that takes over afterwards", async () => {
    await rotate();
    await world.time.pass(SETTLED_MS);
    a!.crash();
    await world.time.pass(SETTLED_MS);
    await world.finish("recover", b!.cluster!.recover(false));
    const late = new SimHost(world, 4);
    await world.finish("start", late.start());
    await enter(late, "worker", b!);
    await expectReplaced(b!, c!, late, a!);
    former = authority(a!).fingerprint;
    await rotate(b!);
    await expectReplaced(b!, c!, late, a!);
  });

  it("is in a backup that was made while it was replaced, and hosts follow whoever restores that", async () => {
    c!.crash();
    await rotate();
    const { document } = await a!.cluster!.backup();
    a!.crash();
    b!.crash();
    const d = new SimHost(world, 4);
    await world.finish("start", d.start());
    await world.finish("restore", d.cluster!.restore({ document, advertiseAddress: "", force: false }));
    await restart(c!);
    await world.time.pass(SETTLED_MS);
    expect(states(c!, d)).toEqual(["following", "following"]);
    for (const { nodeId } of [a!, b!]) await world.finish("rm", d.cluster!.removeNode(nodeId, true));
    await expectReplaced(d, c!);
  });

  it.each([
    ["comes back", async () => await restart(a!)],
    [
      "is lost, and the other manager takes over",
      async () => {
        const { fingerprint } = authority(b!);
        const warnings = await world.finish("recover", b!.cluster!.recover(true));
        const isBack = authority(b!).fingerprint !== fingerprint;
        expect(warnings.some((text) => text.includes("repeat `weft cluster ca --rotate`"))).toBe(isBack);
      },
    ],
  ])("is either the former or the new one, the same for all, if the leader dies in the midst and %s", async (_what, goOn) => {
    const outcomes = new Set<boolean>();
    // Commits and calls that the leader still makes.
    for (const lastsFor of [2, 7, 12, 17, 25]) {
      await begin();
      a!.process.lastsFor = lastsFor;
      void a!.cluster!.replaceAuthority();
      await world.time.pass(SETTLED_MS);
      if (a!.process.isAlive) a!.crash();
      await goOn();
      await world.time.pass(SETTLED_MS);
      const { fingerprint } = authority(b!);
      outcomes.add(fingerprint === former);
      if (!a!.isRunning) await restart(a!);
      await world.time.pass(SETTLED_MS);
      for (const host of [a!, b!, c!]) expect(authority(host)).toMatchObject({ fingerprint, former: [], waiting: [] });
      expect(states(a!, b!, c!)).toEqual(["following", "following", "following"]);
    }
    expect(outcomes).toEqual(new Set([true, false]));
  });

  it("can be replaced only by the leader, while that has the list in a file", async () => {
    await expect(rotate(b!)).rejects.toMatchObject({ code: "FORBIDDEN", message: expect.stringMatching(/run the command on host1$/) });
    await expect(rotate(c!)).rejects.toMatchObject({ code: "FORBIDDEN", message: expect.stringMatching(/on a manager: host1 or host2$/) });
    const etcd = { endpoints: ["https://192.0.2.99:2379"], authorityFile: "", certificateFile: "", keyFile: "" };
    await world.finish("move", a!.cluster!.moveStore(etcd));
    await expect(rotate()).rejects.toMatchObject({ code: "FORBIDDEN", message: expect.stringContaining("`weft cluster store move file`") });
    expect(authority(a!).fingerprint).toBe(former);
  });
});
