// A crowded map stays readable: clients' networks come first, lines lead around other boxes, and texts hide nothing.
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import type { Reading } from "../../../../src/map/line.ts";
import { curvesOf, shifted } from "../../../../src/map/page/curves.ts";
import { type Graph, GraphMaker } from "../../../../src/map/page/graph.ts";
import type { Rect } from "../../../../src/map/page/layout.ts";
import { linesOf, pointOf } from "../../../../src/map/page/lines.ts";
import { type Scene, sceneOf } from "../../../../src/map/page/scene.ts";
import { spotsFor, textsOf } from "../../../../src/map/page/spots.ts";
import { Traffic } from "../../../../src/map/page/traffic.ts";
import { company, crowd, MapScene, shop, shopOnHosts } from "../../../support/map/map-scenes.ts";

/** The map's part of a screen of 1440 pixels. */
const WIDTH = 1065;

function graphOf(reading: Reading): Graph {
  const traffic = new Traffic();
  traffic.apply(reading);
  return new GraphMaker(traffic).make();
}

function drawn(reading: Reading, width = WIDTH, before?: Scene): Scene {
  const graph = graphOf(reading);
  return sceneOf(graph, linesOf(graph), width, before);
}

/** `margin`: how far outside still counts. */
const isIn = ([x, y]: readonly [number, number], rect: Rect, margin: number): boolean =>
  x > rect.x - margin && x < rect.x + rect.width + margin && y > rect.y - margin && y < rect.y + rect.height + margin;

/** Returns the lines that touch other boxes or groups, pass behind their own boxes, miss them, or leave the picture. */
function faultsOf(scene: Scene): string[] {
  const { lines, places, units, width } = scene;
  const curves = curvesOf([...lines.values()], scene);
  const faults = new Set<string>();
  for (const { key, from, to } of lines.values()) {
    const curve = curves.get(key)!;
    const groups = [from, to].map((end) => units.get(end)).filter((unit, n) => unit !== [from, to][n]);
    const steps = ((curve.length - 2) / 6) * 40;
    const points = Array.from({ length: steps + 1 }, (_, n) => pointOf(curve, n / steps));
    const [top, bottom] = [Math.min(...points.map(([, y]) => y)), Math.max(...points.map(([, y]) => y))];
    for (const [other, rect] of places) {
      if (groups.includes(other) || rect.y > bottom + 2 || rect.y + rect.height < top - 2) continue;
      const margin = other === from || other === to ? -0.01 : 2;
      if (points.some((point) => isIn(point, rect, margin))) faults.add(`${key} passes ${other}`);
    }
    if (!isIn(points[0]!, places.get(from)!, 0.01) || !isIn(points.at(-1)!, places.get(to)!, 0.01)) faults.add(`${key} misses a box`);
    if (!points.every(([x, y]) => x >= -0.01 && x <= width + 0.01 && y >= 0)) faults.add(`${key} leaves the picture`);
  }
  return [...faults];
}

describe("the frames", () => {
  const isAbove = ({ frames }: Scene, one: string, other: string): boolean =>
    frames.get(`id-${one}`)!.y + frames.get(`id-${one}`)!.height < frames.get(`id-${other}`)!.y;

  it.each([700, WIDTH, 3000])("of clients are above those of their servers, whatever their size, at %i pixels", (width) => {
    const scene = drawn(company().next(), width);
    expect([isAbove(scene, "edge", "apps"), isAbove(scene, "apps", "data"), isAbove(scene, "ops", "data")]).toEqual([true, true, true]);
    expect(scene.frames.get("id-edge")!.y).toBe(0);
    const upward = [...scene.lines.values()].filter(({ from, to }) => scene.places.get(from)!.y >= scene.places.get(to)!.y);
    expect(upward.map(({ key }) => key)).toEqual([]);
  });

  it("follow most calls if networks call each other, and no refused one", () => {
    const scene = new MapScene();
    const front = ["a", "b"].map((name) => scene.end("sandbox", name, "front"));
    const back = ["c", "d", "e"].map((name) => scene.end("sandbox", name, "back"));
    for (const one of front) scene.talk(one, back[0]!, 80);
    scene.talk(back[1]!, front[0]!, 80);
    for (const one of back) scene.drop(one, front[1]!, 22);
    expect(isAbove(drawn(scene.next()), "front", "back")).toBe(true);
  });
});

describe("a line", () => {
  it("touches no other box, with 60 sandboxes on four networks and on small maps", () => {
    for (const scene of [company(1), company(2), company(3), shop(), shopOnHosts()]) expect(faultsOf(drawn(scene.next()))).toEqual([]);
  });

  it("touches no other box on any map, also when boxes have been added", () => {
    const world = { boxes: fc.integer({ min: 12, max: 90 }), seed: fc.nat(), width: fc.integer({ min: 400, max: 1600 }) };
    fc.assert(
      fc.property(fc.record(world), ({ boxes, seed, width }) => {
        const reading = crowd(boxes, 80, 6, seed).next();
        const ends = reading.ends.filter(({ number }) => number % 4 > 0);
        const before = drawn({ ...reading, ends, connections: [], drops: [] }, width);
        expect([...faultsOf(drawn(reading, width)), ...faultsOf(drawn(reading, width, before))]).toEqual([]);
      }),
      { numRuns: 8 },
    );
  });

  it("leads around other members within a service, and to the service itself", () => {
    const scene = new MapScene();
    const members = [1, 2, 3, 4, 5, 6].map((n) => scene.end("sandbox", `db-${n}`, "lab", { services: ["db"] }));
    const service = scene.end("service", "db", "lab");
    for (const one of members) for (const other of [...members, service]) if (one !== other) scene.drop(one, other, 5432);
    const picture = drawn(scene.next());
    expect([picture.lines.size, faultsOf(picture)]).toEqual([36, []]);
  });

  it("with a problem touches no other box even among too many lines", () => {
    const scene = new MapScene();
    const ends = [..."abcdefghijklmnopqrstuvwxyz"].map((name) => scene.end("sandbox", name, "lab"));
    for (const [n, one] of ends.entries()) for (const other of ends.slice(n + 1, n + 20)) scene.talk(one, other, 80, 1, 1);
    scene.drop(ends[0]!, ends[25]!, 22);
    const faults = faultsOf(drawn(scene.next()));
    expect(faults.length).toBeGreaterThan(0);
    expect(faults.filter((fault) => !/ > .* passes /.test(fault))).toEqual([]);
  });

  it("stays at its boxes while they move", () => {
    expect(shifted([0, 0, 0, 4, 9, 6, 9, 10], [1, 2], [30, 40])).toEqual([1, 2, 1, 6, 39, 46, 39, 50]);
  });
});

it("gives each cross a place, even if the lines have no room for all", () => {
  const scene = new MapScene();
  const ends = [..."abcdefghij"].map((name) => scene.end("sandbox", name, "lab"));
  for (const one of ends.slice(0, 5)) for (const other of ends.slice(5)) scene.drop(one, other, 80);
  const picture = drawn(scene.next());
  const marks = new Map([...picture.lines.keys()].map((key) => [key, 106]));
  const texts = textsOf(picture, picture.places, new Map());
  const spots = [...spotsFor(curvesOf([...picture.lines.values()], picture), texts, WIDTH, marks, new Map(), new Set()).values()];
  const buttons = spots.map(({ x, y }) => ({ x: x - 53, y: y - 11, width: 106, height: 22 }));
  const overlap = (a: Rect, b: Rect): boolean => a.x < b.x + b.width && b.x < a.x + a.width && a.y < b.y + b.height && b.y < a.y + a.height;
  expect(buttons).toHaveLength(25);
  expect(buttons.filter((one) => [...buttons, ...picture.places.values()].some((other) => other !== one && overlap(one, other)))).toEqual(
    [],
  );
});
