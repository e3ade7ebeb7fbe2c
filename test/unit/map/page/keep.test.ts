// Boxes stay where people have seen them: whatever comes first, and whoever comes and goes.
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { Reading } from "../../../../src/map/line.ts";
import { type Graph, GraphMaker } from "../../../../src/map/page/graph.ts";
import type { Rect } from "../../../../src/map/page/layout.ts";
import { linesOf } from "../../../../src/map/page/lines.ts";
import { commonStart, shortened, without } from "../../../../src/map/page/names.ts";
import { type Scene, sceneOf, shapeOf } from "../../../../src/map/page/scene.ts";
import { Traffic } from "../../../../src/map/page/traffic.ts";
import { crowd, MapScene } from "../../../support/map/map-scenes.ts";

const WIDTH = 940;

function graphOf(reading: Reading): Graph {
  const traffic = new Traffic();
  traffic.apply(reading);
  return new GraphMaker(traffic).make();
}
const drawn = (graph: Graph, before?: Scene): Scene => sceneOf(graph, linesOf(graph), WIDTH, before);

const overlap = (a: Rect, b: Rect): boolean =>
  a.x < b.x + b.width - 0.01 && b.x < a.x + a.width - 0.01 && a.y < b.y + b.height - 0.01 && b.y < a.y + a.height - 0.01;

/** Returns the pairs that cover each other, and what is outside of its frame or of the picture. */
function faultsOf(graph: Graph, { places, frames, height }: Scene): string[] {
  const boxes = [...places].filter(([key]) => graph.groups.get(key)?.open !== true);
  const hidden = (all: readonly (readonly [string, Rect])[]): string[] =>
    all.flatMap(([key, rect], n) => all.slice(n + 1).flatMap(([other, one]) => (overlap(rect, one) ? [`${key} | ${other}`] : [])));
  const out = boxes.filter(([, { x, y, ...size }]) => x < 0 || y < 0 || x + size.width > WIDTH + 0.01 || y + size.height > height + 0.01);
  return [...hidden(boxes), ...hidden([...frames]), ...out.map(([key]) => key)];
}

/** What the page hears, in another order. */
const shuffled = (reading: Reading, order: (n: number) => number): Reading => {
  const mixed = <T>(all: readonly T[]): T[] =>
    all
      .map((one, n) => [order(n), one] as const)
      .sort(([a], [b]) => a - b)
      .map(([, one]) => one);
  return { ...reading, ends: mixed(reading.ends), connections: mixed(reading.connections), drops: mixed(reading.drops) };
};

/** The part of a reading with these boxes. */
function only(reading: Reading, has: (end: number) => boolean): Reading {
  return {
    ...reading,
    ends: reading.ends.filter(({ number }) => has(number)),
    connections: reading.connections.filter(({ client, server }) => has(client) && has(server)),
    drops: reading.drops.filter(({ from, to }) => has(from) && has(to)),
  };
}

const WORLD = {
  boxes: fc.integer({ min: 2, max: 120 }),
  connections: fc.nat(300),
  seed: fc.nat(),
  other: fc.integer({ min: 1, max: 9999 }),
};

describe("a picture", () => {
  it("is the same for the same boxes and lines, whatever their order", () => {
    fc.assert(
      fc.property(fc.record(WORLD), ({ boxes, connections, seed, other }) => {
        const reading = crowd(boxes, boxes < 12 ? 0 : connections, 2, seed).next();
        const [one, two] = [reading, shuffled(reading, (n) => (n * 7919 * other) % 10_007)].map(graphOf) as [Graph, Graph];
        expect(shapeOf(two, linesOf(two), WIDTH)).toBe(shapeOf(one, linesOf(one), WIDTH));
        const [first, second] = [drawn(one), drawn(two)];
        const parts = ({ places, frames }: Scene) => [places, frames].map((part) => new Map<string, unknown>(part));
        expect(parts(second)).toEqual(parts(first));
      }),
      { numRuns: 60 },
    );
  });

  it("keeps boxes where they are while others come and go", () => {
    fc.assert(
      fc.property(fc.record(WORLD), ({ boxes, connections, seed, other }) => {
        const reading = crowd(boxes, boxes < 12 ? 0 : connections, 2, seed).next();
        let before: Scene | undefined;
        for (let step = 0; step < 5; step++) {
          // In each step, a fifth of the boxes is away.
          const graph = graphOf(only(reading, (end) => (end * other + step * 3) % 5 !== 0));
          const scene = drawn(graph, before);
          expect(faultsOf(graph, scene)).toEqual([]);
          if (before !== undefined && scene.isKept) {
            const moved = [...scene.places].filter(([key, { x, y }]) => {
              const former = before!.places.get(key);
              const unit = scene.units.get(key) ?? key;
              const isSame = former !== undefined && (before!.units.get(key) ?? key) === unit && before!.places.has(unit);
              const isAlike = isSame && scene.places.get(unit)!.width === before!.places.get(unit)!.width;
              // A frame may get another row, and what is below moves down.
              return isAlike && (x !== former.x || y - scene.lift < former.y - 0.01);
            });
            expect(moved.map(([key]) => key)).toEqual([]);
          }
          before = scene;
        }
      }),
      { numRuns: 60 },
    );
  });

  it("doesn't move at all when lines come and go, or somebody takes the place of another", () => {
    const reading = crowd(30, 90, 0).next();
    const before = drawn(graphOf(reading));
    const fewer = graphOf({ ...reading, connections: reading.connections.filter((_, n) => n % 3 > 0) });
    const boxes = (scene: Scene): Map<string, Rect> =>
      new Map([...scene.places].filter(([key]) => key.includes("id-") || key.includes(" ")));
    const after = drawn(fewer, before);
    for (const [key, rect] of boxes(after)) expect([key, rect]).toEqual([key, before.places.get(key) ?? rect]);

    const [gone] = reading.ends;
    const ends = reading.ends.map((end) => (end === gone ? { ...end, number: 999, id: "new", name: "new" } : end));
    const next = drawn(graphOf(only({ ...reading, ends }, (end) => end !== gone!.number)), before);
    expect([next.isKept, next.height <= before.height, next.places.has(" new")]).toEqual([true, true, true]);
  });

  it("has one who calls everybody beside the frame, and its lines aside", () => {
    const scene = new MapScene();
    const all = Array.from({ length: 40 }, (_, n) => scene.end("sandbox", `${String.fromCharCode(97 + (n % 26))}${n}x`, "lab"));
    const metrics = scene.end("sandbox", "metrics", "lab");
    for (const [n, one] of all.entries()) {
      scene.talk(metrics, one, 9100);
      if (n > 0) scene.talk(all[n - 1]!, one, 80);
    }
    const { frames, hubs, places } = drawn(graphOf(scene.next()));
    expect([[...hubs.sides], hubs.aside.size]).toEqual([[[" id-metrics", "from"]], 40]);
    const frame = frames.get("id-lab")!;
    expect(places.get(" id-metrics")!.x).toBeGreaterThan(frame.x + frame.width);
  });
});

it("shows the end of long names, without what most neighbours have in common", () => {
  const names = ["shop-users", "shop-orders", "shop-db", "shop-payments-7", "db"];
  expect(commonStart(names)).toBe("shop-");
  expect(commonStart(names.slice(0, 3))).toBe("");
  expect(without("shop-", names)).toEqual(["users", "orders", "shop-db", "payments-7", "db"]);
  expect([10, 8].map((length) => shortened("payments-7", (text) => text.length <= length))).toEqual(["payments-7", "pa…nts-7"]);
});
