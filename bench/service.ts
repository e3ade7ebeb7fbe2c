// What does a service cost: TCP and small datagrams through its VIP against the same to the member itself, and new connections a second
// against other load balancers? Each HTTP request has a connection of its own (ab), and the server is haproxy, which answers them itself.
import { inNamespace } from "../scripts/lab/netns.ts";
import { run, StepError } from "../scripts/steps.mjs";
import { HTTP_PORT } from "./balancers.ts";
import { measure as rate, metrics as rateMetrics } from "./rate.ts";
import { throughput } from "./tcp.ts";
import type { Subject } from "./topology.ts";

export const subjects = ["service", "direct", "nftables", "haproxy"];

export const metrics = {
  gbps1: { title: "TCP, 1 stream", unit: "Gbit/s", digits: 2 },
  kpps: rateMetrics.kpps,
  requests: { title: "HTTP requests, each by a new connection", unit: "1/s", digits: 0 },
};

const CLIENTS = 16;

export async function newConnections(subject: Subject, seconds: number): Promise<number> {
  const argv = [
    "ab",
    "-q",
    "-r",
    "-c",
    String(CLIENTS),
    "-t",
    String(Math.ceil(seconds)), // ab reads a fraction as 0, which means no limit
    "-n",
    "10000000",
    `http://${subject.address}:${subject.httpPort ?? HTTP_PORT}/`,
  ];
  const text = await run(inNamespace(subject.client, argv));
  const perSecond = Number(/^Requests per second:\s+([\d.]+)/m.exec(text)?.[1]);
  const failed = Number(/^Failed requests:\s+(\d+)/m.exec(text)?.[1]);
  if (!(perSecond > 0) || failed > 0) throw new StepError(`${subject.title}: ${failed} requests failed`, text);
  return perSecond;
}

export async function measure(subject: Subject, options: { seconds: number }): Promise<Record<string, number>> {
  const { gbps } = await throughput(subject, 1, options.seconds);
  const requests = await newConnections(subject, options.seconds);
  if (subject.key === "haproxy") return { gbps1: gbps, requests }; // haproxy doesn't balance UDP
  return { gbps1: gbps, kpps: (await rate(subject, options)).kpps, requests };
}
