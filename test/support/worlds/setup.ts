// Runs in each file of host tests before its tests. If one fails, it prints the file's world.
import { appendFileSync } from "node:fs";
import { afterAll, type RunnerTask } from "vitest";
import { hasBpf, worldName } from "./choice.ts";
import { WORLDS } from "./worlds.ts";

// The slow suite finds what a test left behind by this pid (test/runner/sweep.ts).
if (process.env.WEFT_TEST_PIDS !== undefined) appendFileSync(process.env.WEFT_TEST_PIDS, `${process.pid}\n`);

const failed = (task: RunnerTask): boolean => task.result?.state === "fail" || ("tasks" in task && task.tasks.some(failed));

// biome-ignore lint/correctness/noEmptyPattern: vitest wants a pattern, by which it finds the fixtures that are used
afterAll(({}, file) => {
  const name = worldName();
  if (failed(file))
    console.error(
      `${file.name} ran in the world ${name}, on a machine ${WORLDS[name].of}. WEFT_WORLD=${name} WEFT_TEST_KERNEL=${Number(hasBpf())} repeats that`,
    );
});
