// The diagnostics of a cluster, with their remedies, on simulated hosts with the real controller.
import { beforeEach, describe, expect, it, vi } from "vitest";
import { faultNotes } from "../../../src/api/fault.ts";
import { ANY_PORTS } from "../../../src/faults/request.ts";
import type { NetworkNamespaces } from "../../../src/netns/namespaces.ts";
import { expectRemedy } from "../../support/diagnostics.ts";
import { countingBytes } from "../../support/fakes/controller.ts";
import { MemoryStore } from "../../support/fakes/memory-store.ts";
import { ControlledCluster, type ControlledHost, startControlled } from "../../support/sim/cluster-controllers.ts";

let cluster: ControlledCluster;
let [a, b] = [] as unknown as [ControlledHost, ControlledHost];

beforeEach(async () => {
  cluster = await ControlledCluster.of(2, false, true);
  [a, b] = cluster.hosts as [ControlledHost, ControlledHost];
  await cluster.settle();
});

const warningsOf = ({ host, controller }: ControlledHost) => [...host.cluster!.status().warnings, ...controller.warnings()];
const restart = (one: ControlledHost, directory?: MemoryStore): Promise<ControlledHost> =>
  cluster.finish(startControlled(one.host, countingBytes(), directory, false, { namespaces: one.namespaces }));
const settled = (work: Promise<unknown>): Promise<void> => cluster.finish(work).then(() => cluster.compare());

it("takes over from a manager that is lost", async () => {
  a.host.crash();
  await cluster.compare();
  const { steps } = await expectRemedy(
    "manager-unreachable",
    () => warningsOf(b),
    () => settled(b.host.cluster!.recover(false)),
  );
  expect(steps).toEqual([{ kind: "command", text: "weft cluster recover" }]);
});

it("leaves a cluster that has removed it", async () => {
  b = await cluster.joinWorker();
  await settled(a.host.cluster!.removeNode(b.host.nodeId, true));
  const { text } = await expectRemedy(
    "membership-invalid",
    () => warningsOf(b),
    () => settled(b.host.cluster!.leave(false)),
  );
  expect(text).toContain("`weft cluster leave`");
});

it("continues with a manager's backup, and removes the network that it lacks", async () => {
  const worker = await cluster.joinWorker();
  await settled(b.host.cluster!.leave(false));
  const backup = new MemoryStore(a.host.store);
  await settled(a.controller.networks.create({ name: "newer", driver: "overlay" }));
  a = await restart(a, backup);
  await cluster.compare();
  await expectRemedy(
    "manager-not-serving",
    () => warningsOf(a),
    ({ steps }) => settled(a.host.cluster!.recover(steps[0]!.text.endsWith(" --force"))),
  );
  await expectRemedy(
    "cluster-record-failed",
    () => warningsOf(worker),
    ({ steps }) => settled(worker.controller.networks.remove(steps[0]!.text.replace("weft network rm ", ""))),
  );
});

it("gets the name of a host that is gone", async () => {
  let worker = await cluster.joinWorker();
  b.host.crash();
  worker.host.nodeName = b.host.name;
  worker = await restart(worker);
  await cluster.compare();
  await expectRemedy(
    "host-duplicate",
    () => warningsOf(worker),
    ({ steps }) => {
      const { node } = a.host.cluster!.nodes().find(({ node }) => steps[0]!.text === `weft node rm --force ${node.name}`)!;
      return settled(a.host.cluster!.removeNode(node.id, true));
    },
  );
});

it("reaches a host directly when the firewall between them is open", async () => {
  const worker = await cluster.joinWorker();
  await cluster.compare();
  cluster.world.network.cut(b.host.address, worker.host.address, 3_600_000);
  await cluster.compare();
  const read = () => b.host.cluster!.nodes().flatMap(({ warnings }) => warnings);
  const { remedy } = await expectRemedy("host-unreachable", read, () => {
    cluster.world.network.mend();
    return cluster.compare();
  });
  expect(remedy).toBe("allow TCP and UDP port 7946 between it and this host, in both directions");
});

describe("a host that is down", () => {
  const read = () => a.host.cluster!.nodes().flatMap(({ warnings }) => warnings);

  it("has an urgent warning until it is removed", async () => {
    const worker = await cluster.joinWorker();
    await cluster.compare();
    worker.host.crash();
    await cluster.compare();
    const shown = await expectRemedy("host-down", read, () => settled(a.host.cluster!.removeNode(worker.host.nodeId, true)));
    expect(shown).toMatchObject({ urgent: true, object: "host3", steps: [{ text: "weft node rm --force host3" }] });
  });

  it("has none if it has joined with --roaming, also after a restart of the manager", async () => {
    const laptop = await cluster.joinRoaming();
    await cluster.compare();
    laptop.host.crash();
    const state = () => a.host.cluster!.nodes().find(({ node }) => node.id === laptop.host.nodeId)!.state;
    await cluster.compare();
    expect({ state: state(), warnings: read() }).toEqual({ state: "down", warnings: [] });
    a = await restart(a);
    await cluster.compare();
    expect({ state: state(), warnings: read() }).toEqual({ state: expect.stringMatching(/^(down|unknown)$/), warnings: [] });
    expect(a.host.cluster!.calledHosts().find(({ id }) => id === laptop.host.nodeId)).toMatchObject({ isAway: true, mayBeAbsent: true });
  });
});

it("tells apart what a new role means for the host and for the cluster", async () => {
  const update = (role: "manager" | "worker") => cluster.finish(a.host.cluster!.updateNode(b.host.nodeId, { role }));
  expect(await update("worker")).toMatchObject({
    warnings: [expect.stringMatching(/^host host2 had the cluster's CA key/)],
    ofCluster: [],
  });
  expect(await update("manager")).toMatchObject({ warnings: [], ofCluster: [expect.stringMatching(/^the cluster has two managers: /)] });
  expect(await update("manager")).toMatchObject({ warnings: [], ofCluster: [] });
});

it("renames a sandbox whose name another host has, too", async () => {
  await settled(a.controller.networks.create({ name: "shop", driver: "overlay" }));
  for (const { controller } of [a, b]) await settled(controller.sandboxes.create({ name: "web", networks: [{ network: "shop" }] }));
  const read = () => a.controller.sandboxes.warnings(a.controller.sandboxes.inspect("web").sandbox);
  await expectRemedy("name-shared", read, () => settled(b.controller.sandboxes.rename("web", "other")));
});

it("notes a fault until it is removed", async () => {
  await cluster.finish(a.controller.networks.create({ name: "lab" }));
  for (const name of ["web", "db"]) await cluster.finish(a.controller.sandboxes.create({ name, networks: [{ network: "lab" }] }));
  const { faults } = a.faulty;
  await faults.add({
    ...{ from: [{ name: "web" }], to: [{ name: "db" }], both: true, cut: true, reject: false },
    ...{ loss: 0, delayMs: 0, seed: 1, ports: ANY_PORTS, durationMs: 60_000, by: "test" },
  });
  await expectRemedy(
    "fault-injected",
    () => faultNotes(faults),
    ({ steps }) => faults.remove([steps[0]!.text.replace("weft fault rm ", "")], "removed"),
  );
});

describe("a routed network on a link that drops unencapsulated packets", { timeout: 60_000 }, () => {
  /** Returns the other host's range. */
  async function create(options: Record<string, string>): Promise<string> {
    await cluster.finish(a.controller.networks.create({ name: "pods", driver: "routed", options }));
    await cluster.settle();
    for (const { controller, host } of [a, b])
      await cluster.finish(controller.sandboxes.create({ name: host.name, networks: [{ network: "pods" }] }));
    await cluster.settle();
    await a.controller.reviewRanges();
    return b.controller.networks.inspect("pods").network.ipam[0]!.subnet;
  }
  beforeEach(() => {
    a.namespaces.link(null, "eth0").up = true;
    a.namespaces.neighbors.add(b.host.address);
    return () => a.controller.endChecks();
  });

  it("is created again without --encapsulate never, and uses VXLAN until the packets arrive", async () => {
    await create({ "weft.encapsulate": "never" });
    const { steps } = await expectRemedy(
      "route-blocked",
      () => warningsOf(a),
      async () => {
        for (const { controller, host } of [a, b]) await cluster.finish(controller.sandboxes.remove(host.name, true));
        await cluster.settle();
        await cluster.finish(a.controller.networks.remove("pods"));
        await create({});
      },
    );
    expect(steps.at(-1)!.text).toBe("--encapsulate never");
    await expectRemedy(
      "vxlan-fallback",
      () => a.controller.notes(),
      () => vi.spyOn(a.namespaces as NetworkNamespaces, "pingFromHost").mockImplementation(async (_from, to) => to),
    );
  });

  it("has its own route when another program's is removed", async () => {
    const destination = await create({});
    const route = {
      destination,
      gateway: "192.0.2.99",
      interfaceIndex: 2,
      metric: null,
      table: 254,
      kind: "unicast",
      source: null,
      own: false,
    };
    a.namespaces.routing.routes = [route];
    const read = () => a.controller.reviewRanges().then(() => warningsOf(a));
    await expectRemedy("route-blocked", read, () => a.namespaces.routing.routes.pop());
  });
});
