// Serves weft-cni, the program that container runtimes start, on a socket next to the API's.

import { rmSync } from "node:fs";
import type { z } from "zod";
import { WeftError } from "../base/errors.ts";
import { type Job, job } from "../base/jobs.ts";
import { JsonServer, readMessage } from "../base/json-server.ts";
import type { Logger } from "../base/log.ts";
import { render } from "../base/phrase.ts";
import { cniPaths } from "../config/defaults.ts";
import type { CnmController } from "../controller/controller.ts";
import type { Id, SandboxRecord } from "../records/records.ts";
import { CniPlugin, cniOrder, type PodLabels } from "./cni.ts";
import { Containers } from "./containers.ts";
import { MissedOrders } from "./missed.ts";
import { NetavarkPlugin, netavarkOrder } from "./netavark.ts";
import { type NetworkHost, Networks } from "./networks.ts";
import { PodmanSleeper } from "./podman-sleeper.ts";
import { Refusal } from "./protocol.ts";

const LOOK_MS = 60_000;
/** Some runtimes list each published port, and each protocol has 65,535. */
const REQUEST_MAX_BYTES = 64 * 1024 * 1024;

export interface CniServerOptions {
  /** The API's socket. */
  readonly socket: string;
  readonly host: NetworkHost & Pick<CnmController, "containers" | "sleep" | "grandfathering">;
  /** The socket of podman's API. */
  readonly podman: string;
  readonly log: Logger;
  /** Undefined: this host isn't a Kubernetes node. */
  readonly pods?: PodLabels | undefined;
}

export class CniServer {
  readonly #server: JsonServer;
  readonly #jobs: readonly Job[];
  readonly #sleeper: PodmanSleeper;

  static async start({ socket, podman, host, log, pods }: CniServerOptions): Promise<CniServer> {
    const paths = cniPaths(socket);
    const sleeper = new PodmanSleeper(podman, host);
    // Their allowlists are among those labels. A job that fails runs again, and `weft status` names one that keeps failing.
    const unlabelled = new Set<Id>();
    const labelAgain = job("podman-labels", async () => {
      for (const id of unlabelled) {
        const sandbox = host.containers.list().find((one) => one.id === id);
        if (sandbox !== undefined) await sleeper.applyLabels(sandbox);
        unlabelled.delete(id);
      }
    });
    const created = (sandbox: SandboxRecord): void => {
      sleeper.created(sandbox);
      sleeper.applyLabels(sandbox).catch(({ message }: Error) => {
        log.warn({ sandbox: sandbox.name, reason: message }, "cannot read a container's labels: retrying");
        unlabelled.add(sandbox.id);
        labelAgain.cause();
      });
    };
    const containers = new Containers(host.containers, log, created, (wanted) => sleeper.getsLabels(wanted));
    const networks = new Networks(host);
    const cni = new CniPlugin(host.containers, containers, networks, pods);
    const netavark = new NetavarkPlugin(containers, networks);
    const missed = new MissedOrders(paths.missed, log, (order) => ("containerId" in order ? cni.run(order) : netavark.run(order)));
    /** A container that is starting again has ended before, perhaps while no daemon was running. */
    const afterMissed =
      <T extends z.ZodType>(type: T, run: (order: z.output<T>) => Promise<object>) =>
      async (message: unknown): Promise<object> => {
        const order = readMessage(type, message, "weft-cni's request");
        await missed.catchUp();
        return await run(order);
      };
    rmSync(paths.away, { force: true });
    await missed.catchUp();
    for (const engine of ["podman", "cni"]) host.sleep.attach(engine, sleeper);
    host.engines.addPlugin({ hostWarnings: () => sleeper.warnings() });
    // A container that is still running counts as woken.
    for (const sandbox of host.containers.list()) created(sandbox);
    const server = await JsonServer.listen({
      path: paths.socket,
      remedy: "stop it, or use a separate folder for each daemon's sockets",
      contentType: "application/json",
      maxBytes: REQUEST_MAX_BYTES,
      methods: {
        "/cni": afterMissed(cniOrder, (order) => cni.run(order)),
        "/netavark": afterMissed(netavarkOrder, (order) => netavark.run(order)),
      },
      unknown: (path) => ({
        status: 404,
        body: { error: `there is no method ${path}: weft-cni and the daemon have different versions` },
      }),
      failed: (path, error) => {
        const { code, message, cniVersion, cause } = Refusal.of(error);
        const phrase = cause instanceof WeftError && cause.message === message ? cause.phrase : [message];
        if (cause === undefined || cause instanceof WeftError)
          log.info({ code, reason: message }, "refused a request from a container runtime");
        else log.error({ err: cause }, "a request from a container runtime failed");
        if (path === "/netavark") return { status: 500, body: { error: render(phrase, "docker") } };
        return { status: 500, body: { cniVersion, code, msg: render(phrase, "cni") } };
      },
    });
    const look = async (): Promise<void> => {
      await missed.catchUp();
      await containers.removeEnded();
      await containers.enlistAll();
      await sleeper.review();
    };
    const looks = job("cni-containers", look, { everyMs: LOOK_MS });
    return new CniServer(server, [looks, labelAgain], sleeper);
  }

  private constructor(server: JsonServer, jobs: readonly Job[], sleeper: PodmanSleeper) {
    this.#sleeper = sleeper;
    this.#server = server;
    this.#jobs = jobs;
  }

  async close(): Promise<void> {
    this.#sleeper.close();
    await Promise.all(this.#jobs.map((one) => one.end()));
    await this.#server.close();
  }
}
