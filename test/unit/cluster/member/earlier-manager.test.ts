// A host that follows a manager of an earlier version, which hears what a host is only when it begins to follow.
import { expect, it } from "vitest";
import { unavailable } from "../../../../src/base/errors.ts";
import { random } from "../../../support/random.ts";
import { SimHost, World } from "../../../support/sim/cluster-world.ts";

it("stays with it when its subnets change, which that manager doesn't store", async () => {
  const world = new World(random(1));
  const [a, b] = [new SimHost(world, 1), new SimHost(world, 2)];
  await world.finish("start", a.start());
  const token = await world.finish("init", a.cluster!.init({ advertiseAddress: "" }));
  const { network } = world;
  const wireOf = network.wireOf.bind(network);
  let connections = 0;
  network.wireOf = (address, process) => {
    const wire = wireOf(address, process);
    const connect: typeof wire.connect = async (...place) => {
      connections++;
      const connection = await wire.connect(...place);
      const follow = connection.follow.bind(connection);
      connection.follow = (request, signal) => follow({ ...request, attached: [], mtuBytes: 0 }, signal);
      connection.describe = async () => Promise.reject(unavailable("the manager doesn't support this call"));
      return connection;
    };
    return { ...wire, connect };
  };
  await world.finish("start", b.start());
  let attached = ["10.0.0.0/24"];
  b.controller!.link = () => ({ attached, mtuBytes: 1500 });
  await world.finish("join", b.cluster!.join({ token, managers: [a.address], advertiseAddress: "" }));
  attached = [...attached, "172.18.0.0/16"];
  b.cluster!.hostChanged();
  await world.time.pass(30_000);
  expect(connections).toBe(1);
});
