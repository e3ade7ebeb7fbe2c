// How close is each common path to the kernel's counterpart? Each subject has only the figures that matter for it, so that a round is
// short and many rounds are affordable. The hosts are a cluster with default settings.
import { inNamespace } from "../scripts/lab/netns.ts";
import { run, StepError } from "../scripts/steps.mjs";
import { serveHttp } from "./balancers.ts";
import * as mesh from "./mesh.ts";
import * as routes from "./routes.ts";
import { measure as roundTrips } from "./rtt.ts";
import { newConnections } from "./service.ts";
import { median } from "./statistics.ts";
import { throughput } from "./tcp.ts";
import { defaultCluster, kernelBridge, kernelOverlay, lab, PLAIN, type Subject, usePlainNics } from "./topology.ts";

export const rounds = 15;
export const isShuffled = true;

export const metrics = {
  gbps1: { title: "TCP, 1 stream", unit: "Gbit/s", digits: 2 },
  gbps4: { title: "TCP, 4 streams", unit: "Gbit/s", digits: 2 },
  p50Us: { title: "request and response, p50", unit: "us", digits: 1 },
  pingUs: { title: "ping -i 0.01, p50", unit: "us", digits: 0 },
  requests: { title: "HTTP requests, each by a new connection", unit: "1/s", digits: 0 },
};

export type Metric = keyof typeof metrics;

/** The figures of each path, each with its target: the lowest ratio to the kernel, or the highest for times. */
export const PATHS: Record<string, Partial<Record<Metric, number | null>>> = {
  overlay: { gbps1: 0.9, pingUs: 1.5, requests: 0.8 },
  "plain NIC": { gbps1: 0.9, gbps4: 0.8 },
  "routed in VXLAN": { gbps1: 0.75, p50Us: 1.6 },
  "mesh, other host": { gbps1: 0.75 },
  "mesh, member's host": { gbps1: 0.7 },
  "encrypted, one host": { gbps1: 0.85 },
  encrypted: { gbps1: null },
};

/** Encrypted TCP between hosts is compared with plain VXLAN. */
export const kernelOf = (path: string): string => `kernel: ${path === "encrypted" ? "overlay" : path}`;
export const subjects = [...new Set(Object.keys(PATHS).flatMap((path) => [path, kernelOf(path)]))];

async function prepare(): Promise<Record<string, Subject | undefined>> {
  const overlay = await defaultCluster("f", "10.230.0");
  const overlayOnPlainNics = await defaultCluster("g", "10.231.0");
  const [routed, meshed] = [await routes.paths(), await mesh.paths()];
  const all = {
    overlay: await overlay("open", PLAIN),
    "kernel: overlay": await kernelOverlay("h", "10.232.0", true),
    "plain NIC": await overlayOnPlainNics("cloud", PLAIN),
    "kernel: plain NIC": await kernelOverlay("i", "10.233.0", true),
    "routed in VXLAN": routed[routes.WRAPPED],
    "kernel: routed in VXLAN": routed[routes.KERNEL_WRAPPED],
    "mesh, other host": meshed[mesh.MESH],
    "kernel: mesh, other host": meshed[mesh.KERNEL_MESH],
    "mesh, member's host": meshed[mesh.STRAIGHT],
    "kernel: mesh, member's host": meshed[mesh.KERNEL_STRAIGHT],
    "encrypted, one host": await overlay("near", [], "a"),
    "kernel: encrypted, one host": await kernelBridge(),
    encrypted: await overlay("far"),
  };
  for (const prefix of ["g", "i"]) await usePlainNics(prefix);
  serveHttp(lab, "open-server", all.overlay.server);
  serveHttp(lab, "hb1");
  return all;
}

async function ping({ client, address, title }: Subject, seconds: number) {
  const text = await run(inNamespace(client, ["ping", "-n", "-i", "0.01", "-c", String(Math.ceil(seconds * 100)), address]));
  const times = [...text.matchAll(/time=([\d.]+)/g)].map((match) => Number(match[1]) * 1000);
  if (times.length === 0) throw new StepError(`${title}: ${address} does not answer to ping`, text);
  return median(times);
}

const MEASURE: Record<Metric, (path: Subject, seconds: number) => Promise<number>> = {
  gbps1: async (path, seconds) => (await throughput(path, 1, seconds)).gbps,
  gbps4: async (path, seconds) => (await throughput(path, 4, seconds)).gbps,
  p50Us: async (path, seconds) => (await roundTrips(path, { seconds })).p50Us,
  pingUs: ping,
  requests: newConnections,
};

let prepared: ReturnType<typeof prepare> | undefined;

export async function measure(subject: string, { seconds }: { seconds: number }): Promise<Record<string, number>> {
  prepared ??= prepare();
  const path = (await prepared)[subject]!;
  const sample: Record<string, number> = {};
  for (const metric of Object.keys(PATHS[subject.replace("kernel: ", "")] ?? {}) as Metric[])
    sample[metric] = await MEASURE[metric](path, seconds);
  return sample;
}
