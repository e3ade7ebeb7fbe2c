// DiagnosticsService: counters, tables and packets of the data path, with the controller's names for ports.
import { setTimeout as wait } from "node:timers/promises";
import { forbidden, invalidArgument, notFound, WeftError } from "../base/errors.ts";
import { compareText } from "../base/text.ts";
import type { ClusterAdmin } from "../cluster/admin.ts";
import type { Controller } from "../controller/controller.ts";
import type { CaptureOptions, DatapathService, DatapathStats } from "../datapath/datapath-api.ts";
import type { Faults } from "../faults/faults.ts";
import type { History } from "../history/history.ts";
import type { KeyService } from "../keys/key-service.ts";
import { otherHosts } from "./cluster.ts";
import { watchCluster } from "./connections/cluster.ts";
import type { Observation } from "./connections/observed.ts";
import { hostWatch, watchConnections } from "./connections/watch.ts";
import { faultsOnPath } from "./fault.ts";
import type { CaptureRequest__Output } from "./generated/weft/v1/CaptureRequest.ts";
import type { FdbEntry } from "./generated/weft/v1/FdbEntry.ts";
import type { FdbResponse } from "./generated/weft/v1/FdbResponse.ts";
import type { StatsResponse } from "./generated/weft/v1/StatsResponse.ts";
import { listHistory } from "./history.ts";
import { PortNames } from "./names.ts";
import type { AllHandlers } from "./server.ts";
import { memberMessage } from "./service.ts";
import { refusedBy, relayNames, stackOf, traceOptions } from "./trace.ts";
import { unpublishedPorts } from "./unpublished.ts";

/** Shorter intervals would load the data path noticeably. */
const INTERVAL_MIN_MS = 100;
/** The longest time of a timer; with a longer time, it fires immediately. */
const INTERVAL_MAX_MS = 2 ** 31 - 1;
const FDB_CHUNK = 1000;

const countTexts = (counts: Readonly<Record<string, number>>): Record<string, string> =>
  Object.fromEntries(Object.entries(counts).map(([name, count]) => [name, String(count)]));

async function statsMessage(stats: DatapathStats, controller: Controller): Promise<StatsResponse> {
  const names = new PortNames(controller);
  const services = await controller.services.list();
  const { poller } = stats;
  return {
    at: new Date().toISOString(),
    counters: stats.counters.map(({ name, value }) => ({ name, value: String(value) })),
    ports: stats.ports.map((port) => ({
      port: names.name(port.port, port),
      rxPackets: String(port.rxPackets),
      rxBytes: String(port.rxBytes),
      txPackets: String(port.txPackets),
      txBytes: String(port.txBytes),
      drops: String(port.drops),
    })),
    poller: {
      polls: poller.polls,
      sleeps: poller.sleeps,
      spinUs: poller.spinUs,
      wakes: poller.wakes,
      receiveCalls: poller.receiveCalls,
      sendCalls: poller.sendCalls,
      receiveErrors: countTexts(poller.receiveErrors),
      sendErrors: countTexts(poller.sendErrors),
    },
    drops: String(stats.drops.reduce((sum, { value }) => sum + value, 0n)),
    lawDifference: String(stats.lawDifference),
    rebuilds: stats.rebuilds,
    audits: stats.audits,
    mended: stats.mended,
    services: services.map(({ service, members }) => ({ service: service.name, members: members.map(memberMessage) })),
  };
}

/** Returns the bridge domains of encrypted networks. */
const encryptedDomains = (controller: Controller): string[] =>
  controller.networks
    .list()
    .map(({ id }) => controller.networks.inspect(id))
    .flatMap(({ encrypted, domains }) => (encrypted ? domains : []));

function sandboxPorts(reference: string, controller: Controller): CaptureOptions {
  const { sandbox, endpoints } = stackOf(controller, reference);
  const joined = endpoints.filter(({ endpoint }) => endpoint.interfaceName !== null);
  if (joined.length === 0) throw forbidden(`sandbox ${sandbox.name} isn't on any network: there is nothing to capture`);
  return { ports: joined.map(({ endpoint }) => endpoint.id) };
}

async function networkDomains(reference: string, controller: Controller, datapath: DatapathService): Promise<CaptureOptions> {
  const { network, domains } = controller.networks.inspect(reference);
  const [stats, vteps] = await Promise.all([datapath.stats(), datapath.dumpVteps()]);
  const active = new Set([...stats.ports, ...vteps].map(({ domain }) => domain).filter((domain) => domains.includes(domain)));
  if (active.size === 0) throw forbidden(`network ${network.name} has no port on this host: there is nothing to capture`);
  return { domains: [...active] };
}

function found<T>(inspect: () => T): T | null {
  try {
    return inspect();
  } catch (error) {
    if (error instanceof WeftError && error.code === "NOT_FOUND") return null;
    throw error;
  }
}

/** Returns the ports or domains to capture. */
async function captureTarget(request: CaptureRequest__Output, controller: Controller, datapath: DatapathService): Promise<CaptureOptions> {
  if (request.decrypt && request.target !== "underlay")
    throw invalidArgument("--decrypt only works on captures of the underlay: the frames of sandboxes and networks are never encrypted");
  switch (request.target) {
    case "underlay":
      if (datapath.info().underlay.length === 0) throw forbidden("this daemon has no underlay: start it with --underlay-address");
      return { underlay: true, ...(request.decrypt ? { opened: encryptedDomains(controller) } : {}) };
    case "sandbox":
      return sandboxPorts(request.sandbox ?? "", controller);
    case "network":
      return networkDomains(request.network ?? "", controller, datapath);
    case "name": {
      const name = request.name ?? "";
      const { kinds, containers } = controller.names.meaning(name, ["sandbox", "network"]);
      if (containers !== undefined || kinds?.join() === "sandbox") return sandboxPorts(name, controller);
      if (kinds === undefined || kinds.join() === "network") return networkDomains(name, controller, datapath);
      const sandbox = found(() => controller.sandboxes.inspect(name).sandbox);
      const network = found(() => controller.networks.inspect(name).network);
      if (sandbox === null && network === null) {
        const place = controller.names.onOtherHosts(name);
        throw notFound(place === null ? `no sandbox or network is named ${name}` : `sandbox ${name} not found: ${place}`);
      }
      // A complete name takes precedence over the start of another object's id.
      const isNetwork = network?.name === name;
      if (sandbox !== null && network !== null && (sandbox.name === name) === isNetwork) {
        throw invalidArgument(`both a sandbox and a network are named ${name}: use the id`);
      }
      return sandbox === null || isNetwork ? networkDomains(name, controller, datapath) : sandboxPorts(name, controller);
    }
    default:
      throw invalidArgument("nothing to capture: specify a sandbox, a network or the underlay");
  }
}

async function* statsEvery(
  intervalMs: number,
  controller: Controller,
  datapath: DatapathService,
  signal: AbortSignal,
): AsyncGenerator<StatsResponse> {
  if (intervalMs !== 0 && intervalMs < INTERVAL_MIN_MS) {
    throw invalidArgument(`an interval of ${intervalMs} ms is too short: use at least ${INTERVAL_MIN_MS} ms`);
  }
  if (intervalMs > INTERVAL_MAX_MS) {
    throw invalidArgument(`an interval of ${intervalMs} ms is too long: use at most ${INTERVAL_MAX_MS} ms`);
  }
  do {
    yield await statsMessage(await datapath.stats(), controller);
    if (intervalMs !== 0) await wait(intervalMs, undefined, { signal });
  } while (intervalMs !== 0);
}

/** Returns those engine entries that belong to the network. Reads them after checking that the network exists. */
async function entriesOf<E extends { readonly domain: string }>(
  network: string,
  controller: Controller,
  read: () => Promise<readonly E[]>,
): Promise<E[]> {
  controller.networks.inspect(network);
  const entries = await read();
  const { domains } = controller.networks.inspect(network);
  return entries.filter((entry) => domains.includes(entry.domain));
}

async function* fdbChunks(network: string, controller: Controller, datapath: DatapathService): AsyncGenerator<FdbResponse> {
  const entries = await entriesOf(network, controller, () => datapath.dumpFdb());
  const names = new PortNames(controller);
  entries.sort((a, b) => compareText(a.mac, b.mac));
  for (let at = 0; at < entries.length; at += FDB_CHUNK) {
    yield {
      entries: entries.slice(at, at + FDB_CHUNK).map((entry): FdbEntry => {
        const to = "port" in entry.to ? { port: names.name(entry.to.port) } : { vtep: entry.to.vtep };
        return { mac: entry.mac, group: entry.group ?? "", ...to, static: entry.static, ageS: Math.round(entry.ageS) };
      }),
    };
  }
}

export function diagnosticsHandlers(
  controller: Controller,
  datapath: DatapathService,
  keys: KeyService,
  cluster: ClusterAdmin,
  faults: Faults,
  history: History | null,
  observation: Observation | null,
): AllHandlers["diagnostics"] {
  return {
    Stats: ({ intervalMs }, { signal }) => statsEvery(intervalMs, controller, datapath, signal),
    async Drops({ all }) {
      const { drops } = await datapath.stats();
      const reasons = drops.filter(({ value }) => all || value > 0n);
      return { reasons: reasons.map(({ name, text, value }) => ({ name, text, packets: String(value) })) };
    },
    Fdb: ({ network }) => fdbChunks(network, controller, datapath),
    async Neighbors({ network }) {
      const neighbors = await entriesOf(network, controller, () => datapath.dumpNeighbors());
      return { neighbors: neighbors.map(({ address, mac }) => ({ address, mac })) };
    },
    async Vteps({ network }) {
      const vteps = await entriesOf(network, controller, () => datapath.dumpVteps());
      return { vteps: vteps.map(({ address, port, vni }) => ({ address, port, ...(vni === null ? {} : { vni }) })) };
    },
    async *Trace(request, { signal }) {
      const options = await traceOptions(request, controller, datapath);
      const { lines, lost } = await datapath.trace({ ...options, signal });
      const names = new PortNames(controller);
      const relay = relayNames(keys.peers(), otherHosts(cluster));
      const { port, probe } = options;
      const harm = await faultsOnPath(faults, port, probe?.kind === "echo" ? probe.destination : undefined);
      yield {
        lines: lines.map(({ packet, node, event, text }) => ({
          ...{ packet, node, event },
          text: names.readable(text) + refusedBy(text, options, controller) + relay(packet, event, text) + harm(event, text),
        })),
        lost,
      };
    },
    async *Capture(request, { signal }) {
      const target = await captureTarget(request, controller, datapath);
      const length = request.snapLength === 0 ? {} : { snapLengthBytes: request.snapLength };
      for await (const chunk of datapath.capture({ ...target, ...length, signal })) yield { data: Buffer.from(chunk) };
    },
    async Audit() {
      const { checked, mended } = await datapath.audit();
      return { checked, mended };
    },
    async ListHistory(request) {
      if (request.wait) await observation?.catchUp();
      await observation?.look();
      const isUnpublished = observation ? unpublishedPorts(observation.containers, controller.sandboxes) : undefined;
      return { ...listHistory(history, request, isUnpublished), ...observation?.unrecorded() };
    },
    WatchConnections: (request, { signal }) =>
      request.cluster
        ? watchCluster(request, hostWatch(controller, datapath, observation), cluster, signal)
        : watchConnections(request, controller, datapath, observation, signal),
  };
}
