// The figures that Weft should reach, and other ratios that are printed. verdicts.ts compares the samples with them.
import * as encrypted from "./encrypted.ts";
import type { Metric } from "./fast-path.ts";
import * as fastPath from "./fast-path.ts";
import { BROADCASTS, QUIET, SCANS } from "./flood.ts";
import { FORWARD, SSH } from "./forward.ts";
import * as hosts from "./hosts.ts";
import * as links from "./links.ts";
import { GVPROXY, WEFT as MACHINES } from "./machines.ts";
import { MESH, STRAIGHT } from "./mesh.ts";
import { CLOSED, OPEN } from "./policies.ts";
import { EMBEDDED, NETSTACK, OVER_TCP } from "./programs.ts";
import { HALF, RELAYED } from "./relayed.ts";
import { PASTA, WEFT } from "./rootless.ts";
import * as simulatedHosts from "./simulated-hosts.ts";
import { TUNNEL_NAMES } from "./tunnels.ts";

/**
 * A target for `metric` of `subject`. With `against`, the target applies to the ratio to that subject, or to the best of several: the
 * lowest for a target with `atMost`, and otherwise the highest.
 */
export interface Target {
  figure: string;
  question: string;
  metric: string;
  subject: string;
  against?: string | string[];
  atLeast?: number;
  atMost?: number;
}

export type Limit = Pick<Target, "atLeast" | "atMost">;

/** The figures of an encrypted overlay, each with its target against the best other tunnel. */
const ENCRYPTED: [name: string, metric: keyof typeof encrypted.metrics, limit: Limit][] = [
  ["TCP", "gbps1", { atLeast: 3 }],
  ["CPU time per GB", "machineSecondsPerGb", { atMost: 1 }],
  ["64-byte datagrams", "overloadKpps", { atLeast: 1.5 }],
  ["round trip", "p50Us", { atMost: 1 }],
];

/** Returns the ratio of each of those figures to the best of `others`, on each link. */
const encryptedAgainst = (title: string, others: string[], hasLimits: boolean): Target[] =>
  encrypted.LINKS.flatMap((link) =>
    ENCRYPTED.map(([name, metric, limit]) => ({
      figure: `${link}: ${name} / ${title}`,
      question: "encrypted",
      metric,
      subject: `${link}: ${encrypted.WEFT}`,
      against: others.map((other) => `${link}: ${other}`),
      ...(hasLimits ? limit : {}),
    })),
  );

/** Weft against the kernel: ordinary hosts, then hosts where the engine forwards everything. */
const PATHS: [figure: string, question: string, metric: string, path: string, against: string, weft: Limit, engine: Limit][] = [
  ["TCP between hosts, 1 stream / kernel VXLAN", "tcp", "gbps1", "overlay", "kernel-vxlan", { atLeast: 0.9 }, { atLeast: 0.7 }],
  ["TCP between hosts, 4 streams / kernel VXLAN", "tcp", "gbps4", "overlay", "kernel-vxlan", { atLeast: 0.9 }, { atLeast: 0.6 }],
  ["CPU time per GB / kernel VXLAN", "tcp", "machineSecondsPerGb", "overlay", "kernel-vxlan", { atMost: 1.2 }, { atMost: 1.5 }],
  ["64-byte datagrams between hosts / kernel VXLAN", "rate", "kpps", "overlay", "kernel-vxlan", { atLeast: 1.3 }, { atLeast: 2 }],
  ["round trip between hosts / kernel VXLAN", "rtt", "p50Us", "overlay", "kernel-vxlan", { atMost: 1.25 }, { atMost: 1.4 }],
  ["TCP on one host, 1 stream / kernel bridge", "tcp", "gbps1", "bridge", "kernel-bridge", { atLeast: 0.95 }, { atLeast: 0.8 }],
  ["TCP on one host, 4 streams / kernel bridge", "tcp", "gbps4", "bridge", "kernel-bridge", { atLeast: 0.95 }, { atLeast: 0.5 }],
  ["64-byte datagrams on one host / kernel bridge", "rate", "kpps", "bridge", "kernel-bridge", { atLeast: 1 }, { atLeast: 1.3 }],
  [
    "TCP to a published port, 1 stream / same rules",
    "publish",
    "gbps1",
    "published",
    "kernel-published",
    { atLeast: 0.9 },
    { atLeast: 0.7 },
  ],
  [
    "TCP to a published port, 4 streams / same rules",
    "publish",
    "gbps4",
    "published",
    "kernel-published",
    { atLeast: 0.9 },
    { atLeast: 0.5 },
  ],
  ["response at 100 requests a second / kernel VXLAN", "calls", "at100Us", "overlay", "kernel-vxlan", { atMost: 1.8 }, { atMost: 2 }],
];

const FAST_PATH: Target[] = Object.entries(fastPath.PATHS).flatMap(([subject, limits]) =>
  Object.entries(limits).map(([metric, limit]) => {
    const { title, unit } = fastPath.metrics[metric as Metric];
    const target = limit === null ? {} : unit === "us" ? { atMost: limit } : { atLeast: limit };
    return {
      figure: `${subject}: ${title} / kernel`,
      question: "fastPath",
      metric,
      subject,
      against: fastPath.kernelOf(subject),
      ...target,
    };
  }),
);

const hasLimit = ({ atLeast, atMost }: Target) => (atLeast ?? atMost) !== undefined;

export const TARGETS: Target[] = [
  ...FAST_PATH.filter(hasLimit),
  ...PATHS.flatMap(([figure, question, metric, path, against, weft, engine]) => [
    { ...weft, figure, question, metric, subject: `weft-${path}`, against },
    { ...engine, figure: `${figure}, engine alone`, question, metric, subject: `engine-${path}`, against },
  ]),
  {
    figure: "response at 100 requests a second / a relay that only copies",
    question: "calls",
    metric: "at100Us",
    subject: "engine-overlay",
    against: "bare-relay",
    atMost: 1.7,
  },
  {
    figure: "a daemon with 100 requests a second, % of a core",
    question: "calls",
    metric: "percentOfCore",
    subject: "weft-overlay",
    atMost: 4,
  },
  ...[
    { figure: "new connections, quiet host / Docker's bridge", metric: "quiet", atLeast: 0.9 },
    { figure: "new connections, busy host / Docker's bridge", metric: "busy", atLeast: 0.9 },
    { figure: "nginx, established / Docker's bridge", metric: "nginx", atLeast: 1 },
    { figure: "redis, established / Docker's bridge", metric: "redis", atLeast: 1 },
  ].map((target) => ({ question: "connections", subject: "Weft / Docker's bridge", ...target })),
  ...["in", "out"]
    .flatMap((way) => ["throughput", "requests", "new connections"].map((load) => `${load}, ${way}bound`))
    .concat("docker run -p")
    .map((subject) => ({ figure: `${subject} / Docker's bridge`, question: "dockerGateway", subject, metric: "bridge", atLeast: 0.9 })),
  ...[
    { figure: "40 containers start, time / Docker's bridge", metric: "up" },
    { figure: "they return at a boot, time / Docker's bridge", metric: "boot" },
  ].map((target) => ({ question: "dockerStarts", subject: "forty containers", atMost: 1.15, ...target })),
  ...Object.entries({ "16 connections": 0.85, "one connection": 0.85, "files of 1 MB": 0.95, "16 connections, affinity": 0.75 })
    .flatMap(([load, atLeast]) => [load, `${load}, 200 domains`].map((subject) => ({ subject, atLeast })))
    .map((target) => ({ figure: `${target.subject} / a plain Caddy`, question: "door", metric: "caddy", ...target })),
  ...Object.entries({ "kill -9 on a": 2, "kill -9 on b": 2, "hang on a": 15, "hang on b": 15 }).map(([subject, atMost]) => ({
    figure: `the site's gap, ${subject}, s`,
    question: "siteGaps",
    subject,
    metric: "gapS",
    atMost,
  })),
  ...[
    { figure: "idle with ten containers and a domain, MB", metric: "memoryMb", atMost: 100 },
    { figure: "the same, % of a core", metric: "percentOfCore", atMost: 0.3 },
  ].map((target) => ({ question: "footprint", subject: "ten containers and a domain", ...target })),
  ...[
    { figure: "nginx, observed / not observed", metric: "nginx", atLeast: 0.97 },
    { figure: "redis, observed / not observed", metric: "redis", atLeast: 0.97 },
    { figure: "observation when idle, % of a core", metric: "percentOfCore", atMost: 0.5 },
    { figure: "observation when idle, MB", metric: "memoryMb", atMost: 10 },
  ].map((target) => ({ question: "observe", subject: "observed / not observed", ...target })),
  { figure: "idle daemon, % of a core", question: "idle", metric: "percentOfCore", subject: "weft-overlay", atMost: 0.5 },
  {
    figure: "1M FDB entries: forwarding rate / 1k entries",
    question: "fdb",
    metric: "kfps",
    subject: "1M entries",
    against: "1k entries",
    atLeast: 0.7,
  },
  { figure: "start with 500 sandboxes in the store, s", question: "start", metric: "seconds", subject: "500 sandboxes", atMost: 1 },
  ...Object.entries({ "2 sandboxes": 0.3, "500 sandboxes": 0.5, "2000 sandboxes": 1 }).map(([subject, atMost]) => ({
    figure: `without traffic at a restart with ${subject}, s`,
    question: "restart",
    metric: "replaceSeconds",
    subject,
    atMost,
  })),
  { figure: "sandbox create at 10 sandboxes, ms", question: "create", metric: "sandboxMs", subject: "10 sandboxes", atMost: 15 },
  { figure: "sandbox create at 500 sandboxes, ms", question: "create", metric: "sandboxMs", subject: "500 sandboxes", atMost: 15 },
  { figure: "network create at 500 sandboxes, ms", question: "create", metric: "networkMs", subject: "500 sandboxes", atMost: 5 },
  { figure: "500 sandboxes created by a pool, s", question: "bulk", metric: "createSeconds", subject: "pool of 16 calls", atMost: 8 },
  { figure: "500 sandboxes created serially, s", question: "bulk", metric: "createSeconds", subject: "one call after another", atMost: 8 },
  { figure: "memory with 500 sandboxes, MB", question: "bulk", metric: "residentMb", subject: "pool of 16 calls", atMost: 250 },
  {
    figure: "one port changed among 5,000, ms of the daemon",
    question: "ports",
    metric: "cpuMs",
    subject: "of a sandbox with one port",
    atMost: 5,
  },
  ...["1,000 members of one service", "1,000 members of 100 services"].map((subject) => ({
    figure: `weft service ls, ${subject}, ms`,
    question: "lists",
    metric: "servicesMs",
    subject,
    atMost: 50,
  })),
  ...encryptedAgainst("best other tunnel", TUNNEL_NAMES, true),
  ...[
    { figure: "TCP through a service / to the member itself", metric: "gbps1", against: "direct", atLeast: 0.9 },
    { figure: "64-byte rate through a service / to the member itself", metric: "kpps", against: "direct", atLeast: 0.8 },
    { figure: "new connections of a service / haproxy", metric: "requests", against: "haproxy", atLeast: 2 },
  ].map((target) => ({ question: "service", subject: "service", ...target })),
  ...[
    { figure: "TCP with 1,000 rules on both sandboxes / without", metric: "gbps1", atLeast: 0.95 },
    { figure: "the same, 64-byte rate", metric: "kpps", atLeast: 0.9 },
    { figure: "the same, new connections", metric: "requests", atLeast: 0.9 },
  ].map((target) => ({ question: "policies", subject: CLOSED, against: OPEN, ...target })),
  { figure: "first answer of a stopped service, ms", question: "sleep", metric: "wakeMs", subject: "stop", atMost: 50 },
  { figure: "first answer of a paused service, ms", question: "sleep", metric: "wakeMs", subject: "pause", atMost: 20 },
  { figure: "local DNS answers a second of a core", question: "dns", metric: "perCore", subject: "2 names", atLeast: 20_000 },
  ...[
    { figure: "a sandbox is reached from another of 10 hosts, p99, ms", metric: "reachP99Ms", atMost: 50 },
    { figure: "the same while others come, go and flap, p99, ms", metric: "churnP99Ms", atMost: 400 },
    { figure: "a dead host is known to 9 others / serf", metric: "downSeconds", against: "serf, 10 hosts", atMost: 1 },
    { figure: "idle daemon in a cluster of 10, % of a core", metric: "percentOfCore", atMost: 1 },
  ].map((target) => ({ question: "cluster", subject: "10 hosts", ...target })),
  ...[
    { figure: "TCP to a port of the cluster by another host / straight", metric: "gbps1", atLeast: 0.85 },
    { figure: "the same at 1 Gbit/s", metric: "pacedGbps", atLeast: 0.85 },
    { figure: "new connections by another host / straight", metric: "requests", atLeast: 0.8 },
  ].map((target) => ({ question: "mesh", subject: MESH, against: STRAIGHT, ...target })),
  { figure: "TCP without root / pasta alone", question: "rootless", metric: "gbps1", subject: WEFT, against: PASTA, atLeast: 0.9 },
  {
    figure: "docker run on Weft's network, ms more than Docker's",
    question: "docker",
    metric: "extraMs",
    subject: "start of a container",
    atMost: 50,
  },
  {
    figure: "a lookup on Weft's network, ms more than Docker's",
    question: "docker",
    metric: "extraLookupMs",
    subject: "lookup of an outside name",
    atMost: 1,
  },
  {
    figure: "TCP between virtual machines / gvproxy",
    question: "machines",
    metric: "gbps",
    subject: MACHINES,
    against: GVPROXY,
    atLeast: 1.5,
  },
  {
    figure: "from DHCPDISCOVER to the offer, ms",
    question: "machines",
    metric: "dhcpMs",
    subject: MACHINES,
    atMost: 20,
  },
  {
    figure: "TCP between containers of Docker / sandboxes",
    question: "docker",
    metric: "gbps1",
    subject: "between containers",
    against: "between sandboxes",
    atLeast: 0.95,
  },
  {
    figure: "TCP by a manager / the slower of its two halves",
    question: "relayed",
    metric: "gbps1",
    subject: RELAYED,
    against: HALF,
    atLeast: 0.7,
  },
  { figure: "download by weft forward / ssh -L", question: "forward", metric: "mbps", subject: FORWARD, against: SSH, atLeast: 0.8 },
  // ssh -L takes two round trips, so this allows one more.
  {
    figure: "new connection by weft forward / ssh -L",
    question: "forward",
    metric: "roundTrips",
    subject: FORWARD,
    against: SSH,
    atMost: 1.5,
  },
  { figure: "TCP between programs / netstack", question: "programs", metric: "mbps", subject: EMBEDDED, against: NETSTACK, atLeast: 1.5 },
  { figure: "a program's first connection, ms", question: "programs", metric: "firstMs", subject: EMBEDDED, atMost: 400 },
  { figure: "the same over TCP, ms", question: "programs", metric: "firstMs", subject: OVER_TCP, atMost: 1500 },
  { figure: "round trip over TCP, us", question: "encrypted", metric: "p50Us", subject: encrypted.OVER_TCP, atMost: 200 },
  ...links.LOSSLESS.map((link) => ({
    figure: `${link}: over TCP / over UDP`,
    question: "links",
    metric: "mbps",
    subject: `${link}: ${links.OVER_TCP}`,
    against: `${link}: encrypted`,
    atLeast: 0.8,
  })),
  { figure: "1,000 idle connections of a program, MB", question: "programs", metric: "idleMb", subject: EMBEDDED, atMost: 15 },
  ...[BROADCASTS, SCANS].map((subject) => {
    return { figure: `TCP while ${subject} / quiet`, question: "flood", metric: "gbps", subject, against: QUIET, atLeast: 0.5 };
  }),
  ...[
    { figure: "one more host among 50, s of the other daemons", metric: "hostSeconds", atMost: 0.5 },
    { figure: "the same, kB", metric: "hostKb", atMost: 300 },
    { figure: "a member on each of 50 hosts, s of all daemons", metric: "membersSeconds", atMost: 2 },
    { figure: "a policy among 50 hosts, s of all daemons", metric: "policySeconds", atMost: 0.3 },
    { figure: "the same, kB", metric: "policyKb", atMost: 100 },
    { figure: "a label on one of 50 hosts, s of all daemons", metric: "labelSeconds", atMost: 0.1 },
  ].map((target) => ({ question: "hosts", subject: "50 hosts", ...target })),
];

/** Returns the ratio of each metric between each size of a cluster and the next smaller one. */
const growthOf = (question: string, { subjects, metrics }: { subjects: string[]; metrics: object }): Target[] =>
  Object.keys(metrics).flatMap((metric) =>
    subjects.slice(1).map((subject, n) => {
      const against = subjects[n] ?? "";
      return { figure: `${metric}, ${subject} / ${against}`, question, metric, subject, against };
    }),
  );

/** Ratios printed without a target. */
export const RATIOS: Target[] = [
  ...FAST_PATH.filter((one) => !hasLimit(one)),
  ...[
    { question: "tcp", metric: "gbps1", name: "TCP, 1 stream" },
    { question: "tcp", metric: "gbps4", name: "TCP, 4 streams" },
    { question: "rtt", metric: "p50Us", name: "RTT p50" },
    { question: "calls", metric: "at10Us", name: "response at 10 requests a second" },
    { question: "calls", metric: "at100Us", name: "response at 100 requests a second" },
    { question: "calls", metric: "at1000Us", name: "response at 1,000 requests a second" },
  ].flatMap(({ name, ...rest }) => [
    { ...rest, figure: `a relay that only copies, ${name} / kernel VXLAN`, subject: "bare-relay", against: "kernel-vxlan" },
    { ...rest, figure: `overlay, ${name} / a relay that only copies`, subject: "engine-overlay", against: "bare-relay" },
  ]),
  ...[
    { metric: "gbps1", name: "TCP, 1 stream" },
    { metric: "gbps4", name: "TCP, 4 streams" },
    { metric: "machineSecondsPerGb", name: "CPU time per GB" },
  ].map(({ metric, name }) => {
    return { figure: `overlay, ${name} / VXLAN alone`, question: "tcp", metric, subject: "engine-overlay", against: "weft-vxlan" };
  }),
  { question: "service", subject: "service", metric: "gbps1", figure: "TCP through a service / nftables map", against: "nftables" },
  {
    question: "service",
    subject: "service",
    metric: "requests",
    figure: "new connections of a service / nftables map",
    against: "nftables",
  },
  ...[...TUNNEL_NAMES, encrypted.KERNEL].flatMap((other) => encryptedAgainst(other, [other], false)),
  ...["pg1", "redis1"].map((metric) => ({
    figure: `${metric}: encrypted / plain VXLAN`,
    question: "databases",
    metric,
    subject: "Weft, encrypted",
    against: "plain VXLAN",
  })),
  ...links.LINKS.flatMap((link) =>
    links.TUNNELS.map((tunnel) => ({
      figure: `${link}: ${tunnel} / ${links.BARE}`,
      question: "links",
      metric: "mbps",
      subject: `${link}: ${tunnel}`,
      against: `${link}: ${links.BARE}`,
    })),
  ),
  ...links.LINKS.map((link) => ({
    figure: `${link}: programs / netstack`,
    question: "links",
    metric: "mbps",
    subject: `${link}: ${links.PROGRAMS}`,
    against: `${link}: ${links.NETSTACK}`,
    atLeast: 1,
  })),
  ...growthOf("hosts", hosts),
  ...growthOf("simulatedHosts", simulatedHosts),
];
