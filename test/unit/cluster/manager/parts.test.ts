// A host has what it takes part in: the endpoints of its own networks, and keys for the hosts on its encrypted ones. Managers know from
// the rows what hosts use: simulated hosts can't be asked.
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { ROWS } from "../../../../src/cluster/member/options.ts";
import { CLUSTER_KEY, nodeKey } from "../../../../src/cluster/rows.ts";
import { Inputs } from "../../../../src/controller/state/inputs.ts";
import { parsePortSpec } from "../../../../src/net/port-spec.ts";
import { expectRemedy, sentences } from "../../../support/diagnostics.ts";
import { countingBytes } from "../../../support/fakes/controller.ts";
import { ControlledCluster, type ControlledHost, startControlled } from "../../../support/sim/cluster-controllers.ts";

let cluster: ControlledCluster;
let [a, b, c, d]: ControlledHost[] = [];

beforeEach(async () => {
  cluster = await ControlledCluster.of(1);
  for (let n = 0; n < 3; n++) await cluster.joinWorker();
  [a, b, c, d] = cluster.hosts;
  const shop = { name: "shop", driver: "overlay", ipam: [{ subnet: "10.9.0.0/24" }], options: { encrypted: "false" } };
  await cluster.finish(a!.controller.networks.create(shop));
  await cluster.finish(a!.controller.networks.create({ name: "safe", driver: "overlay", options: { encrypted: "" } }));
  await cluster.settle();
});

const start = ({ controller }: ControlledHost, name: string, network: string, more = {}) =>
  cluster.finish(controller.sandboxes.create({ name, networks: [{ network }], ...more }));
const remotes = ({ datapath }: ControlledHost): number =>
  [...datapath.declared.keys()].filter((owner) => owner.startsWith("remote/")).length;
const storedRow = async ({ store }: ControlledHost["host"], key: string) => (await cluster.finish(store.get(ROWS + key)))?.value;
/** For each host, the numbers of those with which it has keys. */
const pairs = (): string[] =>
  cluster.hosts.map(({ keys }) =>
    [...keys.stored.keys()]
      .map((address) => address.at(-1))
      .sort()
      .join(""),
  );

describe("a worker", () => {
  it("reaches the sandboxes of a network when its first sandbox there is created, and not before", async () => {
    await start(b!, "web", "shop");
    await cluster.settle();
    expect([a, b, c, d].map((host) => remotes(host!))).toEqual([1, 0, 0, 0]);
    await start(c!, "db", "shop");
    expect(remotes(c!)).toBe(1);
    await cluster.finish(c!.controller.sandboxes.remove("db", true));
    await cluster.compare();
    await cluster.compare();
    expect(remotes(c!)).toBe(0);
  });

  it("shows the endpoints of networks that it isn't on", async () => {
    await start(b!, "web", "shop");
    await cluster.settle();
    const { controller, host } = d!;
    const view = await cluster.finish(controller.withAllEndpoints("shop", () => controller.networks.inspect("shop")));
    expect(view.peers.map(({ address }) => address)).toEqual([b!.host.address]);
    expect(view.subnets).toEqual(a!.controller.networks.inspect("shop").subnets);
    expect((await cluster.finish(host.cluster!.countedNodes())).map(({ endpoints }) => endpoints)).toEqual([0, 1, 0, 0]);
    await cluster.compare();
    expect(remotes(d!)).toBe(0);
  });

  it("says that it doesn't know these endpoints while no manager answers", async () => {
    await start(b!, "web", "shop");
    await cluster.settle();
    const warningsAt = ({ controller }: ControlledHost) => cluster.finish(controller.withAllEndpoints("shop", (warnings) => warnings));
    expect(await warningsAt(d!)).toEqual([]);
    a!.host.crash();
    expect(sentences(await warningsAt(d!))).toEqual([expect.stringMatching(/^no manager answers, so this host only knows/)]);
    expect(await warningsAt(b!)).toEqual([]);
    const explain = () => d!.controller.policies.explain({ from: "web", to: "192.0.2.99", port: null });
    await expect(cluster.finish(d!.controller.withAllEndpoints(undefined, explain))).rejects.toThrow(
      /sandbox or service web.* It may be on another host: no manager answers/,
    );
    let asked = d!;
    await expectRemedy(
      "endpoints-unknown",
      () => warningsAt(asked),
      async () => {
        asked = await cluster.finish(startControlled(a!.host, countingBytes(), undefined, false, a));
      },
    );
  });

  it("declares nothing and publishes nothing because of a label or a policy about names", async () => {
    for (const [host, name] of [
      [b, "web"],
      [c, "db"],
      [d, "other"],
    ] as const)
      await start(host!, name, "shop");
    await cluster.settle();
    const declared: string[] = [];
    d!.datapath.onChange = (what) => void declared.push(what);
    await cluster.finish(a!.host.cluster!.updateNode(b!.host.nodeId, { labelsAdd: { rack: "7" } }));
    await cluster.settle();
    expect(declared).toEqual([]);
    const { id } = a!.controller.networks.inspect("shop").network;
    const rows = a!.host.cluster!.endpointsOf(id);
    const ingress = [{ peers: [{ kind: "sandboxes", selector: { name: "web" } } as const], ports: [] }];
    await cluster.finish(a!.controller.policies.apply("shop", [{ name: "p", subject: { name: "db" }, ingress }], false));
    await cluster.settle();
    expect(a!.host.cluster!.endpointsOf(id)).toEqual(rows);
    expect(declared.filter((what) => what.includes("remote/"))).toEqual([]);
  });

  it("publishes the labels that a policy names, and looks at no other network for that", async () => {
    await start(b!, "web", "shop", { labels: { app: "web" } });
    await start(b!, "other", "safe");
    await cluster.settle();
    const looks = vi.spyOn(b!.controller.clusterHost, "ownEndpoints");
    const ingress = [{ peers: [{ kind: "sandboxes", selector: { labels: { app: "web" } } } as const], ports: [] }];
    await cluster.finish(a!.controller.policies.apply("shop", [{ name: "p", subject: { name: "db" }, ingress }], false));
    await cluster.settle();
    const { id } = a!.controller.networks.inspect("shop").network;
    expect(a!.host.cluster!.endpointsOf(id)).toMatchObject([{ name: "web", labels: { app: "web" } }]);
    expect(looks.mock.calls).toEqual([[new Set([id])]]);
    expect(a!.host.cluster!.endpointsOf(a!.controller.networks.inspect("safe").network.id)).toMatchObject([{ name: "other" }]);
  });

  it("gets a policy that it couldn't store at first", async () => {
    d!.host.isFull = () => true;
    await cluster.finish(a!.controller.policies.apply("shop", [{ name: "p", subject: { name: "db" }, ingress: [] }], false));
    await cluster.settle();
    const policies = () => d!.controller.networks.inspect("shop").network.policies;
    expect(policies()).toBeUndefined();
    d!.host.isFull = () => false;
    await cluster.compare();
    expect(policies()).toMatchObject([{ name: "p" }]);
  });

  it("writes a host's labels to its disk only with the next other change", async () => {
    const stored = ({ host }: ControlledHost) => storedRow(host, nodeKey(b!.host.nodeId));
    await cluster.finish(a!.host.cluster!.updateNode(b!.host.nodeId, { labelsAdd: { rack: "7" } }));
    await cluster.compare();
    expect(d!.host.cluster!.node(b!.host.nodeId)?.labels).toEqual({ rack: "7" });
    expect(await stored(d!)).toHaveProperty("labels", {});
    await cluster.finish(a!.host.cluster!.updateNode(b!.host.nodeId, { labelsAdd: { row: "2" }, availability: "pause" }));
    await cluster.settle();
    expect(await stored(d!)).toMatchObject({ labels: { rack: "7", row: "2" }, availability: "pause" });
  });

  it("learns the next number for hosts only when it is promoted", async () => {
    const before = await storedRow(d!.host, CLUSTER_KEY);
    await cluster.joinWorker();
    await cluster.settle();
    expect(d!.host.cluster!.otherNodes()).toHaveLength(4);
    expect(await storedRow(d!.host, CLUSTER_KEY)).toEqual(before);
    await cluster.finish(a!.host.cluster!.updateNode(d!.host.nodeId, { role: "manager" }));
    await cluster.compare();
    expect(await storedRow(d!.host, CLUSTER_KEY)).toMatchObject({ nextNumber: 6 });
  });
});

describe("a service with members on two workers", () => {
  beforeEach(async () => {
    const request = { name: "web", networks: [{ network: "shop" }], publish: [parsePortSpec("8000:80")] };
    await cluster.finish(a!.controller.services.create(request));
    await cluster.settle();
    await start(b!, "web1", "shop", { service: "web" });
    await start(c!, "web2", "shop", { service: "web" });
    await cluster.settle();
  });
  afterEach(() => void vi.restoreAllMocks());

  it("is computed only by the new host when a host joins", async () => {
    const read = vi.spyOn(Inputs.prototype, "read");
    await cluster.joinWorker();
    await cluster.settle();
    const computing = read.mock.contexts.filter((_, call) => read.mock.calls[call]![0].startsWith("service/"));
    expect(new Set(computing).size).toBe(1);
  });

  it("doesn't make a worker look at its own rows again when another one gets a member", async () => {
    const looks = [b, c].map((host) => vi.spyOn(host!.controller.clusterHost, "ownEndpoints"));
    await start(c!, "web3", "shop", { service: "web" });
    await cluster.settle();
    expect(looks.map(({ mock }) => mock.calls.length > 0)).toEqual([false, true]);
    expect((await b!.controller.services.inspect("web")).members).toHaveLength(3);
  });
});

describe("keys", () => {
  it("exist for hosts that share an encrypted network, and for their relay, until five minutes after the last use", async () => {
    await start(d!, "other", "shop");
    await cluster.settle();
    expect(pairs()).toEqual(["", "", "", ""]);
    await start(b!, "web", "safe");
    await start(c!, "db", "safe");
    expect([pairs()[2], remotes(c!)]).toEqual(["12", 1]);
    await cluster.settle();
    expect(pairs()).toEqual(["23", "13", "12", ""]);
    await cluster.finish(c!.controller.sandboxes.remove("db", true));
    for (let minutes = 0; minutes < 2; minutes++) await cluster.compare();
    expect(pairs()).toEqual(["23", "13", "12", ""]);
    for (let minutes = 0; minutes < 5; minutes++) await cluster.compare();
    expect(pairs()).toEqual(["2", "1", "", ""]);
  });

  it.each([false, true])("lead from all hosts to the members of a service with published ports (has keys: %s)", async (hasKeys) => {
    await cluster.finish(
      a!.controller.services.create({ name: "web", networks: [{ network: "safe" }], publish: [parsePortSpec("8000:80")] }),
    );
    await cluster.settle();
    if (hasKeys) await start(b!, "other", "safe");
    await cluster.settle();
    expect(pairs()).toEqual(hasKeys ? ["2", "1", "", ""] : ["", "", "", ""]);
    await start(b!, "web1", "safe", { service: "web" });
    await cluster.settle();
    expect(pairs()).toEqual(["234", "134", "12", "12"]);
  });
});

describe("a manager", () => {
  const publish = (name: string, port: string) =>
    cluster.finish(a!.controller.services.create({ name, networks: [{ network: "shop" }], publish: [parsePortSpec(port)] }));

  it("refuses subnets and ports that a worker uses", async () => {
    await cluster.finish(b!.controller.networks.create({ name: "own", ipam: [{ subnet: "10.50.0.0/24" }] }));
    await start(b!, "local", "own", { publish: [parsePortSpec("8000:80")] });
    c!.nat.listening = [{ protocol: "tcp", hostAddress: null, hostPort: 8001 }];
    await cluster.compare();
    const network = a!.controller.networks.create({ name: "wide", driver: "overlay", ipam: [{ subnet: "10.50.0.0/16" }] });
    await expect(cluster.finish(network)).rejects.toThrow("10.50.0.0/24 of network own on host host2");
    await expect(publish("one", "8000:80")).rejects.toThrow("host host2: sandbox local uses it");
    await expect(publish("two", "8001:80")).rejects.toThrow("host host3: address already in use by a program on the host");
    expect((await publish("three", "8000-8002:80")).service.ports).toMatchObject([{ hostPort: 8002 }]);
    expect((await publish("four", "8001:80/udp")).warnings).toEqual([]);
  });

  it("names a host about which it knows nothing", async () => {
    await cluster.finish(a!.store.commit({ deletes: [`cluster/rows/in-use/${d!.host.nodeId}`] }));
    expect(sentences((await publish("web", "8000:80")).warnings)).toEqual([
      "host host4 didn't confirm in time that port 8000/tcp is free there: `weft status` on that host warns if it isn't",
    ]);
  });
});
