// The picture of a graph: boxes never cover each other, callers stand above, and equal graphs look the same.
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { domainLabel } from "../../../../src/map/page/door.ts";
import { type Graph, GraphMaker } from "../../../../src/map/page/graph.ts";
import type { Rect } from "../../../../src/map/page/layout.ts";
import { endNames, linesOf } from "../../../../src/map/page/lines.ts";
import { reasonOf } from "../../../../src/map/page/marks.ts";
import { type Scene, sceneOf } from "../../../../src/map/page/scene.ts";
import { Traffic } from "../../../../src/map/page/traffic.ts";
import { crowd, MapScene, shop, shopOnHosts, sites } from "../../../support/map/map-scenes.ts";

const UNANSWERED = { verdict: "failed", diagnosis: { cause: "no answer", text: "why" } };

function graphOf(scene: MapScene, seconds = 2): Graph {
  const traffic = new Traffic();
  traffic.here = scene.isCluster ? "db-1" : "";
  if (scene.domains.length > 0) traffic.door = scene.door;
  for (let second = 0; second < seconds; second++) traffic.apply(scene.next());
  return new GraphMaker(traffic).make();
}

const drawn = (graph: Graph, width: number): Scene => sceneOf(graph, linesOf(graph), width);

const overlap = (a: Rect, b: Rect): boolean =>
  a.x < b.x + b.width - 0.01 && b.x < a.x + a.width - 0.01 && a.y < b.y + b.height - 0.01 && b.y < a.y + a.height - 0.01;

/** Returns the pairs of boxes that cover each other, and the boxes outside of the picture. */
function faultsOf(graph: Graph, { places, height }: Scene, width: number): string[] {
  const boxes = [...places].filter(([key]) => graph.groups.get(key)?.open !== true);
  const hidden = boxes.flatMap(([key, rect], n) =>
    boxes.slice(n + 1).flatMap(([other, one]) => (overlap(rect, one) ? [`${key} | ${other}`] : [])),
  );
  const out = boxes.filter(([, { x, y, ...size }]) => x < 0 || y < 0 || x + size.width > width + 0.01 || y + size.height > height + 0.01);
  return [...hidden, ...out.map(([key]) => key)];
}

describe("a picture", () => {
  it("has each box once, in its frame, whatever talks to whatever", () => {
    const world = fc.record({
      boxes: fc.integer({ min: 1, max: 230 }),
      connections: fc.nat(600),
      seed: fc.nat(),
      width: fc.integer({ min: 400, max: 1600 }),
    });
    fc.assert(
      fc.property(world, ({ boxes, connections, seed, width }) => {
        const graph = graphOf(crowd(boxes, boxes < 12 ? 0 : connections, 2, seed));
        expect(faultsOf(graph, drawn(graph, width), width)).toEqual([]);
      }),
      { numRuns: 60 },
    );
  });

  it("is the same for the same graph, and has callers above those whom they call", () => {
    const { places } = drawn(graphOf(shop()), 940);
    expect(drawn(graphOf(shop()), 940).places).toEqual(places);
    const top = (name: string): number => places.get(name)!.y;
    const order = ["outside 203.0.113.9", " id-proxy", "service id-shop web", " id-api", " id-postgres", "outside api.payments.example"];
    expect([...order].sort((a, b) => top(a) - top(b))).toEqual(order);
  });

  it.each([shop, shopOnHosts])("of a %o fits windows of any width", (scene) => {
    const graph = graphOf(scene());
    const wrong = Array.from({ length: 120 }, (_, n) => 250 + 10 * n).filter(
      (width) => faultsOf(graph, drawn(graph, width), width).length > 0,
    );
    expect(wrong).toEqual([]);
  });

  it("has a fault between the sandboxes of the right hosts", () => {
    const scene = new MapScene();
    scene.isCluster = true;
    for (const [name, host] of [
      ["web", ""],
      ["web", "db-2"],
      ["db", "db-2"],
      ["db", "db-3"],
    ] as const)
      scene.end("sandbox", name, "shop", { host, id: name });
    scene.cut("web", "db", { db: "db-3" });
    const traffic = new Traffic();
    [traffic.here, traffic.faults] = ["db-1", scene.faults];
    traffic.apply(scene.next());
    expect([...new GraphMaker(traffic).make().links.values()].map(({ from, to }) => [from.host, to.host])).toEqual([["db-1", "db-3"]]);
  });

  it("stays nearly as it is when somebody new comes", () => {
    const scene = crowd(30, 60, 0);
    const traffic = new Traffic();
    const first = scene.next();
    traffic.apply(first);
    const before = drawn(new GraphMaker(traffic).make(), 940).places;
    const boxes = [...before.keys()];
    const [end] = first.ends;
    const [call] = first.connections;
    // A new one is called by each of the others in turn.
    for (const [n, { number, networkName }] of first.ends.entries()) {
      if (networkName === "") continue;
      const other = new Traffic();
      const added = { ...end!, number: 999, id: "new", name: "new" };
      const connection = { ...call!, number: "9999", client: number, server: 999 };
      other.apply({ ...first, ends: [...first.ends, added], connections: [...first.connections, connection] });
      const graph = new GraphMaker(other).make();
      const { places } = drawn(graph, 940);
      const moved = boxes.reduce((sum, key) => sum + Math.abs(places.get(key)!.x - before.get(key)!.x), 0) / boxes.length;
      expect({ n, isCalm: moved < 100 }).toEqual({ n, isCalm: true });
    }
  });

  it("has one box for many clients from outside, however they come and go", () => {
    const scene = new MapScene();
    const server = scene.end("sandbox", "web", "lab");
    for (const n of [1, 2]) scene.end("sandbox", `db-${n}`, "lab", { services: ["db"] });
    const clients = Array.from({ length: 300 }, (_, n) => scene.end("outside", "", "", { address: `198.51.100.${n}` }));
    for (const client of clients) scene.talk(client, server, 443);
    const graph = graphOf(scene);
    const groups = [...graph.groups.values()].map(({ name, members, open }) => [name, members.length, open]);
    expect(groups).toEqual([
      ["clients", 300, false],
      ["db", 2, true],
    ]);
  });

  it("stacks a feed reader's servers, and leaves those of other clients their boxes", () => {
    const scene = new MapScene();
    const [reader, app] = [scene.end("container", "reader", "feeds"), scene.end("container", "app", "shop")];
    const servers = Array.from({ length: 40 }, (_, n) => scene.end("outside", `site-${n}.example`));
    for (const server of servers) scene.talk(reader, server, 443);
    for (const server of [servers[0]!, scene.end("outside", "api.payments.example")]) scene.talk(app, server, 443);
    const { groups, boxes } = graphOf(scene);
    expect([...groups.values()].map(({ name, members }) => [name, members.length])).toEqual([["servers of reader", 39]]);
    const single = [...boxes.values()].filter(({ kind, group }) => kind === "outside" && group === "");
    expect(single.map(({ name }) => name)).toEqual(["site-0.example", "api.payments.example"]);
  });

  it("has those sandboxes of other hosts that talk to this one", () => {
    const scene = new MapScene();
    const [here, there] = [scene.end("sandbox", "a", "lab"), scene.end("sandbox", "b", "lab", { host: "h2" })];
    scene.end("sandbox", "c", "lab", { host: "h2" });
    scene.talk(here, there, 80);
    expect([...graphOf(scene).boxes.values()].map(({ name, host }) => [name, host])).toEqual([
      ["a", ""],
      ["b", "h2"],
    ]);
  });

  it("has at most 200 boxes, and never hides a broken one among others", () => {
    const scene = new MapScene();
    const all = Array.from({ length: 5000 }, (_, n) =>
      scene.end("sandbox", `${String.fromCharCode(97 + (n % 26), 97 + ((n / 26) % 26), 97 + n / 676)}`, "lab"),
    );
    scene.drop(all.at(-1)!, all.at(-2)!, 80);
    const graph = graphOf(scene);
    const { places } = drawn(graph, 940);
    expect(places.size).toBeLessThanOrEqual(200);
    expect([...graph.boxes.values()].filter(({ broken, key }) => broken && places.has(key))).toHaveLength(2);
  });
});

describe("traffic", () => {
  it("has rates from what was sent between two readings", () => {
    const graph = graphOf(shop(), 5);
    const link = [...graph.links.values()].find(({ from, to }) => from.name === "worker" && to.name === "postgres")!;
    expect([link.up, link.down].map(Math.round)).toEqual([400_000, 20_000]);
  });

  it("is quiet when a connection isn't in a reading, and forgets what has ended", () => {
    const scene = shop();
    const traffic = new Traffic();
    for (let second = 0; second < 3; second++) traffic.apply(scene.next());
    const last = scene.next();
    traffic.apply({ ...last, connections: [] });
    expect([...traffic.flows.values()].filter(({ up, down }) => up + down > 0)).toEqual([]);
    traffic.apply({ ...last, connections: last.connections.map((one) => ({ ...one, ended: true })) });
    expect(traffic.flows.size).toBe(29);
    traffic.apply({ ...last, connections: [] });
    expect([...traffic.flows.values()].map(({ connection }) => connection.clientBytes)).toEqual(["0", "0"]);
  });

  it("has one line for a fault, and no cross for what it drops in either direction", () => {
    const scene = new MapScene();
    const [a, b] = [scene.end("sandbox", "a", "lab"), scene.end("sandbox", "b", "lab")];
    scene.talk(b, a, 80, 0, 0, UNANSWERED);
    scene.drop(a, b, 80, "fault-cut");
    scene.drop(b, a, 80, "fault-cut");
    const linesWith = (faults: MapScene["faults"]): string[] => {
      const traffic = new Traffic();
      traffic.faults = faults;
      traffic.apply(first);
      return [...linesOf(new GraphMaker(traffic).make()).values()].map(({ kind }) => kind).sort();
    };
    const first = scene.next();
    expect(linesWith([])).toEqual(["drops", "drops"]);
    scene.cut("a", "b");
    expect(linesWith(scene.faults)).toEqual(["fault", "traffic"]);
  });

  it("leads to the gateway for a fault towards the host, which explains calls outside", () => {
    const scene = new MapScene();
    const [a, outside] = [scene.end("sandbox", "a", "lab"), scene.end("outside", "example.com")];
    scene.end("gateway", "", "lab");
    scene.talk(a, outside, 443, 0, 0, UNANSWERED);
    scene.cut("a", "host");
    const traffic = new Traffic();
    traffic.faults = scene.faults;
    traffic.apply(scene.next());
    const links = [...new GraphMaker(traffic).make().links.values()];
    expect(links.map(({ to, faults, drops }) => [to.name, faults.length, drops.length])).toEqual([
      ["example.com", 0, 0],
      ["this host", 1, 0],
    ]);
  });

  it("has a server outside for a minute after its last call", () => {
    const scene = new MapScene();
    const [client, server] = [scene.end("sandbox", "a", "lab"), scene.end("outside", "", "", { address: "192.0.2.9" })];
    scene.talk(client, server, 80, 0, 0, { ended: true });
    const first = scene.next();
    const traffic = new Traffic();
    const maker = new GraphMaker(traffic);
    const linesAt = (second: number, more: object): number => {
      const at = new Date(Date.parse(first.at) + second * 1000).toISOString();
      traffic.apply({ ...first, ends: [], connections: [], ...more, at });
      return maker.make().links.size;
    };
    const { ends, connections } = first;
    expect([linesAt(0, { ends, connections }), linesAt(1, { goneEnds: [server] }), linesAt(59, {}), linesAt(62, {})]).toEqual([1, 1, 1, 0]);
    expect([...traffic.ends.keys()]).toEqual([client]);
  });

  it("leads to the machine outside that a fault names by its address, which is no problem", () => {
    const scene = new MapScene();
    const a = scene.end("sandbox", "a", "lab");
    const [named, other] = ["192.0.2.9", "192.0.2.10"].map((address) => scene.end("outside", `${address}.example`, "", { address }));
    scene.end("gateway", "", "lab");
    for (const end of [named!, other!]) scene.talk(a, end, 443, 0, 0, UNANSWERED);
    scene.drop(a, named!, 443, "fault-cut");
    for (const to of ["192.0.2.9", "192.0.2.77", "gone"]) scene.cut("a", to);
    const traffic = new Traffic();
    traffic.faults = scene.faults;
    traffic.apply(scene.next());
    const links = [...new GraphMaker(traffic).make().links.values()];
    expect(links.map(({ to, faults, drops }) => [to.name, faults.length, drops.length])).toEqual([
      ["192.0.2.9.example", 1, 0],
      ["192.0.2.10.example", 0, 1],
    ]);
  });

  it("names the member of a closed pile that a fault hits, and all faults of a line", () => {
    const scene = new MapScene();
    for (const n of [1, 2, 3, 4, 5, 6, 7]) scene.end("sandbox", `frontend-${n}`, "lab");
    scene.end("sandbox", "db", "lab");
    for (const _ of [1, 2]) scene.cut("frontend-1", "db");
    const traffic = new Traffic();
    traffic.faults = [scene.faults[0]!, { ...scene.faults[1]!, cut: false, delayMs: 50 }];
    traffic.apply(scene.next());
    const graph = new GraphMaker(traffic).make();
    const [line] = linesOf(graph).values();
    expect([graph.groups.get(line!.from)?.open, endNames(graph, line!), reasonOf(line!, 0)]).toEqual([
      false,
      ["frontend-1", "db"],
      "2 faults: cut, delayed by 50 ms",
    ]);
  });

  it("says which calls reach nobody, until one does", () => {
    const scene = new MapScene();
    const [client, server] = [scene.end("sandbox", "a", "lab"), scene.end("sandbox", "b", "lab")];
    scene.talk(client, server, 80);
    const first = scene.next();
    const traffic = new Traffic();
    const errors = (second: number, more: object): unknown[] => {
      const at = new Date(Date.parse(first.at) + second * 1000).toISOString();
      traffic.apply({ ...first, at, connections: first.connections.map((one) => ({ ...one, ...more })) });
      const [link] = new GraphMaker(traffic).make().links.values();
      return link!.drops.map(({ reason, count }) => [reason, count]);
    };
    expect(errors(0, { clientPackets: "1" })).toEqual([]);
    const [silent, closed] = ["no answer", "port closed"].map((cause) => ({ verdict: "failed", diagnosis: { cause, text: "why" } }));
    expect(errors(1, { clientPackets: "2", ...silent })).toEqual([["no answer", 1]]);
    expect(errors(3, { clientPackets: "3", ...silent })).toEqual([["no answer", 1]]);
    expect(errors(4, { number: "2", clientPackets: "1", serverPackets: "1", ended: true, ...closed })).toEqual([["port closed", 2]]);
    expect(errors(5, { number: "3", clientPackets: "2", serverPackets: "1" })).toEqual([["port closed", 2]]);
    expect(errors(6, { number: "3", clientPackets: "3", serverPackets: "2" })).toEqual([]);
  });
});

describe("the front door", () => {
  const labelsOf = (graph: Graph): string[] =>
    [...linesOf(graph).values()]
      .filter(({ domains }) => domains.length > 0)
      .map((line) => `${endNames(graph, line).join(" > ")}: ${domainLabel(line.domains)}`)
      .sort();

  it("is one box between the visitors and all other frames", () => {
    const graph = graphOf(sites());
    const scene = drawn(graph, 1600);
    expect(faultsOf(graph, scene, 1600)).toEqual([]);
    expect(graph.groups.get("service id-doors door")).toMatchObject({ open: false, members: { length: 2 } });
    const door = scene.frames.get("id-doors")!;
    expect(scene.places.get("outside 203.0.113.1")!.y).toBeLessThan(door.y);
    for (const network of ["id-app", "id-office"]) expect(scene.frames.get(network)!.y).toBeGreaterThan(door.y + door.height);
  });

  it("has a line with the names to each service, also without visitors, and none for a redirect", () => {
    expect(labelsOf(graphOf(sites()))).toEqual([
      "door > api: shop.example.com/api",
      "door > blog: blog.example.com (closed)",
      "door > web: shop.example.com +1",
      "door > wiki: wiki.internal",
    ]);
  });

  it("has only lines with connections if there are many sites", () => {
    const scene = sites();
    for (let n = 0; n < 7; n++) {
      scene.end("service", `site-${n}`, "app");
      scene.domain(`${n}.example.com`, `site-${n}`);
    }
    expect(labelsOf(graphOf(scene))).toEqual(["door > api: shop.example.com/api", "door > web: shop.example.com +1"]);
  });

  it("is a user's service like any other if there are no domains", () => {
    const scene = sites();
    scene.domains.length = 0;
    expect([...graphOf(scene).boxes.values()].filter(({ isDoor, networkName }) => isDoor || networkName === "front door")).toEqual([]);
  });
});
