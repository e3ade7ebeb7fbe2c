// Whose an address is that two hosts of a cluster name.
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { holderOf, placesOf } from "../../../../src/cluster/node-places.ts";
import type { JoinRequest } from "../../../../src/cluster/protocol.ts";
import type { NodeId, NodeRow } from "../../../../src/cluster/rows.ts";
import { addressWarnings } from "../../../../src/cluster/status.ts";
import { sentences } from "../../../support/diagnostics.ts";
import { Following, hostRequest, TestCluster } from "../../../support/fakes/cluster.ts";
import { stoppedTimers } from "../../../support/fakes/stopped-timers.ts";

/** Who answers at each place. */
const answering = new Map<string, NodeId>();
let cluster: TestCluster;
let [b, c]: NodeRow[] = [];

beforeEach(async () => {
  answering.clear();
  cluster = await TestCluster.found([], { timers: stoppedTimers, answersAt: async (place, node) => answering.get(place) === node });
  b = (await cluster.join("b", 2)).node;
  c = (await cluster.join("c", 3)).node;
});
afterEach(() => cluster.manager.close());

const addressesOf = (node: NodeRow): readonly string[] => cluster.manager.replica.nodes.get(node.id)!.addresses;

/** The host begins to follow again, with these addresses. */
async function follow({ id }: NodeRow, addresses: readonly string[]): Promise<Following> {
  const host: JoinRequest = { ...hostRequest("", 0), addresses };
  const following = new Following(cluster.manager.linkFor(id), host as unknown as NodeRow);
  await following.next();
  return following;
}

describe("an address of another host", () => {
  it("belongs to the one that answers there, and the other one is lost until it says where it is", async () => {
    answering.set("192.0.2.3:7946", b!.id);
    const following = await follow(b!, ["192.0.2.3"]);
    await vi.waitFor(() => expect(addressesOf(b!)).toEqual(["192.0.2.3"]), 30_000);
    expect(addressesOf(c!)).toEqual(["2001:db8::3"]);
    answering.set("[2001:db8::3]:7946", b!.id);
    following.stop();
    await follow(b!, ["192.0.2.3", "2001:db8::3"]);
    await vi.waitFor(() => expect(addressesOf(c!)).toEqual(["100::3"]), 30_000);
    expect(placesOf(cluster.manager.replica.nodes.get(c!.id)!)).toEqual([]);
    await follow(c!, ["192.0.2.9"]);
    expect(addressesOf(c!)).toEqual(["192.0.2.9"]);
  });

  it("stays with its owner as long as the other one only names it", async () => {
    answering.set("192.0.2.2:7946", b!.id);
    await follow(c!, ["192.0.2.2"]);
    await follow(b!, b!.addresses);
    expect([addressesOf(b!), addressesOf(c!)]).toEqual([b!.addresses, c!.addresses]);
    const { replica } = cluster.manager;
    expect(sentences(addressWarnings(replica, { id: c!.id, addresses: ["192.0.2.2"] }))).toEqual([
      expect.stringMatching(/^other hosts can't reach this one at 192\.0\.2\.2, because that is also the address of host b: /),
    ]);
    expect(addressWarnings(replica, b!)).toEqual([]);
    const running = cluster.manager.linkFor(c!.id, "running");
    await expect(running.describe({ ...hostRequest("c", 3), addresses: ["192.0.2.2"] })).rejects.toMatchObject({ code: "UNAVAILABLE" });
    expect(addressesOf(c!)).toEqual(c!.addresses);
    // Nor can a host have one that stands for hosts behind a NAT.
    await follow(c!, ["240.0.0.2"]);
    expect(addressesOf(c!)).toEqual(c!.addresses);
  });

  it("is the manager's own if it is an address of that host", async () => {
    await cluster.manager.linkFor(cluster.first.id).describe({ ...hostRequest("a", 1), addresses: ["192.0.2.2", "2001:db8::2"] });
    expect([addressesOf(cluster.first), addressesOf(b!)]).toEqual([["192.0.2.2", "2001:db8::2"], ["100::2"]]);
  });

  it("is that of the host which is heard, if an earlier manager has given it to two", () => {
    const nobody = (): boolean => false;
    expect([holderOf(b!, c!, nobody), holderOf(c!, b!, nobody)]).toEqual([b, b]);
    expect(holderOf(b!, c!, (one) => one === b)).toBe(c);
  });
});

describe("a new host", () => {
  /** Joins with what a host of the cluster has, as the next machine of a cloud does. */
  async function admit(name: string, addresses: readonly string[], role: "worker" | "manager" = "worker"): Promise<NodeRow> {
    const { secret } = await cluster.manager.createToken({ role, ttlS: null, uses: null });
    const { node } = await cluster.manager.admit({ ...hostRequest(name, 9, secret), addresses, publicKey: `new key of ${name}` });
    return node;
  }

  it("gets the address of one that is away as soon as it answers there", async () => {
    const node = await admit("web-17", b!.addresses);
    expect([addressesOf(node), addressesOf(b!)]).toEqual([["100::4"], b!.addresses]);
    for (const address of ["192.0.2.2", "[2001:db8::2]"]) answering.set(`${address}:7946`, node.id);
    (await follow(node, b!.addresses)).stop();
    await vi.waitFor(() => expect([addressesOf(node), addressesOf(b!)]).toEqual([b!.addresses, ["100::2"]]), 30_000);
  });

  it("gets another name than one that is away, and that name when it is free", async () => {
    const node = await admit("b", ["192.0.2.9"]);
    expect([node.name, (await admit("c", ["192.0.2.10"])).name]).toEqual(["b-2", "c-2"]);
    await cluster.manager.removeNode(b!.id);
    await cluster.manager.linkFor(node.id).describe({ ...hostRequest("b", 9), addresses: ["192.0.2.9"] });
    expect(cluster.manager.replica.nodes.get(node.id)!.name).toBe("b");
  });

  it("is refused if the other one answers, or is a manager", async () => {
    answering.set("192.0.2.2:7946", b!.id);
    await expect(admit("web-17", ["192.0.2.2"])).rejects.toThrow("192.0.2.2 is the address of host b");
    await expect(admit("b", ["192.0.2.9"])).rejects.toThrow("the cluster already has a host named b");
    await expect(admit("web-17", ["192.0.2.1"])).rejects.toThrow("192.0.2.1 is the address of host a");
    await expect(admit("a", ["192.0.2.9"])).rejects.toThrow("the cluster already has a host named a");
  });
});
