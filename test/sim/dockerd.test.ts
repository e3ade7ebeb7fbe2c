// Weft's plugin against a simulated dockerd, with crashes of both, full disks, lost events and unreadable files. No traffic passes before
// the lists apply, no container is without a network or a report, routes and ports are right after each change of its networks, nothing
// is deleted on a guess, and nothing is left. test/nightly/dockerd-stories.test.ts has more seeds.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import { namespaceOf, type SimContainer } from "../support/dockerd/disk.ts";
import { DOCKERS } from "../support/dockerd/engine.ts";
import { SimHost } from "../support/dockerd/host.ts";
import { NETWORKS, record } from "../support/dockerd/recorded-steps.ts";
import { tell, VERSIONS } from "../support/dockerd/story.ts";
import { Traffic } from "../support/dockerd/traffic.ts";

/** `npm run nightly` begins elsewhere each time, and goes on for longer. */
const FIRST = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const seeds = (count: number): number[] => Array.from({ length: count * Number(process.env.WEFT_SIMULATIONS ?? 1) }, (_, n) => FIRST + n);

it.each(VERSIONS)("the simulated Docker %i calls the plugin as the real one does", async (version) => {
  const host = new SimHost(version, 1);
  const text = await host.during(async () => {
    const { dockerd, calls } = host;
    const named = (name: string): SimContainer => [...dockerd.disk.all.values()].find((one) => one.name === name)!;
    for (const name of NETWORKS) await dockerd.createNetwork(name, name === "claimed");
    return await record({
      create: (spec) => dockerd.create(spec),
      start: (name) => dockerd.start(named(name)),
      stop: (name) => dockerd.stop(named(name)),
      calls: async () => calls.splice(0).join(" "),
    });
  });
  expect(text).toBe(readFileSync(join(ROOT, `test/fixtures/dockerd/${version}.txt`), "utf8"));
});

it.each(VERSIONS)(
  "after a start has failed at a busy port, only Docker 29 starts the container without its network (%i)",
  async (version) => {
    const host = new SimHost(version, 1);
    await host.during(async () => {
      const { dockerd, kernel, weft } = host;
      await dockerd.createNetwork("front");
      const web = await dockerd.create({ name: "web", networks: ["front"], port: 8080 });
      kernel.programs.add("tcp 8080");
      await expect(dockerd.start(web)).rejects.toThrow("address already in use");
      expect(weft.controller.sandboxes.list()).toEqual([]);
      kernel.programs.clear();
      await dockerd.start(web);
      expect(web.saved?.HostConfig.NetworkMode).toBe("front");
      expect(Object.keys(web.saved!.NetworkSettings.Networks)).toEqual(version < 29 ? ["front"] : []);
      expect(weft.controller.sandboxes.list()).toHaveLength(version < 29 ? 1 : 0);
    });
  },
);

it.each([1, 2, 3, 4])(
  "Docker 26 waits for a busy daemon if it connects a container with NET_ADMIN right after its start (%i)",
  async (seed) => {
    const host = new SimHost(26, seed);
    await host.during(async () => {
      const { dockerd, kernel, time } = host;
      kernel.files.lagMs = 300;
      await dockerd.createNetwork("front");
      const vpn = await dockerd.create({ name: "vpn", networks: ["front"], port: 8080, hasNetAdmin: true });
      await dockerd.start(vpn);
      await time.sleep(20);
      await dockerd.connect(vpn, DOCKERS);
      await time.sleep(5000);
      expect(kernel.routesIn(namespaceOf(vpn)).all).toMatchObject([{ gateway: "172.20.5.1", metric: 0 }]);
    });
  },
);

it.each([20, 26])("Docker %i doesn't wait for slow rules, but a client that came too early gets through after them", async (version) => {
  const host = new SimHost(version, 1);
  await host.during(async () => {
    const { dockerd, kernel, time } = host;
    await dockerd.createNetwork("front");
    const web = await dockerd.create({ name: "web", networks: ["front"], port: 8080 });
    kernel.stalls = 1;
    await dockerd.start(web);
    new Traffic(host, () => false).started(web, 0);
    await time.sleep(1000);
    expect([kernel.targetOf(8080), kernel.misled.has(8080)]).toEqual([undefined, true]);
    await time.sleep(3000);
    expect([kernel.targetOf(8080), kernel.misled.has(8080)]).toEqual(["172.20.5.2", false]);
  });
});

it.each([28, 29])("Docker %i only starts the program when the rules for its ports are in place", async (version) => {
  const host = new SimHost(version, 1);
  await host.during(async () => {
    const { dockerd, kernel } = host;
    await dockerd.createNetwork("front");
    const web = await dockerd.create({ name: "web", networks: ["front"], port: 8080 });
    kernel.stalls = 1;
    await dockerd.start(web);
    expect(kernel.targetOf(8080)).toBe("172.20.5.2");
  });
});

it.each(seeds(60))("containers work or are reported, whatever happens (seed %i)", (seed) => tell(seed, "starts"));

it.each(seeds(40))("containers keep their routes and ports while their networks change (seed %i)", (seed) => tell(seed, "routes"));
