// A host that fails to join after a manager has let it in.
import { expect, it } from "vitest";
import { addressInUse } from "../../../src/base/errors.ts";
import { random } from "../../support/random.ts";
import { SimHost, World } from "../../support/sim/cluster-world.ts";

it("tries again by the same token, which allows one host", async () => {
  const world = new World(random(1));
  const [a, b] = [new SimHost(world, 1), new SimHost(world, 2)];
  await world.finish("start", a.start());
  await world.finish("init", a.cluster!.init({ advertiseAddress: "" }));
  const { token } = await world.finish("token", a.cluster!.createToken({ role: "worker", ttlS: null, uses: 1 }));
  let isTaken = true;
  const { network } = world;
  const wireOf = network.wireOf.bind(network);
  network.wireOf = (address, process) => {
    const wire = wireOf(address, process);
    return {
      ...wire,
      listen: async (options) => (isTaken ? Promise.reject(addressInUse("port 7946 is taken")) : await wire.listen(options)),
    };
  };
  await world.finish("start", b.start());
  const join = () => world.finish("join", b.cluster!.join({ token, managers: [a.address], advertiseAddress: "" }));
  await expect(join()).rejects.toThrow("port 7946 is taken");
  isTaken = false;
  await join();
  expect(a.cluster!.nodes().map(({ node }) => node.name)).toEqual(["host1", "host2"]);
});
