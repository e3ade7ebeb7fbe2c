// Prometheus metrics at http://HOST:PORT/metrics. Each request reads the counters from the engine; nothing is counted here. The types below
// match those of the data path, which this leaf module must not import.
import { createServer, type Server } from "node:http";
import { Counter, collectDefaultMetrics, Gauge, Registry } from "prom-client";
import { WeftError } from "./errors.ts";

export interface MetricsFigures {
  readonly counters: readonly { readonly name: string; readonly value: bigint }[];
  readonly drops: readonly { readonly name: string; readonly value: bigint }[];
  readonly ports: readonly {
    readonly port: string;
    readonly interfaceName: string;
    readonly rxPackets: bigint;
    readonly rxBytes: bigint;
    readonly txPackets: bigint;
    readonly txBytes: bigint;
    readonly drops: bigint;
  }[];
  readonly lawDifference: bigint;
  readonly rebuilds: number;
  readonly mended: number;
}

export interface ServiceFigures {
  readonly service: string;
  readonly members: readonly MemberFigures[];
}

/** The traffic of a service's member. */
export interface MemberFigures {
  readonly member: string;
  /** The name of its host in the cluster. Empty: this host isn't in a cluster. */
  readonly host: string;
  readonly serves: boolean;
  readonly sleeps: boolean;
  readonly open: number;
  readonly connections: bigint;
  readonly toPackets: bigint;
  readonly toBytes: bigint;
  readonly fromPackets: bigint;
  readonly fromBytes: bigint;
}

/** This host's view of its cluster. */
export interface ClusterFigures {
  /** How many hosts are in each state, as seen by this host. */
  readonly nodes: Readonly<Record<string, number>>;
  readonly revision: number;
  /** Seconds since a manager last confirmed the revision. */
  readonly behindS: number;
}

/** What the runs of a background job add up to. */
export interface JobFigures {
  readonly runs: number;
  readonly seconds: number;
  readonly failures: number;
}

export interface MetricsSource {
  /** The code of each current warning. */
  warnings?(): Promise<readonly string[]>;
  readonly jobs?: ReadonlyMap<string, JobFigures>;
  stats(): Promise<MetricsFigures>;
  /** Null: this host isn't in a cluster. Absent: likewise. */
  cluster?(): ClusterFigures | null;
  services(): Promise<readonly ServiceFigures[]>;
  /** Refused connections and names, by the list or policy that refuses them. Absent: none. */
  refused?(): Iterable<readonly [by: string, count: number]>;
  sizes(): {
    readonly networks: number;
    readonly sandboxes: number;
    /** Addresses and pools that the reconciliation freed or claimed, and those waiting for a plugin. */
    readonly reclaimed: number;
    readonly waiting: number;
  };
}

const PORT_FIGURES = {
  rx_packets: "rxPackets",
  rx_bytes: "rxBytes",
  tx_packets: "txPackets",
  tx_bytes: "txBytes",
  drops: "drops",
} as const;

const MEMBER_FIGURES = {
  connections: ["connections", "Connections of a service's member"],
  to_packets: ["toPackets", "Packets from clients to a service's member"],
  to_bytes: ["toBytes", "Bytes from clients to a service's member"],
  from_packets: ["fromPackets", "Packets from a service's member to clients"],
  from_bytes: ["fromBytes", "Bytes from a service's member to clients"],
} as const;

/** Creates metrics in one registry. */
interface Factory {
  counter(name: string, help: string, labelNames?: string[]): Counter;
  gauge(name: string, help: string, labelNames?: string[]): Gauge;
}

// Each of the following functions creates a group of metrics, and returns the function that sets them. They are reset before that.

function engineMetrics({ counter, gauge }: Factory): (stats: MetricsFigures) => void {
  const engine = counter("engine_total", "Packet engine counters, in packets unless the name says otherwise", ["counter"]);
  const drops = counter("drops_total", "Packets dropped, by reason", ["reason"]);
  const ports = Object.entries(PORT_FIGURES).map(
    ([name, key]) =>
      [
        key,
        counter(`port_${name}_total`, `${name.replace("_", " ")} of a port, as seen by the packet engine`, ["port", "interface"]),
      ] as const,
  );
  const rebuilds = counter("engine_rebuilds_total", "Packet engine restarts after a WebAssembly trap");
  const mended = counter("audit_mended_total", "Table entries that audits repaired");
  const law = gauge("law_difference", "Packets received minus those accounted for: anything but 0 is a bug");
  return (stats) => {
    for (const { name, value } of stats.counters) engine.inc({ counter: name }, Number(value));
    for (const { name, value } of stats.drops) drops.inc({ reason: name }, Number(value));
    for (const port of stats.ports) {
      for (const [key, metric] of ports) metric.inc({ port: port.port, interface: port.interfaceName }, Number(port[key]));
    }
    rebuilds.inc(stats.rebuilds);
    mended.inc(stats.mended);
    law.set(Number(stats.lawDifference));
  };
}

function serviceMetrics({ counter, gauge }: Factory): (services: readonly ServiceFigures[]) => void {
  const members = Object.entries(MEMBER_FIGURES).map(
    ([name, [key, help]]) => [key, counter(`service_${name}_total`, help, ["service", "member", "host"])] as const,
  );
  const openFlows = gauge("service_open", "Open connections of a service's member", ["service", "member", "host"]);
  const serving = gauge("service_serving", "Whether a service's member receives new connections", ["service", "member", "host"]);
  const servingMembers = gauge("service_members_serving", "Number of service members that receive new connections", ["service"]);
  const sleepingMembers = gauge("service_members_asleep", "Number of service members that are asleep until a client connects", ["service"]);
  return (services) => {
    for (const { service, members: figures } of services) {
      servingMembers.set({ service }, figures.filter(({ serves }) => serves).length);
      sleepingMembers.set({ service }, figures.filter(({ sleeps }) => sleeps).length);
      for (const one of figures) {
        const labels = { service, member: one.member, host: one.host };
        for (const [key, metric] of members) metric.inc(labels, Number(one[key]));
        openFlows.set(labels, one.open);
        serving.set(labels, Number(one.serves));
      }
    }
  };
}

function hostMetrics({ counter, gauge }: Factory): (source: MetricsSource, warnings: readonly string[]) => void {
  const refused = counter("refused_total", "Connections and DNS lookups refused, by allowlist or policy", ["by"]);
  const networks = gauge("networks", "Number of networks");
  const sandboxes = gauge("sandboxes", "Number of sandboxes");
  const reclaimed = counter("ipam_reclaimed_total", "Leaked addresses and pools released by reconciliation");
  const waiting = gauge("ipam_waiting", "Addresses and pools waiting to be released, because their IPAM plugins don't respond");
  const warned = gauge("warnings", "Current warnings of `weft status`, by code", ["code"]);
  const jobs = (["runs", "seconds", "failures"] as const).map(
    (key) => [key, counter(`job_${key}_total`, `${key} of a background job`, ["name"])] as const,
  );
  return (source, warnings) => {
    for (const code of warnings) warned.inc({ code });
    for (const [name, figures] of source.jobs ?? []) for (const [key, metric] of jobs) metric.inc({ name }, figures[key]);
    for (const [by, count] of source.refused?.() ?? []) refused.inc({ by }, count);
    const sizes = source.sizes();
    networks.set(sizes.networks);
    sandboxes.set(sizes.sandboxes);
    reclaimed.inc(sizes.reclaimed);
    waiting.set(sizes.waiting);
  };
}

function clusterMetrics({ gauge }: Factory): (cluster: ClusterFigures | null) => void {
  const nodes = gauge("cluster_nodes", "Hosts of the cluster, by their state as seen from this host", ["state"]);
  const revision = gauge("cluster_revision", "Revision of this host's copy of the cluster state");
  const behind = gauge("cluster_behind_seconds", "Seconds since a manager confirmed this host's copy of the cluster state");
  return (cluster) => {
    for (const [state, count] of Object.entries(cluster?.nodes ?? {})) nodes.set({ state }, count);
    revision.set(cluster?.revision ?? 0);
    behind.set(cluster?.behindS ?? 0);
  };
}

/** Creates a registry that reads `source` at each request. */
export function metricsRegistry(source: MetricsSource): Registry {
  const registry = new Registry();
  const own: (Counter | Gauge)[] = [];
  const add = <Metric extends Counter | Gauge>(metric: Metric): Metric => {
    own.push(metric);
    return metric;
  };
  const factory: Factory = {
    counter: (name, help, labelNames = []) => add(new Counter({ name: `weft_${name}`, help, labelNames, registers: [registry] })),
    gauge: (name, help, labelNames = []) => add(new Gauge({ name: `weft_${name}`, help, labelNames, registers: [registry] })),
  };
  const setEngine = engineMetrics(factory);
  const setServices = serviceMetrics(factory);
  const setHost = hostMetrics(factory);
  const setCluster = clusterMetrics(factory);
  collectDefaultMetrics({ register: registry, prefix: "weft_" });

  const metrics = registry.metrics.bind(registry);
  registry.metrics = async () => {
    const stats = await source.stats();
    const services = await source.services();
    const warnings = (await source.warnings?.()) ?? [];
    for (const metric of own) metric.reset();
    setEngine(stats);
    setServices(services);
    setHost(source, warnings);
    setCluster(source.cluster?.() ?? null);
    return metrics();
  };
  return registry;
}

export interface MetricsServer {
  close(): Promise<void>;
}

/** `address` is for example "127.0.0.1:9469" or "[::1]:9469". */
export async function serveMetrics(address: string, source: MetricsSource): Promise<MetricsServer> {
  const { host, port } = metricsPlace(address);
  const registry = metricsRegistry(source);
  const server: Server = createServer((request, response) => {
    if (request.url?.split("?")[0] !== "/metrics") {
      response.writeHead(404).end("see /metrics\n");
      return;
    }
    registry.metrics().then(
      (text) => response.writeHead(200, { "content-type": registry.contentType }).end(text),
      (error: Error) => response.writeHead(503).end(`${error.message}\n`),
    );
  });
  await new Promise<void>((done, fail) => {
    server.once("error", (error: NodeJS.ErrnoException) => {
      const code = error.code === "EADDRINUSE" ? "ADDRESS_IN_USE" : "UNAVAILABLE";
      fail(new WeftError(code, `cannot serve metrics on ${address}: ${error.message}; change the setting metrics (--metrics)`));
    });
    server.listen(port, host, done);
  });
  return {
    close: () =>
      new Promise((done) => {
        server.close(() => done());
        server.closeAllConnections();
      }),
  };
}

/** Splits "[::1]:9100". */
export function metricsPlace(address: string): { readonly host: string; readonly port: number } {
  const cut = address.lastIndexOf(":");
  return { host: address.slice(0, cut).replace(/^\[|\]$/g, ""), port: Number(address.slice(cut + 1)) };
}
