// A controller of jobs, as a CI system would write it. Each job has a network, a sandbox and a published port, all under one lease.
//
//   node controller.mjs SOCKET COUNT FIRST_PORT SCRIPT
//
// It prints "started N" when it has started N jobs, and "lost" if its lease ends. It never cleans up.
import { spawn } from "node:child_process";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const AT_ONCE = 4;
const WEFT = fileURLToPath(new URL("../../../bin/weft", import.meta.url));
const { connect } = await import(new URL("../../../build/library.mjs", import.meta.url).href);
const [socket = "", count, firstPort, script = ""] = process.argv.slice(2);

/** Repeats a call while the daemon is away. @param {() => Promise<unknown>} call */
async function persist(call) {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      const { code } = /** @type {{ code?: string }} */ (error);
      if (code === "ALREADY_EXISTS") return;
      if (code !== "UNAVAILABLE") throw error;
      await pause(100);
    }
  }
}

/** Resolves when the job prints something. It has its own session, so it outlives the controller. @param {string} name */
function execute(name) {
  const argv = ["--socket", socket, "exec", name, "--", "sh", "-c", script];
  const job = spawn(WEFT, argv, { detached: true, stdio: ["ignore", "pipe", "ignore"] });
  return new Promise((resolve, reject) => {
    job.stdout.once("data", resolve);
    job.once("close", () => reject({ code: "UNAVAILABLE" }));
  });
}

const weft = await connect({ socket });
const { id: lease, lost } = await weft.lease.acquire({ graceMs: 3000 });
lost.addEventListener("abort", () => console.log("lost"));
let taken = 0;
let started = 0;

async function work() {
  while (taken < Number(count)) {
    const number = taken++;
    const name = `job-${number}`;
    const publish = [{ hostPortFirst: Number(firstPort) + number, portFirst: 80 }];
    await persist(() => weft.network.create({ name, lease, ipam: [{ subnet: `10.77.${number}.0/24` }] }));
    await persist(() => weft.sandbox.create({ name, lease, publish, attachments: [{ network: name }, { network: "common" }] }));
    await persist(() => execute(name));
    console.log(`started ${++started}`);
  }
}

await Promise.all(Array.from({ length: AT_ONCE }, work));
