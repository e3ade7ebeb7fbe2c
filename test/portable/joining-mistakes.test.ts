// The first mistakes of a program that wants to reach a Compose project.
import { expect, it } from "vitest";
import { cluster, host } from "../support/portable/hosts.ts";

it("says how a project's network comes to span the cluster, unless a name is similar", async () => {
  const [manager, worker] = await cluster("a", "b");
  await manager.network.create({ name: "shop_default", driver: "bridge" });
  await expect(worker.network.inspect({ network: "shop_default" })).rejects.toThrow("`weft project convert --cluster`");
  await worker.network.create({ name: "shops_default", driver: "bridge" });
  await expect(worker.network.inspect({ network: "shop_default" })).rejects.toThrow("did you mean shops_default?");
});

it("says what to do instead of joining the daemon on its own machine", async () => {
  const [manager] = await cluster("a");
  const { token } = await manager.cluster.createToken();
  const program = await host({ name: "job" });
  await expect(program.cluster.join({ token, managers: ["127.0.0.1:7946"] })).rejects.toThrow("`weft run --network NETWORK`");
});
