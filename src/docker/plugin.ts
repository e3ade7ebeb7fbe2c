// Docker's plugin protocol on a Unix socket: JSON over HTTP. Docker finds the plugin by the socket's name, and asks what it is.
//
//   listen ─> what needs no state is answered, other requests wait ─> serve ─> all are answered ─> close
//
// Docker asks its plugins when it starts, and doesn't serve requests before it has an answer.
import { basename } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { z } from "zod";
import { systemTimers, within } from "../base/clock.ts";
import { unavailable, WeftError } from "../base/errors.ts";
import { JsonServer, type JsonServerOptions, readMessage } from "../base/json-server.ts";
import type { Logger } from "../base/log.ts";
import { phraseOf, renderForDocker } from "../base/phrase.ts";
import { INTERRUPTED, STILL_STARTING } from "../diagnostics/sentences.ts";
import type { FirewallInspector } from "../nat/inspector.ts";
import { type ContainerKernel, containerKernel } from "../netns/container-kernel.ts";
import type { EngineNames } from "../records/engine-names.ts";
import type { Store } from "../store/store.ts";
import { ADDRESS_SPACES } from "./addresses/ipam.ts";
import { briefly } from "./containers/names.ts";
import type { DockerHost } from "./host.ts";
import { Integration } from "./integration.ts";
import type { DockerMirror } from "./mirror/mirror.ts";
import type { DockerSettings } from "./mirror/settings.ts";
import { isOfSwarm } from "./networks/swarm.ts";
import * as messages from "./protocol/messages.ts";
import { DockerRecords } from "./records.ts";

export interface DockerPluginOptions {
  /** "/run/docker/plugins/weft.sock": Docker derives the driver's name from it. */
  readonly path: string;
  /** That socket's descriptor, if systemd has opened it. */
  readonly inheritedFd?: number | null;
  readonly docker: DockerMirror;
  /** The port that the hosts of Weft's cluster use to talk to each other. */
  readonly clusterPort: number;
  readonly log: Logger;
  readonly firewalls: FirewallInspector;
  /** How long requests wait for `serve`. Docker itself would wait forever. */
  readonly patienceMs?: number;
  /** The time between two searches for changes that Docker didn't report. */
  readonly lookMs?: number;
  /** Default: the real ones. */
  readonly kernel?: ContainerKernel;
  readonly listen?: (options: JsonServerOptions) => Promise<Pick<JsonServer, "close">>;
}

export const CONTENT_TYPE = "application/vnd.docker.plugins.v1.2+json";
const LOOK_MS = 60_000;
const PATIENCE_MS = 10_000;
/** How long the removal of a network waits for a manager. */
const UNCLAIM_MS = 3000;

/** Answers that are always the same. */
export const CONSTANT_ANSWERS: Readonly<Record<string, object>> = {
  "/Plugin.Activate": { Implements: ["NetworkDriver", "IpamDriver"] },
  "/NetworkDriver.GetCapabilities": { Scope: "local", ConnectivityScope: "local", GwAllocChecker: true },
  "/NetworkDriver.DiscoverNew": {},
  "/NetworkDriver.DiscoverDelete": {},
  "/IpamDriver.GetCapabilities": { RequiresMACAddress: false, RequiresRequestReplay: false },
  "/IpamDriver.GetDefaultAddressSpaces": ADDRESS_SPACES,
  "/IpamDriver.ReleasePool": {},
};

type Work = (parts: Integration) => object | Promise<object>;

/** Checks a request from `from` immediately. The returned function carries it out as soon as Weft has started. */
type Reader = (message: unknown, from: string) => Work;

const read =
  <T extends z.ZodType>(type: T, work: (parts: Integration, message: z.output<T>) => object | Promise<object>): Reader =>
  (message, from) => {
    const request = readMessage(type, message, from);
    return (parts) => work(parts, request);
  };

const WORK: Readonly<Record<string, Reader>> = {
  "/NetworkDriver.GwAllocCheck": read(messages.gatewayCheck, ({ networks }, message) => networks.skippedGateways(message)),
  "/NetworkDriver.CreateNetwork": read(messages.createNetwork, async ({ ipam, installations, context }, message) => {
    // Its containers need Docker's version, which comes with the first snapshot. A swarm also creates networks while Docker starts.
    if (!isOfSwarm(message.NetworkID)) await installations.use(context.docker.snapshot ?? (await context.docker.promptly()));
    return await ipam.createNetwork(message);
  }),
  "/NetworkDriver.DeleteNetwork": read(messages.network, async ({ driver, ipam, installations }, message) => {
    await installations.deleting(message.NetworkID);
    const answer = await driver.deleteNetwork(message);
    await within(systemTimers, UNCLAIM_MS, ipam.review());
    return answer;
  }),
  "/NetworkDriver.CreateEndpoint": read(messages.createEndpoint, async ({ driver, networkNames }, message) => {
    await networkNames.require(message.NetworkID);
    return await driver.createEndpoint(message);
  }),
  "/NetworkDriver.DeleteEndpoint": read(messages.endpoint, ({ driver }, message) => driver.deleteEndpoint(message)),
  "/NetworkDriver.Join": read(messages.join, ({ driver, kept }, message) => kept.join(message, () => driver.join(message))),
  "/NetworkDriver.ProgramExternalConnectivity": read(messages.publish, ({ driver }, message) => driver.publish(message)),
  "/NetworkDriver.RevokeExternalConnectivity": read(messages.endpoint, ({ driver }, message) => driver.unpublish(message)),
  "/NetworkDriver.EndpointOperInfo": read(messages.endpoint, ({ driver }, message) => driver.inspect(message)),
  "/NetworkDriver.Leave": read(messages.endpoint, ({ driver }, message) => driver.leave(message)),
  "/IpamDriver.RequestPool": read(messages.requestPool, async ({ ipam, installations, context }, message) => {
    await installations.use(context.docker.snapshot);
    return ipam.requestPool(message);
  }),
  "/IpamDriver.RequestAddress": read(messages.requestAddress, ({ ipam }, message) => ipam.requestAddress(message)),
  "/IpamDriver.ReleaseAddress": read(messages.releaseAddress, ({ ipam }, message) => ipam.releaseAddress(message)),
};

const sender = (path: string): string => `Docker's request ${path}`;

const mapped = <V, R>(table: Readonly<Record<string, V>>, change: (value: V, key: string) => R): Record<string, R> =>
  Object.fromEntries(Object.entries(table).map(([key, value]) => [key, change(value, key)]));

export class DockerPlugin {
  readonly #options: DockerPluginOptions;
  #server: Pick<JsonServer, "close"> | null = null;
  #parts: Integration | null = null;
  readonly #serving = Promise.withResolvers<Integration>();

  /** Containers have their resolver before `serve` is called. */
  readonly names: EngineNames = {
    known: (sandbox) => this.#parts?.descriptions.names.known(sandbox),
    awaitNeighbours: (sandbox) => this.#parts?.descriptions.names.awaitNeighbours(sandbox) ?? null,
    awaitLists: (sandbox) => this.#parts?.descriptions.lateLists.wait(sandbox) ?? null,
    learn: (sandbox) =>
      this.#parts === null
        ? briefly(this.#serving.promise.then(() => this.names.learn(sandbox)))
        : this.#parts.descriptions.names.learn(sandbox),
  };

  #shown = (text: string): string => text;

  /** Reports whether Docker gives the container with this namespace a veth that leads to the host. */
  givesVeth(namespacePath: string): boolean {
    return this.#parts?.context.records.endpointsIn(namespacePath).some(([, { hasDockersVeth }]) => hasDockersVeth) ?? false;
  }

  /** Reports whether Docker's network with this id has Weft as its driver. */
  servesNetwork(id: string): boolean {
    return this.#parts?.context.records.networks.has(id) ?? false;
  }

  static async listen(options: DockerPluginOptions): Promise<DockerPlugin> {
    const { path, inheritedFd = null, log, listen = JsonServer.listen } = options;
    const plugin = new DockerPlugin(options);
    plugin.#server = await listen({
      ...{ path, inheritedFd, contentType: CONTENT_TYPE },
      remedy: "stop it, or choose another path with docker.plugin",
      methods: {
        ...mapped(CONSTANT_ANSWERS, (answer) => () => plugin.#answer(answer)),
        ...mapped(WORK, (reader, path) => (message: unknown) => plugin.#work(reader, message, sender(path))),
      },
      // Docker interprets 404 as "not implemented", and everything else as a failure.
      unknown: (method) => ({ status: 404, body: { Err: `there is no method ${method}` } }),
      failed: (method, error) => {
        if (!(error instanceof WeftError)) log.error({ err: error, method }, "a request from Docker failed");
        plugin.#parts?.comparison.watch(true);
        return {
          status: 200,
          body: { [method.startsWith("/IpamDriver.") ? "Error" : "Err"]: plugin.#shown(renderForDocker(phraseOf(error))) },
        };
      },
    });
    return plugin;
  }

  private constructor(options: DockerPluginOptions) {
    this.#options = options;
  }

  /** `store` only contains what the plugin stores. `boot` differs for each boot of the host. */
  async serve(host: DockerHost, store: Store, boot?: string): Promise<void> {
    const { path, docker, clusterPort, log, firewalls, lookMs = LOOK_MS, kernel = containerKernel } = this.#options;
    this.#shown = host.names.shown;
    const records = await DockerRecords.open(store, boot);
    const context = { host, docker, records, log, kernel, firewalls, clusterPort, lookMs, driver: basename(path, ".sock") };
    const settings = (): DockerSettings => docker.dockerd.settings();
    this.#parts = new Integration({ ...context, settings, networkName: (id) => docker.networkName(id) });
    this.#serving.resolve(this.#parts);
  }

  #answer(answer: object): object {
    this.#parts?.heard();
    return answer;
  }

  async #work(reader: Reader, message: unknown, from: string): Promise<object> {
    if (isDeepStrictEqual(message, {})) {
      // A container may be waiting for its routes.
      if (reader === WORK["/NetworkDriver.EndpointOperInfo"]) await (this.#parts ?? (await this.#started())).gateways.review(true);
      // Docker reads the body from a buffer, which is empty when it repeats a request whose connection broke.
      throw unavailable(`${INTERRUPTED}, and Docker retried the request without its body: try again`);
    }
    const work = reader(message, from);
    return await work(this.#parts ?? (await this.#started()));
  }

  async #started(): Promise<Integration> {
    const { patienceMs = PATIENCE_MS } = this.#options;
    const parts = await within(systemTimers, patienceMs, this.#serving.promise);
    if (parts !== null) return parts;
    throw unavailable(
      `${STILL_STARTING} ${patienceMs / 1000} s: try again when \`weft status\` answers; Weft's log shows what it is waiting for`,
    );
  }

  async close(): Promise<void> {
    await this.#parts?.end();
    await this.#server?.close();
  }
}
