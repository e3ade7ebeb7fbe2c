// Weft's plugin against a simulated dockerd, with crashes of both, full disks, lost events and unreadable files. No traffic passes before
// the lists apply, no container is without a network or a report, nothing is deleted on a guess, and nothing is left.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { ROOT } from "../../src/base/paths.ts";
import type { SimContainer } from "../support/dockerd/disk.ts";
import { SimHost } from "../support/dockerd/host.ts";
import { NETWORKS, record } from "../support/dockerd/recorded-steps.ts";
import { Story } from "../support/dockerd/story.ts";

const VERSIONS = [20, 26, 28, 29];
/** `npm run nightly` begins elsewhere each time, and goes on for longer. */
const FIRST = Number(process.env.WEFT_FUZZ_SEED ?? 1);
const SEEDS = Array.from({ length: 200 * Number(process.env.WEFT_SIMULATIONS ?? 1) }, (_, n) => FIRST + n);
const STEPS = 6;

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

it.each(SEEDS)("containers work or are reported, whatever happens (seed %i)", async (seed) => {
  const host = new SimHost(VERSIONS[seed % VERSIONS.length]!, seed);
  const story = new Story(host);
  await host
    .during(() => story.run(STEPS))
    .catch((error: Error) => {
      error.message += `\nDocker ${host.version}: ${story.steps.join(" | ")}`;
      throw error;
    });
});
