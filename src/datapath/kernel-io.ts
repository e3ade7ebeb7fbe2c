// The data path's I/O on Linux: worker threads that sleep in the addon's poller, and the kernel's TAPs and sockets.
import { type MessagePort, Worker } from "node:worker_threads";
import { DATAPATH_WORKER_PATH, ENGINE_RELEASE_PATH } from "../base/paths.ts";
import { openEsp } from "../ports/esp.ts";
import { closeMachinePort, openMachinePort } from "../ports/machine.ts";
import { openPacketPort } from "../ports/packet.ts";
import { closeFds, requireAddon, wakePoller } from "../ports/port.ts";
import { configureTapPort, deleteTapPort, openTapPort, openTapPorts } from "../ports/tap.ts";
import { openUnderlay } from "../ports/underlay.ts";
import type { DatapathIo, ShardLoop } from "./io.ts";
import type { WorkerStart } from "./messages.ts";
import { compileEngine } from "./module.ts";

/** The worker creates little garbage, and there may be many workers. */
const YOUNG_MB = 4;

function startWorker(start: WorkerStart, port: MessagePort): ShardLoop {
  const worker = new Worker(DATAPATH_WORKER_PATH, {
    name: "weft-datapath",
    execArgv: [],
    resourceLimits: { maxYoungGenerationSizeMb: YOUNG_MB },
    workerData: { port, start },
    transferList: [port],
  });
  let failure: unknown;
  worker.on("error", (error) => {
    failure = error;
  });
  return {
    wake(wakeFd) {
      try {
        wakePoller(wakeFd);
      } catch {
        // The worker has ended with its eventfd, which `ended` reports.
      }
    },
    terminate: () => worker.terminate(),
    ended: new Promise((resolve) => worker.on("exit", (code) => resolve(failure instanceof Error ? failure.message : `exit code ${code}`))),
  };
}

export const KERNEL_IO: DatapathIo = {
  hasFastPath: true,
  async compileEngine() {
    requireAddon();
    return compileEngine(ENGINE_RELEASE_PATH);
  },
  startShard: startWorker,
  openUnderlay,
  openEsp,
  openTaps: openTapPorts,
  async openPort(port, veths) {
    if (port.kind === "packet") return { fd: await openPacketPort(port.interfaceName), veth: 0 };
    if (port.kind === "machine") return { fd: await openMachinePort(port), veth: 0 };
    return await openTapPort(port, veths);
  },
  configureTap: configureTapPort,
  deletePort: (port, fds) =>
    port.kind === "machine" ? closeMachinePort(port, fds) : deleteTapPort(port.namespacePath, port.interfaceName, fds),
  close: closeFds,
};
