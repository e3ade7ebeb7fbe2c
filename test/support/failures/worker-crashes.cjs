// Preloaded into a daemon: SIGWINCH ends the workers of its data path wherever they are, as a bug might.
const threads = require("node:worker_threads");

const workers = new Set();
threads.Worker = class extends threads.Worker {
  constructor(file, options) {
    super(file, options);
    if (options?.name === "weft-datapath") workers.add(this.once("exit", () => workers.delete(this)));
  }
};
process.on("SIGWINCH", () => {
  for (const worker of workers) void worker.terminate();
});
