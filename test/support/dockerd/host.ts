// A host with the simulated dockerd, and Weft's real plugin, mirror and controller, on a virtual clock. Either daemon may crash at any time.

import pino from "pino";
import { systemTimers } from "../../../src/base/clock.ts";
import type { JsonServerOptions } from "../../../src/base/json-server.ts";
import type { Config } from "../../../src/config/load.ts";
import { rightsOf } from "../../../src/controller/state/rights.ts";
import { containerRights } from "../../../src/daemon/rights.ts";
import type { Dockerd, Response } from "../../../src/docker/mirror/dockerd.ts";
import { DockerMirror } from "../../../src/docker/mirror/mirror.ts";
import { DEFAULT_SETTINGS } from "../../../src/docker/mirror/settings.ts";
import { DockerPlugin } from "../../../src/docker/plugin.ts";
import { partOf } from "../../../src/store/part.ts";
import { type Bench, startController } from "../fakes/controller.ts";
import { NO_FIREWALLS } from "../fakes/no-firewalls.ts";
import { type Random, random } from "../random.ts";
import { SimProcess, SimStore } from "../sim/sim-process.ts";
import { SimTime } from "../sim/sim-time.ts";
import { serve } from "./api.ts";
import type { SimDisk } from "./disk.ts";
import { dateAt, newDisk, SimDockerd, type Surroundings } from "./engine.ts";
import { SimKernel } from "./kernel.ts";
import type { Answer } from "./libnetwork.ts";

const log = pino({ level: "silent" });
const PLUGIN = "/run/docker/plugins/weft.sock";
/** How long Docker repeats a request. */
const PATIENCE_MS = 15_000;

export class SimHost implements Surroundings {
  readonly version: number;
  readonly time = new SimTime();
  readonly dice: Random;
  readonly kernel: SimKernel;
  /** What mustn't have happened. */
  readonly faults: string[] = [];
  /** The requests that the plugin has got, as in the recordings. */
  readonly calls: string[] = [];
  dockerd!: SimDockerd;
  weft!: Bench;
  process = new SimProcess(() => {});
  isFull = false;
  /** The share of events that Docker drops. */
  lostEvents = 0;
  started: Surroundings["started"] = () => {};
  failed: Surroundings["failed"] = () => {};
  #store: SimStore | null = null;
  #server: JsonServerOptions | null = null;
  readonly #connections = new Set<(answer: null) => void>();

  constructor(version: number, seed: number) {
    [this.version, this.dice] = [version, random(seed)];
    this.kernel = new SimKernel(this.time, this.dice);
  }

  /** Starts both daemons, and runs `work` on the virtual clock. */
  async during<T>(work: () => Promise<T>): Promise<T> {
    const { after } = systemTimers;
    systemTimers.after = (ms, run) => this.time.timersOf(this.process).after(ms, run);
    performance.now = () => this.time.nowMs;
    let isOver = false;
    this.startDocker(newDisk());
    const result = this.startWeft()
      .then(() => this.dockerd.restored)
      .then(work);
    const end = (): boolean => (isOver = true);
    result.then(end, end);
    try {
      while (!isOver && this.time.nowMs < 3600_000) await this.time.pass(2000);
      return isOver ? await result : await Promise.reject(new Error("the simulation hangs"));
    } finally {
      this.process.kill();
      systemTimers.after = after;
      Reflect.deleteProperty(performance, "now");
    }
  }

  /** The share of the running daemon's commits that take up to two seconds. */
  set stalls(share: number) {
    this.#store!.stalls = share;
  }

  /** When the last commit ended or will end that the disk has stalled. */
  get stalledUntilMs(): number {
    return this.#store!.stalledUntilMs;
  }

  startDocker(disk: SimDisk): void {
    this.dockerd = new SimDockerd(this, disk);
  }

  async startWeft(): Promise<void> {
    const { time, kernel } = this;
    const process = new SimProcess(() => {
      this.#server = null;
      for (const reset of this.#connections) reset(null);
    });
    const store = Object.assign(new SimStore(process, time, this.dice, this.#store), { isFull: () => this.isFull });
    [this.process, this.#store] = [process, store];
    const docker = new DockerMirror(this.#dockerdFor(process));
    const listen = async (server: JsonServerOptions): Promise<{ close(): Promise<void> }> => {
      this.#server = server;
      return { async close() {} };
    };
    const plugin = await DockerPlugin.listen({
      path: PLUGIN,
      docker,
      clusterPort: 7946,
      firewalls: NO_FIREWALLS,
      log,
      listen,
      kernel: kernel.callsOf(process),
    });
    const { riskOf } = containerRights({ datapath: {} } as Config, undefined, docker.capabilities, plugin);
    const options = {
      clock: { nowIso: () => dateAt(time.nowMs) },
      nat: kernel.natOf(process),
      egress: true,
      rights: { ...rightsOf({}), riskOf },
      // With NET_ADMIN, a list and Docker's veth, a new container wouldn't start.
      grandfathering: { predates: (release: string) => release === "0.8.0" },
    };
    const bench = await startController({ store, namespaces: kernel.namespaces, options });
    await bench.controller.restore();
    this.weft = bench;
    await plugin.serve(bench.controller, partOf(store, "docker/"));
  }

  async call(method: string, message: { SandboxKey?: string }): Promise<Answer> {
    await null; // a new dockerd calls from its constructor
    const [path, { dockerd }] = [`/${method}`, this];
    let body = JSON.parse(JSON.stringify(message));
    for (const endMs = this.time.nowMs + PATIENCE_MS; this.time.nowMs < endMs; await this.time.sleep(1000)) {
      const server = this.#server;
      if (server === null || dockerd.state === "ended") continue;
      this.calls.push(method.split(".")[1] + (this.kernel.namespaces.inode(message.SandboxKey ?? "") === null ? "" : "(namespace)"));
      const answer = await new Promise<Answer>((resolve) => {
        this.#connections.add(resolve);
        Promise.resolve(server.methods[path]!(body)).then(resolve, (error) => resolve(server.failed(path, error).body));
      });
      if (answer?.Err ?? answer?.Error) throw new Error(`remote: ${answer.Err ?? answer.Error}`);
      if (answer !== null) return answer;
      // Docker has read the body from a buffer, which is now empty.
      body = {};
    }
    throw new Error(`Post "http://plugin.moby.localhost${path}": dial unix ${PLUGIN}: connect: connection refused`);
  }

  #dockerdFor(process: SimProcess): Dockerd {
    const hasEnded = (): boolean => this.dockerd.state === "ended";
    const request: Dockerd["request"] = (_, path, body, signal) =>
      new Promise<Response>((resolve, reject) => {
        const { dockerd } = this;
        if (hasEnded() || dockerd.state === "stopping") this.faults.push(`a request for ${path} has made systemd start Docker again`);
        const reset = (event: unknown): unknown => event === null && process.isAlive && reject(new Error("socket hang up"));
        dockerd.followers.add(reset);
        signal.onabort = () => reject(signal.reason);
        const arrives = (isEnd: boolean): boolean => process.isAlive && (isEnd || !this.dice.chance(this.lostEvents));
        void serve(dockerd, this.version, path, arrives, body).then(
          (answer) => dockerd.followers.delete(reset) && process.isAlive && resolve(answer),
        );
      });
    return {
      pid: () => (hasEnded() ? null : this.dockerd.pid),
      isRunning: () => !hasEnded(),
      isStopping: () => this.dockerd.state === "stopping",
      hasEnded,
      noteRuns() {},
      locate: (key) => key,
      settings: () => DEFAULT_SETTINGS,
      root: () => this.dockerd.disk,
      request,
    };
  }
}
