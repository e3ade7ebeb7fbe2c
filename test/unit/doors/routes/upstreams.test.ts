// @needs linux
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { describe, expect, it, onTestFinished } from "vitest";
import type { Backend } from "../../../../src/doors/routes/kept.ts";
import { keptFile, keptTarget } from "../../../../src/doors/routes/kept.ts";
import type { Site } from "../../../../src/doors/routes/sites.ts";
import { writeStateFiles } from "../../../../src/doors/routes/state-files.ts";
import { bucketFiles, HOLD_MS, shareBuckets, type UpstreamSource, Upstreams } from "../../../../src/doors/routes/upstreams.ts";

const DIAL = "10.0.0.9:80";
const SITE = { name: "shop.internal", path: "", protocol: "http", redirect: null, service: "web", dial: DIAL } as Site;
const [A, B, C] = [1, 2, 3].map((last) => ({ address: `10.0.0.${last}`, weight: 1 })) as [Backend, Backend, Backend];

interface World {
  failure: string | null;
  backends: Backend[];
  /** The addresses of members on other hosts, which have reported that they don't listen. */
  mute: string[];
  ports?: object[];
  affinity?: boolean;
}

function upstreamsOf(world: World): Upstreams {
  const member = ({ address }: Backend): object => ({
    ...{ state: "serving", isHere: false, addresses: [address] },
    domainPorts: [{ port: 80, failure: world.mute.includes(address) ? "closed" : null }],
  });
  const doors = {
    serviceNamed: (name: string) => ({
      name,
      ports: world.ports ?? [],
      affinity: world.affinity ?? false,
      domains: [{ ...SITE, port: 80 }],
    }),
    whyUnanswered: () => world.failure,
    backendsBehind: () => world.backends,
  };
  return new Upstreams({ doors, services: { members: () => world.backends.map(member) } } as unknown as UpstreamSource);
}

describe("holding", () => {
  it("begins with the first answer, and ends a fixed time after the last", () => {
    const world: World = { failure: "no members", backends: [], mute: [] };
    const upstreams = upstreamsOf(world);
    const filesAt = (nowMs: number, failure: string | null): string[] => {
      world.failure = failure;
      return [...upstreams.look([SITE], "2.11.4", nowMs).files.keys()].filter((name) => name !== keptFile(DIAL));
    };
    const [up, held] = [`up-${DIAL}`, `held-${DIAL}`];
    expect(filesAt(0, "no members")).toEqual([]);
    expect(filesAt(1000, null)).toEqual([up, held]);
    expect(filesAt(100_000, "no members")).toEqual([held]);
    expect(filesAt(100_000 + HOLD_MS - 1, "it is starting")).toEqual([held]);
    expect(upstreams.look([SITE], "2.11.4", 100_000 + HOLD_MS - 1).againMs).toBe(1);
    expect(filesAt(100_000 + HOLD_MS, "it is starting")).toEqual([]);
    expect(filesAt(200_000, "no members")).toEqual([]);
    expect(filesAt(201_000, null)).toEqual([up, held]);
  });
});

describe("kept connections", () => {
  const keptTextOf = (world: Partial<World>): string | undefined =>
    upstreamsOf({ failure: null, backends: [A], mute: [], ...world })
      .look([SITE], "2.11.4", 0)
      .files.get(keptFile(DIAL));

  it.each<[string, Partial<World>, string]>([
    ["to the VIP of an only member", {}, DIAL],
    ["past a member that drains", { backends: [{ ...A, weight: 0 }, B] }, "10.0.0.2:80"],
    ["past a member that doesn't listen", { backends: [A, B], mute: [B.address] }, "10.0.0.1:80"],
    ["to the visitor's bucket", { backends: [A, B], affinity: true }, "affinity"],
    ["nowhere while the only member drains", { backends: [{ ...A, weight: 0 }] }, ""],
    ["nowhere while no member answers", { failure: "it is starting" }, ""],
    ["nowhere if a laptop may serve unseen", { ports: [{ protocol: "udp" }] }, ""],
  ])("go %s", (_, world, expected) => {
    expect(keptTextOf(world)).toBe(expected);
  });

  it("give each member exactly its share of the slots, or leave the choice to the engine", async () => {
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 1, max: 12 }), { minLength: 2, maxLength: 6 }), (weights) => {
        const ready = weights.map((weight, at) => ({ address: `fd00::${at + 1}`, weight }));
        const slots = keptTarget({ dial: DIAL, port: 80, ready, isAlone: false, byClient: false }).split(" ").slice(1);
        const perWeight = ready.map(({ address, weight }) => slots.filter((one) => one === `[${address}]:80`).length / weight);
        expect(new Set(perWeight).size).toBe(1);
        if (weights.reduce((sum, one) => sum + one) <= 16) expect([slots.length, perWeight[0]! > 0]).toEqual([16, true]);
      }),
    );
  });

  it("stay allowed to a member that is left alone, and aren't to one that always was", () => {
    const world: World = { failure: null, backends: [A, B], mute: [] };
    const upstreams = upstreamsOf(world);
    const directTo = (...backends: Backend[]): readonly string[] | undefined => {
      world.backends = backends;
      return upstreams.look([SITE], "2.11.4", 0).direct.get(DIAL);
    };
    expect([directTo(A, B), directTo(B), directTo(C)]).toEqual([["10.0.0.1:80/tcp", "10.0.0.2:80/tcp"], ["10.0.0.2:80/tcp"], []]);
  });
});

describe("buckets", () => {
  it("depend on neither the order of members nor the others, and follow weights", () => {
    const all = shareBuckets([A, B, C]);
    expect(shareBuckets([C, A, B])).toEqual(all);
    expect(shareBuckets([A, C])).toEqual(all.map((one) => (one === B.address ? expect.any(String) : one)));
    const share = shareBuckets([A, { ...B, weight: 9 }]).filter((one) => one === A.address).length / all.length;
    expect(Math.abs(share - 0.1)).toBeLessThan(0.06);
  });

  it.each<[string, Backend[], string[], string[]]>([
    ["members that serve", [A, B, { ...C, weight: 0 }], [], [A.address, B.address]],
    ["members that listen", [A, B, C], [A.address], [B.address, C.address]],
    ["the VIP if one is left", [A, B], [A.address], ["10.0.0.9"]],
    ["the VIP without members", [], [], ["10.0.0.9"]],
  ])("have %s", (_, backends, mute, expected) => {
    const { files, direct } = upstreamsOf({ failure: null, backends, mute }).look([{ ...SITE, hasAffinity: true }], "2.11.4", 0);
    expect([...new Set(bucketFiles("web").map((name) => files.get(name)))].sort()).toEqual(expected);
    // The connections of a member that drains mustn't be cut.
    expect(direct.get(DIAL)).toEqual(backends.map(({ address }) => `${address}:80/tcp`));
  });

  it.each([
    ["h2c", "2.8.0", true],
    ["h2c", "2.11.4", false],
    ["h2c", "2.12.0", false],
    ["http", "2.8.0", false],
  ] as const)("exist without affinity for %s with Caddy %s: %s", (protocol, version, exist) => {
    const { files } = upstreamsOf({ failure: null, backends: [A, B], mute: [] }).look([{ ...SITE, protocol }], version, 0);
    expect(files.has(bucketFiles("web")[0]!)).toBe(exist);
  });
});

describe("state files", () => {
  function newFolder(): string {
    const folder = mkdtempSync(join(tmpdir(), `weft-t${process.pid}-signs-`));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    return folder;
  }

  it("are changed, removed, and written again into a folder that was emptied", () => {
    const folder = newFolder();
    const path = join(folder, "signs");
    const found = (): string[] => readdirSync(path).map((name) => `${name}=${readFileSync(join(path, name), "utf8")}`);
    const [first, second] = [new Map(Object.entries({ a: "1", b: "2" })), new Map(Object.entries({ a: "3", c: "" }))];
    writeStateFiles(folder, first);
    writeStateFiles(folder, second, first);
    expect(found()).toEqual(["a=3", "c="]);
    rmSync(path, { recursive: true });
    writeStateFiles(folder, second, second);
    expect([found(), statSync(path).mode & 0o777, statSync(join(path, "a")).mode & 0o777]).toEqual([["a=3", "c="], 0o755, 0o644]);
  });

  it("aren't written through a link", () => {
    const folder = newFolder();
    mkdirSync(join(folder, "other"));
    writeFileSync(join(folder, "other/kept"), "");
    symlinkSync("other", join(folder, "signs"));
    expect(() => writeStateFiles(folder, new Map())).toThrow(/ELOOP|ENOTDIR/);
    expect(existsSync(join(folder, "other/kept"))).toBe(true);
  });
});
