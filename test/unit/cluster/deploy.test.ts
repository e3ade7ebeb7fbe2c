// The permission to deploy, on simulated hosts with the real controller. test/sim/deploy.test.ts has races and projects.

import { describe, expect, it } from "vitest";
import { asPublished } from "../../../src/cluster/deploy.ts";
import type { NodeUpdate } from "../../../src/cluster/protocol.ts";
import { readEndpoint } from "../../../src/cluster/rows.ts";
import { parseDomains } from "../../../src/net/domain.ts";
import type { Json } from "../../../src/store/store.ts";
import { expectRemedy, sentences } from "../../support/diagnostics.ts";
import { countingBytes } from "../../support/fakes/controller.ts";
import { MemoryStore } from "../../support/fakes/memory-store.ts";
import { ControlledCluster, type ControlledHost, startControlled } from "../../support/sim/cluster-controllers.ts";
import { SimHost } from "../../support/sim/cluster-world.ts";

const ON_SHOP = { networks: [{ network: "shop" }] };
const GUARDED = { domains: parseDomains("shop.example.com"), auth: "http://login" };

class Hosts {
  readonly cluster: ControlledCluster;
  leader: ControlledHost;

  constructor(cluster: ControlledCluster) {
    this.cluster = cluster;
    this.leader = cluster.hosts[0]!;
  }

  /** A manager with the service `login`. */
  static async start(): Promise<Hosts> {
    const cluster = new ControlledCluster();
    const host = new SimHost(cluster.world, 1);
    cluster.hosts.push(await cluster.finish(startControlled(host, countingBytes())));
    const hosts = new Hosts(cluster);
    await hosts.do(host.cluster!.init({ advertiseAddress: "" }));
    await hosts.do(hosts.leader.controller.networks.create({ name: "shop", driver: "overlay" }));
    await hosts.do(hosts.leader.controller.services.create({ name: "login", ...ON_SHOP }));
    return hosts;
  }

  async do<T>(work: Promise<T>): Promise<T> {
    const result = await this.cluster.finish(work);
    await this.cluster.settle();
    return result;
  }

  /** Restarts the manager with rows from before the permission. */
  async upgradeFromOldRows(): Promise<void> {
    const { store } = this.leader.host;
    const deletes = ["deploy", "format", "needs"].map((name) => `cluster/rows/meta/${name}`);
    const puts = (await store.list("cluster/rows/endpoint/")).map(({ key, value }) => ({
      key,
      value: asPublished(readEndpoint(value)) as unknown as Json,
    }));
    this.leader.host.crash();
    const old = new MemoryStore(store);
    await old.commit({ puts, deletes });
    await this.restart(old);
  }

  async restart(directory?: MemoryStore): Promise<void> {
    this.leader = await this.do(startControlled(this.leader.host, countingBytes(), directory));
    await this.cluster.compare();
  }

  guard(): Promise<unknown> {
    return this.do(this.leader.controller.services.create({ name: "web", ...ON_SHOP, ...GUARDED }));
  }

  /** Adds a member of `login`, which has the name of its host. */
  async serve(joining: Promise<ControlledHost>): Promise<ControlledHost> {
    const one = await joining;
    await this.cluster.settle();
    await this.do(one.controller.sandboxes.create({ name: `on-${one.host.name}`, ...ON_SHOP, service: "login" }));
    return one;
  }

  update({ host }: ControlledHost, update: NodeUpdate) {
    return this.do(this.leader.host.cluster!.updateNode(host.nodeId, update));
  }

  /** How many members the manager's engine chooses from. */
  get backends(): number {
    return this.leader.datapath.all("backends").length;
  }

  async warnings({ controller }: ControlledHost = this.leader): Promise<string[]> {
    return sentences((await controller.services.inspect("login")).warnings.filter(({ code }) => code === "deploy-withheld"));
  }
}

describe("a login service", () => {
  it("has no members on a worker until it may deploy, and both hosts say why", async () => {
    const hosts = await Hosts.start();
    const worker = await hosts.serve(hosts.cluster.joinWorker());
    expect(hosts.backends).toBe(1);
    await hosts.guard();
    expect(hosts.backends).toBe(0);
    const warning =
      "service login sends no visitors and no clients of other hosts to on-host2, because host host2 may not deploy: to permit it, run `weft node update --deploy on host2` on a manager";
    expect([await hosts.warnings(), await hosts.warnings(worker)]).toEqual([[warning], [warning]]);
    const { revision } = worker.host.cluster!.status();
    for (let minute = 0; minute < 3; minute++) await hosts.cluster.compare();
    expect(worker.host.cluster!.status().revision).toBe(revision);
    await expect(hosts.do(worker.host.cluster!.updateNode(worker.host.nodeId, { deploy: true }))).rejects.toThrow("only on managers");
    const read = async () => (await worker.controller.services.inspect("login")).warnings;
    await expectRemedy("deploy-withheld", read, () => hosts.update(worker, { deploy: true }));
    expect([hosts.backends, await hosts.warnings(), await hosts.warnings(worker)]).toEqual([1, [], []]);
    await hosts.update(worker, { deploy: false });
    expect(hosts.backends).toBe(0);
    await hosts.do(hosts.leader.controller.services.update("web", { auth: null }));
    expect(hosts.backends).toBe(1);
  });

  it("has members on a worker that has joined with a token for servers", async () => {
    const hosts = await Hosts.start();
    await hosts.guard();
    const { token } = await hosts.do(hosts.leader.host.cluster!.createToken({ role: "worker", ttlS: null, uses: 1, deploy: true }));
    const server = await hosts.do(startControlled(new SimHost(hosts.cluster.world, 9), countingBytes()));
    await hosts.serve(hosts.do(server.host.cluster!.join({ token, managers: ["192.0.2.1"], advertiseAddress: "" })).then(() => server));
    expect(hosts.backends).toBe(1);
  });

  it("keeps the members that it had at the upgrade, until their host's permission is set", async () => {
    const hosts = await Hosts.start();
    await hosts.guard();
    const old = await hosts.serve(hosts.cluster.joinWorker());
    await hosts.upgradeFromOldRows();
    await hosts.serve(hosts.cluster.joinWorker());
    expect([hosts.backends, await hosts.warnings()]).toEqual([1, [expect.stringContaining("on-host3")]]);
    await hosts.restart();
    expect(hosts.backends).toBe(1);
    await hosts.update(old, { deploy: false });
    expect(hosts.backends).toBe(0);
  });

  it("keeps its members on a manager that is demoted", async () => {
    const hosts = await Hosts.start();
    await hosts.guard();
    const [idle, serving] = [await hosts.cluster.join(), await hosts.serve(hosts.cluster.join())];
    await expect(hosts.update(serving, { deploy: false })).rejects.toThrow("is a manager, and these may always deploy: add --role worker");
    expect((await hosts.update(idle, { role: "worker" })).node.node.labels).toEqual({});
    const { warnings } = await hosts.update(serving, { role: "worker" });
    expect(warnings).toContainEqual(expect.stringContaining("`weft node update --deploy off host3`"));
    expect(hosts.backends).toBe(1);
  });

  it("of a site that only one host has gets no requests on workers that may not deploy", async () => {
    const hosts = await Hosts.start();
    const worker = await hosts.serve(hosts.cluster.joinWorker());
    const { networks, services } = hosts.leader.controller;
    await hosts.do(networks.create({ name: "home" }));
    await hosts.do(services.create({ name: "photos", networks: [{ network: "home" }], ...GUARDED }));
    expect([hosts.backends, await hosts.warnings()]).toEqual([0, [expect.stringContaining("which doesn't use on-host2")]]);
    await hosts.update(worker, { deploy: true });
    expect(hosts.backends).toBe(1);
  });
});
