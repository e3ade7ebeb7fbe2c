// When a host says that its public TCP port is closed.
import { expect, it } from "vitest";
import { Locator, type LocatorOptions } from "../../../../src/cluster/member/locator.ts";

const OUTSIDE = { address: "203.0.113.2", clusterPort: 7946, espPort: 4500 };
const SELF = { id: "b", number: 2, addresses: ["10.0.0.2"], clusterPort: 7946, isRoaming: true, public: OUTSIDE };
const MANAGER = { id: "a", name: "a", number: 1, role: "manager", addresses: ["198.51.100.1"], clusterPort: 7946 };

/** `callsBack`: whether each of the manager's calls gets through. */
function locatorWith(callsBack: boolean[]): Locator {
  return new Locator({
    wire: {
      locate: async () => ({ seen: OUTSIDE.address, answered: callsBack.shift() ? ["203.0.113.2:7946"] : [] }),
      answers: async () => false,
    },
    replica: { nodes: new Map([MANAGER, SELF].map((node) => [node.id, node])) },
    self: () => ({ ...SELF, location: { public: OUTSIDE } }),
    located: () => SELF,
    isManager: () => false,
    distances: () => new Map(),
    moved: async () => {},
    clock: { monotonicMs: () => 0 },
    random: () => 0,
    log: { info: () => {} },
  } as unknown as LocatorOptions);
}

it("doesn't warn because one call was lost", async () => {
  const locator = locatorWith([false, true]);
  await locator.check();
  expect(locator.warning).toBeNull();
});

it("warns after two lost calls, until one gets through", async () => {
  const locator = locatorWith([false, false, true]);
  await locator.check();
  expect(locator.warning?.code).toBe("cluster-port-closed");
  await locator.check();
  expect(locator.warning).toBeNull();
});
