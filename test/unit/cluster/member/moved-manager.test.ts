// If etcd has moved with a manager, the other managers stall. Their hosts follow the moved manager until their own has caught up.
import { expect, it } from "vitest";
import { overlayRecord } from "../../../support/fakes/cluster.ts";
import { Story } from "../../../support/sim/cluster-steps.ts";

const ETCD = { endpoints: ["https://192.0.2.99:2379"], authorityFile: "", certificateFile: "", keyFile: "" };
const NEW_ADDRESS = "192.0.2.24";
const STALL_MS = 12_000;

it("returns to its own manager as soon as that has caught up, also if the moved one is gone by then", async () => {
  const { world, hosts } = await Story.begin(1, 2);
  const moved = hosts[0]!;
  const stalled = hosts[1]!;
  await world.finish("the move to etcd", moved.cluster!.moveStore(ETCD));
  await world.time.pass(30_000);
  expect(stalled.cluster!.status().follows).toBe(stalled.name);

  world.etcd.stall(stalled.process, STALL_MS);
  const stallEndMs = world.time.nowMs + STALL_MS;
  moved.crash();
  moved.move(NEW_ADDRESS);
  await world.finish("the start", moved.start());
  await world.time.pass(stallEndMs - 1000 - world.time.nowMs);
  expect(stalled.cluster!.status().follows).toBe(moved.name);

  moved.crash();
  world.network.reset(NEW_ADDRESS);
  await world.time.pass(100);
  const network = { ...overlayRecord("shop"), cluster: true };
  await world.finish("the request", stalled.controller!.createNetwork(network));
  expect(stalled.cluster!.status().follows).toBe(stalled.name);
});
