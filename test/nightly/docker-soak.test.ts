// A host with real Docker, Compose and Caddy under a seeded sequence of events (test/support/docker/soak-host.ts). Everything must work after each
// of them, and nothing may have grown when the host is back in the state in which it began.
//
// WEFT_SOAK_S is the time for the random events. Each kind of event happens at least once, however short it is.
// @needs partner:door:newest

import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { serverImage } from "../support/docker/compose-project.ts";
import { type DockerHosts, dockerHosts } from "../support/docker/docker-hosts.ts";
import { CALM, CHURN, type Event, OUTAGES, SoakHost } from "../support/docker/soak-host.ts";
import { growth, type Heap, heapsOf, probeEnvironment } from "../support/failures/heaps.ts";
import { unpackPartner } from "../support/packages/partners.ts";
import { random } from "../support/random.ts";
import { wording } from "../support/wording.ts";

const CADDY = join(await unpackPartner("door", "newest"), "bin/caddy");
const SOAK_MS = Number(process.env.WEFT_SOAK_S ?? 60) * 1000;
const SEED = Number(process.env.WEFT_FUZZ_SEED ?? 1);
vi.setConfig({ testTimeout: SOAK_MS + 900_000, hookTimeout: 600_000 });

/** None of these depends on the test's length, so a longer one finds slower leaks. */
const MORE_BYTES_MAX = 512 * 1024;
const MORE_OBJECTS_MAX = 40;
/** V8 creates some of these itself, as templates for code that gets hot. Only their size is limited. */
const PLAIN = ["Object", "Array"];

let world: DockerHosts;
let host: SoakHost;
let heaps: string;

beforeAll(async () => {
  world = await dockerHosts(1);
  const docker = world.hosts[0]!;
  heaps = join(docker.disk, "heaps");
  mkdirSync(heaps);
  const { environment } = docker.machine;
  docker.machine.environment = { ...environment, ...probeEnvironment(heaps), PATH: `${dirname(CADDY)}:${environment.PATH}` };
  host = new SoakHost(docker);
  await Promise.all([host.startDaemon(), docker.startDocker()]);
  await serverImage(docker, "server", 80);
});
afterAll(() => world?.end());

/** Runs each of `first`, and then random ones of `events` until the time is over. Ends in the state in which the test began. */
async function soak(first: readonly string[], events: Readonly<Record<string, Event>>, ms: number, seed: number): Promise<void> {
  const [numbers, endMs] = [random(seed), performance.now() + ms];
  const done: string[] = [];
  while (done.length < first.length || performance.now() < endMs) {
    const name = first[done.length] ?? numbers.pick(Object.keys(events));
    done.push(name);
    try {
      await events[name]!(host, numbers);
      await host.check();
    } catch (cause) {
      const log = host.docker.log.split("\n").slice(-40).join("\n");
      throw new Error(`with WEFT_FUZZ_SEED=${SEED}, event ${done.length} failed, after ${done.slice(-6).join(", ")}:\n${log}`, { cause });
    }
  }
  await host.reset();
  console.log(`events: ${done.length}`);
}

/** The fewest of each kind in several looks, because the daemon and Docker also open things for a moment. */
async function lastingObjects(): Promise<Record<string, number>> {
  const looks = [await host.objects(), await host.objects(), await host.objects()];
  return Object.fromEntries(Object.keys(looks[0]!).map((kind) => [kind, Math.min(...looks.map((look) => look[kind] ?? 0))]));
}

async function expectNoMoreThan(before: Readonly<Record<string, number>>): Promise<void> {
  const grown = async (): Promise<string[]> =>
    Object.entries(await host.objects()).flatMap(([kind, count]) =>
      count > (before[kind] ?? 0) ? `${kind}: ${before[kind] ?? 0} -> ${count}` : [],
    );
  await expect.poll(grown, CALM).toEqual([]);
}

/** What has grown beyond its limit in the daemon's heaps. */
async function grownSince(before: ReadonlyMap<string, Heap>): Promise<string[]> {
  const after = await heapsOf(host.docker.signalWeft(0), heaps);
  expect([...after.keys()]).toEqual([...before.keys()]);
  return [...after].flatMap(([thread, heap]) => {
    const [more, moreBytes] = [growth(before.get(thread)!, heap), heap.bytes - before.get(thread)!.bytes];
    console.log(`${thread}: ${heap.bytes} bytes, ${moreBytes} more; more objects: ${more.slice(0, 12).join("; ")}`);
    const grown = more.filter(([kind, count]) => count > MORE_OBJECTS_MAX && !PLAIN.includes(kind));
    if (moreBytes >= MORE_BYTES_MAX) grown.push(["bytes", moreBytes]);
    return grown.map(([kind, count]) => `${thread}: ${count} more ${kind}`);
  });
}

it("keeps the heaps, descriptors and kernel objects of a daemon that runs for long", async () => {
  await host.reset();
  // The first use of anything loads code and fills caches.
  await soak(Object.keys(CHURN), CHURN, SOAK_MS / 6, SEED);
  const [objects, before] = [await lastingObjects(), await heapsOf(host.docker.signalWeft(0), heaps)];
  await soak(["down and up", "wake"], CHURN, (SOAK_MS * 4) / 6, SEED + 1);
  await expectNoMoreThan(objects);
  // The daemon forgets what Docker knew about an ended container only at its next look, within a minute.
  await expect.poll(() => grownSince(before), { timeout: 120_000, interval: 15_000 }).toEqual([]);
  expect(host.docker.log).not.toMatch(/ (ERROR|FATAL) |memory leak/);
  expect(host.docker.log).not.toContain(wording("src/controller/upkeep/repair.ts", "another program"));
});

it("leaves nothing behind when the daemon is killed, hangs or restarts", async () => {
  // Both points follow a replacement, because a daemon that has had a predecessor has some more files.
  await host.reset();
  await soak(["replace"], OUTAGES, 0, SEED);
  const objects = await lastingObjects();
  await soak(["kill", "stop", "hang"], { ...CHURN, ...OUTAGES }, SOAK_MS / 6, SEED + 2);
  await soak(["replace"], OUTAGES, 0, SEED);
  await expectNoMoreThan(objects);
  expect(host.docker.log).not.toMatch(/ FATAL |memory leak/);
  expect(host.docker.log).not.toContain(wording("src/controller/upkeep/repair.ts", "another program"));
});
