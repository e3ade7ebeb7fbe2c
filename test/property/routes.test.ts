// The host's routes to ranges, with random networks, hosts that come and go, and other programs. A plain map stands for the kernel's table.
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { changesBetween, directPairs, type KernelRoute } from "../../src/routes/changes.ts";
import { LAST_METRIC, pairsOf, RANGE_METRIC, rangeRoutesOf, routesOf } from "../../src/routes/range-routes.ts";
import { begin, type Trial } from "../../src/routes/trial.ts";
import type { Encapsulation, Neighbors, Range, RoutedNetwork } from "../../src/routes/types.ts";

const SELF = "h0";
const range = fc
  .record({ host: fc.integer({ min: 0, max: 5 }), at: fc.integer({ min: 1, max: 12 }), isIpv6: fc.boolean() })
  .map(({ host, at, isIpv6 }): Range => ({ host: `h${host}`, subnet: isIpv6 ? `fd44:0:0:${at}::/64` : `10.244.${at}.0/24` }));
const network = fc.record({
  id: fc.constant("n"),
  bridgeName: fc.constant("br-n"),
  transitName: fc.constant("rt-n"),
  subnets: fc.constant(["10.244.0.0/16", "fd44::/48"]),
  encapsulation: fc.constantFrom<Encapsulation>("auto", "always", "never"),
  ranges: fc.uniqueArray(range, { selector: ({ subnet }) => subnet }),
});
const neighbors = fc
  .uniqueArray(fc.integer({ min: 1, max: 5 }))
  .map((near): Neighbors => new Map(near.map((at) => [`h${at}`, [{ address: `192.0.2.${at}`, interfaceName: "eth0" }]])));
const stages = fc.array(fc.constantFrom<Trial["stage"]>("tried", "direct"), { minLength: 16, maxLength: 16 });
const foreign = fc.record({
  destination: fc.constantFrom("10.244.3.0/24", "10.244.0.0/16", "0.0.0.0/0", "fd44:0:0:3::/64"),
  gateway: fc.constant("192.0.2.99"),
  interfaceName: fc.constant("eth0"),
  metric: fc.constantFrom(0, 100, RANGE_METRIC, LAST_METRIC),
  source: fc.constant(null),
  kind: fc.constant("unicast"),
  own: fc.constant(false),
});
const step = fc.record({ network, neighbors, stages, foreign: fc.array(foreign, { maxLength: 3 }), lost: fc.nat(20) });

const keyOf = ({ destination, metric }: { destination: string; metric: number | null }): string => `${destination} ${metric}`;

/** As the kernel does it, by the calls of native/src/netlink/routes.rs. */
function change(kernel: Map<string, KernelRoute>, wanted: ReturnType<typeof routesOf>): number {
  const { add, remove } = changesBetween([...kernel.values()], wanted);
  for (const { destination, via, metric } of add) {
    const key = keyOf({ destination, metric });
    if (kernel.get(key)?.own === false) continue;
    const to = via ?? { gateway: null, interfaceName: null, source: null };
    const { gateway, interfaceName, source } = to;
    kernel.set(key, { destination, metric, gateway, interfaceName, source, kind: via === null ? "unreachable" : "unicast", own: true });
  }
  for (const one of remove) kernel.delete(keyOf(one));
  return add.length + remove.length;
}

it("are those that are wanted, whatever was there, and those of others stay", async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 1, maxLength: 6 }), (steps) => {
      const kernel = new Map<string, KernelRoute>();
      for (const { network, neighbors, stages, foreign, lost } of steps) {
        const theirs = new Map(foreign.map((one) => [keyOf(one), one]));
        for (const [key, one] of kernel) if (!one.own) kernel.delete(key);
        for (const [key, one] of theirs) kernel.set(key, one);
        const ours = [...kernel].filter(([, { own }]) => own);
        if (ours[lost] !== undefined) kernel.delete(ours[lost][0]);
        const trials = ({ subnet }: { subnet: string }): Trial => begin(stages[Number(/(\d+)(?:::|\.0)\//.exec(subnet)![1])]!);
        const wanted = routesOf(network, SELF, neighbors, trials);
        change(kernel, wanted);
        expect([...kernel].filter(([, { own }]) => !own)).toEqual([...kernel].filter(([key]) => theirs.has(key)));
        const open = wanted.filter((one) => !theirs.has(keyOf(one)));
        expect(
          [...kernel.values()]
            .filter(({ own }) => own)
            .map(keyOf)
            .sort(),
        ).toEqual(open.map(keyOf).sort());
        for (const { destination, metric, via } of open) {
          expect(kernel.get(keyOf({ destination, metric }))?.gateway).toBe(via?.gateway ?? null);
        }
        // What others have is asked for again each time, since it may be gone.
        expect(change(kernel, wanted)).toBe(wanted.length - open.length);
        expectRangeRoutes(network, neighbors, trials, kernel);
      }
    }),
  );
});

/** The rules of the table in docs, said once more in other words. */
function expectRangeRoutes(
  network: RoutedNetwork,
  neighbors: Neighbors,
  trials: (pair: { subnet: string }) => Trial,
  kernel: ReadonlyMap<string, KernelRoute>,
): void {
  const pairs = pairsOf(network, SELF, neighbors);
  for (const { range, kind } of rangeRoutesOf(network, SELF, neighbors, trials)) {
    expect(range.host).not.toBe(SELF);
    const isNear = neighbors.has(range.host) && !range.subnet.includes(":");
    const pair = pairs.find(({ subnet }) => network.ranges.find((one) => one.subnet === subnet)!.host === range.host);
    const works = isNear && pair !== undefined && trials(pair).stage === "direct";
    const route = kernel.get(`${range.subnet} ${RANGE_METRIC}`);
    if (network.encapsulation === "never") expect(kind).toBe(isNear ? "direct" : "routers");
    else expect(kind).toBe(network.encapsulation === "auto" && works ? "direct" : "overlay");
    if (route?.own) expect(route.interfaceName).toBe(kind === "direct" ? "eth0" : "rt-n");
    if (route?.own && pair?.subnet === range.subnet) expect(directPairs([...kernel.values()])(pair)).toBe(kind === "direct");
  }
}
