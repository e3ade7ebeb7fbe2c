// After any story, a running daemon has declared what a restarted one would: to the data path, and to the host's firewall. A change that
// forgets somebody whom it concerns leaves a difference.
import fc from "fast-check";
import { expect, it } from "vitest";
import { ControlledCluster, startControlled } from "../support/cluster-controllers.ts";
import { countingBytes } from "../support/controller.ts";
import { prepare, prepareLocal, startEngines, stories, take } from "../support/controller-stories.ts";
import { compared, declaredAnew, declaredBy, startAnew, sweep } from "../support/settled.ts";

const RUNS = Math.min(Number(process.env.WEFT_PROPERTY_RUNS ?? 20), 2000);
const TIMEOUT_MS = 30_000 + 1000 * RUNS;
/** The same stories in each quick run (scripts/tests/jobs.mjs). */
const SEED = Number(process.env.WEFT_FUZZ_SEED ?? 1);

it("a running daemon has declared what a restarted one would", { timeout: TIMEOUT_MS }, async () => {
  let taken = 0;
  let namesOpen = 0;
  await fc.assert(
    fc.asyncProperty(stories, async (story) => {
      const running = await startAnew();
      const { faulty } = running;
      await prepare(running.controller);
      const engines = await startEngines(running);
      for (const step of story) {
        if (!(await take(running.controller, step, { engines, faults: faulty.faults }))) continue;
        taken++;
        if ([...running.datapath.declared.keys()].some((owner) => owner.startsWith("names/"))) namesOpen++;
        const restarted = await declaredAnew(running, (controller) => engines.tell(controller));
        expect(compared(declaredBy(running), restarted)).toEqual([]);
        await sweep(running.controller);
        expect(compared(declaredBy(running), restarted)).toEqual([]);
      }
      await faulty.end();
    }),
    { numRuns: RUNS, seed: SEED },
  );
  expect(taken).toBeGreaterThan(2 * RUNS);
  expect(namesOpen).toBeGreaterThan(0);
});

/** Stories on two hosts of a cluster, which share the network "far". Each step may change what the other host has to declare. */
it("so has one in a cluster, once it has heard of everything", { timeout: TIMEOUT_MS }, async () => {
  await fc.assert(
    fc.asyncProperty(stories, async (story) => {
      const cluster = await ControlledCluster.of(2, true);
      const [first, second] = cluster.hosts;
      await cluster.finish(prepare(first!.controller));
      await cluster.settle();
      await cluster.finish(prepareLocal(second!.controller));
      const engines = await Promise.all(cluster.hosts.map(startEngines));
      // Names that were looked up are lost here, because the hosts have no files.
      for (const step of story.filter(({ change }) => change !== "name lookup")) {
        const at = step.seed % 2;
        const { controller, faulty } = cluster.hosts[at]!;
        await cluster.finish(take(controller, step, { engines: engines[at]!, faults: faulty.faults }));
        await cluster.settle();
      }
      await cluster.compare();
      for (const { controller } of cluster.hosts) await cluster.finish(sweep(controller));
      const before = cluster.hosts.map((host) => declaredBy(host));
      for (const { host } of cluster.hosts) host.process.kill();
      const next = [];
      for (const one of cluster.hosts) {
        next.push(await cluster.finish(startControlled(one.host, countingBytes(), one.host.store, true, one)));
      }
      for (const [at, { controller }] of next.entries()) await cluster.finish(engines[at]!.tell(controller));
      await cluster.compare();
      const found = next.flatMap((host, at) => compared(before[at]!, declaredBy(host)));
      for (const { faulty } of [...cluster.hosts, ...next]) await faulty.end();
      expect(found).toEqual([]);
    }),
    { numRuns: Math.ceil(RUNS / 4), seed: SEED },
  );
});
