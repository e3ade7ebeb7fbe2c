// Which hosts say in their rows that they relay: by the role, or by the setting relay.mbit.
import { describe, expect, it } from "vitest";
import { peerAddress } from "../../../src/cluster/node-places.ts";
import type { NodeRow } from "../../../src/cluster/rows.ts";
import { random } from "../../support/random.ts";
import { SimHost, World } from "../../support/sim/cluster-world.ts";

async function started(...settings: readonly (number | null)[]): Promise<{ world: World; hosts: SimHost[]; relaying: () => string[] }> {
  const world = new World(random(1));
  const hosts = settings.map((_, index) => new SimHost(world, index + 1));
  for (const [index, host] of hosts.entries()) {
    host.relayMbit = settings[index]!;
    await world.finish("a start", host.start());
  }
  const [first, ...others] = hosts;
  await world.finish("founding", first!.cluster!.init({ advertiseAddress: "" }));
  const { token } = await world.finish("a token", first!.cluster!.createToken({ role: "worker", ttlS: 3600, uses: null }));
  for (const { cluster } of others)
    await world.finish("joining", cluster!.join({ token, managers: [first!.address], advertiseAddress: "" }));
  await world.time.pass(1000);
  const relaying = () => {
    const rows = first!.cluster!.nodes().filter(({ node }) => node.relays);
    return rows.map(({ node }) => node.name);
  };
  return { world, hosts, relaying };
}

describe("a host's row", () => {
  it("says that managers relay, and workers don't, unless their settings differ", async () => {
    expect((await started(null, null, 20)).relaying()).toEqual(["host1", "host3"]);
    expect((await started(0, null)).relaying()).toEqual([]);
  });

  it("follows the role without a restart", async () => {
    const { world, hosts, relaying } = await started(null, null);
    const [first, second] = hosts as [SimHost, SimHost];
    await world.finish("promotion", first.cluster!.updateNode(second.nodeId, { role: "manager" }));
    await world.time.pass(1000);
    expect(relaying()).toEqual(["host1", "host2"]);
    expect(second.cluster!.relayMbit).toBe(50);
    await world.finish("demotion", first.cluster!.updateNode(second.nodeId, { role: "worker" }));
    await world.time.pass(1000);
    expect(relaying()).toEqual(["host1"]);
    expect(second.cluster!.relayMbit).toBe(0);
  });

  it("is no longer one when its daemon stops saying so", async () => {
    const { world, hosts, relaying } = await started(null, 20);
    expect(relaying()).toEqual(["host1", "host2"]);
    const second = hosts[1]!;
    second.relayMbit = 0;
    await world.finish("a restart", second.start());
    await world.time.pass(1000);
    expect(relaying()).toEqual(["host1"]);
  });
});

describe("the address by which a host knows another one", () => {
  const host = (number: number, addresses: string[], rest: Partial<NodeRow> = {}) => ({
    number,
    addresses,
    clusterPort: 7946,
    ...rest,
  });
  const roaming = { isRoaming: true } as const;
  const [office, laptop] = [host(1, ["192.0.2.1"]), host(2, ["10.0.2.15"], roaming)];
  const [six, both] = [host(3, ["2001:db8::3"]), host(4, ["2001:db8::4", "192.0.2.4"])];
  const otherLaptop = host(5, ["10.0.2.15"], roaming);
  it.each([
    ["a host with its family", office, both, "192.0.2.4", "192.0.2.4"],
    ["a laptop", office, laptop, "240.0.0.2", null],
    ["a laptop, of another one", laptop, otherLaptop, "240.0.0.5", null],
    ["a host of the other family", office, six, "240.0.0.3", null],
    ["a host of the other family, by IPv6", six, office, "100::1", null],
    ["a host of the other family, of a laptop", laptop, six, "240.0.0.3", null],
    ["a host whose address another one has", office, host(8, ["240.0.0.8"]), null, null],
  ])("is right for %s", (_, self, other, encrypted, plain) => {
    expect(peerAddress(self.addresses, self, other, true)).toBe(encrypted);
    expect(peerAddress(self.addresses, self, other, false)).toBe(plain);
  });
});
