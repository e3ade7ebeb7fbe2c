// Which members leave their service when their host drains: those that members on other hosts stand in for.
import { beforeEach, describe, expect, it } from "vitest";
import type { Availability, EndpointRow, NodeDrain, NodeRow } from "../../../../../src/cluster/rows.ts";
import type { ClusterView } from "../../../../../src/cluster/view.ts";
import { eventually } from "../../../../support/daemon.ts";
import { type Bench, startController } from "../../../../support/fakes/controller.ts";

const DOWN = Number.POSITIVE_INFINITY;

let bench: Bench;
/** The availability of each host; this one is a. */
let hosts: Record<string, Availability>;
let others: EndpointRow[];
let distances: Map<string, number>;
let reports: NodeDrain[];

beforeEach(async () => {
  [hosts, others, distances, reports] = [{ a: "drain", b: "active", c: "active" }, [], new Map(), []];
  const node = (id: string) => ({ id, name: id, availability: hosts[id], drain: reports.at(-1) }) as NodeRow;
  const cluster: Partial<ClusterView> = {
    ...{ self: { id: "a", isManager: false }, generation: 0, node, distances: () => distances },
    withheld: () => [],
    ...{ membersOf: () => others, endpointsOf: () => [], otherNodes: () => [], whyNoManager: () => null },
    reportDrain: async (drain) => void reports.push(drain),
  };
  bench = await startController({ options: { cluster: cluster as ClusterView } });
  const { controller } = bench;
  await controller.networks.create({ name: "shop", enableIpv6: true, ipam: [{ subnet: "10.1.0.0/24" }, { subnet: "fd00:1::/64" }] });
  await controller.networks.create({ name: "back", ipam: [{ subnet: "10.2.0.0/24" }] });
  await controller.services.create({ name: "web", networks: [{ network: "shop" }, { network: "back" }] });
  await controller.sandboxes.create({ name: "one", service: "web", networks: [{ network: "shop" }] });
});

const state = async (): Promise<string> => (await bench.controller.services.inspect("web")).members[0]!.state;

/** Adds a member on another host. */
function add(host: string, network = "shop", addresses: Partial<EndpointRow> = {}): void {
  const { network: record } = bench.controller.networks.inspect(network);
  const row = { node: host, networkId: record.id, ipv4: "10.1.0.99/24", ipv6: "fd00:1::99/64", ...addresses };
  others.push({ ...row, id: `${others.length}`, member: { service: "", weight: 1, state: "serving" } } as EndpointRow);
}

describe("a member on a host that drains", () => {
  it("leaves when another one serves wherever it does", async () => {
    expect(await state()).toBe("serving");
    add("b", "back");
    expect(await state()).toBe("serving");
    add("b", "shop", { ipv6: null });
    expect(await state()).toBe("serving");
    add("c");
    expect(await state()).toBe("draining");
    hosts.a = "pause";
    expect(await state()).toBe("serving");
  });

  it("stays if the only others are on hosts that drain or are down", async () => {
    add("b");
    hosts.b = "drain";
    expect(await state()).toBe("serving");
    hosts.b = "pause";
    expect(await state()).toBe("draining");
    distances.set("b", DOWN);
    expect(await state()).toBe("serving");
  });

  it("is reported, with its service if that needs it", async () => {
    const { controller } = bench;
    const last = (): NodeDrain | undefined => reports.at(-1);
    await controller.sandboxes.update("one", { serviceWeight: 2 });
    await eventually("the service is named", () => last()?.state === "needed");
    expect(last()).toEqual({ state: "needed", members: 0, open: 0, services: ["web"] });
    add("b");
    await controller.sandboxes.update("one", { serviceWeight: 1 });
    await eventually("the host has drained", () => last()?.state === "drained");
    expect(last()).toEqual({ state: "drained", members: 0, open: 0, services: [] });
    await controller.clusterHost.end();
  });
});
