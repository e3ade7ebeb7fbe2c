// Loaded into a daemon with --require. For SIGWINCH, it writes a heap snapshot of each thread into the folder WEFT_TEST_HEAPS, and then a
// file with their names. V8 collects all garbage before a snapshot. The daemon's own debugger stays closed.
"use strict";
const { createWriteStream, renameSync, writeFileSync } = require("node:fs");
const { join } = require("node:path");
const { pipeline } = require("node:stream/promises");
const { writeHeapSnapshot } = require("node:v8");
const { isMainThread } = require("node:worker_threads");

if (isMainThread && process.argv.includes("daemon")) {
  const folder = process.env.WEFT_TEST_HEAPS;
  const workers = new Set();
  process.on("worker", (worker) => workers.add(worker.once("exit", () => workers.delete(worker))));
  process.on("SIGWINCH", async () => {
    const names = ["main"];
    writeHeapSnapshot(join(folder, "main"));
    for (const worker of workers) {
      names.push(`thread ${worker.threadId}`);
      await pipeline(await worker.getHeapSnapshot(), createWriteStream(join(folder, names.at(-1))));
    }
    writeFileSync(join(folder, "next"), JSON.stringify(names));
    renameSync(join(folder, "next"), join(folder, "names"));
  });
}
