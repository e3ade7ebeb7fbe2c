// Docker's plugin protocol on a Unix socket: JSON over HTTP. Docker finds the plugin by the socket's name, and asks what it is.
//
//   listen ─> what needs no state is answered, other requests wait ─> serve ─> all are answered ─> close
//
// Docker asks its plugins when it starts, and doesn't serve requests before it has an answer.
import { basename } from "node:path";
import { setTimeout as wait } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import type { z } from "zod";
import { unavailable, WeftError } from "../../base/errors.ts";
import { type Job, job } from "../../base/jobs.ts";
import { JsonServer, readMessage } from "../../base/json-server.ts";
import type { Logger } from "../../base/log.ts";
import { phraseOf, renderForDocker } from "../../base/phrase.ts";
import { race } from "../../base/waiting.ts";
import { INTERRUPTED, lackedManager, refusalIn, STILL_STARTING } from "../../diagnostics/sentences.ts";
import { type ContainerKernel, containerKernel } from "../../netns/container-kernel.ts";
import { dockerdPid, namespaceOfDocker } from "../../netns/dockerd.ts";
import type { EngineNames } from "../../records/engine-names.ts";
import type { Store } from "../../store/store.ts";
import { DockerAddresses } from "../addresses/addresses.ts";
import { ADDRESS_SPACES, DockerIpam } from "../addresses/ipam.ts";
import { KeptAddresses } from "../addresses/kept.ts";
import { CatchUp } from "../containers/catch-up.ts";
import { DockerContainers } from "../containers/containers.ts";
import { identify } from "../containers/identity.ts";
import { LEARN_MS } from "../containers/names.ts";
import { StrandedContainers } from "../containers/stranded.ts";
import { Gateways } from "../gateway/gateways.ts";
import type { DockerHost } from "../host.ts";
import type { NetworkAnswer } from "../mirror/answers.ts";
import { DataRoot } from "../mirror/files/data-root.ts";
import { containerNameIn, listStored } from "../mirror/files/stored-containers.ts";
import { type DockerSettings, settingsOf } from "../mirror/settings.ts";
import { ClaimedNetworks } from "../networks/claimed-networks.ts";
import { NetworkKinds } from "../networks/network-kinds.ts";
import { NetworkNames } from "../networks/network-names.ts";
import { DockerNetworks } from "../networks/networks.ts";
import { SharedNetworks } from "../networks/shared-networks.ts";
import { isOfSwarm } from "../networks/swarm.ts";
import { composeLayout } from "../projects/compose-layout.ts";
import { ProjectList } from "../projects/project-list.ts";
import { DockerRecords } from "../records.ts";
import { containerWarnings, networkLabelWarnings, networkOptionWarnings, networkWarnings } from "../warnings.ts";
import { DockerDriver } from "./driver.ts";
import * as messages from "./messages.ts";

export interface DockerPluginOptions {
  /** "/run/docker/plugins/weft.sock": Docker derives the driver's name from it. */
  readonly path: string;
  /** That socket's descriptor, if systemd has opened it. */
  readonly inheritedFd?: number | null;
  /** The socket of Docker's API. */
  readonly api: string;
  /** The port that the hosts of Weft's cluster use to talk to each other. */
  readonly clusterPort: number;
  readonly log: Logger;
  /** How long requests wait for `serve`. Docker itself would wait forever. */
  readonly patienceMs?: number;
  /** The time between two searches for changes that Docker didn't report. */
  readonly lookMs?: number;
  /** Default: the real one. */
  readonly kernel?: ContainerKernel;
  /** Returns dockerd's pid. Default: that of the process behind `api`. */
  readonly findDockerd?: () => number | null;
}

export const CONTENT_TYPE = "application/vnd.docker.plugins.v1.2+json";
const LOOK_MS = 60_000;
/** How soon Weft notices a Docker that has sent no request. */
const LISTEN_MS = 2000;
const PAUSE_MS = 50;
const PATIENCE_MS = 10_000;
/** How long the removal of a network waits for a manager. */
const UNCLAIM_MS = 3000;

interface Drivers {
  readonly networks: DockerNetworks;
  readonly networkNames: NetworkNames;
  readonly network: DockerDriver;
  readonly ipam: ClaimedNetworks;
  readonly kept: KeptAddresses;
  readonly gateways: Gateways;
  readonly containers: DockerContainers;
}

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

type Work = (drivers: Drivers) => object | Promise<object>;

/** Checks a request from `from` immediately. The returned function carries it out as soon as Weft has started. */
type Reader = (message: unknown, from: string) => Work;

const read =
  <T extends z.ZodType>(type: T, work: (drivers: Drivers, message: z.output<T>) => object | Promise<object>): Reader =>
  (message, from) => {
    const request = readMessage(type, message, from);
    return (drivers) => work(drivers, request);
  };

const WORK: Readonly<Record<string, Reader>> = {
  "/NetworkDriver.GwAllocCheck": read(messages.gatewayCheck, ({ networks }, message) => networks.skippedGateways(message)),
  "/NetworkDriver.CreateNetwork": read(messages.createNetwork, async ({ ipam, containers }, message) => {
    const answer = await ipam.createNetwork(message);
    // Its containers may start before Docker's events are followed. A swarm also creates networks while Docker starts.
    if (!isOfSwarm(message.NetworkID)) await containers.learnVersion();
    return answer;
  }),
  "/NetworkDriver.DeleteNetwork": read(messages.network, async ({ network, ipam }, message) => {
    const answer = await network.deleteNetwork(message);
    await race([ipam.review(), wait(UNCLAIM_MS, null, { ref: false })]);
    return answer;
  }),
  "/NetworkDriver.CreateEndpoint": read(messages.createEndpoint, async ({ network, networkNames }, message) => {
    await networkNames.require(message.NetworkID);
    return await network.createEndpoint(message);
  }),
  "/NetworkDriver.DeleteEndpoint": read(messages.endpoint, ({ network }, message) => network.deleteEndpoint(message)),
  "/NetworkDriver.Join": read(messages.join, ({ network, kept }, message) => kept.join(message, () => network.join(message))),
  "/NetworkDriver.ProgramExternalConnectivity": read(messages.publish, ({ network }, message) => network.publish(message)),
  "/NetworkDriver.RevokeExternalConnectivity": read(messages.endpoint, ({ network }, message) => network.unpublish(message)),
  "/NetworkDriver.EndpointOperInfo": read(messages.endpoint, ({ network }, message) => network.inspect(message)),
  "/NetworkDriver.Leave": read(messages.endpoint, ({ network }, message) => network.leave(message)),
  "/IpamDriver.RequestPool": read(messages.requestPool, ({ ipam }, message) => ipam.requestPool(message)),
  "/IpamDriver.RequestAddress": read(messages.requestAddress, ({ ipam }, message) => ipam.requestAddress(message)),
  "/IpamDriver.ReleaseAddress": read(messages.releaseAddress, ({ ipam }, message) => ipam.releaseAddress(message)),
};

const sender = (path: string): string => `Docker's request ${path}`;

const mapped = <V, R>(table: Readonly<Record<string, V>>, change: (value: V, key: string) => R): Record<string, R> =>
  Object.fromEntries(Object.entries(table).map(([key, value]) => [key, change(value, key)]));

export class DockerPlugin {
  readonly #options: DockerPluginOptions;
  #server: JsonServer | null = null;
  #looks: Job | null = null;
  #listens: Job | null = null;
  #review: Job | null = null;
  #catchUp: CatchUp | null = null;
  #projects: ProjectList | null = null;
  readonly #closing = new AbortController();
  #containers: DockerContainers | null = null;
  #drivers: Drivers | null = null;
  #records: DockerRecords | null = null;
  #served: (drivers: Drivers) => void = () => {};
  readonly #serving = new Promise<Drivers>((resolve) => {
    this.#served = resolve;
  });

  /** Containers have their resolver before `serve` is called. */
  readonly names: EngineNames = {
    known: (sandbox) => this.#containers?.names.known(sandbox),
    awaitNeighbours: (sandbox) => this.#containers?.names.awaitNeighbours(sandbox) ?? null,
    awaitLists: (sandbox) => this.#containers?.lateLists.wait(sandbox) ?? null,
    learn: (sandbox) => {
      if (this.#containers !== null) return this.#containers.names.learn(sandbox);
      const learnt = this.#serving.then(async () => void (await this.names.learn(sandbox)));
      return race([learnt, wait(LEARN_MS, undefined, { ref: false })]);
    },
  };

  #shown = (text: string): string => text;

  /** Reports whether Docker gives the container with this namespace a veth that leads to the host. */
  givesVeth(namespacePath: string): boolean {
    return this.#records?.endpointsIn(namespacePath).some(([, { hasDockersVeth }]) => hasDockersVeth) ?? false;
  }

  static async listen(options: DockerPluginOptions): Promise<DockerPlugin> {
    const { path, inheritedFd = null, log } = options;
    const plugin = new DockerPlugin(options);
    plugin.#server = await JsonServer.listen({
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
        // It will find the container by this text, too.
        if (lackedManager(error.message) || refusalIn(error.message) !== null) plugin.#catchUp?.begin();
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

  /** `store` only contains what the plugin stores. */
  async serve(host: DockerHost, store: Store): Promise<void> {
    const { path, api, clusterPort, log, lookMs = LOOK_MS } = this.#options;
    this.#shown = host.names.shown;
    const records = await DockerRecords.open(store);
    this.#records = records;
    // On a full disk, the next start stores it.
    await records.beginSpellingCheck().catch(() => {});
    const kinds = await NetworkKinds.open(store);
    const { kernel = containerKernel } = this.#options;
    const { findDockerd = () => dockerdPid(api) } = this.#options;
    const settings = (): DockerSettings => settingsOf(findDockerd());
    const files = new DataRoot(findDockerd);
    const gateways = new Gateways({ host, records, log, kernel, settings, files });
    const networks = new DockerNetworks({ host, records, log, clusterPort, settings });
    const failed = (error: Error): void =>
      log.warn({ err: error }, "cannot check Docker's containers and networks: retrying within a minute");
    let listed: readonly NetworkAnswer[] = [];
    const reviewNetworks = async (): Promise<void> => {
      listed = (await context.ask<NetworkAnswer[]>("/networks")) ?? listed;
      await networks.removeLeft();
      if (containers.isDockerRunning) await networkNames.catchUp();
      await containers.lanRanges.learn();
      await containers.gatewayBridge.check();
      await shared.compare();
      if (containers.isDockerRunning) await stranded.look();
    };
    const review = job("docker-networks", reviewNetworks, { pauseMs: PAUSE_MS });
    this.#review = review;
    const networksChanged = (): void => review.cause();
    const removeEnded = (): Promise<number> => network.removeEnded();
    const driver = basename(path, ".sock");
    const containers: DockerContainers = new DockerContainers({
      ...{ socket: api, host, records, log, driver, settings, networksChanged, removeEnded },
      gateways,
      following: () => {
        catchUp.begin();
        review.cause();
        projects.refresh();
        gateways.review(true).catch(failed);
        kept.changed();
      },
      reconnected: (namespacePath) => void gateways.arrange(namespacePath),
      happened: (...event) => {
        projects.happened(event[0]);
        catchUp.starts.happened(...event).catch(failed);
        if (["destroy", "rename"].includes(event[0])) kept.changed();
      },
    });
    const { context } = containers;
    const storedFiles = new DataRoot(findDockerd);
    const kept: KeptAddresses = new KeptAddresses({
      ...context,
      files: { list: () => listStored(storedFiles), nameIn: (key) => containerNameIn(storedFiles, key) },
    });
    const projects: ProjectList = new ProjectList(context);
    this.#projects = projects;
    const networkNames: NetworkNames = new NetworkNames({ ...context, kinds, networks });
    const ipam = new ClaimedNetworks({ ...context, networks, ipam: new DockerIpam(host, records, removeEnded, kept) });
    host.sleep.attach("docker", containers.sleeper);
    const shared: SharedNetworks = new SharedNetworks(context);
    const stranded: StrandedContainers = new StrandedContainers(context);
    const listen = async (): Promise<void> => {
      containers.listen();
      this.#catchUp?.followManager();
    };
    this.#listens = job("docker-events", listen, { everyMs: LISTEN_MS });
    const followNetworks = async (): Promise<void> => {
      for await (const _ of host.events.follow(undefined, this.#closing.signal)) if (shared.isBehind || stranded.isBehind) review.cause();
    };
    // After a burst of more events than Weft keeps, the next search catches up.
    followNetworks().catch(failed);
    const network: DockerDriver = new DockerDriver({
      ...{ host, records, networks, gateways, log },
      gatewayBridge: containers.gatewayBridge,
      identify: (...joining) => identify({ ...context, files }, ...joining),
      joined: (endpoint) => containers.joined(endpoint),
      locate: (key) => namespaceOfDocker(api, key),
    });
    const catchUp: CatchUp = new CatchUp({
      ...{ ...context, network },
      isAsleep: (container) => containers.sleeper.placeholderOf(container) !== undefined,
      lacksManager: () => host.engines.lacksManager(),
    });
    this.#catchUp = catchUp;
    host.engines.holdNetworks(({ id }) => {
      const all = [...records.networks].flatMap(([other, { network, isRemoved, isReplaced }]) =>
        network === id && !isRemoved && !isReplaced ? other : [],
      );
      const leading = all.find((one) => !records.created.has(one));
      if (leading === undefined) return all.length === 0 ? null : { remedy: null };
      const remedy = `remove Docker's network first, with \`docker network rm ${context.networkName(leading)}\``;
      return { remedy: containers.isDockerRunning ? remedy : null };
    });
    host.engines.addPlugin({
      containerWarnings: (sandbox) => [...gateways.warningsOf(sandbox), ...containerWarnings(context, sandbox)],
      networkCalled: (name) =>
        [...records.networks].find(([id, { isOwn, isRemoved }]) => isOwn && !isRemoved && context.networkName(id) === name)?.[1].network,
      staticAddresses: (id) => (records.knows(id) ? records.chosenOn(id) : undefined),
      networkWarning: ({ id }) => shared.warnings.get(id),
      hostWarnings: () => [
        ...catchUp.starts.warnings(),
        ...kept.warnings(),
        ...containers.gatewayBridge.warnings(),
        ...networkWarnings(context),
        ...listed.flatMap((one) => [...networkLabelWarnings(one, driver), ...networkOptionWarnings(one, driver)]),
        ...containers.lanRanges.warnings(),
        ...containers.lateLists.warnings(),
        ...containers.listing.warnings(),
        ...containers.unseenWarnings(),
        ...containers.sleeper.warnings(),
        ...containers.sleeper.successors.warnings(),
        ...shared.warnings.values(),
        ...stranded.warnings(),
      ],
      layoutOfProject: (project) => composeLayout(context, project),
      labelsOfProject: (project) => projects.labelsOf(project),
      remembersProject: (name) => kinds.knows(name),
      forgetProject: (name) => kinds.forget(name),
      sharingChanged: () => shared.compare().catch(failed),
    });
    // A swarm creates the network on a node with the first task there, and removes it with the last.
    host.engines.keepRoutesOff((id) => records.knows(id));
    host.engines.expectHostAt((id) => records.gatewaysOn(id));
    const addresses = new DockerAddresses(context);
    const look = async (): Promise<void> => {
      catchUp.retry();
      projects.refresh();
      await ipam.review();
      await network.removeEnded();
      await gateways.review(false);
      await host.containers.settle();
      await containers.describeRefused();
      await containers.sleeper.findRemoved();
      for (const NetworkID of await containers.lostNetworks()) await network.deleteNetwork({ NetworkID });
      await reviewNetworks();
      await records.forgetOthers(new Set(host.networks.list().map(({ id }) => id)));
      await addresses.compare();
      kept.changed();
      await containers.forgetRemoved();
      if (containers.isDockerRunning) await containers.sleeper.successors.review();
    };
    this.#looks = job("docker-containers", () => containers.api.unlessStopping(look), { everyMs: lookMs });
    this.#containers = containers;
    this.#drivers = { networks, networkNames, network, gateways, containers, kept, ipam };
    this.#served(this.#drivers);
    // The last daemon may have left containers closed, and Docker's API may not answer yet.
    gateways.review(false).catch(failed);
  }

  #answer(answer: object): object {
    this.#containers?.heard();
    return answer;
  }

  async #work(reader: Reader, message: unknown, from: string): Promise<object> {
    if (isDeepStrictEqual(message, {})) {
      this.#catchUp?.begin();
      // A container may be waiting for its routes.
      if (reader === WORK["/NetworkDriver.EndpointOperInfo"]) await (this.#drivers ?? (await this.#started())).gateways.review(true);
      // Docker reads the body from a buffer, which is empty when it repeats a request whose connection broke.
      throw unavailable(`${INTERRUPTED}, and Docker retried the request without its body: try again`);
    }
    const work = reader(message, from);
    return await work(this.#drivers ?? (await this.#started()));
  }

  async #started(): Promise<Drivers> {
    const { patienceMs = PATIENCE_MS } = this.#options;
    const drivers = await race([this.#serving, wait(patienceMs, null, { ref: false })]);
    if (drivers !== null) return drivers;
    throw unavailable(
      `${STILL_STARTING} ${patienceMs / 1000} s: try again when \`weft status\` answers; Weft's log shows what it is waiting for`,
    );
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#containers?.close();
    this.#drivers?.gateways.end();
    this.#drivers?.kept.end();
    await Promise.all([this.#looks?.end(), this.#listens?.end(), this.#review?.end(), this.#catchUp?.end(), this.#projects?.end()]);
    await this.#server?.close();
  }
}
