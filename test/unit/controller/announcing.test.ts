// When the interfaces of sandboxes are announced to their neighbours. The test advances the clock.

import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { startController } from "../../support/fakes/controller.ts";
import { wording } from "../../support/wording.ts";

const TIMES = "com.docker.network.advertise_addr_nmsgs";
const INTERVAL_MS = "com.docker.network.advertise_addr_ms";

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout"] }));
afterEach(() => void vi.useRealTimers());

it.each([
  [{}, [1, 1, 2, 3, 3]],
  [{ [TIMES]: "0" }, [0, 0, 0, 0, 0]],
  [{ [TIMES]: "1" }, [1, 1, 1, 1, 1]],
  [{ [INTERVAL_MS]: "500" }, [1, 2, 3, 3, 3]],
])("options %j: after 0, 500, 1000, 2000 and 9000 ms it was announced %j times", async (options, expected) => {
  const { controller, namespaces } = await startController();
  await controller.networks.create({ name: "net", options, enableIpv6: true, ipam: [{ subnet: "10.1.0.0/24" }, { subnet: "fd01::/64" }] });
  await controller.sandboxes.create({ networks: [{ network: "net" }] });
  const counts = [namespaces.announced.length];
  for (const ms of [500, 500, 1000, 7000]) {
    await vi.advanceTimersByTimeAsync(ms);
    counts.push(namespaces.announced.length);
  }
  expect(counts).toEqual(expected);
  expect(new Set(namespaces.announced)).toEqual(new Set(expected[0] === 0 ? [] : ["eth0 10.1.0.2/24 fd01::2/64"]));
});

it("ends with the endpoint, and begins again when the sandbox is connected again", async () => {
  const { controller, namespaces, logged } = await startController();
  await controller.networks.create({ name: "net", ipam: [{ subnet: "10.1.0.0/24" }] });
  await controller.sandboxes.create({ name: "box", networks: [{ network: "net" }] });
  await controller.sandboxes.disconnect("box", "net", false);
  await vi.advanceTimersByTimeAsync(5000);
  expect(namespaces.announced).toEqual(["eth0 10.1.0.2/24"]);
  await controller.sandboxes.connect("box", { network: "net", ipv4: "10.1.0.9" });
  expect(namespaces.announced.slice(1)).toEqual(["eth0 10.1.0.9/24"]);
  expect(logged.join("\n")).not.toContain(wording("src/controller/apply/sandboxes.ts", "cannot announce"));
});

it("a start of the daemon announces no interface that exists, and once each one that it creates again", async () => {
  const { controller, namespaces, store } = await startController();
  await controller.networks.create({ name: "net", ipam: [{ subnet: "10.1.0.0/24" }] });
  await controller.sandboxes.create({ networks: [{ network: "net" }] });
  const { sandbox } = await controller.sandboxes.create({ networks: [{ network: "net" }] });
  await vi.advanceTimersByTimeAsync(5000);
  namespaces.announced.length = 0;
  await (await startController({ store, namespaces })).controller.restore();
  await vi.advanceTimersByTimeAsync(5000);
  expect(namespaces.announced).toEqual([]);
  await namespaces.delete(sandbox.namespacePath);
  await (await startController({ store, namespaces })).controller.restore();
  await vi.advanceTimersByTimeAsync(5000);
  expect(namespaces.announced).toEqual(["eth0 10.1.0.3/24"]);
});
