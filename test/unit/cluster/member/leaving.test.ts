// What ends when a host leaves its cluster.
import { expect, it } from "vitest";
import { OUTAGE_S_IN_CLUSTER, OUTAGE_S_UNLIMITED } from "../../../../src/config/defaults.ts";
import { followMembership } from "../../../../src/daemon/bring-up.ts";
import { ControlledCluster } from "../../../support/sim/cluster-controllers.ts";

it.each([1000, 4000, 9000, 20_000, 45_000])("contacts no host again after it has left, %i ms into a partition", async (ms) => {
  const cluster = await ControlledCluster.of(1, false, true);
  const { network, time } = cluster.world;
  let calls = 0;
  // A connection to a host that is cut off takes its time to fail.
  const timeOut = (): Promise<never> => {
    calls++;
    return time.sleep(10_000).then(() => Promise.reject(new Error("timeout")));
  };
  const wireOf = network.wireOf.bind(network);
  network.wireOf = (...args) => {
    const wire = wireOf(...args);
    return { ...wire, probes: { ...wire.probes!, ping: timeOut, sync: timeOut } };
  };
  const [manager, { host }] = [cluster.hosts[0]!.host, await cluster.joinWorker()];
  await cluster.settle();
  network.cut(host.address, manager.address, Number.POSITIVE_INFINITY);
  await time.pass(ms);
  await cluster.finish(host.cluster!.leave(true));
  const before = calls;
  await time.pass(180_000);
  expect(calls).toBe(before);
});

it("has no limit for outages of the daemon, until it joins again", async () => {
  const cluster = await ControlledCluster.of(1);
  const [manager, { host }] = [cluster.hosts[0]!.host, await cluster.joinWorker()];
  const limits: number[] = [];
  followMembership(host.cluster!, [{ allowOutages: (seconds) => limits.push(seconds) }]);
  await cluster.finish(host.cluster!.leave(false));
  const { token } = await cluster.finish(manager.cluster!.createToken({ role: "worker", ttlS: null, uses: 1 }));
  await cluster.finish(host.cluster!.join({ token, managers: [manager.address], advertiseAddress: "", isRoaming: false }));
  expect(limits).toEqual([OUTAGE_S_IN_CLUSTER, OUTAGE_S_UNLIMITED, OUTAGE_S_IN_CLUSTER]);
});
